package commands

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/adrg/xdg"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// TestExitCodes checks the first output and the exit code of commands on saved snapshots, read from a file
// and from stdin.
func TestExitCodes(t *testing.T) {
	for _, tt := range []struct {
		snapshot, args string
		code           cli.ExitCode
		wantOutput     string
	}{
		{snapshot: "healthy", args: "owner", code: 0, wantOutput: "10.5.0.50  cp-3   eth0       Healthy"},
		{snapshot: "port-security-owner", args: "owner", code: 3, wantOutput: "  Down"},
		{snapshot: "foreign-host", args: "owner", code: 3, wantOutput: "  Disputed"},
		{snapshot: "leftover-vip-other", args: "owner", code: 6, wantOutput: "[vip-one-owner]"},
		{snapshot: "api-hang-owner", args: "owner", code: 7, wantOutput: "  Unknown"},
		{snapshot: "talos-cp-3-just-off", args: "owner", code: 7, wantOutput: "  Down"},
		{snapshot: "apiserver-kill-owner", args: "owner", code: 3, wantOutput: "[apiserver-ready]"},
		{snapshot: "apiserver-hang-owner", args: "owner", code: 3, wantOutput: "[apiserver-ready]"},
		{snapshot: "apiserver-unready-owner", args: "owner", code: 3, wantOutput: "HTTP 500"},
		{snapshot: "apiserver-kill-other", args: "owner", code: 0, wantOutput: "  Healthy"},
		{snapshot: "service-has-the-vip", args: "owner", code: 3, wantOutput: "  Down"},
		{snapshot: "kubelets-without-certificates-closed", args: "owner", code: 3, wantOutput: "  Down"},
		{snapshot: "no-kube-apiserver-runs", args: "owner", code: 3, wantOutput: "kube-apiserver on cp-1, cp-2 and cp-3"},
		{snapshot: "stale-arp-after-a-crash", args: "owner", code: 3, wantOutput: "ARP cache still points to cp-1"},
		{
			snapshot:   "healthy",
			args:       "owner --vip 10.5.0.50 -n cp-2,cp-1 -o wide",
			code:       0,
			wantOutput: "\ncp-1  10.5.0.2",
		},
		{snapshot: "healthy", args: "owner -n 10.5.0.3 -o wide", code: 0, wantOutput: "\ncp-2  10.5.0.3"},
		{snapshot: "healthy", args: "etcd", code: 0, wantOutput: "3/3 healthy"},
		{snapshot: "power-off-owner", args: "etcd", code: 3, wantOutput: "Degraded"},
		{snapshot: "talos-two-of-three-off", args: "etcd", code: 3, wantOutput: "No quorum"},
		{snapshot: "healthy", args: "etcd --without cp-1", code: 0, wantOutput: "(2 healthy, needs 2)"},
		{snapshot: "healthy", args: "etcd --without cp-1,10.5.0.3", code: 3, wantOutput: "(1 healthy, needs 2)"},
		{snapshot: "power-off-owner", args: "etcd --without cp-1", code: 7, wantOutput: "(1 healthy, needs 2)"},
		{snapshot: "member-removed-other", args: "can-i reset cp-2 -o json", wantOutput: "only a graceful reset is safe"},
		{snapshot: "member-removed-other", args: "can-i reset cp-2 -o json", wantOutput: "cp-1 is not an etcd member"},
		{snapshot: "member-removed-other", args: "can-i reboot", code: 3, wantOutput: "cp-1 is not an etcd member"},
		{
			snapshot:   "member-removed-other",
			args:       "can-i reboot cp-2",
			code:       3,
			wantOutput: "cp-1 is not an etcd member",
		},
		{
			snapshot:   "power-off-owner",
			args:       "can-i reboot -n 10.5.0.4",
			code:       0,
			wantOutput: "REASON\ncp-3  10.5.0.4  yes",
		},
		{
			snapshot:   "talos-1.14-not-bootstrapped-owner",
			args:       "can-i reboot",
			code:       3,
			wantOutput: "$ talosctl -n 10.7.0.11 -e 10.7.0.11 bootstrap",
		},
		{snapshot: "healthy", args: "doctor", code: 0, wantOutput: "OK  Nodes "},
		{snapshot: "power-off-owner", args: "doctor", code: 3, wantOutput: "FAIL  Nodes "},
		{snapshot: "leftover-vip-other", args: "doctor", code: 6, wantOutput: "FAIL  VIP "},
		{snapshot: "leftover-vip-other", args: "doctor --only etcd-quorum", code: 0, wantOutput: "OK  etcd "},
		{snapshot: "power-off-owner", args: "doctor --only vip-one-owner", code: 0},
		{snapshot: "api-hang-owner", args: "doctor --only vip-one-owner", code: 0, wantOutput: "WARN  VIP "},
		{
			snapshot:   "api-hang-owner",
			args:       "doctor --only vip-one-owner --fail-on warn",
			code:       3,
			wantOutput: "WARN  VIP ",
		},
		{snapshot: "routed-endpoint", args: "doctor --only vip-one-owner --fail-on warn", code: 3}, // without a VIP, nothing is found
		{
			snapshot:   "healthy",
			args:       "doctor --skip vip-one-owner --category vip --all",
			code:       0,
			wantOutput: "\nPASS    vip-configured-alike",
		},
		{snapshot: "healthy", args: "doctor --category nodes", code: 0, wantOutput: "OK  Nodes "},
		{snapshot: "healthy", args: "doctor --category VIP,ETCD", code: 0, wantOutput: "OK  etcd "},
		{
			snapshot:   "api-hang-owner",
			args:       "doctor --only vip-one-owner --fail-on WARN",
			code:       3,
			wantOutput: "WARN  VIP ",
		},
	} {
		path := snapshots + tt.snapshot + ".json"
		stdout, stderr, code := vipctl(t, tt.args+" --from "+path)
		if code != tt.code || !strings.Contains(stdout, tt.wantOutput) || strings.Contains(stderr, "error") {
			t.Errorf("vipctl %s --from %s = exit code %d, %s%s; want %d, and %q", tt.args, tt.snapshot, code, stdout, stderr, tt.code, tt.wantOutput)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		h := newHarness(t)
		h.F.Streams.In = strings.NewReader(string(data))
		if code := h.Run(append(strings.Fields(tt.args), "--from", "-")...); code != tt.code || h.Out.String() != stdout {
			t.Errorf("vipctl %s --from - = exit code %d, %s; want the same result as from the file", tt.args, code, h.Out)
		}
	}
}

// editedSnapshot applies edit to the healthy snapshot and returns the path of the result.
func editedSnapshot(t *testing.T, edit func(*cluster.Snapshot)) string {
	t.Helper()
	data, err := os.ReadFile(snapshots + "healthy.json")
	if err != nil {
		t.Fatal(err)
	}
	snap, err := cluster.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	edit(snap)
	path := filepath.Join(t.TempDir(), "snapshot.json")
	if err := saveSnapshot(path, snap); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestUnconfirmedCandidateIsInconclusive(t *testing.T) {
	path := editedSnapshot(t, func(s *cluster.Snapshot) {
		n := s.Node("cp-1")
		n.Campaigns.Value, n.EtcdConfig = nil, cluster.Got(cluster.EtcdConfig{ChangedAt: s.TakenAt})
		for i := range n.Services.Value {
			n.Services.Value[i].Since = s.TakenAt.Add(-time.Hour)
		}
	})
	for flags, want := range map[string]cli.ExitCode{"": 7, "--fail-on warn": 3, "--skip vip-campaigns": 0} {
		if stdout, _, code := vipctl(t, "doctor --from "+path+" "+flags); code != want {
			t.Errorf("vipctl doctor %s = %d; want %d\n%s", flags, code, want, stdout)
		}
	}
}

// The most severe verdict determines the exit code. A node with an unknown VIP configuration may have a VIP.
func TestOwnersOfSeveralVIPs(t *testing.T) {
	unowned := cluster.VIP{Addr: netip.MustParseAddr("10.5.0.51")}
	for _, tt := range []struct {
		name, args string
		edit       func(*cluster.Snapshot)
		code       cli.ExitCode
	}{
		{
			name: "one of two VIPs has no owner",
			args: "owner",
			edit: func(s *cluster.Snapshot) { s.VIPs = append(s.VIPs, unowned) },
			code: 3,
		},
		{
			name: "--vip selects the owned VIP",
			args: "owner --vip 10.5.0.50",
			edit: func(s *cluster.Snapshot) { s.VIPs = append(s.VIPs, unowned) },
			code: 0,
		},
		{
			name: "--vip selects the unowned VIP",
			args: "owner --vip 10.5.0.51",
			edit: func(s *cluster.Snapshot) { s.VIPs = append(s.VIPs, unowned) },
			code: 3,
		},
		{name: "no VIP is configured", args: "owner", edit: func(s *cluster.Snapshot) { s.VIPs = nil }, code: 3},
		{
			name: "no known VIP, and one node's VIP configuration is unknown",
			args: "owner",
			edit: func(s *cluster.Snapshot) {
				s.VIPs, s.Nodes[1].VIPs = nil, cluster.Fact[[]netip.Addr]{Reason: cluster.Unsupported, Detail: "not supported by this Talos version"}
			},
			code: 7,
		},
	} {
		if stdout, stderr, code := vipctl(t, tt.args+" --from "+editedSnapshot(t, tt.edit)); code != tt.code {
			t.Errorf("%s: vipctl %s = exit code %d; want %d\n%s%s", tt.name, tt.args, code, tt.code, stdout, stderr)
		}
	}
}

// A talosconfig whose endpoint is the VIP works only while the VIP is up.
func TestWarnsAboutNonNodeEndpoints(t *testing.T) {
	path := editedSnapshot(t, func(s *cluster.Snapshot) {
		s.Endpoints = []cluster.Endpoint{
			{Name: "10.5.0.2"},
			{Name: "vip.example", Addresses: []netip.Addr{s.VIPs[0].Addr}},
			{Name: "10.5.0.99", Error: "connection refused"},
		}
	})
	want := regexp.MustCompile(`^warning: .* vip\.example .*\n` +
		`warning: .* 10\.5\.0\.99 .*connection refused\n` +
		`hint: .*\n  \$ talosctl config endpoint .* --context healthy\n$`)
	for _, command := range []string{"owner", "etcd"} {
		if _, stderr, code := vipctl(t, command+" --from "+path); code != 0 || !want.MatchString(stderr) {
			t.Errorf("vipctl %s = exit code %d, stderr\n%s\nwant 0,\n%s", command, code, stderr, want)
		}
	}
}

// TestSnapshotRoundTrip queries a cluster, saves the snapshot, and evaluates the saved file.
func TestSnapshotRoundTrip(t *testing.T) {
	settings := factorytest.WriteTempFile(t, "config.yaml", "apiVersion: vipctl.dev/v1alpha1\nleaseTTL: 6s\n")
	for _, command := range []string{"owner", "etcd", "doctor --only vip-one-owner"} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "snapshot.json")
			h := newHarness(t)
			h.SetUpCluster()
			args := append(strings.Fields(command), "-o", "json")
			code := h.Run(append(args, "--config", settings, "--save", path)...)
			if data, err := os.ReadFile(path); err != nil || !strings.Contains(string(data), `"leaseTTLSeconds": 6`) {
				t.Errorf("vipctl %s saved %s, %v; want the configured lease TTL, which failover predictions use", command, data, err)
			}
			if info, err := os.Stat(path); err != nil || (runtime.GOOS != "windows" && info.Mode().Perm() != 0o600) {
				t.Fatalf("the snapshot = %v, %v; want a file of mode 0600\n%s", info, err, h.Err)
			}
			again := newHarness(t)
			if got := again.Run(append(args, "--from", path)...); got != code || again.Out.String() != h.Out.String() {
				t.Errorf("vipctl %s: replayed with --from, exit code %d, %s; want %d, %s", command, got, again.Out, code, h.Out)
			}

			unsaved := newHarness(t)
			unsaved.SetUpCluster()
			code = unsaved.Run(append(args, "--save", filepath.Join(path, "below"))...)
			stderr := unsaved.Err.String()
			if code != 1 || !strings.Contains(stderr, "error: --save: ") || !strings.Contains(stderr, "\nhint: ") {
				t.Errorf("vipctl %s with an unwritable path = %d, %s; want 1 and a hint", command, code, stderr)
			}
			if !strings.Contains(unsaved.Out.String(), `"takenAt"`) {
				t.Errorf("vipctl %s with an unwritable path printed %s; want the document", command, unsaved.Out)
			}
		})
	}
}

// TestOwnerOfLiveCluster finds the owner without a saved snapshot.
func TestOwnerOfLiveCluster(t *testing.T) {
	for _, tt := range []struct {
		name         string
		edit         func(nodes []*talostest.Node)
		args         string
		wantCode     cli.ExitCode
		wantOutput   string
		wantDuration time.Duration // a second poll starts after two seconds
	}{
		{
			name:       "the first node owns the VIP",
			edit:       func([]*talostest.Node) {},
			args:       "owner",
			wantCode:   0,
			wantOutput: "10.5.0.50  cp-1   eth0 ",
		},
		{
			name:       "a VIP that no node has configured",
			edit:       func([]*talostest.Node) {},
			args:       "owner --vip 10.5.0.77",
			wantCode:   2,
			wantOutput: "error: no node has the VIP 10.5.0.77 configured\nhint: configured VIPs: 10.5.0.50\n",
		},
		{
			name:       "doctor reports an unconfigured VIP in JSON",
			edit:       func([]*talostest.Node) {},
			args:       "doctor --vip 10.5.0.77 -o json",
			wantCode:   2,
			wantOutput: "{\n  \"apiVersion\": \"vipctl.dev/v1alpha1\",\n  \"kind\": \"Error\"",
		},
		{
			name:         "an unreachable node may have the VIP configured",
			edit:         func(nodes []*talostest.Node) { nodes[2].SetResponseHook(talostest.Hang) },
			args:         "owner --vip 10.5.0.77",
			wantCode:     7,
			wantOutput:   "10.5.0.77  -      -          Unknown",
			wantDuration: 5 * time.Second,
		},
		{
			name:         "no owner in two consecutive polls",
			edit:         func(nodes []*talostest.Node) { nodes[0].ReleaseVIP(factorytest.TheVIP) },
			args:         "owner",
			wantCode:     3,
			wantOutput:   "10.5.0.50  -      -          Down",
			wantDuration: 2 * time.Second,
		},
		{
			name:         "two owners in two consecutive polls",
			edit:         func(nodes []*talostest.Node) { nodes[1].AcquireVIP(factorytest.TheVIP) },
			args:         "owner",
			wantCode:     6,
			wantOutput:   "10.5.0.50  cp-1,cp-2 ",
			wantDuration: 2 * time.Second,
		},
		{
			name: "a handover",
			edit: func(nodes []*talostest.Node) {
				nodes[1].AcquireVIP(factorytest.TheVIP)
				time.AfterFunc(time.Second, func() { nodes[0].ReleaseVIP(factorytest.TheVIP) })
			},
			args:         "owner",
			wantCode:     0,
			wantOutput:   "10.5.0.50  cp-2   eth0 ",
			wantDuration: 2 * time.Second,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHarness(t)
				tt.edit(h.SetUpCluster())
				begun := time.Now()
				code := h.Run(strings.Fields(tt.args)...)
				output := h.Out.String() + h.Err.String()
				if code == cli.ExitUsage && strings.Contains(output, "cp-1") {
					t.Errorf("vipctl %s printed %s; want no node in a usage error", tt.args, output)
				}
				if code != tt.wantCode || !strings.Contains(output, tt.wantOutput) {
					t.Errorf("vipctl %s = exit code %d, %s; want %d, %q", tt.args, code, output, tt.wantCode, tt.wantOutput)
				}
				if took := time.Since(begun).Round(time.Second); took != tt.wantDuration {
					t.Errorf("vipctl %s took %v; want %v", tt.args, took, tt.wantDuration)
				}
			})
		})
	}
}

// endlessReader is a reader that never returns EOF, like /dev/zero.
type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) { return len(p), nil }

func TestSaveDoesNotReplaceDevice(t *testing.T) {
	path := filepath.Join(t.TempDir(), "null")
	if err := os.Symlink(os.DevNull, path); err != nil {
		t.Skip(err)
	}
	if err := saveSnapshot(path, &cluster.Snapshot{}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().IsRegular() {
		t.Errorf("%s = %v, %v after saving to it; want the device unchanged", os.DevNull, info, err)
	}
}

// A pipe may never be written to.
func TestWaitingForASnapshotCanBeInterrupted(t *testing.T) {
	h := newHarness(t)
	idlePipe, writer := io.Pipe()
	defer func() { _ = writer.Close() }()
	h.F.Streams.In = idlePipe
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(10*time.Millisecond, cancel)
	if code := h.RunContext(ctx, "owner", "--from", "-"); code != 130 || h.Err.String() != "error: interrupted\n" {
		t.Errorf("owner --from -, interrupted = exit code %d, %q; want 130 and an interruption error", code, h.Err)
	}
	if _, err := readSnapshot(ctx, h.F.Streams.In, "-"); !errors.Is(err, context.Canceled) || usererr.HintOf(err) != "" {
		t.Errorf("readSnapshot(interrupted) = %v; want context.Canceled without a hint", err)
	}
}

// Every flag either controls the output or controls queries to the cluster. --from must reject the latter,
// because ignoring them would mislead the user. Single-cluster flags must be rejected with several contexts.
func TestFromRejectsLiveOnlyFlags(t *testing.T) {
	outputFlags := []string{
		"from", "help", "output", "nodes", "save", "no-color", "config", "without", "only", "skip", "category",
		"fail-on", "all", "since",
	}
	perContextFlags := []string{
		"all-contexts", "context", "talosconfig", "siderov1-keys-dir", "timeout", "output", "help", "election",
		"history", "only", "skip", "category", "fail-on", "without", "no-color", "config", "all", "wait", "since",
	}
	h := newHarness(t)
	for _, cmd := range newRootCommand(h.F).Commands() {
		if !slices.Contains([]string{"owner", "etcd", "doctor"}, cmd.Name()) {
			continue
		}
		cmd.InheritedFlags() // merges the flags of the root command
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			flag.Changed = true
			defer func() { flag.Changed = false }()
			h.F.Flags.AllContexts = true
			refused := (&snapshotFlags{From: "x"}).validate(cmd)
			isOwnerFilter := flag.Name == "vip" && cmd.Name() == "owner"
			isFileFlag := flag.Name == "from" || flag.Name == "save"
			want := !slices.Contains(outputFlags, flag.Name) && !isOwnerFilter
			if !isFileFlag && (refused != nil) != want {
				t.Errorf("vipctl %s --%s --from x: %v; want rejected: %t", cmd.Name(), flag.Name, refused, want)
			}
			if err := h.F.Flags.ValidateContextFlags(cmd); (err != nil) == slices.Contains(perContextFlags, flag.Name) {
				t.Errorf("vipctl %s --all-contexts --%s: %v; want rejected: %t", cmd.Name(), flag.Name, err, err == nil)
			}
		})
	}
}

// Windows editors add a byte order mark, and PowerShell writes UTF-16.
func TestWindowsEncodings(t *testing.T) {
	read := func(path string) string {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	kubeconfig := "apiVersion: v1\nkind: Config\ncurrent-context: a\ncontexts: [{name: a, context: {cluster: a}}]\n" +
		"clusters: [{name: a, cluster: {server: 'https://10.5.0.50:6443'}}]\n"
	for _, tt := range []struct{ name, text, args, wantOutput string }{
		{
			name:       "snapshot",
			text:       read(snapshots + "healthy.json"),
			args:       "owner --from FILE",
			wantOutput: "10.5.0.50  cp-3",
		},
		{
			name: "machine configuration",
			text: "machine:\n  type: controlplane\n" +
				"  network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]}\n",
			args:       "lint FILE",
			wantOutput: "VIP 10.5.0.50",
		},
		{
			name:       "talosconfig",
			text:       read(talostest.New(t).WriteTalosconfig(-time.Hour, "127.0.0.1:1")),
			args:       "owner --talosconfig FILE",
			wantOutput: "expired",
		},
		{
			name:       "configuration file",
			text:       "apiVersion: vipctl.dev/v1alpha1\nvips: [256.0.0.1]\n",
			args:       "power status --config FILE",
			wantOutput: "kubeconfig:2: ",
		},
		{name: "kubeconfig", text: kubeconfig, args: "lint FILE", wantOutput: "1 file"},
	} {
		units := utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(tt.text, "\n", "\r\n")))
		little, _ := binary.Append(nil, binary.LittleEndian, units)
		big, _ := binary.Append(nil, binary.BigEndian, units)
		for form, data := range map[string]string{"UTF-8": "\ufeff" + tt.text, "UTF-16LE": string(little), "UTF-16BE": string(big)} {
			path := factorytest.WriteTempFile(t, "kubeconfig", data)
			if stdout, stderr, _ := vipctl(t, strings.Replace(tt.args, "FILE", path, 1)); !strings.Contains(stdout+stderr, tt.wantOutput) {
				t.Errorf("for a %s in %s with a byte order mark, vipctl prints %s%s; want %q", tt.name, form, stdout, stderr, tt.wantOutput)
			}
			if tt.name == "kubeconfig" {
				if cfg, err := kube.Load(path); err != nil || cfg.Server != "https://10.5.0.50:6443" {
					t.Errorf("kube.Load of a kubeconfig in %s = %+v, %v; want its server", form, cfg, err)
				}
			}
		}
	}
}

// Ctrl-C must end a read from a pipe that is never written to.
func TestInterruptEndsAnyRead(t *testing.T) {
	idlePipe, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = idlePipe.Close(), writer.Close() }()
	path := fmt.Sprintf("/dev/fd/%d", idlePipe.Fd())
	for _, args := range [][]string{
		{"owner", "--talosconfig", path}, {"owner", "--all-contexts", "--talosconfig", path}, {"doctor", "--from", path}, {"doctor", "--from", "-"},
		{"lint", "-"}, {"lint", path}, {"lint", "--config-patch", "@" + path, factorytest.WriteTempFile(t, "a.yaml", "machine: {type: worker}\n")},
	} {
		h := newHarness(t)
		h.F.Streams.In = idlePipe
		ctx, interrupt := context.WithCancel(t.Context())
		h.F.Interrupts.First = ctx.Done()
		time.AfterFunc(50*time.Millisecond, interrupt)
		if code := h.RunContext(ctx, args...); code != cli.ExitInterrupted || !strings.Contains(h.Err.String(), "interrupted") {
			t.Errorf("vipctl %v = %d, %s; want an interruption error", args, code, h.Err)
		}
	}
}

func TestWaitPrintsEachReasonOnce(t *testing.T) {
	h, output := newHarness(t), ""
	for _, reason := range []string{"a", "a", "b"} {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		waitForRetry(ctx, h.F.Streams, time.Now().Add(time.Minute), reason, &output)
	}
	if want := "Waiting: a\nWaiting: b\n"; h.Err.String() != want {
		t.Errorf("stderr = %q; want %q", h.Err, want)
	}
}

func TestDoctorWarnsOfUnfinishedRuns(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	run, err := runs.Begin()
	if err := errors.Join(err, run.KeepUndo(struct{}{}), run.Close()); err != nil {
		t.Fatal(err)
	}
	// The warning precedes the query.
	if _, stderr, code := vipctl(t, "doctor --talosconfig /none"); code != cli.ExitUsage || !strings.Contains(stderr, "vipctl recover "+run.ID) {
		t.Errorf("vipctl doctor = %d\n%s\nwant 2 and a warning about the unfinished run", code, stderr)
	}
}
