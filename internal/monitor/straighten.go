package monitor

import (
	"slices"
	"sort"
	"time"
)

// minValidTime precedes every vipctl release. A clock that shows an earlier time has not been set since boot.
var beforeUs = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// maxReordering is how much earlier than its predecessor an event's timestamp may be. Simultaneous events
// from two clusters can be written in either order. A clock that is set back further is recorded as a gap.
const disorder = 20 * time.Second

// unsetClockLag is the minimum lag at which a clock is considered not to have been set since boot. Some
// machines resume from the time of their last shutdown or from the build time of their system.
const unset = 30 * 24 * time.Hour

// Now returns now, or the time of the latest event if this machine's clock has not been set yet.
func Now(events []Event, now time.Time) time.Time {
	if !now.Before(beforeUs) {
		return now
	}
	for _, e := range events {
		now = latest(now, e.At)
	}
	return now
}

// CorrectClockJumps corrects the timestamps of events that were recorded while the clock was wrong, and
// preserves their order. An event that is inconsistent with the rest gets the time of the next consistent
// event. Gaps are clamped to the events recorded before and after them.
func Straighten(events []Event, now time.Time) []Event {
	straight := slices.Clone(events)
	for i := 1; i < len(straight); i++ {
		if before := straight[i-1].At; before.After(straight[i].At) && before.Sub(straight[i].At) < disorder {
			straight[i].At = before
		}
	}
	right := agreed(straight, now)
	next := now
	for i := len(straight) - 1; i >= 0; i-- {
		if right[i] {
			next = straight[i].At
		} else {
			straight[i].At = next
		}
	}
	straightenBeginnings(straight, events, right)
	var last time.Time // the last time at which a monitor was running
	for i := range straight {
		e := &straight[i]
		if e.Type == Gap && e.Seconds != nil {
			began := earliest(*e.StartedAt, e.At)
			if e.isOfAll() {
				began = latest(began, last)
			}
			ended := latest(began, earliest(e.EndedAt(), e.At))
			e.StartedAt, e.Seconds = &began, new(ended.Sub(began).Seconds())
		}
		if right[i] {
			last = e.At
		}
	}
	return straight
}

// isGlobalGap reports whether the event is a gap that affects all VIPs, because no monitor was running, the
// machine slept, or its clock was set.
func (e Event) isOfAll() bool { return e.Type == Gap && e.Context == "" && e.VIP == "" }

// correctStartTimes corrects the start times of outages and gaps. Later events with the same ID repeat a
// wrong start time even if the clock has been corrected in between.
func straightenBeginnings(straight, recorded []Event, right []bool) {
	type beginning struct{ recorded, straight time.Time }
	known := map[string]beginning{}
	for i, e := range recorded {
		if e.StartedAt == nil || e.isOfAll() {
			continue
		}
		if first, ok := known[e.ID]; ok && (!right[i] || first.recorded.Equal(*e.StartedAt)) {
			straight[i].StartedAt = &first.straight
		} else if !right[i] {
			straight[i].StartedAt = new(e.StartedAt.Add(straight[i].At.Sub(e.At)))
		}
		if _, ok := known[e.ID]; !ok && e.ID != "" {
			known[e.ID] = beginning{*e.StartedAt, *straight[i].StartedAt}
		}
	}
}

// findConsistentEvents reports for each event whether its timestamp is correct. The correct events form the
// ascending subsequence that covers the most monitored time. A wrong clock is corrected eventually, so its
// events weigh less than months of earlier records, however numerous they are.
func agreed(events []Event, now time.Time) []bool {
	right, behind := make([]bool, len(events)), farBehind(events, now)
	before := make([]int, len(events)) // the predecessor in the best sequence that ends at each event, or -1
	watched := make([]float64, len(events))
	var ends []int // the last events of the candidate sequences, ascending in both time and weight
	for i, e := range events {
		if behind[i] || e.At.After(now) || (e.At.Before(beforeUs) && !now.Before(beforeUs)) {
			continue
		}
		n := sort.Search(len(ends), func(n int) bool { return events[ends[n]].At.After(e.At) })
		before[i], watched[i] = -1, watchedFor(events, i)
		if n > 0 {
			before[i] = ends[n-1]
			watched[i] += watched[before[i]]
		}
		worse := n
		for worse < len(ends) && watched[ends[worse]] <= watched[i] {
			worse++
		}
		ends = slices.Replace(ends, n, worse, i)
	}
	if len(ends) > 0 {
		for i := ends[len(ends)-1]; i >= 0; i = before[i] {
			right[i] = true
		}
	}
	return right
}

// findUnsetClockEvents reports for each event whether it was recorded before the clock was set. Such a clock
// is far behind the earlier events and never catches up gradually: it either jumps forward, which leaves a
// gap, or is still unset. If the clock does catch up gradually, the earlier events were recorded with a clock
// that was ahead.
func farBehind(events []Event, now time.Time) []bool {
	behind := make([]bool, len(events))
	var last time.Time // the latest timestamp so far
	for i := 0; i < len(events); i++ {
		at := events[i].At
		if at.After(now) || last.Sub(at) < unset {
			if !at.After(now) {
				last = latest(last, at)
			}
			continue
		}
		end := i
		for end < len(events) && (events[end].At.Before(last) || events[end].At.After(now)) {
			if events[end].At.Before(last) {
				at = events[end].At
			}
			end++
		}
		next, isGap := now, true
		if end < len(events) {
			next, isGap = events[end].At, events[end].isOfAll()
		}
		isSet := isGap && next.Sub(at) >= unset
		for ; i < end; i++ {
			behind[i] = isSet
		}
		i-- // continue with the event at end
	}
	return behind
}

// eventWeight returns the monitored seconds between the previous event and events[i], plus one so that every
// event has some weight.
func watchedFor(events []Event, i int) float64 {
	if i == 0 {
		return 1
	}
	e, seconds := events[i], events[i].At.Sub(events[i-1].At).Seconds()
	if e.isOfAll() && e.Seconds != nil {
		seconds -= *e.Seconds
	}
	return 1 + max(0, seconds)
}

// RetentionCutoff returns the time since which the monitored time up to now adds up to period. Gaps and clock
// jumps do not count. The events must have been corrected by CorrectClockJumps.
func WatchedSince(events []Event, now time.Time, long time.Duration) time.Time {
	all := Record{To: now}
	for _, e := range events {
		if e.isOfAll() {
			all.gaps = append(all.gaps, e)
		}
	}
	for _, g := range slices.Backward(all.unwatched()) {
		watched := max(0, now.Sub(g.to))
		if watched >= long {
			break
		}
		long, now = long-watched, g.from
	}
	return now.Add(-long)
}
