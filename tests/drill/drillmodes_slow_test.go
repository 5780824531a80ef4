//go:build linux && slow

package drill

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestEveryMode runs every drill mode. Each actual outage must be within the reported bounds.
func TestEveryMode(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	for _, mode := range chaos.ModeNames() {
		runUntilPassed(lab, "--mode", mode)
	}
	for _, leader := range []string{chaos.LeaderOwner, chaos.LeaderOther} {
		runUntilPassed(lab, "--mode", "hard", "--leader", leader)
	}
}

// runUntilPassed runs a drill and verifies it against the lab's event log. It repeats a drill that was refused or
// inconclusive because of CPU load.
func runUntilPassed(l *e2etest.Lab, flags ...string) {
	l.T.Helper()
	const maxAttempts = 5
	for range maxAttempts {
		l.WaitForNoProblems()
		r := l.RunVipctl(slices.Concat(e2etest.QuickFlags, flags)...)
		var doc report.DrillReport
		r.Decode(l.T, &doc)
		l.VerifyAgainstEventLog(doc)
		if doc.Result == chaos.ResultPass {
			return
		}
		if doc.Result != chaos.ResultRefused && doc.Result != chaos.ResultInconclusive {
			l.T.Fatalf("%s\n%s", doc.Result, r)
		}
		l.T.Logf("%v: %s", flags, doc.Result)
	}
	l.T.Fatalf("none of %d drills passed: %v", maxAttempts, flags)
}
