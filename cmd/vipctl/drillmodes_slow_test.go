//go:build linux && slow

package main

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// TestEveryMode runs every drill mode. Each actual outage must be within the reported bounds.
func TestEveryMode(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s")
	for _, mode := range chaos.ModeNames() {
		lab.runUntilPassed("--mode", mode)
	}
	for _, leader := range []string{chaos.LeaderOwner, chaos.LeaderOther} {
		lab.runUntilPassed("--mode", "hard", "--leader", leader)
	}
}

// runUntilPassed runs a drill and verifies it against the lab's event log. It repeats a drill that was refused or
// inconclusive because of CPU load.
func (l *testLab) runUntilPassed(flags ...string) {
	l.t.Helper()
	const maxAttempts = 5
	for range maxAttempts {
		l.waitForNoProblems()
		r := l.runVipctl(slices.Concat(quickFlags, flags)...)
		var doc report.DrillReport
		r.decode(l.t, &doc)
		l.verifyAgainstEventLog(doc)
		if doc.Result == chaos.ResultPass {
			return
		}
		if doc.Result != chaos.ResultRefused && doc.Result != chaos.ResultInconclusive {
			l.t.Fatalf("%s\n%s", doc.Result, r)
		}
		l.t.Logf("%v: %s", flags, doc.Result)
	}
	l.t.Fatalf("none of %d drills passed: %v", maxAttempts, flags)
}
