package watch

import (
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
)

// trackerState is the state that the components of a tracker share.
type trackerState struct {
	clusterView

	context string // talosconfig context
	// suspectCount counts the suspected outages of all clusters.
	suspectCount *atomic.Int32
	// untestable returns why this machine cannot test an address, or "" if it can.
	untestable func(netip.Addr) string

	// now and wall are the time of the current input, on the probe clock and on the wall clock.
	now  time.Duration
	wall time.Time
	// records are the events that result from the current input.
	records []monitor.Event

	nextPoll time.Time
	// changedAt is the time of the last change that required a poll.
	changedAt time.Time
}

// toWallTime converts a probe clock reading to wall-clock time. It is relative to now, because the system clock can have been
// adjusted.
func (s *trackerState) toWallTime(moment time.Duration) time.Time {
	return s.wall.Add(moment - s.now).Round(time.Millisecond)
}

// toProbeTime converts this machine's wall-clock time to a probe clock reading.
func (s *trackerState) toProbeTime(at time.Time) time.Duration { return s.now + at.Sub(s.wall) }

func (s *trackerState) record(e monitor.Event) {
	e.At, e.Context = s.wall.Round(time.Millisecond), s.context
	s.records = append(s.records, e)
}

// pollNow requests an immediate poll, because the cluster has changed.
func (s *trackerState) pollNow() {
	s.changedAt = s.wall
	s.pollWithin(0)
}

func (s *trackerState) pollWithin(d time.Duration) {
	if at := s.wall.Add(d); at.Before(s.nextPoll) {
		s.nextPoll = at
	}
}
