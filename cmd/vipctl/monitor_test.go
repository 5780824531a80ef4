//go:build linux && (integration || slow)

package main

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
)

// TestMonitor cuts power to the VIP owner and kills the kube-apiserver of its successor. The monitor must
// detect both faults unaided.
func TestMonitor(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s")
	clock := probe.NewClock()
	state := t.TempDir()
	monitorRun := start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c", "exec vipctl monitor -o json --look-every 5s >&2")
	monitorRun.waitForStderr(`"type":"watching"`)
	owner, _, _ := lab.roles() // gives the monitor time to connect to the nodes

	lab.fault("inject", "power-off", owner)
	next := lab.waitForNewOwner(owner)
	monitorRun.waitForStderr(`"type":"outage"`)
	lab.fault("undo", "power-off", owner)
	monitorRun.waitForStderr(`"cause":"crashed"`)
	lab.waitForRecovery(next)
	lab.fault("inject", "apiserver-kill", next, "--once")
	monitorRun.waitForStderr(`"cause":"notServing"`)
	monitorRun.signal(syscall.SIGINT)
	if r := monitorRun.wait(); r.code != 130 {
		t.Errorf("want exit code 130\n%s", r)
	}

	var doc report.MonitorReport
	r := vipctl(t, "monitor", "report", "-o", "json", "--state", state+"/vipctl/monitor")
	r.assertSchema(t, "monitorreport")
	r.decode(t, &doc)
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
	for _, e := range lab.events() {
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
	for line := range strings.Lines(monitorRun.stderrText()) {
		if strings.HasPrefix(line, "{") && !json.Valid([]byte(line)) {
			t.Errorf("no JSON: %s", line)
		}
	}
}

// TestMonitorRestarts stops a monitor while the VIP is down, and restarts it before or after the VIP
// recovers. In both cases, the notifications must report a single outage.
func TestMonitorRestarts(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s")
	owner, _, _ := lab.roles()
	state := t.TempDir()
	watch := func(until ...func(*run)) {
		t.Helper()
		// Nothing listens at this address, so all notifications stay queued.
		monitorRun := start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c",
			"exec vipctl monitor -o json --notify generic+http://127.0.0.1:9/ >&2")
		for _, wait := range until {
			wait(monitorRun)
		}
		monitorRun.signal(syscall.SIGINT)
		if r := monitorRun.wait(); r.code != 130 {
			t.Errorf("want exit code 130\n%s", r)
		}
	}
	awaitOutput := func(text string) func(*run) { return func(r *run) { r.waitForStderr(text) } }
	messages := filepath.Join(state, "vipctl", "monitor", "messages.json")
	// awaitDownNotification waits for the nth notification that the VIP is down.
	awaitDownNotification := func(n int) func(*run) {
		return func(*run) {
			eventually(t, "a notification that the VIP is down", func() (string, bool) {
				data, _ := os.ReadFile(messages)
				return string(data), strings.Count(string(data), "has been unreachable") == n
			})
		}
	}
	var injected [][2]time.Time // start and end times of the commands that injected the faults
	fault := func(verb string) func(*run) {
		return func(*run) {
			began := time.Now()
			lab.fault(verb, "apiserver-kill", owner)
			if verb == "inject" {
				injected = append(injected, [2]time.Time{began, time.Now()})
			}
		}
	}

	watch(awaitOutput(`"type":"watching"`), fault("inject"), awaitOutput(`"type":"down"`), awaitDownNotification(1))
	watch(awaitOutput(`"type":"down"`), fault("undo"), awaitOutput(`"type":"outage"`))
	watch(awaitOutput(`"type":"watching"`), fault("inject"), awaitOutput(`"type":"down"`), awaitDownNotification(2))
	fault("undo")(nil)
	lab.waitForRecovery(owner)
	watch(awaitOutput(`"type":"outage"`))

	data, err := os.ReadFile(messages)
	if err != nil {
		t.Fatal(err)
	}
	texts := regexp.MustCompile(`has been unreachable|was down for at least`).FindAllString(string(data), -1)
	if got := strings.Join(texts, ", "); got != "has been unreachable, was down for at least, has been unreachable, was down for at least" {
		t.Errorf("notifications = %q; want one of the beginning and one of the end, twice\n%s", got, data)
	}
	outages := monitorRecord(t, filepath.Join(state, "vipctl", "monitor")).Outages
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

// monitorRecord returns the record of the only VIP in a monitor's state directory.
func monitorRecord(t *testing.T, state string) report.WatchedVIP {
	t.Helper()
	var doc report.MonitorReport
	r := vipctl(t, "monitor", "report", "-o", "json", "--state", state)
	r.decode(t, &doc)
	if r.code != 0 || len(doc.VIPs) != 1 {
		t.Fatalf("want the record of one VIP\n%s", r)
	}
	return doc.VIPs[0]
}
