package monitor

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

const (
	// disconnectThreshold is how long all nodes must be unreachable before failures are attributed to the
	// network between the monitor and the cluster.
	disconnectThreshold = 5 * NodesInterval / 2
	// reconnectGracePeriod is how long failures are ignored after a reconnection. ARP entries must be
	// renewed, and queued packets arrive late.
	reconnectGracePeriod = 2 * time.Second
)

// Span is a period on the probe clock.
type Span struct{ From, To time.Duration }

// Connectivity tracks whether this machine can reach the nodes. The nodes' own addresses are probed during a
// suspected outage. If no node responds either, this machine is disconnected. The time in which the monitor was too
// busy to send a probe does not count.
type Connectivity struct {
	since          time.Duration
	hasResponded   bool          // whether any node has responded yet
	lastSuccess    time.Duration // when the last successful probe was sent
	lastResult     time.Duration // when the last probe completed, or 0 if none has
	stalls         outage.Spans  // the time since lastSuccess in which probes were overdue
	disconnections []Span
}

// NewConnectivity returns a Connectivity that starts at now. That is when the node probes start, or when an
// earlier monitor lost contact with all nodes.
func NewConnectivity(now time.Duration) *Connectivity {
	return &Connectivity{since: now, lastSuccess: now}
}

// NewConnectivityFromLastResponse returns a Connectivity for nodes that have been probed continuously and last responded at
// the given time.
func NewConnectivityFromLastResponse(reached time.Duration) *Connectivity {
	return &Connectivity{since: reached, lastSuccess: reached, hasResponded: true}
}

// Add records a probe of a node. A refused connection counts as a response.
func (s *Connectivity) Add(p outage.Sample) {
	s.lastResult = max(s.lastResult, p.Done)
	if IsOverdue(p) {
		s.stalls = outage.Union(s.stalls, outage.Spans{{From: p.Sent, To: p.Done}})
	}
	responded := p.Result == outage.OK || wasRefused(p)
	if p.Suspect || !responded || p.Sent < s.lastSuccess {
		return
	}
	threshold := disconnectThreshold
	if !s.hasResponded { // if even the first probes failed, earlier failures of the VIP prove nothing either
		threshold = NodesInterval / 2
	}
	if s.probedWithoutResponse(p.Sent) > threshold {
		s.disconnections = append(s.disconnections, s.spanSinceLastResponse(p.Sent))
	}
	s.hasResponded, s.lastSuccess = true, p.Sent
	s.stalls = s.stalls.Within(outage.Span{From: p.Sent, To: s.lastResult})
}

// IsOverdue reports whether a sample stands for a probe that this machine could not send.
func IsOverdue(p outage.Sample) bool { return p.Suspect && p.Result == "" }

// probedWithoutResponse returns for how long the nodes were probed between their last response and the given time.
func (s *Connectivity) probedWithoutResponse(until time.Duration) time.Duration {
	period := outage.Span{From: s.lastSuccess, To: until}
	return period.Length() - s.stalls.Within(period).Total()
}

// spanSinceLastResponse returns the period from the last response until now. If no node has responded yet, the period
// begins before the first probe.
func (s *Connectivity) spanSinceLastResponse(now time.Duration) Span {
	if !s.hasResponded {
		return Span{min(0, s.since), now}
	}
	return Span{s.lastSuccess, now}
}

// IsLost reports whether all nodes are currently unreachable.
func (s *Connectivity) IsLost(now time.Duration) bool {
	if s.lastResult > 0 { // just after a stall, the overdue probes have not been reported yet
		now = min(now, s.lastResult+Timeout)
	}
	return s.probedWithoutResponse(now) > disconnectThreshold+Timeout
}

// Disconnections returns the periods in which no node was reachable.
func (s *Connectivity) Disconnections(now time.Duration) []Span {
	if s.IsLost(now) {
		return append(slices.Clip(s.disconnections), s.spanSinceLastResponse(now))
	}
	return s.disconnections
}
