package monitor

import (
	"cmp"
	"slices"
	"time"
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
	// Watched is the monitored part of the period, and Gone is the downtime within that part.
	Watched, Gone time.Duration

	lossy    time.Duration // the downtime equivalent of the failed connections
	gaps     []Event
	unprobed bool
}

// Records returns a record for each VIP of each context between two times. The events must be in journal
// order, regardless of their timestamps.
func Records(events []Event, from, to time.Time) []Record {
	events = CorrectClockJumps(events, to)
	type key struct{ context, vip string }
	all := map[key]*Record{}
	var gaps []Event // gaps that affect all VIPs
	last := map[string]int{}
	for i, e := range events {
		last[e.ID] = i
	}
	for i, e := range events {
		isLatest := e.ID == "" || last[e.ID] == i
		if e.VIP == "" {
			if isLatest {
				gaps = append(gaps, e)
			}
			continue
		}
		r := all[key{e.Context, e.VIP}]
		if r == nil {
			r = &Record{Context: e.Context, VIP: e.VIP, From: e.At, To: to}
			all[key{e.Context, e.VIP}] = r
		}
		if e.Type == Outage { // an outage can start before the first event, for example if the clock was wrong
			r.From = earliest(r.From, *e.StartedAt)
		}
		r.addEvent(e, isLatest)
	}
	var records []Record
	for _, r := range all {
		for _, g := range gaps {
			if g.Context == "" || g.Context == r.Context {
				r.gaps = append(r.gaps, g)
			}
		}
		slices.SortFunc(r.Outages, func(a, b Event) int { return a.StartedAt.Compare(*b.StartedAt) })
		if part := r.Between(from, to); part.To.After(part.From) {
			records = append(records, part)
		}
	}
	slices.SortFunc(records, func(a, b Record) int { return cmp.Or(cmp.Compare(a.Context, b.Context), cmp.Compare(a.VIP, b.VIP)) })
	return records
}

// addEvent adds an event to the record. An event that is not the latest with its ID is ignored, unless it is
// a Watching event.
func (r *Record) addEvent(e Event, isLatest bool) {
	switch {
	case e.Type == Watching:
		r.unprobed = e.Unprobed
	case !isLatest:
	case e.Type == Gap:
		r.gaps = append(r.gaps, e)
	case e.Type == Losses:
		r.Losses = append(r.Losses, e)
	default:
		r.Outages = append(r.Outages, e)
	}
}

// Between returns the part of a record between two times. Only monitored time counts as downtime.
func (r Record) Between(from, to time.Time) Record {
	part := r
	part.From, part.To = latest(r.From, from), earliest(r.To, to)
	part.Outages, part.Gone, part.Losses, part.lossy, part.Watched = nil, 0, nil, 0, 0
	if !part.To.After(part.From) {
		return part
	}
	gaps := part.mergedGaps()
	part.Watched = part.To.Sub(part.From) - overlap(gaps, part.From, part.To)
	for _, o := range r.Outages {
		if !o.StartedAt.After(part.To) && !o.endTimeOrNow(r.To).Before(part.From) {
			part.Outages = append(part.Outages, o)
			began, ended := latest(*o.StartedAt, part.From), earliest(o.endTimeOrNow(r.To), part.To)
			part.Gone += max(0, ended.Sub(began)-overlap(gaps, began, ended))
		}
	}
	for _, l := range r.Losses {
		if !l.StartedAt.After(part.To) && !l.EndedAt().Before(part.From) {
			part.Losses = append(part.Losses, l)
			within := earliest(l.EndedAt(), part.To).Sub(latest(*l.StartedAt, part.From))
			part.lossy += time.Duration(float64(within) * float64(l.Lost) / float64(l.Connections))
		}
	}
	return part
}

type timeRange struct{ from, to time.Time }

// mergedGaps returns the unmonitored periods, oldest first, with overlapping gaps merged.
func (r Record) mergedGaps() (merged []timeRange) {
	gaps := slices.SortedFunc(slices.Values(r.gaps), func(a, b Event) int { return a.StartedAt.Compare(*b.StartedAt) })
	for _, g := range gaps {
		last := len(merged) - 1
		if last >= 0 && !g.StartedAt.After(merged[last].to) {
			merged[last].to = latest(merged[last].to, g.endTimeOrNow(r.To))
		} else {
			merged = append(merged, timeRange{*g.StartedAt, g.endTimeOrNow(r.To)})
		}
	}
	return merged
}

// overlap returns how much of the gaps, which must be sorted, lies between two times.
func overlap(gaps []timeRange, from, to time.Time) (sum time.Duration) {
	first, _ := slices.BinarySearchFunc(gaps, from, func(g timeRange, at time.Time) int { return g.to.Compare(at) })
	for _, g := range gaps[first:] {
		if !g.from.Before(to) {
			break
		}
		sum += max(0, earliest(g.to, to).Sub(latest(g.from, from)))
	}
	return sum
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
	if end := e.EndedAt(); !end.IsZero() {
		return end
	}
	return now
}

func latest(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

func earliest(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
