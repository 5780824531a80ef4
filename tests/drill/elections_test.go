//go:build linux && integration

package drill

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestPausedLeadersCauseWarning verifies that etcd's own log lines lead to the warning about repeated elections, and
// that the warning neither changes an exit code nor prevents a drill.
func TestPausedLeadersCauseWarning(t *testing.T) {
	t.Parallel()
	l := e2etest.NewLab(t)
	for range 3 {
		var etcd report.EtcdReport
		l.WaitForExitCode(0, "etcd", "-o", "json").Decode(t, &etcd)
		before := l.Elections()
		l.Fault("inject", "freeze", etcd.Leader)
		e2etest.Eventually(t, "an election", func() (int, bool) {
			count := l.Elections()
			return count, count > before
		})
		l.Fault("undo", "freeze", etcd.Leader)
	}
	l.WaitForNoProblems()

	l.WaitForExitCode(0, "etcd").AssertOutput(t, 0, "Unstable")
	l.WaitForExitCode(0, "can-i", "reboot").AssertOutput(t, 0, "unplanned")
	if r, doc := l.RunDoctor(); r.Code != 0 || !slices.ContainsFunc(doc.Problems, e2etest.IsElectionWarning) {
		t.Errorf("want a warning about elections and exit code 0\n%s", r)
	}
	l.WaitForExitCode(0, "failover-test", "--mode", "graceful", "--dry-run")
	l.WaitForExitCode(0, "roll", "--all", "--dry-run")
}
