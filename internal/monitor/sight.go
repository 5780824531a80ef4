package monitor

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

const (
	// disconnectThreshold is how long all nodes must be unreachable before failures are attributed to the
	// network between the monitor and the cluster.
	blindAfter = 5 * NodesInterval / 2
	// reconnectGracePeriod is how long failures are ignored after a reconnection. ARP entries must be
	// renewed, and queued packets arrive late.
	sightAfter = 2 * time.Second
)

// Span is a period on the probe clock.
type Span struct{ From, To time.Duration }

// Connectivity tracks whether this machine can reach the nodes. The nodes' own addresses are probed during a
// suspected outage. If no node responds either, this machine is disconnected or stalled.
type Sight struct {
	since    time.Duration
	answered bool          // whether any node has responded yet
	reached  time.Duration // when the last successful probe was sent
	blind    []Span
}

// NewConnectivity returns a Connectivity that starts at now. That is when the node probes start, or when an
// earlier monitor lost contact with all nodes.
func NewSight(now time.Duration) *Sight { return &Sight{since: now, reached: now} }

// ConnectivitySince returns a Connectivity for nodes that have been probed continuously and last responded at
// the given time.
func SightSince(reached time.Duration) *Sight {
	return &Sight{since: reached, reached: reached, answered: true}
}

// Add records a probe of a node. A refused connection counts as a response.
func (s *Sight) Add(p outage.Sample) {
	answered := p.Result == outage.OK || saidNo(p)
	if p.Suspect || !answered || p.Sent < s.reached {
		return
	}
	patience := blindAfter
	if !s.answered { // if even the first probes failed, earlier failures of the VIP prove nothing either
		patience = NodesInterval / 2
	}
	if p.Sent-s.reached > patience {
		s.blind = append(s.blind, s.from(p.Sent))
	}
	s.answered, s.reached = true, p.Sent
}

// spanUntil returns the period from the last response until now. If no node has responded yet, the period
// begins before the first probe.
func (s *Sight) from(now time.Duration) Span {
	if !s.answered {
		return Span{min(0, s.since), now}
	}
	return Span{s.reached, now}
}

// IsLost reports whether all nodes are currently unreachable.
func (s *Sight) Lost(now time.Duration) bool { return now-s.reached > blindAfter+Timeout }

// Disconnections returns the periods in which no node was reachable.
func (s *Sight) Blind(now time.Duration) []Span {
	if s.Lost(now) {
		return append(slices.Clip(s.blind), s.from(now))
	}
	return s.blind
}
