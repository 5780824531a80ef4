//go:build linux && slow

package monitor

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestMonitorIsKilled sends SIGKILL to a monitor 50 times at random moments, while the owner's kube-apiserver
// crashes repeatedly. No record may be lost or invented, and time without a monitor must not count as
// monitored.
func TestMonitorIsKilled(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	owner, _, _ := lab.Roles()
	state, began := t.TempDir(), time.Now()
	killed := e2etest.Start(t, state, "lab", "exec", "--name", lab.Name, "--", "bash", "-c", `
		for _ in $(seq 50); do
			vipctl monitor --look-every 5s & monitor=$!
			sleep "$((RANDOM % 12)).$((RANDOM % 10))"
			kill -KILL $monitor
			wait $monitor
			sleep 0.2
		done >&2`)
	killed.WaitForStderr("Watching VIP 10.5.0.50")

	var record report.WatchedVIP
	outages, unmonitored := 0, 50*200*time.Millisecond // the minimum time without a monitor
	for running := true; running; {
		restartAPIServer(lab, owner)
		outages++
		// The monitor records an outage only after the VIP has been responding for this long.
		time.Sleep(monitor.Settle + monitor.Timeout + time.Second)
		select {
		case <-killed.StderrClosed:
			running = false
		default:
		}
		now := e2etest.MonitorRecord(t, filepath.Join(state, "vipctl", "monitor"))
		for _, e := range record.Outages {
			if !slices.ContainsFunc(now.Outages, func(o monitor.Event) bool { return o.ID == e.ID }) {
				t.Fatalf("outage %+v is missing from\n%+v", e, now.Outages)
			}
		}
		record = now
	}
	if r := killed.Wait(); r.Code != 0 {
		t.Error(r)
	}
	if len(record.Outages) == 0 || len(record.Outages) > outages {
		t.Errorf("%d outages are recorded, of %d that were made: %+v", len(record.Outages), outages, record.Outages)
	}
	if watched := time.Duration(record.WatchedSeconds * float64(time.Second)); watched > time.Since(began)-unmonitored {
		t.Errorf("monitored time = %v of %v, but no monitor ran for at least %v", watched, time.Since(began), unmonitored)
	}
	t.Logf("%d of %d outages were recorded", len(record.Outages), outages)
}

// TestMonitorOnAFullDisk causes repeated outages while the disk is full.
func TestMonitorOnAFullDisk(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	owner, _, _ := lab.Roles()
	dir := t.TempDir()
	monitorRun := e2etest.Start(t, "", "lab", "exec", "--name", lab.Name, "--", "sh", "-ec", `
		mkdir "$0/disk"
		mount -t tmpfs -o size=64k none "$0/disk"
		vipctl monitor --look-every 5s --state "$0/disk/state" >&2 & monitor=$!
		until [ -e "$0/fill" ]; do sleep 0.1; done
		cat /dev/zero >"$0/disk/zeros" || :
		until [ -e "$0/free" ]; do sleep 0.1; done
		rm "$0/disk/zeros"
		until [ -e "$0/end" ]; do sleep 0.1; done
		kill -INT $monitor
		wait $monitor || :
		cp -r "$0/disk/state" "$0/state"`, dir)
	createFile := func(name string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	monitorRun.WaitForStderr("Watching VIP 10.5.0.50")
	createFile("fill")
	outages := 0
	for isFull := false; !isFull; outages++ {
		restartAPIServer(lab, owner)
		// An outage that starts before the previous one is reported is merged into it, and adds no record.
		e2etest.Eventually(t, "the monitor to report the outage", func() (string, bool) {
			stderr := monitorRun.StderrText()
			return stderr, strings.Count(stderr, " was down at ") > outages
		})
		isFull = monitorRun.StderrContains("failed to save monitor records")
	}
	createFile("free")
	monitorRun.WaitForStderr("saved again")
	createFile("end")
	if r := monitorRun.Wait(); r.Code != 0 {
		t.Fatal(r)
	}
	if record := e2etest.MonitorRecord(t, filepath.Join(dir, "state")); len(record.Outages) != outages {
		t.Errorf("%d outages are recorded, of %d: %+v", len(record.Outages), outages, record.Outages)
	}
}

// restartAPIServer kills the kube-apiserver of the VIP owner and waits until it is serving again.
func restartAPIServer(l *e2etest.Lab, owner string) {
	l.T.Helper()
	began := truth.Now()
	l.Fault("inject", "apiserver-kill", owner, "--once")
	killed := waitForEventSince(l, began, truth.ProcessKilled)
	waitForEventSince(l, killed.At, truth.APIServerReady)
	l.Fault("undo", "apiserver-kill", owner)
}
