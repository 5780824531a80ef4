//go:build linux && (integration || slow)

package monitor

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestMonitor cuts power to the VIP owner and kills the kube-apiserver of its successor. The monitor must
// detect both faults unaided.
func TestMonitor(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	clock := probe.NewClock()
	state := t.TempDir()
	monitorRun := e2etest.Start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c", "exec vipctl monitor -o json --look-every 5s >&2")
	monitorRun.WaitForStderr(`"type":"watching"`)
	owner, _, _ := lab.Roles() // gives the monitor time to connect to the nodes

	lab.Fault("inject", "power-off", owner)
	next := lab.WaitForNewOwner(owner)
	monitorRun.WaitForStderr(`"type":"outage"`)
	lab.Fault("undo", "power-off", owner)
	monitorRun.WaitForStderr(`"cause":"crashed"`)
	lab.WaitForRecovery(next)
	lab.Fault("inject", "apiserver-kill", next, "--once")
	monitorRun.WaitForStderr(`"cause":"notServing"`)
	monitorRun.Signal(syscall.SIGINT)
	if r := monitorRun.Wait(); r.Code != 130 {
		t.Errorf("want exit code 130\n%s", r)
	}

	var doc report.MonitorReport
	r := e2etest.Vipctl(t, "monitor", "report", "-o", "json", "--state", state+"/vipctl/monitor")
	r.AssertSchema(t, "monitorreport")
	r.Decode(t, &doc)
	if len(doc.VIPs) != 1 || len(doc.VIPs[0].Outages) != 2 {
		t.Fatalf("want two outages of one VIP\n%s", r)
	}
	crash, restart := doc.VIPs[0].Outages[0], doc.VIPs[0].Outages[1]
	if crash.Cause != monitor.Crashed || crash.OldOwner != owner || crash.NewOwner != next {
		t.Errorf("the power cut is %+v; want %s crashed, and the VIP on %s", crash, owner, next)
	}
	if restart.Cause != monitor.NotServing || restart.OldOwner != next || restart.NewOwner != next {
		t.Errorf("the restart is %+v; want the kube-apiserver on %s temporarily down", restart, next)
	}
	var off, back time.Duration
	for _, e := range lab.EventLog() {
		switch {
		case e.Kind == truth.PowerOff && e.Node == owner && off == 0:
			off = e.At
		case e.Kind == truth.Answered && e.Node == next && off > 0 && back == 0:
			back = e.At
		}
	}
	downtime := (back - off).Seconds()
	if *crash.LowerSeconds > downtime || *crash.UpperSeconds < downtime {
		t.Errorf("the VIP was down for %vs; the monitor reports %v to %v", downtime, *crash.LowerSeconds, *crash.UpperSeconds)
	}
	if began := clock.Start.Add(off - clock.Monotonic); crash.StartedAt.Sub(began).Abs() > 2*time.Second {
		t.Errorf("the outage began at %v; the monitor reports %v", began, crash.StartedAt)
	}
	for line := range strings.Lines(monitorRun.StderrText()) {
		if strings.HasPrefix(line, "{") && !json.Valid([]byte(line)) {
			t.Errorf("no JSON: %s", line)
		}
	}
}

// TestMonitorRestarts stops a monitor while the VIP is down, and restarts it before or after the VIP
// recovers. In both cases, the notifications must report a single outage.
func TestMonitorRestarts(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	owner, _, _ := lab.Roles()
	state := t.TempDir()
	watch := func(until ...func(*e2etest.Process)) {
		t.Helper()
		// Nothing listens at this address, so all notifications stay queued.
		monitorRun := e2etest.Start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c",
			"exec vipctl monitor -o json --notify generic+http://127.0.0.1:9/ >&2")
		for _, wait := range until {
			wait(monitorRun)
		}
		monitorRun.Signal(syscall.SIGINT)
		if r := monitorRun.Wait(); r.Code != 130 {
			t.Errorf("want exit code 130\n%s", r)
		}
	}
	awaitOutput := func(text string) func(*e2etest.Process) { return func(r *e2etest.Process) { r.WaitForStderr(text) } }
	messages := filepath.Join(state, "vipctl", "monitor", "messages.json")
	// awaitDownNotification waits for the nth notification that the VIP is down.
	awaitDownNotification := func(n int) func(*e2etest.Process) {
		return func(*e2etest.Process) {
			e2etest.Eventually(t, "a notification that the VIP is down", func() (string, bool) {
				data, _ := os.ReadFile(messages)
				return string(data), strings.Count(string(data), "has been unreachable") == n
			})
		}
	}
	var injected [][2]time.Time // start and end times of the commands that injected the faults
	fault := func(verb string) func(*e2etest.Process) {
		return func(*e2etest.Process) {
			began := time.Now()
			lab.Fault(verb, "apiserver-kill", owner)
			if verb == "inject" {
				injected = append(injected, [2]time.Time{began, time.Now()})
			}
		}
	}

	watch(awaitOutput(`"type":"watching"`), fault("inject"), awaitOutput(`"type":"down"`), awaitDownNotification(1))
	watch(awaitOutput(`"type":"down"`), fault("undo"), awaitOutput(`"type":"outage"`))
	watch(awaitOutput(`"type":"watching"`), fault("inject"), awaitOutput(`"type":"down"`), awaitDownNotification(2))
	fault("undo")(nil)
	lab.WaitForRecovery(owner)
	watch(awaitOutput(`"type":"outage"`))

	data, err := os.ReadFile(messages)
	if err != nil {
		t.Fatal(err)
	}
	texts := regexp.MustCompile(`has been unreachable|was down for at least`).FindAllString(string(data), -1)
	if got := strings.Join(texts, ", "); got != "has been unreachable, was down for at least, has been unreachable, was down for at least" {
		t.Errorf("notifications = %q; want one of the beginning and one of the end, twice\n%s", got, data)
	}
	outages := e2etest.MonitorRecord(t, filepath.Join(state, "vipctl", "monitor")).Outages
	if len(outages) != 2 {
		t.Fatalf("%d outages are recorded; want 2: %+v", len(outages), outages)
	}
	for i, o := range outages {
		began, ended := injected[i][0].Add(-time.Second), injected[i][1].Add(2*time.Second)
		if o.StartedAt.Before(began) || o.StartedAt.After(ended) || *o.LowerSeconds < 5 {
			t.Errorf("outage %d began between %v and %v; the monitor reports %+v", i+1, began, ended, o)
		}
	}
}
