package outage

import (
	"slices"
	"time"
)

// Record divides a period into the time in which a service was down, was not observed, or else was up. Verdicts and
// reports read a Record instead of samples, so that a missing sample never counts as a success.
type Record struct {
	Period           Span
	Down, Unobserved Spans

	// A sample does not show when exactly the service went down or came back. proven is the part of Down that is
	// certain, and possible is the time around Down in which the service may have been down too.
	proven, possible Spans
	// gaps are the stretches between two usable samples. Unlike in Unobserved, a single sample separates two gaps.
	gaps []Span
	// undetected is the length of the longest outage that fits between two good samples.
	undetected time.Duration
	interval   time.Duration // between two probes
}

// maxDelay is how late a probe may be sent, and how long a working service may take to respond, without any effect on a
// Record. It is the default timeout of a TCP probe.
const maxDelay = 200 * time.Millisecond

// NewRecord returns the record of one prober's samples from cfg.Fault to cfg.End. A stretch without a usable sample is
// unobserved if it exceeds the probe interval by more than 200ms.
func NewRecord(samples []Sample, cfg Config) Record {
	usable := slices.DeleteFunc(slices.Clone(samples), func(s Sample) bool { return s.Suspect })
	for i, s := range usable {
		if s.Result == Refused && s.Done-s.Sent > maxDelay { // only a retransmitted SYN was refused
			usable[i].Sent = s.Done
		}
	}
	usable = sortedBySent(usable)
	e := indexSamples(usable)
	r := Record{Period: Span{From: cfg.Fault, To: max(cfg.Fault, cfg.End)}, interval: cfg.Interval}
	if n := len(usable); n > 0 {
		r.Period.To = max(r.Period.To, usable[n-1].Sent)
	}
	r.gaps = e.findGaps(usable, r.Period, cfg)
	gaps := Union(r.gaps)
	r.Unobserved = gaps.Within(r.Period)

	// Like a failed probe, a gap allows for an outage since the last good sample, even if that sample precedes the period.
	possible := slices.DeleteFunc(slices.Clone(gaps), func(gap Span) bool { return gap.To <= r.Period.From })
	var down, proven Spans
	for _, failed := range e.failurePeriods(cfg.Fault) {
		first, last, w := failed[0], failed[len(failed)-1], e.outageWindow(failed)
		down = append(down, Span{From: w.Start, To: w.End})
		// Probes that wait for a hanging service succeed at the end of the outage, and prove it until then.
		until := max(last.Sent, w.End-cfg.maxGap())
		proven = append(proven, Span{From: min(first.Done, first.Sent+maxDelay, until), To: until})
		before, _ := e.lastGoodBefore(first.Sent)
		possible = append(possible, Span{From: before.Sent, To: w.End})
	}
	r.Down, r.proven, r.possible = Union(down).Without(r.Unobserved), Union(proven).Without(r.Unobserved), Union(possible)
	r.undetected = e.longestPossibleOutage(never, cfg.Fault)
	return r
}

// maxGap is the longest time between two samples that counts as observed.
func (cfg Config) maxGap() time.Duration { return cfg.Interval + maxDelay }

// findGaps returns the stretches without a usable sample, up to the end of a period. A gap ends with the next failed probe
// or the next response.
func (e sampleIndex) findGaps(usable []Sample, period Span, cfg Config) (gaps []Span) {
	previous := period.From
	for _, s := range usable {
		if s.Sent-previous > cfg.maxGap() && s.Skipped == 0 {
			gap := Span{From: previous, To: s.Sent}
			if s.Result == OK {
				gap.To = e.firstResponseAfter(previous)
			}
			gaps = append(gaps, gap)
		}
		previous = s.Sent
	}
	if period.To-previous > cfg.maxGap() {
		gaps = append(gaps, Span{From: previous, To: period.To})
	}
	return gaps
}

// RecordOf returns the record of a period for which only the outages are known, as in the report of an earlier release.
// undetected is the length of the longest outage that may have failed no probe.
func RecordOf(outages []Window, undetected time.Duration) Record {
	r := Record{Period: Span{To: never / 2}, undetected: undetected, interval: maxDelay / 2}
	for _, w := range outages {
		w.Value = max(w.Value, w.Lower)
		margin := (w.Value - w.Lower) / 2
		r.Down = append(r.Down, Span{From: w.Start, To: w.Start + w.Value})
		r.proven = append(r.proven, Span{From: w.Start + margin, To: w.Start + margin + w.Lower})
		possible := Span{From: w.Start + w.Value - w.Upper, To: w.Start + w.Value}
		if w.Upper == Unbounded {
			possible = Span{From: w.Start, To: r.Period.To}
		}
		r.possible = append(r.possible, possible)
	}
	r.Down, r.proven, r.possible = Union(r.Down), Union(r.proven), Union(r.possible)
	return r
}

// And returns the record of a service that also requires the service of other to be up. The period and the
// resolution remain those of r.
func (r Record) And(other Record) Record {
	// If both were down together, the edges of the outage differ only because other is probed less often.
	additional := slices.DeleteFunc(slices.Clone(other.Down), func(s Span) bool {
		shared := r.Down.Within(s).Total()
		return shared > 0 && s.Length()-shared <= 2*other.interval
	})
	r.Down, r.proven, r.possible = Union(r.Down, additional), Union(r.proven, other.proven), Union(r.possible, other.possible)
	r.gaps = slices.Concat(r.knownGaps(), other.knownGaps())
	r.Unobserved = Union(r.Unobserved, other.Unobserved).Without(r.Down)
	return r
}

// knownGaps returns r.gaps, which a record that was not built from samples lacks.
func (r Record) knownGaps() []Span {
	if r.gaps == nil {
		return r.Unobserved
	}
	return r.gaps
}

// LongestGap returns the longest unobserved time without any usable sample.
func (r Record) LongestGap() Span {
	var longest Spans
	for _, gap := range r.knownGaps() {
		longest = append(longest, r.Unobserved.Within(gap).Longest())
	}
	return longest.Longest()
}

// Downtime returns the longest outage. Its upper bound assumes that the service was down whenever it was not observed,
// so removing samples never lowers that bound. The outage is open if the service may have stayed down.
func (r Record) Downtime() Window {
	measured := r.Down.Outages().Longest()
	possible := Union(r.Down, r.possible, r.Unobserved).Outages()
	w := Window{
		Start: measured.From, End: measured.To, Value: measured.Length(),
		Lower: r.proven.Outages().Longest().Length(),
		Upper: max(possible.Longest().Length(), r.undetected),
	}
	if n := len(possible); n > 0 && possible[n-1].To > r.Period.To-Apart && possible[n-1].Length() > Apart {
		w.Upper = Unbounded
	}
	w.Value, w.Open = max(w.Value, w.Lower), w.Upper == Unbounded
	return w
}

// Totals returns for how long the service was up and down in a part of the period. The rest was not observed.
func (r Record) Totals(part Span) (up, down time.Duration) {
	down = r.Down.Within(part).Total()
	return part.Length() - r.Unobserved.Within(part).Total() - down, down
}

// Elapsed returns the time from start to now, including any time in which this host was suspended. Go's monotonic clock
// stops during sleep on Linux and macOS, so the wall clock counts if it has advanced further. A clock that is set forward
// therefore appears as unobserved time.
func Elapsed(start, now time.Time) time.Duration {
	return max(now.Sub(start), now.Round(0).Sub(start))
}
