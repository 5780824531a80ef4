package monitor

import (
	"slices"
	"sort"
	"time"
)

// minValidTime precedes every vipctl release. A clock that shows an earlier time has not been set since boot.
var minValidTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// maxReordering is how much earlier than its predecessor an event's timestamp may be. Simultaneous events
// from two clusters can be written in either order. A clock that is set back further is recorded as a gap.
const maxReordering = 20 * time.Second

// unsetClockLag is the minimum lag at which a clock is considered not to have been set since boot. Some
// machines resume from the time of their last shutdown or from the build time of their system.
const unsetClockLag = 30 * 24 * time.Hour

// NowOrLatestEventTime returns now, or the time of the latest event if this machine's clock has not been set yet.
func NowOrLatestEventTime(events []Event, now time.Time) time.Time {
	if !now.Before(minValidTime) {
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
func CorrectClockJumps(events []Event, now time.Time) []Event {
	corrected := slices.Clone(events)
	for i := 1; i < len(corrected); i++ {
		if before := corrected[i-1].At; before.After(corrected[i].At) && before.Sub(corrected[i].At) < maxReordering {
			corrected[i].At = before
		}
	}
	isCorrect := findCorrectTimestamps(corrected, now)
	next := now
	for i := len(corrected) - 1; i >= 0; i-- {
		if isCorrect[i] {
			next = corrected[i].At
		} else {
			corrected[i].At = next
		}
	}
	correctStartTimes(corrected, events, isCorrect)
	var last time.Time // the last time at which a monitor was running
	for i := range corrected {
		e := &corrected[i]
		if e.Type == Gap && e.Seconds != nil {
			began := earliest(*e.StartedAt, e.At)
			if e.isGlobalGap() {
				began = latest(began, earliest(last, e.At))
			}
			ended := latest(began, earliest(e.EndedAt(), e.At))
			e.StartedAt, e.Seconds = &began, new(ended.Sub(began).Seconds())
		}
		if isCorrect[i] {
			last = latest(last, e.At)
		}
		if e.Type == Outage && !e.StartedAt.After(last) { // the monitor ran until the end of the outage
			last = latest(last, earliest(e.EndedAt(), now))
		}
	}
	return corrected
}

// isGlobalGap reports whether the event is a gap that affects all VIPs, because no monitor was running, the
// machine slept, or its clock was set.
func (e Event) isGlobalGap() bool { return e.Type == Gap && e.Context == "" && e.VIP == "" }

// correctStartTimes corrects the start times of outages and gaps. The first event with an ID determines the start. A
// later event can revise the start only if it was recorded with a correct clock and does not derive from a wrong one:
//
//   - A later event can repeat a wrong start time after the clock has been corrected.
//   - A monitor that resumes an outage converts its start to the monitor's own clock, which may be wrong. The converted
//     time stays wrong when that clock is corrected.
func correctStartTimes(corrected, recorded []Event, isCorrect []bool) {
	known := map[string]beginning{}
	lastWrongClock := -1 // the index of the latest event that reveals a wrong clock
	for i, e := range recorded {
		if !isCorrect[i] || isJumpFromUnsetClock(recorded, i) {
			lastWrongClock = i
		}
		if e.StartedAt == nil || e.isGlobalGap() {
			continue
		}
		first, isKnown := known[e.ID]
		if !isKnown {
			first = beginning{index: i, recorded: *e.StartedAt}
		}
		isConverted := isCorrect[first.index] && lastWrongClock > first.index
		switch {
		case !isKnown && !isCorrect[i]:
			corrected[i].StartedAt = new(e.StartedAt.Add(corrected[i].At.Sub(e.At)))
		case !isCorrect[i], isConverted, e.StartedAt.Equal(first.recorded):
			corrected[i].StartedAt = corrected[first.index].StartedAt
		}
		if !isCorrect[i] {
			first.recorded = *e.StartedAt
		}
		if e.ID != "" {
			known[e.ID] = first
		}
	}
}

// beginning describes the start of an outage or gap for correctStartTimes.
type beginning struct {
	index    int       // of the first event with the ID
	recorded time.Time // the start in that event, or in the latest event with the ID and a wrong clock
}

// isJumpFromUnsetClock reports whether events[i] records a jump from a clock that was far behind the previous event.
func isJumpFromUnsetClock(events []Event, i int) bool {
	return i > 0 && events[i].isGlobalGap() && events[i-1].At.Sub(*events[i].StartedAt) >= unsetClockLag
}

// findCorrectTimestamps reports for each event whether its timestamp is correct. The correct events form the
// ascending subsequence that covers the most monitored time. A wrong clock is corrected eventually, so its
// events weigh less than months of earlier records, however numerous they are.
func findCorrectTimestamps(events []Event, now time.Time) []bool {
	isCorrect, behind := make([]bool, len(events)), findUnsetClockEvents(events, now)
	before := make([]int, len(events)) // the predecessor in the best sequence that ends at each event, or -1
	watched := make([]float64, len(events))
	var ends []int // the last events of the candidate sequences, ascending in both time and weight
	for i, e := range events {
		if behind[i] || e.At.After(now) || (e.At.Before(minValidTime) && !now.Before(minValidTime)) {
			continue
		}
		n := sort.Search(len(ends), func(n int) bool { return events[ends[n]].At.After(e.At) })
		before[i], watched[i] = -1, monitoredSecondsBefore(events, i)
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
			isCorrect[i] = true
		}
	}
	return isCorrect
}

// findUnsetClockEvents reports for each event whether it was recorded before the clock was set. Such a clock
// is far behind the earlier events and never catches up gradually: it either jumps forward, which leaves a
// gap, or is still unset. If the clock does catch up gradually, the earlier events were recorded with a clock
// that was ahead.
func findUnsetClockEvents(events []Event, now time.Time) []bool {
	behind := make([]bool, len(events))
	var last time.Time // the latest timestamp so far
	for i := 0; i < len(events); i++ {
		at := events[i].At
		if at.After(now) || last.Sub(at) < unsetClockLag {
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
			next, isGap = events[end].At, events[end].isGlobalGap()
		}
		isSet := isGap && next.Sub(at) >= unsetClockLag
		for ; i < end; i++ {
			behind[i] = isSet
		}
		i-- // continue with the event at end
	}
	return behind
}

// monitoredSecondsBefore returns the monitored seconds between the previous event and events[i], plus one so that every
// event has some weight.
func monitoredSecondsBefore(events []Event, i int) float64 {
	if i == 0 {
		return 1
	}
	e, seconds := events[i], events[i].At.Sub(events[i-1].At).Seconds()
	if e.isGlobalGap() && e.Seconds != nil {
		seconds -= *e.Seconds
	}
	return 1 + max(0, seconds)
}
