package monitor

import (
	"iter"
	"time"
)

// CountExpired returns how many events at the start of a journal are followed by more than retention of monitored time.
// It reads the events twice, in constant memory. Gaps and clock jumps do not count, so a wrong clock expires nothing early.
// queued holds the later events that are not in the journal yet.
func CountExpired(events iter.Seq[Event], queued []Event, now time.Time, retention time.Duration) (expired int) {
	var total, elapsed monitoredTime
	for e := range events {
		total.advance(e, now)
	}
	for _, e := range queued {
		total.advance(e, now)
	}
	total.advance(Event{At: now}, now)
	count := 0
	for e := range events {
		count++
		isInOrder := elapsed.advance(e, now)
		if total.sum-elapsed.sum <= retention {
			break
		}
		if isInOrder { // an event with a wrong timestamp expires with the next correct event
			expired = count
		}
	}
	return expired
}

// monitoredTime adds up the time in which a monitor was running.
type monitoredTime struct {
	sum      time.Duration
	last     time.Time // the latest timestamp that was in order
	gapStart time.Time // the start of the first gap recorded since last, or zero
}

// advance adds the time until the next event of a journal. It returns false if the event's timestamp is out of order.
func (m *monitoredTime) advance(e Event, now time.Time) bool {
	if e.isGlobalGap() && m.gapStart.IsZero() {
		m.gapStart = *e.StartedAt
	}
	if e.At.After(now) || e.At.Before(latest(m.last, minValidTime)) {
		return false
	}
	end := e.At
	if !m.gapStart.IsZero() {
		end = earliest(end, m.gapStart)
	}
	if !m.last.IsZero() {
		m.sum += max(0, end.Sub(m.last))
	}
	m.last, m.gapStart = e.At, time.Time{}
	return true
}
