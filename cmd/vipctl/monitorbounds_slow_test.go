//go:build linux && slow

package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/lab/truth"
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
	lab := newLab(t, "--lease-ttl", "5s")
	monitorRun := lab.startRecordingMonitor()
	// injectUntilDown injects a fault and waits until the monitor has reported the outage. It returns a time at
	// which the fault had taken effect.
	injectUntilDown := func(l *testLab, fault, owner string) (injected time.Duration) {
		countReports := func() int { return strings.Count(monitorRun.stderrText(), `"type":"down"`) }
		before := countReports()
		l.fault("inject", fault, owner)
		injected = truth.Now()
		eventually(l.t, "the monitor to report the outage", func() (string, bool) {
			return monitorRun.stderrText(), countReports() > before
		})
		return injected
	}
	rows := []struct {
		name    string
		disrupt func(l *testLab, owner string, began time.Duration) loggedOutage
		causes  []monitor.Cause // the acceptable causes
	}{
		{
			name: "kube-apiserver hangs",
			disrupt: func(l *testLab, owner string, began time.Duration) loggedOutage {
				injected := injectUntilDown(l, "apiserver-hang", owner)
				time.Sleep(10 * time.Second) // the monitor can record a hang of a few seconds as notAnnounced
				shortest := truth.Now() - injected
				l.fault("undo", "apiserver-hang", owner)
				return loggedOutage{shortest: shortest, longest: truth.Now() - began, newOwner: owner}
			},
			causes: []monitor.Cause{monitor.NotServing},
		},
		{
			name: "kube-apiserver is killed",
			disrupt: func(l *testLab, owner string, began time.Duration) loggedOutage {
				injectUntilDown(l, "apiserver-kill", owner)
				l.fault("undo", "apiserver-kill", owner)
				killed := l.waitForEventSince(began, truth.ProcessKilled) // logged only after the process is reaped
				back := l.waitForEventSince(killed.At, truth.APIServerReady)
				return loggedOutage{shortest: back.At - killed.At, longest: back.At - began, newOwner: owner}
			},
			causes: []monitor.Cause{monitor.NotServing},
		},
		{
			name: "owner reboots",
			disrupt: func(l *testLab, owner string, began time.Duration) loggedOutage {
				l.talosctl(withTalosctl(l.t), "-n "+l.address(owner)+" reboot")
				return eventually(l.t, "another node to serve the VIP", func() (loggedOutage, bool) {
					lost, back, by := actualOutage(l.events(), "graceful", owner, "10.5.0.50", began, truth.Now())
					return loggedOutage{shortest: back - lost.At - lost.Took, longest: back - lost.At, newOwner: by}, back > 0
				})
			},
			causes: []monitor.Cause{monitor.Rebooted},
		},
		{
			name: "owner is partitioned",
			disrupt: func(l *testLab, owner string, began time.Duration) loggedOutage {
				l.fault("inject", "partition", owner)
				injected := truth.Now()
				back := l.waitForEventSince(injected, truth.Answered)
				// If the former owner returned with the VIP, it could cause a second outage.
				l.waitForEventSince(began, truth.AddressRemoved)
				time.Sleep(monitor.Settle)
				l.fault("undo", "partition", owner)
				return loggedOutage{shortest: back.At - injected, longest: back.At - began, newOwner: back.Node}
			},
			causes: []monitor.Cause{monitor.CutOff, monitor.SessionLost},
		},
	}
	for _, tt := range rows {
		passed := t.Run(tt.name, func(t *testing.T) {
			lab := lab.forSubtest(t)
			lab.waitForNoProblems()
			owner, _, _ := lab.roles()
			before := len(monitorRecord(t, monitorRun.state).Outages)
			logged := tt.disrupt(lab, owner, truth.Now())

			eventually(t, fmt.Sprintf("an outage with one of the causes %v", tt.causes), func() (string, bool) {
				outages := monitorRecord(t, monitorRun.state).Outages[before:]
				hasEnded := len(outages) > 0 && outages[0].UpperSeconds != nil
				return monitorRun.stderrText(), hasEnded && slices.Contains(tt.causes, outages[0].Cause)
			})
			outages := monitorRecord(t, monitorRun.state).Outages[before:]
			got := outages[0]
			t.Logf("recorded %.3f-%.3fs, logged %v-%v", *got.LowerSeconds, *got.UpperSeconds, logged.shortest, logged.longest)
			if *got.LowerSeconds > logged.longest.Seconds() || *got.UpperSeconds < logged.shortest.Seconds() {
				t.Errorf("the downtime is outside the recorded bounds\n%s", monitorRun.stderrText())
			}
			if len(outages) != 1 || got.OldOwner != owner || got.NewOwner != logged.newOwner {
				t.Errorf("want one outage with the owners %s and %s\n%s", owner, logged.newOwner, monitorRun.stderrText())
			}
		})
		if !passed {
			return
		}
	}
}

// waitForEventSince returns the first event of a kind after since.
func (l *testLab) waitForEventSince(since time.Duration, kind truth.Kind) truth.Event {
	l.t.Helper()
	return eventually(l.t, "the event "+string(kind), func() (truth.Event, bool) {
		for _, e := range l.events() {
			if e.At >= since && e.Kind == kind {
				return e, true
			}
		}
		return truth.Event{}, false
	})
}

// startRecordingMonitor starts a monitor that keeps its records and its PID in the state directory of the run.
func (l *testLab) startRecordingMonitor() *run {
	l.t.Helper()
	state := l.t.TempDir()
	script := `echo $$ >"$0/pid"; exec vipctl monitor -o json --look-every 5s --state "$0" >&2`
	monitorRun := start(l.t, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", script, state)
	monitorRun.waitForStderr(`"type":"watching"`)
	l.roles() // gives the monitor time to connect to the nodes
	return monitorRun
}
