package probe

import (
	"testing"
	"time"
)

// offset converts a CLOCK_MONOTONIC reading to an offset on the clock.
func offset(clock Clock, reading time.Duration) time.Duration { return reading - clock.Monotonic }

// A CLOCK_MONOTONIC reading must convert to the Clock's own offset, because offsets
// are compared across processes that way.
func TestClockOffsetOfMonotonic(t *testing.T) {
	clock := NewClock()
	before := clock.Now()
	reading := readMonotonicClock()
	after := clock.Now()
	// The anchor is taken between two readings, so it may be off by a little.
	const slack = 5 * time.Millisecond
	if got := offset(clock, reading); got < before-slack || got > after+slack {
		t.Errorf("offset(reading) = %v; want between %v and %v", got, before, after)
	}
}

// A thread can be preempted between two clock readings. The delay must not skew the calibration.
func TestCalibrationIgnoresStalledAttempt(t *testing.T) {
	const stall = 100 * time.Millisecond
	readings := 0
	clock := calibrateClock(func() time.Duration {
		if readings++; readings == 2 { // after the first attempt's time.Now
			time.Sleep(stall)
		}
		return readMonotonicClock()
	})
	before := clock.Now()
	reading := readMonotonicClock()
	after := clock.Now()
	if got := offset(clock, reading); got < before-stall/4 || got > after+stall/4 {
		t.Errorf("after a stall of %v, offset(reading) = %v; want between %v and %v", stall, got, before, after)
	}
}
