package monitorcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/report"
)

// enterMountNamespace reruns the test in a child process that can mount volumes. It returns true in that process.
func enterMountNamespace(t *testing.T) bool {
	t.Helper()
	const childVariable = "TEST_IN_MOUNT_NAMESPACE"
	if os.Getenv(childVariable) != "" {
		return true
	}
	if out, err := exec.Command("unshare", "-rm", "mount", "-t", "tmpfs", "test", t.TempDir()).CombinedOutput(); err != nil {
		t.Skipf("cannot mount a volume: %v: %s", err, out)
	}
	t.Setenv(childVariable, "1")
	if out, err := exec.Command("unshare", "-rm", os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return false
}

func TestOutageOnFullVolumeIsNotReportedAsUp(t *testing.T) {
	if !enterMountNamespace(t) {
		return
	}
	dir := t.TempDir()
	if err := syscall.Mount("test", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount(dir, syscall.MNT_DETACH)
	began := time.Now().Add(-13 * time.Second)
	lost := newOutage("lost", began)
	lost.Reason = strings.Repeat("x", 1<<16) // exceeds the space in the journal's last page
	rec := mustOpenRecorder(t, newHarness(t), dir)
	defer rec.close()
	rec.store(monitor.Event{Type: monitor.Watching, At: began.Add(-time.Minute), VIP: lost.VIP})
	if err := os.WriteFile(filepath.Join(dir, "other"), make([]byte, 1<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the volume: %v; want ENOSPC", err)
	}
	rec.store(lost)
	rec.recordLiveness()

	stdout, stderr, _ := newHarness(t).RunLine("monitor report -o json --state " + dir)
	var doc report.MonitorReport
	if err := json.Unmarshal([]byte(stdout), &doc); err != nil {
		t.Fatal(err, stderr)
	}
	if v := doc.VIPs[0]; v.WatchedSeconds > 60 || v.UnobservedSeconds < 13 || !strings.Contains(stderr, "cannot write") {
		t.Errorf("monitored for %vs, not observed for %vs; want 60s, at least 13s and a warning\n%s", v.WatchedSeconds, v.UnobservedSeconds, stderr)
	}
}

func TestPruneOnFullVolume(t *testing.T) {
	if !enterMountNamespace(t) {
		return
	}
	const outages = 2000
	for _, tt := range []struct {
		name, filler         string
		expired, wantDeleted int
		wantSpace            bool
	}{
		{name: "no space for a copy", filler: "other", expired: 300, wantDeleted: 300, wantSpace: true},
		{name: "too few expired records", filler: "other", expired: 3},
		{name: "copy of a killed monitor", filler: "events.jsonl.tmp", wantSpace: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			if err := syscall.Mount("test", dir, "tmpfs", 0, "size=1m"); err != nil {
				t.Fatal(err)
			}
			defer syscall.Unmount(dir, syscall.MNT_DETACH)
			lines := writeOutages(t, dir, outages, time.Hour)
			if err := os.WriteFile(filepath.Join(dir, tt.filler), make([]byte, 1<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("filling the volume: %v; want ENOSPC", err)
			}
			keep := time.Duration(outages-tt.expired)*time.Hour - 30*time.Minute // the last hour is a gap
			rec, err := openRecorder(newHarness(t).F, &monitorOptions{State: dir}, "table", keep)
			if err != nil {
				t.Fatal(err)
			}
			for range 50 {
				rec.store(newOutage("new", time.Now()))
			}
			err = rec.close()
			got, _ := os.ReadFile(filepath.Join(dir, "events.jsonl"))
			if !bytes.HasPrefix(got[len(lines[0]):], bytes.Join(lines[1+tt.wantDeleted:], nil)) {
				t.Errorf("the journal starts with %.100q; want all records from %d on, unchanged", got, tt.wantDeleted)
			}
			if n := bytes.Count(got, []byte(`"new"`)); tt.wantSpace != (err == nil && n == 50) {
				t.Errorf("saved %d of 50 new records: %v", n, err)
			}
		})
	}
}
