package probe

import (
	"math"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Clock measures time as an offset from the start of a run. Start relates offsets to the wall clock, and
// Monotonic relates them to the timestamps of other processes on this host.
type Clock struct {
	// Start is the time at offset 0. Serializing Start drops its monotonic reading, so Now is meaningless on
	// a deserialized Clock.
	Start time.Time
	// Monotonic is the value of CLOCK_MONOTONIC at Start. It is 0 on systems other than Linux.
	Monotonic time.Duration
	// CountsSleep makes Now include the time in which this host was suspended. See outage.Elapsed.
	CountsSleep bool
}

// NewClock returns a clock that starts now.
func NewClock() Clock { return calibrateClock(readMonotonicClock) }

// calibrationAttempts is large enough that at least one attempt is unlikely to be preempted.
const calibrationAttempts = 5

// calibrateClock returns a Clock whose Start and Monotonic match as closely as possible. It reads the wall
// clock between two monotonic readings several times, and uses the attempt with the shortest delay. If the
// thread is preempted during an attempt, the error is up to half of the delay.
func calibrateClock(monotonic func() time.Duration) (best Clock) {
	shortest := time.Duration(math.MaxInt64)
	for range calibrationAttempts {
		before := monotonic()
		start := time.Now()
		if between := monotonic() - before; between < shortest {
			shortest, best = between, Clock{Start: start, Monotonic: before + between/2}
		}
	}
	return best
}

// Now returns the time since Start. Unless CountsSleep is set, it is not affected by changes to the system clock.
func (c Clock) Now() time.Duration {
	if c.CountsSleep {
		return outage.Elapsed(c.Start, time.Now())
	}
	return time.Since(c.Start)
}
