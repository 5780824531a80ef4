//go:build linux && slow

package monitor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// loggedOutage is an outage according to the lab's event log, which gives its duration as a range.
type loggedOutage struct {
	shortest, longest time.Duration
	newOwner          string
}

// TestMonitorBoundsContainDowntime compares the recorded bounds, owners and causes with the lab's event log.
// TestMonitor does the same for a power cut.
func TestMonitorBoundsContainDowntime(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	monitorRun := startRecordingMonitor(lab)
	// injectUntilDown injects a fault and waits until the monitor has reported the outage. It returns a time at
	// which the fault had taken effect.
	injectUntilDown := func(l *e2etest.Lab, fault, owner string) (injected time.Duration) {
		countReports := func() int { return strings.Count(monitorRun.StderrText(), `"type":"down"`) }
		before := countReports()
		l.Fault("inject", fault, owner)
		injected = truth.Now()
		e2etest.Eventually(l.T, "the monitor to report the outage", func() (string, bool) {
			return monitorRun.StderrText(), countReports() > before
		})
		return injected
	}
	rows := []struct {
		name    string
		disrupt func(l *e2etest.Lab, owner string, began time.Duration) loggedOutage
		causes  []monitor.Cause // the acceptable causes
	}{
		{
			name: "kube-apiserver hangs",
			disrupt: func(l *e2etest.Lab, owner string, began time.Duration) loggedOutage {
				injected := injectUntilDown(l, "apiserver-hang", owner)
				time.Sleep(10 * time.Second) // the monitor can record a hang of a few seconds as notAnnounced
				shortest := truth.Now() - injected
				l.Fault("undo", "apiserver-hang", owner)
				return loggedOutage{shortest: shortest, longest: truth.Now() - began, newOwner: owner}
			},
			causes: []monitor.Cause{monitor.NotServing},
		},
		{
			name: "kube-apiserver is killed",
			disrupt: func(l *e2etest.Lab, owner string, began time.Duration) loggedOutage {
				injectUntilDown(l, "apiserver-kill", owner)
				l.Fault("undo", "apiserver-kill", owner)
				killed := waitForEventSince(l, began, truth.ProcessKilled) // logged only after the process is reaped
				back := waitForEventSince(l, killed.At, truth.APIServerReady)
				return loggedOutage{shortest: back.At - killed.At, longest: back.At - began, newOwner: owner}
			},
			causes: []monitor.Cause{monitor.NotServing},
		},
		{
			name: "owner reboots",
			disrupt: func(l *e2etest.Lab, owner string, began time.Duration) loggedOutage {
				l.Talosctl(e2etest.TalosctlDir(l.T), "-n "+l.Address(owner)+" reboot")
				return e2etest.Eventually(l.T, "another node to serve the VIP", func() (loggedOutage, bool) {
					lost, back, by := e2etest.ActualOutage(l.EventLog(), "graceful", owner, "10.5.0.50", began, truth.Now())
					return loggedOutage{shortest: back - lost.At - lost.Took, longest: back - lost.At, newOwner: by}, back > 0
				})
			},
			causes: []monitor.Cause{monitor.Rebooted},
		},
		{
			name: "owner is partitioned",
			disrupt: func(l *e2etest.Lab, owner string, began time.Duration) loggedOutage {
				l.Fault("inject", "partition", owner)
				injected := truth.Now()
				back := waitForEventSince(l, injected, truth.Answered)
				// If the former owner returned with the VIP, it could cause a second outage.
				waitForEventSince(l, began, truth.AddressRemoved)
				time.Sleep(monitor.Settle)
				l.Fault("undo", "partition", owner)
				return loggedOutage{shortest: back.At - injected, longest: back.At - began, newOwner: back.Node}
			},
			causes: []monitor.Cause{monitor.CutOff, monitor.SessionLost},
		},
	}
	for _, tt := range rows {
		passed := t.Run(tt.name, func(t *testing.T) {
			lab := lab.ForSubtest(t)
			lab.WaitForNoProblems()
			owner, _, _ := lab.Roles()
			before := len(e2etest.MonitorRecord(t, monitorRun.StateDir).Outages)
			logged := tt.disrupt(lab, owner, truth.Now())

			e2etest.Eventually(t, fmt.Sprintf("an outage with one of the causes %v", tt.causes), func() (string, bool) {
				outages := e2etest.MonitorRecord(t, monitorRun.StateDir).Outages[before:]
				hasEnded := len(outages) > 0 && outages[0].UpperSeconds != nil
				return monitorRun.StderrText(), hasEnded && slices.Contains(tt.causes, outages[0].Cause)
			})
			outages := e2etest.MonitorRecord(t, monitorRun.StateDir).Outages[before:]
			got := outages[0]
			t.Logf("recorded %.3f-%.3fs, logged %v-%v", *got.LowerSeconds, *got.UpperSeconds, logged.shortest, logged.longest)
			if *got.LowerSeconds > logged.longest.Seconds() || *got.UpperSeconds < logged.shortest.Seconds() {
				t.Errorf("the downtime is outside the recorded bounds\n%s", monitorRun.StderrText())
			}
			if len(outages) != 1 || got.OldOwner != owner || got.NewOwner != logged.newOwner {
				t.Errorf("want one outage with the owners %s and %s\n%s", owner, logged.newOwner, monitorRun.StderrText())
			}
		})
		if !passed {
			return
		}
	}
}

// waitForEventSince returns the first event of a kind after since.
func waitForEventSince(l *e2etest.Lab, since time.Duration, kind truth.Kind) truth.Event {
	l.T.Helper()
	return e2etest.Eventually(l.T, "the event "+string(kind), func() (truth.Event, bool) {
		for _, e := range l.EventLog() {
			if e.At >= since && e.Kind == kind {
				return e, true
			}
		}
		return truth.Event{}, false
	})
}

// startRecordingMonitor starts a monitor that keeps its records and its PID in the state directory of the run.
func startRecordingMonitor(l *e2etest.Lab) *e2etest.Process {
	l.T.Helper()
	state := l.T.TempDir()
	script := `echo $$ >"$0/pid"; exec vipctl monitor -o json --look-every 5s --state "$0" >&2`
	monitorRun := e2etest.Start(l.T, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", script, state)
	monitorRun.WaitForStderr(`"type":"watching"`)
	l.Roles() // gives the monitor time to connect to the nodes
	return monitorRun
}
