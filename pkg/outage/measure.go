package outage

import (
	"math"
	"slices"
	"time"
)

// Config holds the parameters of Measure.
type Config struct {
	// Fault is the time just before the fault was injected. Earlier outages are ignored, but earlier samples
	// still constrain the bounds.
	Fault time.Duration
	// Settle is how long the service must stay up to count as recovered.
	Settle time.Duration
	// Moved is the time at which another node was seen acquiring the address, or 0 if no move was seen.
	Moved time.Duration
	// Interval and Timeout are the probe interval and the probe timeout.
	Interval, Timeout time.Duration
	// End is the end of the period of a Record. If it is 0, the period ends with the last sample.
	End time.Duration
}

// State is the overall result of a measurement. Its values appear in text and JSON output.
type State string

// These are the possible values of [State].
const (
	// Inconclusive means that there are no samples, that no good sample precedes the outage, or that the run
	// ended before the service had been up for the settle time.
	Inconclusive State = "inconclusive"
	// None means that no sample failed. An outage of up to Outage.Upper may still have gone undetected.
	None State = "none"
	// Closed means that the service went down and then recovered.
	Closed State = "closed"
	// Open means that the service went down and never responded again.
	Open State = "open"
)

// Apart is how long a service must be up between two failures for them to count as separate outages.
const Apart = time.Second

// Unbounded is the Upper bound of an outage whose beginning or end was not observed. It exceeds every
// objective, so code that does not check for it errs on the safe side.
const Unbounded = time.Duration(math.MaxInt64)

// Window is one outage. Lower <= Value <= Upper, and the true length lies
// between Lower and Upper.
type Window struct {
	// Start is when the first failed sample was sent. End is when the first good sample after the last
	// failure completed. If the window is open, End is when the last failed sample completed.
	Start, End time.Duration
	// Value is End - Start. If no responses are delayed, its error is at most one probe interval plus the
	// response time.
	Value, Lower, Upper time.Duration
	// Lost is the number of failed samples.
	Lost int
	// Open indicates that no good sample followed the failures.
	Open bool
}

// Measurement is the result of evaluating one prober's samples for one fault.
type Measurement struct {
	State State
	// Outage is the outage attributed to the fault. It starts at a failed sample after the fault, and ends
	// once the service has been up for the duration Apart. If there are several outages, Outage is the last
	// outage that began before the address moved, or else the first outage. If no sample failed, only Upper
	// is set.
	Outage Window
	// Windows lists the periods of failure within Outage, which are separated by good samples. Flapping is
	// set if there is more than one period.
	Windows  []Window
	Flapping bool
	// Later lists the other outages in chronological order. Despite the name, some may precede Outage.
	Later []Window
	// Partial indicates that some probes succeeded during the outage. Lost * interval is then less than the
	// length of the outage, and is worth reporting separately.
	Partial bool
	// Samples is the total number of samples. Late counts the samples that completed after the timeout, and
	// Suspect counts the samples that were ignored.
	Samples, Late, Suspect int
}

// Longest returns the bounds of the longest outage.
func (m Measurement) Longest() (least, most time.Duration) {
	least, most = m.Outage.Lower, m.Outage.Upper
	for _, w := range m.Later {
		least, most = max(least, w.Lower), max(most, w.Upper)
	}
	return least, most
}

// Measure evaluates one prober's samples and returns the outage that followed the fault. The samples may be
// in any order and are not modified. All probes must have completed, because a missing sample proves nothing.
//
// The bounds of a single outage hold even if responses arrive out of order, probes are in flight when the
// outage begins, or responses are queued and released in a burst when the outage ends. The bounds rely only
// on what each sample proves (see sampleIndex). If the service flaps, the bounds cover the time from the
// beginning of the first observed period of failure to the end of the last.
func Measure(samples []Sample, cfg Config) Measurement {
	e := indexSamples(samples)
	m := Measurement{Samples: len(samples)}
	for _, s := range samples {
		m.Samples += s.Skipped
		switch {
		case s.Suspect:
			m.Suspect++
		case s.Result == Late:
			m.Late++
		}
	}
	periods := e.failurePeriods(cfg.Fault)
	if len(periods) == 0 {
		m.Outage.Upper, m.State = e.undetectedOutageBound(cfg)
		return m
	}
	outages := e.groupOutages(periods, min(Apart, cfg.Settle))
	failover := cfg.failoverIndex(outages)
	for _, period := range outages[failover] {
		m.Windows = append(m.Windows, e.outageWindow(period))
	}
	lost := slices.Concat(outages[failover]...)
	m.Outage = e.outageWindow(lost)
	m.Flapping = len(m.Windows) > 1
	m.Partial = e.isPartialOutage(lost, samples, cfg.Interval)
	for _, other := range slices.Delete(outages, failover, failover+1) {
		m.Later = append(m.Later, e.outageWindow(slices.Concat(other...)))
	}
	m.State = e.measurementState(m, cfg.Settle)
	return m
}

// failoverIndex returns the index of the last outage that began no later than the move of the address, or 0
// if there is no such outage.
func (cfg Config) failoverIndex(outages [][][]Sample) (index int) {
	for i, periods := range outages {
		if periods[0][0].Sent <= cfg.Moved+cfg.Interval { // the first failed sample may be sent just after the move
			index = i
		}
	}
	return index
}

// failurePeriods groups the failed samples that completed after the fault into periods of continuous failure.
// A good sample that lies entirely between two failed samples starts a new period.
func (e sampleIndex) failurePeriods(fault time.Duration) [][]Sample {
	var periods [][]Sample
	var last time.Duration
	for _, s := range e.failed {
		if s.Done < fault {
			continue
		}
		if n := len(periods); n > 0 && e.firstResponseAfter(last) > s.Sent {
			periods[n-1] = append(periods[n-1], s)
		} else {
			periods = append(periods, []Sample{s})
		}
		last = s.Sent
	}
	return periods
}

// groupOutages groups periods of failure into outages. Two periods belong to separate outages if the service
// was up for at least apart between them.
func (e sampleIndex) groupOutages(periods [][]Sample, apart time.Duration) (outages [][][]Sample) {
	for i, period := range periods {
		if i == 0 || e.uptimeBetween(periods[i-1], period) >= apart {
			outages = append(outages, nil)
		}
		last := len(outages) - 1
		outages[last] = append(outages[last], period)
	}
	return outages
}

// uptimeBetween returns how long the service was up between two periods of failure, measured from the first
// to the last successful response.
func (e sampleIndex) uptimeBetween(before, next []Sample) time.Duration {
	back := e.firstResponseAfter(before[len(before)-1].Sent)
	good, ok := e.lastGoodBefore(next[0].Sent)
	if !ok {
		return 0
	}
	return good.Done - back
}

// measurementState returns the State of a measurement that has failed samples.
func (e sampleIndex) measurementState(m Measurement, settle time.Duration) State {
	last := m.Outage
	if n := len(m.Later); n > 0 && m.Later[n-1].End > last.End {
		last = m.Later[n-1]
	}
	switch {
	case m.Outage.Open:
		return Open
	case last.Open || m.Outage.Upper == Unbounded:
		return Inconclusive
	case e.good[len(e.good)-1].Done-last.End < settle:
		return Inconclusive
	default:
		return Closed
	}
}

// undetectedOutageBound returns the length of the longest outage after the fault that could have failed no
// sample, and the State of a measurement without failures. The bound is the longest period that contains no
// good sample entirely.
func (e sampleIndex) undetectedOutageBound(cfg Config) (time.Duration, State) {
	n := len(e.good)
	if n == 0 || e.good[n-1].Sent < cfg.Fault {
		return Unbounded, Inconclusive
	}
	upper := e.longestPossibleOutage(never, cfg.Fault)
	if e.good[0].Sent > cfg.Fault {
		upper = max(upper, e.earliestDone[0]-cfg.Fault)
	}
	if back := e.firstResponseAfter(cfg.Fault - 1); e.good[n-1].Done-back < cfg.Settle {
		return upper, Inconclusive
	}
	return upper, None
}

// isPartialOutage reports whether more than one of the probes that were due during the outage did not fail. Probes
// count as due until the next good sample was sent, rather than completed, because its response may have been
// delayed. Suspect samples count as possible failures.
func (e sampleIndex) isPartialOutage(failed, samples []Sample, interval time.Duration) bool {
	if interval <= 0 {
		return false
	}
	start, last := failed[0].Sent, failed[len(failed)-1].Sent
	until := last + interval
	if i := e.firstGoodAfter(last); i < len(e.good) {
		until = e.good[i].Sent
	}
	seen := len(failed)
	for _, s := range samples {
		if s.Suspect && s.Sent >= start && s.Sent < until {
			seen++
		}
	}
	due := int((until - start + interval/2) / interval)
	return due-seen > 1
}

// Lasting reports whether the service has been up for the settle time, based on the samples completed by now.
// The period starts no earlier than the first response to a probe sent at or after the time after. Any
// failure that completed after that time restarts the period.
//
// As in Measure, the period is measured between responses, so a stalled prober cannot satisfy the condition.
// The scan stops at the most recent failure, which keeps repeated calls cheap.
func Lasting(samples []Sample, after, settle, now time.Duration) bool {
	since, until := never, time.Duration(0)
	for _, s := range slices.Backward(sortedBySent(samples)) {
		switch {
		case s.Suspect || s.Done > now:
		case s.Result == OK && s.Sent >= after:
			since, until = min(since, s.Done), max(until, s.Done)
		case s.Result != OK && s.Done > after:
			return since != never && until-since >= settle
		}
	}
	return since != never && until-since >= settle
}
