package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Record summarizes the history of one VIP over a period.
type Record struct {
	Context string
	VIP     string
	// From and To delimit the period. From is never earlier than the start of monitoring for the VIP.
	From, To time.Time
	// Outages holds the last event of each outage, oldest first.
	Outages []Event
	// Losses lists the periods with sporadic connection failures, oldest first.
	Losses []Event
	// SplitBrains lists the periods in which several nodes had the VIP. They are not downtime unless probes failed.
	SplitBrains []Event
	// Watched is the monitored part of the period, and Gone is the downtime within that part.
	Watched, Gone time.Duration

	lossy    time.Duration // the downtime equivalent of the failed connections
	timeline outage.Record // relative to the Unix epoch
	unprobed bool
}

// BuildRecords returns a record for each VIP of each context between two times. The events must be in journal
// order, regardless of their timestamps.
func BuildRecords(events []Event, from, to time.Time) []Record {
	events = CorrectClockJumps(events, to)
	last := map[string]int{}
	for i, e := range events {
		last[e.ID] = i
	}
	histories := map[scope]*history{}
	for i := range events {
		e := &events[i]
		key := scope{context: e.Context, vip: e.VIP}
		if histories[key] == nil {
			histories[key] = &history{from: e.At}
		}
		histories[key].add(e, e.ID == "" || last[e.ID] == i)
	}
	globalGaps := histories[scope{}].addGaps(nil, to)
	contextGaps := map[string]outage.Spans{"": globalGaps}
	var records []Record
	for key, h := range histories {
		if key.vip == "" {
			continue
		}
		if _, isKnown := contextGaps[key.context]; !isKnown {
			contextGaps[key.context] = histories[scope{context: key.context}].addGaps(globalGaps, to)
		}
		slices.SortFunc(h.outages, func(a, b *Event) int { return a.StartedAt.Compare(*b.StartedAt) })
		gaps := h.addGaps(contextGaps[key.context], to)
		r := Record{
			Context: key.context, VIP: key.vip, From: h.from, To: to, Outages: copyEvents(h.outages), Losses: copyEvents(h.losses),
			SplitBrains: copyEvents(h.splitBrains),
			timeline:    outage.Record{Down: spansOf(h.outages, to).Without(gaps), Unobserved: gaps}, unprobed: h.unprobed,
		}
		if part := r.Between(from, to); part.To.After(part.From) {
			records = append(records, part)
		}
	}
	slices.SortFunc(records, func(a, b Record) int { return cmp.Or(cmp.Compare(a.Context, b.Context), cmp.Compare(a.VIP, b.VIP)) })
	return records
}

// scope identifies what an event applies to: a VIP, all VIPs of a context if vip is "", or all VIPs if both are "".
type scope struct{ context, vip string }

// history holds the events of one scope.
type history struct {
	from                               time.Time
	outages, losses, splitBrains, gaps []*Event
	unprobed                           bool
}

// add adds an event to the history. An event that is not the latest with its ID is ignored, unless it is a Watching
// event.
func (h *history) add(e *Event, isLatest bool) {
	if e.Type == Outage { // an outage can start before the first event, for example if the clock was wrong
		h.from = earliest(h.from, *e.StartedAt)
	}
	switch {
	case e.Type == Watching:
		h.unprobed = e.Unprobed
	case !isLatest:
	case e.Type == Gap:
		h.gaps = append(h.gaps, e)
	case e.Type == Losses:
		h.losses = append(h.losses, e)
	case e.Type == SplitBrain:
		h.splitBrains = append(h.splitBrains, e)
	default:
		h.outages = append(h.outages, e)
	}
}

// addGaps returns the gaps of the enclosing scope together with those of the history, which may be nil.
func (h *history) addGaps(enclosing outage.Spans, now time.Time) outage.Spans {
	if h == nil || len(h.gaps) == 0 {
		return enclosing
	}
	return outage.Union(enclosing, spansOf(h.gaps, now))
}

// spansOf returns the time that the events cover. An open event lasts until now.
func spansOf(events []*Event, now time.Time) (spans outage.Spans) {
	for _, e := range events {
		spans = append(spans, spanOf(*e.StartedAt, e.endTimeOrNow(now)))
	}
	return outage.Union(spans)
}

func spanOf(from, to time.Time) outage.Span {
	return outage.Span{From: from.Sub(time.Unix(0, 0)), To: to.Sub(time.Unix(0, 0))}
}

func copyEvents(events []*Event) []Event {
	copies := make([]Event, len(events))
	for i, e := range events {
		copies[i] = *e
	}
	return copies
}

// Between returns the part of a record between two times. Only monitored time counts as downtime.
func (r Record) Between(from, to time.Time) Record {
	part := r
	part.From, part.To = latest(r.From, from), earliest(r.To, to)
	part.Outages, part.Losses, part.SplitBrains = nil, nil, nil
	part.Gone, part.lossy, part.Watched = 0, 0, 0
	if !part.To.After(part.From) {
		return part
	}
	up, down := r.timeline.Totals(spanOf(part.From, part.To))
	part.Watched, part.Gone = up+down, down
	overlaps := func(e Event) bool { return !e.StartedAt.After(part.To) && !e.endTimeOrNow(r.To).Before(part.From) }
	part.Outages, part.SplitBrains = filterEvents(r.Outages, overlaps), filterEvents(r.SplitBrains, overlaps)
	for _, l := range r.Losses {
		if overlaps(l) {
			part.Losses = append(part.Losses, l)
			upDuringLosses, _ := r.timeline.Totals(spanOf(latest(*l.StartedAt, part.From), earliest(l.EndedAt(), part.To)))
			part.lossy += time.Duration(float64(upDuringLosses) * float64(l.Lost) / float64(l.Connections))
		}
	}
	return part
}

// filterEvents returns the events for which keep returns true, or nil if there are none. The result shares memory with
// events if those events are adjacent, as is usual for a period.
func filterEvents(events []Event, keep func(Event) bool) []Event {
	first := slices.IndexFunc(events, keep)
	if first < 0 {
		return nil
	}
	end := first
	for end < len(events) && keep(events[end]) {
		end++
	}
	kept := slices.Clip(events[first:end]) // appending copies
	for _, e := range events[end:] {
		if keep(e) {
			kept = append(kept, e)
		}
	}
	return kept
}

// Availability returns the fraction of the monitored time in which the VIP was up, from 0 to 1. A period in
// which half of the connections failed counts as half available. ok is false if the VIP was not monitored or
// is not probed.
func (r Record) Availability() (part float64, ok bool) {
	if r.Watched <= 0 || r.unprobed {
		return 0, false
	}
	return 1 - min(1, float64(r.Gone+r.lossy)/float64(r.Watched)), true
}

// Moves returns how many times the VIP moved to another node.
func (r Record) Moves() (n int) {
	for _, o := range r.Outages {
		if o.Moved() {
			n++
		}
	}
	return n
}

// Longest returns the longest outage, which may still be in progress. ok is false if there was no outage.
func (r Record) Longest() (longest Event, ok bool) {
	lasted := func(o Event) time.Duration { return o.endTimeOrNow(r.To).Sub(*o.StartedAt) }
	for _, o := range r.Outages {
		if !ok || lasted(o) > lasted(longest) {
			longest, ok = o, true
		}
	}
	return longest, ok
}

// endTimeOrNow returns when the event ended, or now if it is still in progress.
func (e Event) endTimeOrNow(now time.Time) time.Time {
	return cmp.Or(e.EndedAt(), now)
}

func latest(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

func earliest(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
