package diagnosis

import (
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// CheckAgain is the step template that follows a wait, if the rule reports another symptom once that wait has expired.
const CheckAgain = "$ vipctl doctor"

// Wait is the advice to wait for Talos or etcd, which may resolve a symptom automatically. The advice precedes the fix. It
// is omitted once the limit has passed, or if an error explains the symptom.
type Wait struct {
	// Reason states what may happen automatically, in full sentences.
	Reason string
	// Limit is how long that can take. The zero value means that waiting does not help.
	Limit time.Duration
	// Elapsed is how much of the limit has passed. It is zero if the start is unknown.
	Elapsed time.Duration
}

// StartWaitAt records when the wait began, by the node's clock. A zero time is ignored.
func (s *Symptom) StartWaitAt(n *cluster.Node, start time.Time) {
	if !start.IsZero() {
		s.Wait.Elapsed = max(0, s.d.Nodes.Clocks.Since(n, start))
	}
}

// isWaiting reports whether the symptom may still resolve automatically.
func (s *AnalyzedSymptom) isWaiting() bool {
	return s.Wait.Elapsed < s.Wait.Limit && (s.recentStart != "" || !s.isExplained())
}

// waitSteps returns the step template that introduces the fix, or nil if the fix is due now.
func (s *AnalyzedSymptom) waitSteps() []string {
	if !s.isWaiting() {
		return nil
	}
	remaining, unit := s.Wait.Limit-s.Wait.Elapsed, time.Second
	if remaining > 90*time.Second {
		unit = time.Minute
	}
	remaining = (remaining + unit - 1).Truncate(unit)
	return []string{s.Wait.Reason + " Wait up to " + text.ExactDuration(remaining) + ". If the problem remains:"}
}
