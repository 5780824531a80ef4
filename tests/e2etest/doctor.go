//go:build linux

package e2etest

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

// RunDoctor runs doctor and returns its result and report.
func (l *Lab) RunDoctor() (Result, report.DoctorReport) {
	l.T.Helper()
	r := l.RunVipctl("doctor", "-o", "json", "--timeout", ShortTimeout.String())
	var doc report.DoctorReport
	if err := json.Unmarshal([]byte(r.Stdout), &doc); err != nil {
		l.T.Fatalf("%v\n%s", err, r)
	}
	return r, doc
}

// etcdExitWarningPeriod is how long doctor warns about repeated exits of etcd, plus a margin.
const etcdExitWarningPeriod = 11 * time.Minute

// CurrentProblems returns the problems that undoing a fault can resolve, for tests that reuse a lab. The warnings about
// repeated etcd exits and elections outlast their faults. They are omitted only if the lab's event log confirms them.
func (l *Lab) CurrentProblems(doc report.DoctorReport) []checks.Problem {
	l.T.Helper()
	return slices.DeleteFunc(slices.Clone(doc.Problems), func(p checks.Problem) bool {
		if IsElectionWarning(p) {
			const minElections = 4 // the bootstrap, and the three that cause the warning
			return l.Elections() >= minElections
		}
		isExitWarning := p.ID == "etcd-voters-healthy" && p.Severity == string(checks.Warn) && strings.HasSuffix(p.What, "keeps exiting")
		return isExitWarning && !slices.ContainsFunc(p.Nodes, func(node string) bool { return l.recentEtcdRestarts(node) < 2 })
	})
}

// IsElectionWarning reports whether a problem is the warning about repeated unplanned elections.
func IsElectionWarning(p checks.Problem) bool {
	return p.ID == "etcd-one-leader" && p.Severity == string(checks.Warn) && strings.Contains(p.What, "unplanned leader elections")
}

// Elections counts how often an etcd member has become the leader since the lab started.
func (l *Lab) Elections() (count int) {
	l.T.Helper()
	for _, e := range l.EventLog() {
		if e.Kind == truth.LeaderElected {
			count++
		}
	}
	return count
}

// recentEtcdRestarts counts the recent starts of etcd on a node, except the first one after the boot.
func (l *Lab) recentEtcdRestarts(node string) (restarts int) {
	l.T.Helper()
	hasStarted := false
	for _, e := range l.EventLog() {
		switch {
		case e.Node != node:
		case e.Kind == truth.PowerOn:
			restarts, hasStarted = 0, false
		case e.Kind == truth.ProcessStarted && e.Detail == "etcd":
			if hasStarted && truth.Now()-e.At < etcdExitWarningPeriod {
				restarts++
			}
			hasStarted = true
		}
	}
	return restarts
}

// IsHealthy reports whether all current problems are notes.
func (l *Lab) IsHealthy(doc report.DoctorReport) bool {
	l.T.Helper()
	return !slices.ContainsFunc(l.CurrentProblems(doc), func(p checks.Problem) bool { return p.Severity != string(checks.Note) })
}

// WaitForNoProblems waits until doctor finds no current problems.
func (l *Lab) WaitForNoProblems() {
	l.T.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		r, doc := l.RunDoctor()
		if l.IsHealthy(doc) {
			return
		}
		if time.Now().After(end) {
			l.T.Fatalf("the lab is not healthy after a minute\n%s", r)
		}
	}
}
