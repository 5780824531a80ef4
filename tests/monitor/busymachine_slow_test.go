//go:build linux && slow

package monitor

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func stopMonitor(t *testing.T, run *e2etest.Process) (events []monitor.Event) {
	t.Helper()
	run.Signal(syscall.SIGINT)
	for line := range strings.Lines(run.Wait().Stdout) {
		var e monitor.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		events = append(events, e)
	}
	return events
}

func TestStallsAreNotAnOutage(t *testing.T) {
	lab := e2etest.NewLab(t)
	lab.WaitForExitCode(0, "can-i", "reboot")
	watching := lab.StartStalling("monitor", "-o", "json")
	for range 30 {
		var runs []*e2etest.Process
		for _, command := range []string{"owner", "status", "doctor --fail-on warn", "can-i reboot"} {
			runs = append(runs, lab.StartStalling(strings.Fields(command)...))
		}
		for _, run := range runs {
			if r := run.Wait(); r.Code != 0 {
				t.Errorf("want exit code 0\n%s", r)
			}
		}
	}
	events := stopMonitor(t, watching)
	if len(events) != 1 || events[0].Type != monitor.Watching {
		t.Errorf("the monitor recorded %+v; want only its start", events)
	}
}

func TestStallsDoNotHideAnOutage(t *testing.T) {
	const rounds, length = 10, 10 * time.Second
	lab := e2etest.NewLab(t)
	owner, _, _ := lab.Roles()
	watching := lab.StartStalling("monitor", "-o", "json")
	for range rounds {
		lab.WaitForExitCode(0, "can-i", "reboot")
		drill := lab.StartStalling("failover-test", "--mode", "forfeit", "--max-outage", "5s", "--baseline", "20s", "--settle", "5s", "--yes", "-o", "json")
		drill.WaitForStderr("Transferring")
		lab.Fault("inject", "port-security", owner)
		query := lab.StartStalling("owner")
		time.Sleep(length)
		lab.Fault("undo", "port-security", owner)
		if r := query.Wait(); r.Code != 3 && !strings.Contains(r.Stdout, "Healthy") { // the stalls can outlast the outage
			t.Errorf("want the outage, or its end\n%s", r)
		}
		var doc report.DrillReport
		r := drill.Wait()
		r.Decode(t, &doc)
		upper := doc.Drills[0].Downtime.UpperSeconds
		if doc.Result == chaos.ResultPass || (upper != nil && *upper < length.Seconds()) {
			t.Errorf("the drill missed the outage\n%s", r)
		}
		t.Logf("%s: %s", doc.Result, doc.Drills[0].Downtime)
	}
	// The monitor stalls independently of the drill, so it can confirm the last recovery later.
	e2etest.Eventually(t, "the end of the last outage", func() ([]monitor.Event, bool) {
		recorded := e2etest.MonitorRecord(t, filepath.Join(watching.StateDir, "vipctl", "monitor")).Outages
		return recorded, len(recorded) >= rounds && recorded[len(recorded)-1].UpperSeconds != nil
	})
	outages := map[string]bool{}
	for _, e := range stopMonitor(t, watching) {
		if e.Type == monitor.Outage && e.Seconds != nil && *e.Seconds > length.Seconds()/2 {
			outages[e.ID] = true
		} else if e.Type != monitor.Watching && e.Type != monitor.Down && e.Type != monitor.CauseUpdate {
			t.Errorf("unexpected event: %s", e.Sentence())
		}
	}
	if len(outages) != rounds {
		t.Errorf("the monitor recorded %d outages; want %d", len(outages), rounds)
	}
}
