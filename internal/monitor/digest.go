package monitor

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

const (
	// SummaryDays is the number of days in a Summary.
	SummaryDays = 90
	// SummaryOutages is the number of recent outages in a Summary.
	SummaryOutages = 5
	// revisionWindow is the number of latest events that are never compacted, because a later event can revise an outage
	// or reveal a wrong clock.
	revisionWindow = 4000
)

// Digest holds the recent events of a journal and daily totals of the older events, so that its memory does not grow
// with the journal.
type Digest struct {
	// From, if set, starts a period for which Events has everything that BuildRecords needs.
	From time.Time
	// Events holds the recent events, the open events, and the last few events of each type for each VIP.
	Events []Event

	compacted map[scope]Summary
	retained  int // the number of events after the last compaction
}

// Summary describes one VIP in the last SummaryDays days.
type Summary struct {
	// Days is keyed by local date, in the format time.DateOnly. Days and Total list only their longest outage, any
	// ongoing outage, and one period of losses.
	Days  map[string]Record
	Total Record
	// Recent holds the last outages, oldest first.
	Recent []Event
}

// Add appends the next event of a journal.
func (d *Digest) Add(e Event, now time.Time) {
	d.Events = append(d.Events, e)
	if len(d.Events) >= 2*max(d.retained, revisionWindow) {
		d.compact(NowOrLatestEventTime(d.Events, now))
		d.retained = len(d.Events)
	}
}

// Summarize returns a summary of each VIP, and the time at which the summaries end.
func (d *Digest) Summarize(now time.Time) (summaries []Summary, end time.Time) {
	end = NowOrLatestEventTime(d.Events, now)
	for _, r := range BuildRecords(d.Events, end.AddDate(0, 0, -SummaryDays), end) {
		s := d.summarizeUntil(r, end)
		s.Recent = r.Outages[max(0, len(r.Outages)-SummaryOutages):]
		summaries = append(summaries, s)
	}
	return summaries, end
}

// summarizeUntil extends the compacted totals of a VIP with the part of its record that they do not cover yet.
func (d *Digest) summarizeUntil(r Record, until time.Time) Summary {
	old := d.compacted[scope{context: r.Context, vip: r.VIP}]
	s := Summary{Days: map[string]Record{}}
	year, month, today := r.To.Local().Date()
	for day := today - SummaryDays + 1; day <= today; day++ {
		hour := func(h int) time.Time { return time.Date(year, month, day, h, 0, 0, 0, time.Local) }
		date := hour(12).Format(time.DateOnly) // daylight saving time can skip midnight
		s.Days[date] = r.Between(latest(hour(0), old.Total.To), earliest(hour(24), until)).addTotals(old.Days[date])
		s.Total = s.Days[date].addTotals(s.Total)
	}
	s.Total.To = latest(old.Total.To, until)
	return s
}

// addTotals adds the totals of an earlier period. The result shares no memory with the events of either record.
func (r Record) addTotals(earlier Record) Record {
	r.Watched, r.Gone, r.lossy, r.timeline = r.Watched+earlier.Watched, r.Gone+earlier.Gone, r.lossy+earlier.lossy, outage.Record{}
	r.Outages, r.Losses = slices.Concat(earlier.Outages, r.Outages), slices.Concat(earlier.Losses, r.Losses)
	if longest, ok := r.Longest(); ok {
		r.Outages = slices.Clone(slices.Compact(filterEvents(r.Outages, func(o Event) bool { return o.Seconds == nil || o == longest })))
	}
	r.Losses = slices.Clone(r.Losses[:min(1, len(r.Losses))])
	r.SplitBrains = nil
	return r
}

// compact replaces the older events with daily totals.
func (d *Digest) compact(now time.Time) {
	isNeeded := func(e Event) bool { return !d.From.IsZero() && !e.At.Before(d.From) }
	if isNeeded(d.Events[len(d.Events)/4]) { // too little to gain
		return
	}
	corrected := CorrectClockJumps(d.Events, now)
	cut := len(corrected) - revisionWindow
	for isNeeded(corrected[cut]) || !corrected[cut].At.Equal(d.Events[cut].At) {
		if cut--; cut == 0 {
			return
		}
	}
	cutoff := corrected[cut].At
	compacted, sharedCutoff := map[scope]Summary{}, cutoff
	var records []Record
	if cutoff.After(now.AddDate(0, 0, -SummaryDays)) { // older days need no totals
		records = BuildRecords(d.Events, time.Time{}, now)
	}
	for _, r := range records {
		until := cutoff
		if n := len(r.Outages); n > 0 && r.Outages[n-1].Seconds == nil { // the outage may still turn out to be a gap
			until = earliest(until, r.Outages[n-1].StartedAt.Add(-time.Nanosecond)) // Between includes its bounds
		}
		compacted[scope{context: r.Context, vip: r.VIP}] = d.summarizeUntil(r, until)
		sharedCutoff = earliest(sharedCutoff, until)
	}
	d.compacted, d.Events = compacted, append(selectRetained(corrected[:cut], cutoff, sharedCutoff), d.Events[cut:]...)
}

// selectRetained returns the events that had not ended at cutoff, and the last few events of each type and scope. Gaps
// that affect several VIPs are compared with sharedCutoff instead.
func selectRetained(events []Event, cutoff, sharedCutoff time.Time) (retained []Event) {
	isSuperseded, counts := map[string]bool{}, map[[3]string]int{}
	for _, e := range slices.Backward(events) {
		if isSuperseded[e.ID] {
			continue
		}
		isSuperseded[e.ID] = e.ID != ""
		key, limit := [3]string{e.Context, e.VIP, string(e.Type)}, cutoff
		if e.VIP == "" {
			limit = sharedCutoff
		}
		counts[key]++
		hasEnded := e.Type == Watching || e.endTimeOrNow(limit).Before(limit)
		if !hasEnded || counts[key] <= SummaryOutages {
			retained = append(retained, e)
		}
	}
	slices.Reverse(retained)
	return retained
}
