package monitor

import (
	"slices"
	"time"
)

const (
	// minDiscardBatch is the minimum number of new events between two passes of a RecentFilter.
	minDiscardBatch = 10_000
	// revisionWindow is how long a finished outage is retained, because a later event may revise it. Such an event depends
	// on the earlier events if it was recorded with a wrong clock.
	revisionWindow = time.Hour
)

// RecentFilter collects the events that BuildRecords needs for the period from From until Now. It discards the outages
// that ended before the period, so that its memory does not grow with the age of the journal.
type RecentFilter struct {
	From, Now time.Time

	retained int // the number of events after the last pass
}

// Append appends the next event of a journal to events, and occasionally removes earlier events.
func (f *RecentFilter) Append(events []Event, e Event) []Event {
	events = append(events, e)
	if len(events) >= 2*f.retained+minDiscardBatch && f.From.After(minValidTime) {
		events = f.discardOld(events)
		f.retained = len(events)
	}
	return events
}

// discardOld removes the events that cannot affect the period. Events that share an ID are removed together or not at all.
func (f *RecentFilter) discardOld(events []Event) []Event {
	isNeeded, newest := findStructuralEvents(events, f.Now)
	cutoff := earliest(f.From, newest).Add(-revisionWindow)
	neededIDs, isOpen := map[string]bool{}, map[string]bool{}
	for i, e := range events {
		if e.At.After(cutoff) || e.EndedAt().After(cutoff) {
			isNeeded[i] = true
		}
		if e.ID == "" {
			isNeeded[i] = isNeeded[i] || e.Seconds == nil
			continue
		}
		neededIDs[e.ID] = neededIDs[e.ID] || isNeeded[i]
		isOpen[e.ID] = e.Seconds == nil
	}
	kept := 0
	for i, e := range events {
		if isNeeded[i] || neededIDs[e.ID] || isOpen[e.ID] {
			events[kept] = e
			kept++
		}
	}
	return slices.Delete(events, kept, len(events))
}

// findStructuralEvents reports for each event whether BuildRecords needs it regardless of its age. Those are the events that
// start the monitoring of a VIP, and the events from which CorrectClockJumps detects a wrong clock, with their neighbors.
// newest is the latest timestamp that is not in the future.
func findStructuralEvents(events []Event, now time.Time) (isStructural []bool, newest time.Time) {
	isStructural, newest = make([]bool, len(events)), minValidTime
	seen := map[scope]bool{}
	for i, e := range events {
		key := scope{context: e.Context, vip: e.VIP}
		if e.Type == Watching || !seen[key] {
			isStructural[i], seen[key] = true, true
		}
		isOutOfOrder := e.At.After(now) || newest.Sub(e.At) >= maxReordering
		if !isOutOfOrder {
			newest = latest(newest, e.At)
		}
		if isOutOfOrder || e.isGlobalGap() {
			for n := max(0, i-1); n < min(len(events), i+2); n++ {
				isStructural[n] = true
			}
		}
	}
	return isStructural, newest
}
