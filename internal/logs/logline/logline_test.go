package logline

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/vipctl/vipctl/internal/logs/redact"
)

// Each log ends at the point where the program exited.
func TestExitReason(t *testing.T) {
	const runtime = "2026-12-01T05:14:46.762186576Z stderr F "
	for _, tt := range []struct {
		name, log, want string
	}{
		{
			name: "the error follows the usage text",
			log:  runtime + "Usage:\n" + runtime + "  kube-scheduler [flags]\n" + runtime + "Error: unknown flag: --bind\n",
			want: "unknown flag: --bind",
		},
		{
			name: "unknown etcd flag followed by usage text",
			log:  "flag provided but not defined: -listen-metrics-url\nUsage:\n  etcd [flags]\n    Start an etcd server.\n",
			want: "flag provided but not defined: -listen-metrics-url",
		},
		{
			name: "panic with a stack trace",
			log: "panic: assertion failed: Page expected to be: 874, but self identifies as 0\n" +
				"\n" +
				"goroutine 1 [running]:\n" +
				"main.main()\n" +
				"\t/etcd/main.go:12 +0x1\n",
			want: "panic: assertion failed: Page expected to be: 874, but self identifies as 0",
		},
		{
			name: "fatal JSON entry followed by a warning",
			log: `{"level":"fatal","msg":"failed to open WAL","error":"permission denied"}` + "\n" +
				`{"level":"warn","msg":"closing"}` + "\n",
			want: "failed to open WAL: permission denied",
		},
		{
			name: "removed member logs only a warning",
			log: `{"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}` + "\n" +
				`{"level":"error","msg":"rejected message"}` + "\n",
			want: "server error: the member has been permanently removed from the cluster",
		},
		{
			name: "SIGBUS from an unreadable disk page",
			log: "unexpected fault address 0x7f2b\n" +
				"fatal error: fault\n" +
				"[signal SIGBUS: bus error code=0x2 addr=0x7f2b pc=0x8f]\n" +
				"\n" +
				"goroutine 1 [running]:\n" +
				"main.main()\n",
			want: "[signal SIGBUS: bus error code=0x2 addr=0x7f2b pc=0x8f]",
		},
		{
			name: "the first of two fatal errors",
			log:  "Error: invalid authentication config: no such file\nError: exiting\n",
			want: "invalid authentication config: no such file",
		},
		{
			name: "container runtime and klog headers",
			log: runtime +
				`E1201 05:14:46.761948       1 run.go:72] "command failed" err="unrecognized feature gate: UserNamespaces"` + "\n",
			want: "unrecognized feature gate: UserNamespaces",
		},
		{
			name: "an error outranks warnings",
			log: "W1201 05:14:46.000000 1 a.go:1] deprecated flag\n" +
				"E1201 05:14:46.000000 1 b.go:1] no such file\n" +
				"W1201 05:14:47.000000 1 a.go:1] deprecated flag\n",
			want: "no such file",
		},
		{
			name: "errors before etcd became ready are ignored",
			log:  `{"level":"error","msg":"no leader"}` + "\n" + `{"level":"info","msg":"ready to serve client requests"}` + "\n",
			want: "",
		},
		{
			name: "only secondary errors",
			log: "E1201 05:14:46.000000 1 a.go:1] dial tcp 127.0.0.1:2379: connect: connection refused\n" +
				"E1201 05:14:47.000000 1 b.go:1] leaderelection lost\n",
			want: "",
		},
		{name: "a line with a secret", log: "Error: cannot log in with token=abc\n", want: "cannot log in with token=[redacted]"},
		{name: "colors and control characters", log: "Error: \x1b[31mno such\x07 file\x1b[0m\n", want: "no such\uFFFD file"},
		{
			name: "log format of etcd before 3.5",
			log:  "2026-12-01 16:59:59.776094 C | etcdmain: invalid value \"8G\" for ETCD_QUOTA_BACKEND_BYTES\n",
			want: `invalid value "8G" for ETCD_QUOTA_BACKEND_BYTES`,
		},
		{
			name: "logfmt",
			log:  `time="2026-12-01T09:40:50Z" level=fatal msg="failed to start" error="bad \"hosts.toml\""` + "\n",
			want: `failed to start: bad "hosts.toml"`,
		},
		{name: "empty log", log: "", want: ""},
	} {
		if got, _ := ExitReason(tt.log); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
	if got, isFatal := ExitReason("Error: " + strings.Repeat("long ", 200)); !isFatal || len(got) > redact.MaxLineLength+3 {
		t.Errorf("a long line has %d bytes (fatal: %t); want at most %d", len(got), isFatal, redact.MaxLineLength)
	}
}

func TestKernelFaultBeforeRelease(t *testing.T) {
	const (
		released  = 3600
		linkDown  = "igb eth0: NIC Link is Down"
		diskError = "I/O error, dev sda, sector 8"
	)
	release := func(second int) string { return talosLine(second, `removing shared IP {"operator": "vip"}`) }
	for _, tt := range []struct{ name, log, want string }{
		{name: "no release in the kernel log", log: kernelLine(released-1, "info", linkDown), want: linkDown},
		{
			name: "the kernel clock is ahead",
			log:  kernelLine(released+2, "info", linkDown) + release(released+3),
			want: linkDown,
		},
		{name: "the kernel clock is behind", log: release(released-3) + kernelLine(released-1, "info", linkDown)},
		{
			name: "the fault preceded an earlier release",
			log:  kernelLine(released-301, "info", linkDown) + release(released-300) + release(released),
		},
		{
			name: "a disk error outranks other errors",
			log:  kernelLine(released-9, "err", "ata1.00: exception") + kernelLine(released-8, "warning", diskError),
			want: diskError,
		},
		{name: "a harmless message", log: kernelLine(released-1, "err", "audit: rate limit exceeded")},
		{name: "an error of Talos", log: talosLine(released-1, "controller failed")},
	} {
		if got := KernelFaultBeforeRelease(tt.log, bootTime.Add(released*time.Second)); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestLongLineKeepsTheOriginalError(t *testing.T) {
	got, _ := ExitReason("Error: cannot start: " + strings.Repeat("größer: ", 70) + "no such host")
	if !strings.HasPrefix(got, "cannot start: ") || !strings.HasSuffix(got, "no such host") {
		t.Errorf("got %q, want both ends of the line", got)
	}
	if len(got) > redact.MaxLineLength || !utf8.ValidString(got) {
		t.Errorf("got %d bytes, want at most %d bytes of valid UTF-8", len(got), redact.MaxLineLength)
	}
}

func TestIsDiskError(t *testing.T) {
	for message, want := range map[string]bool{
		"I/O error, dev sda, sector 8":                               true,
		"EXT4-fs error (device sde): ext4_find_entry:1683: inode #2": false,
		"nvme nvme0: I/O tag 27 timeout, reset controller":           true,
		"critical medium error, dev nvme0n1, sector 8":               true,
		"XFS (dm-0): log I/O error -5":                               true,
		"I/O error, dev sr0, sector 0":                               false,
		"XFS (rbd0): log I/O error -5":                               false,
		"nvme nvme0: Shutdown timeout set to 8 seconds":              false,
	} {
		if got := IsDiskError(message); got != want {
			t.Errorf("IsDiskError(%q) = %t; want %t", message, got, want)
		}
	}
}
