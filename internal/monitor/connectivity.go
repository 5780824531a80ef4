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
	// sameRound is the time within which the probes of different nodes count as simultaneous.
	sameRound = NodesInterval / 2
	// maxResultDelay exceeds the time after which the result of a probe is suspect.
	maxResultDelay = 10 * time.Second
)

// Span is a period on the probe clock.
type Span struct{ From, To time.Duration }

// Connectivity tracks whether this machine can reach the nodes. The nodes' own addresses are probed during a
// suspected outage. If they all fail too, this machine is disconnected. A period without a response is not enough,
// because a busy machine sends probes late or not at all.
type Connectivity struct {
	since time.Duration
	// silences are the periods that may be disconnections, oldest first. The last one has not ended.
	silences []silence
}

// silence is a period in which no probe that received a response was sent.
type silence struct {
	Span
	// firstFailure is when the first failed probe after the start was sent, or outage.Unbounded.
	firstFailure time.Duration
}

func newSilence(from, to time.Duration) silence { return silence{Span{from, to}, outage.Unbounded} }

// addFailure ignores a probe from the same round as the last response, which shows only that one node is down.
func (s *silence) addFailure(sent time.Duration) {
	if sent > s.From+sameRound {
		s.firstFailure = min(s.firstFailure, sent)
	}
}

// hasFailure reports whether a round of probes failed before the silence ended.
func (s *silence) hasFailure() bool { return s.firstFailure < s.To-sameRound }

// NewConnectivity returns a Connectivity that starts at now. That is when the node probes start, or when an
// earlier monitor lost contact with all nodes. If the first probes fail, earlier failures of the VIP prove nothing
// either, so the disconnection begins before now.
func NewConnectivity(now time.Duration) *Connectivity {
	return &Connectivity{since: now, silences: []silence{newSilence(min(0, now), outage.Unbounded)}}
}

// NewConnectivityFromLastResponse returns a Connectivity for nodes that have been probed continuously and last responded at
// the given time.
func NewConnectivityFromLastResponse(reached time.Duration) *Connectivity {
	return &Connectivity{since: reached, silences: []silence{newSilence(reached, outage.Unbounded)}}
}

// Add records a probe of a node. Probes can be added in any order. A refused connection counts as a response.
func (c *Connectivity) Add(p outage.Sample) {
	i := slices.IndexFunc(c.silences, func(s silence) bool { return s.From <= p.Sent && p.Sent < s.To })
	switch {
	case i < 0, p.Suspect, p.Sent < c.since:
	case p.Result == outage.OK, wasRefused(p):
		c.splitSilence(i, p.Sent)
	default:
		c.silences[i].addFailure(p.Sent)
	}
}

// splitSilence divides a silence at a response, and discards the silences that cannot become disconnections.
func (c *Connectivity) splitSilence(i int, at time.Duration) {
	after := newSilence(at, c.silences[i].To)
	after.addFailure(c.silences[i].firstFailure)
	c.silences[i].To = at
	c.silences = slices.DeleteFunc(slices.Insert(c.silences, i+1, after), func(s silence) bool {
		isShort := s.To <= s.From+disconnectThreshold
		return isShort || (!s.hasFailure() && s.To < at-maxResultDelay)
	})
}

// AssumeLost counts the nodes as unreachable from their last response until the next. It stands in for the probes
// while none are sent on purpose.
func (c *Connectivity) AssumeLost() {
	current := &c.silences[len(c.silences)-1]
	current.firstFailure = current.From
}

// IsLost reports whether all nodes are currently unreachable.
func (c *Connectivity) IsLost(now time.Duration) bool {
	current := c.silences[len(c.silences)-1]
	current.To = now
	return current.hasFailure() && now-max(current.From, c.since) > disconnectThreshold+Timeout
}

// Disconnections returns the periods in which no node was reachable.
func (c *Connectivity) Disconnections(now time.Duration) (spans []Span) {
	ended, current := c.silences[:len(c.silences)-1], c.silences[len(c.silences)-1]
	for _, s := range ended {
		if s.hasFailure() {
			spans = append(spans, s.Span)
		}
	}
	if c.IsLost(now) {
		spans = append(spans, Span{current.From, now})
	}
	return spans
}
