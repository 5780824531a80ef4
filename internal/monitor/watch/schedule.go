package watch

import (
	"time"
)

// pollSchedule decides when the cluster is polled next.
type pollSchedule struct {
	nextPoll time.Time
	// changedAt is the time of the last change that required a poll.
	changedAt time.Time

	clock *trackerClock
}

// pollNow requests an immediate poll, because the cluster has changed.
func (ps *pollSchedule) pollNow() {
	ps.changedAt = ps.clock.wall
	ps.pollWithin(0)
}

func (ps *pollSchedule) pollWithin(d time.Duration) {
	if at := ps.clock.wall.Add(d); at.Before(ps.nextPoll) {
		ps.nextPoll = at
	}
}
