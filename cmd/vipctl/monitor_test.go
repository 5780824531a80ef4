//go:build linux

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
	watching := start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c", "exec vipctl monitor -o json --look-every 5s >&2")
	watching.waitForStderr(`"type":"watching"`)
	owner, _, _ := lab.roles() // gives the monitor time to connect to the nodes

	lab.fault("inject", "power-off", owner)
	next := lab.waitForNewOwner(owner)
	watching.waitForStderr(`"type":"outage"`)
	lab.fault("undo", "power-off", owner)
	watching.waitForStderr(`"cause":"crashed"`)
	lab.waitForRecovery(next)
	lab.fault("inject", "apiserver-kill", next, "--once")
	watching.waitForStderr(`"cause":"notServing"`)
	watching.signal(syscall.SIGINT)
	if r := watching.wait(); r.code != 130 {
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
		t.Errorf("the restart is %+v; want the kube-apiserver of %s away for a while", restart, next)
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
	gone := (back - off).Seconds()
	if *crash.LowerSeconds > gone || *crash.UpperSeconds < gone {
		t.Errorf("the VIP was gone for %v s; the monitor says %v to %v", gone, *crash.LowerSeconds, *crash.UpperSeconds)
	}
	if began := clock.Start.Add(off - clock.Monotonic); crash.StartedAt.Sub(began).Abs() > 2*time.Second {
		t.Errorf("it began at %v; the monitor says %v", began, crash.StartedAt)
	}
	for line := range strings.Lines(watching.stderrText()) {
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
		watching := start(t, state, "lab", "exec", "--name", lab.Name, "--", "sh", "-c", "exec vipctl monitor -o json --notify generic+http://127.0.0.1:9/ >&2")
		for _, wait := range until {
			wait(watching)
		}
		watching.signal(syscall.SIGINT)
		if r := watching.wait(); r.code != 130 {
			t.Errorf("want exit code 130\n%s", r)
		}
	}
	says := func(text string) func(*run) { return func(r *run) { r.waitForStderr(text) } }
	messages := filepath.Join(state, "vipctl", "monitor", "messages.json")
	// awaitDownNotification waits for the nth notification that the VIP is down.
	awaitDownNotification := func(n int) func(*run) {
		return func(*run) {
			eventually(t, "a message that the VIP is gone", func() (string, bool) {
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

	watch(says(`"type":"watching"`), fault("inject"), says(`"type":"down"`), awaitDownNotification(1))
	watch(says(`"type":"down"`), fault("undo"), says(`"type":"outage"`))
	watch(says(`"type":"watching"`), fault("inject"), says(`"type":"down"`), awaitDownNotification(2))
	fault("undo")(nil)
	lab.waitForRecovery(owner)
	watch(says(`"type":"outage"`))

	data, err := os.ReadFile(messages)
	if err != nil {
		t.Fatal(err)
	}
	texts := regexp.MustCompile(`has been unreachable|was down for at least`).FindAllString(string(data), -1)
	if got := strings.Join(texts, ", "); got != "has been unreachable, was down for at least, has been unreachable, was down for at least" {
		t.Errorf("the messages say %q; want one of the beginning and one of the end, twice\n%s", got, data)
	}
	kept := monitorRecord(t, filepath.Join(state, "vipctl", "monitor")).Outages
	if len(kept) != 2 {
		t.Fatalf("%d outages are recorded; want 2: %+v", len(kept), kept)
	}
	for i, o := range kept {
		began, ended := injected[i][0].Add(-time.Second), injected[i][1].Add(2*time.Second)
		if o.StartedAt.Before(began) || o.StartedAt.After(ended) || *o.LowerSeconds < 5 {
			t.Errorf("outage %d began between %v and %v; the monitor says %+v", i+1, began, ended, o)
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
