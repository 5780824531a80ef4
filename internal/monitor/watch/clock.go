package watch

import (
	"time"
)

// trackerClock is the time of the input that is being processed.
type trackerClock struct {
	now  time.Duration // on the probe clock
	wall time.Time     // the same instant as wall-clock time
}

// toWallTime converts a probe clock reading to wall-clock time. It is relative to now, because the system clock can have been
// adjusted.
func (tc *trackerClock) toWallTime(moment time.Duration) time.Time {
	return tc.wall.Add(moment - tc.now).Round(time.Millisecond)
}

// toProbeTime converts this machine's wall-clock time to a probe clock reading.
func (tc *trackerClock) toProbeTime(at time.Time) time.Duration { return tc.now + at.Sub(tc.wall) }
