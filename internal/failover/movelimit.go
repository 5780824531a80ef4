package failover

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// If clients overload whichever node owns the VIP, moving the VIP in circles only breaks their connections. Within moveWindow,
// the VIP therefore leaves a running node at most maxMoves times, and more than once only if the node's kube-apiserver has
// stopped. An upgrade needs one move per node.
const (
	moveWindow = analysis.MoveWindow
	maxMoves   = analysis.MaxMoves
	// stablePeriod is how long a kube-apiserver must serve before it no longer counts as crash-looping.
	stablePeriod = 30 * time.Second
)

// moveHistory records the moves away from a node that was reachable, but was not serving the Kubernetes API.
type moveHistory struct {
	times        []time.Duration // within moveWindow
	hasRecovered bool            // the node has served for stablePeriod since the last move
}

func (h *moveHistory) record(now time.Duration) {
	h.times, h.hasRecovered = append(h.times, now), false
}

// update forgets the moves that have expired, and detects whether the candidate has recovered.
func (h *moveHistory) update(s Observation, c cluster.Candidate) {
	h.times = slices.DeleteFunc(h.times, func(at time.Duration) bool { return s.Now-at >= moveWindow })
	if len(h.times) > 0 && s.Now-slices.Max(h.times) >= stablePeriod && s.isStable(c) {
		h.hasRecovered = true
	}
}

// allowsMove reports whether the VIP may leave the node again.
func (h *moveHistory) allowsMove(s Observation, hasAPIServerStopped bool) bool {
	if len(h.times) == 0 {
		return true
	}
	mayAllCrashLoop := !h.hasRecovered && !slices.ContainsFunc(standbyCandidates(s.Queue), s.isStable)
	return len(h.times) < maxMoves && hasAPIServerStopped && !mayAllCrashLoop
}

// isStable reports whether a candidate has passed all readiness probes of the last stablePeriod.
func (s *Observation) isStable(c cluster.Candidate) bool {
	n := s.node(c.Hostname)
	if n == nil || !n.TCP.IsUp() || !n.Ready.IsUp() {
		return false
	}
	return s.Now-max(n.Ready.LastFailure, n.downAt) >= stablePeriod
}
