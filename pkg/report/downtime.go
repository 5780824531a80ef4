package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Downtime is the longest time for which a client of the VIP could not use the Kubernetes API, because connections or
// requests failed. Outages that are less than a second apart count as one.
type Downtime struct {
	// Seconds is the measured duration, or 0 if no probe failed. It is null if only the bounds are known.
	Seconds *float64 `json:"seconds" jsonschema:"nullable"`
	// The true duration is between LowerSeconds and UpperSeconds, which includes any adjacent time that was not
	// observed. UpperSeconds is null if the API may have stayed down.
	LowerSeconds float64  `json:"lowerSeconds"`
	UpperSeconds *float64 `json:"upperSeconds" jsonschema:"nullable"`
	// Down and Unobserved list when the API was down, and when it was not observed. It was up for the rest of the drill.
	Down       []Period `json:"down,omitempty"`
	Unobserved []Period `json:"unobserved,omitempty"`
}

// Period is a part of a drill.
type Period struct {
	FromAtSeconds float64 `json:"fromAtSeconds"`
	ToAtSeconds   float64 `json:"toAtSeconds"`
}

// toSpans converts periods to spans, which are relative to the fault too.
func toSpans(periods []Period) (spans outage.Spans) {
	for _, p := range periods {
		spans = append(spans, outage.Span{From: toDuration(p.FromAtSeconds), To: toDuration(p.ToAtSeconds)})
	}
	return spans
}

// outages returns the outages of the API. Unobserved time between two failures does not divide an outage, because
// nothing shows that the API was up. d may be nil.
func (d *Downtime) outages() outage.Spans {
	if d == nil {
		return nil
	}
	down := toSpans(d.Down)
	isDownAt := func(at time.Duration) bool {
		return len(down.Within(outage.Span{From: at - time.Millisecond, To: at + time.Millisecond})) > 0 // allows for rounding
	}
	bridges := slices.DeleteFunc(toSpans(d.Unobserved), func(s outage.Span) bool { return !isDownAt(s.From) || !isDownAt(s.To) })
	return outage.Union(down, bridges).Outages()
}

func newDowntime(o chaos.Outcome) *Downtime {
	periods := func(spans outage.Spans) (list []Period) {
		for _, s := range spans {
			list = append(list, Period{FromAtSeconds: (s.From - o.FaultAt).Seconds(), ToAtSeconds: (s.To - o.FaultAt).Seconds()})
		}
		return list
	}
	record := o.Record()
	w := record.Downtime()
	d := &Downtime{
		LowerSeconds: w.Lower.Seconds(), UpperSeconds: secondsOrNilIfUnbounded(w.Upper),
		Down: periods(record.Down.Outages().Without(record.Unobserved)), Unobserved: periods(record.Unobserved),
	}
	isPrecise := len(d.Unobserved) == 0 || w.Upper-w.Lower <= outage.Apart+2*o.Resolution
	if isPrecise && !w.Open {
		d.Seconds = new(w.Value.Seconds())
	}
	return d
}

func (d Drill) downtime() downtime.Duration { return d.downtimeRecord().duration() }

// durationsOf returns a duration of each drill that disrupted a node. It includes unknown durations, because
// omitting them could improve a statistic.
func durationsOf(drills []Drill, durationOf func(Drill) downtime.Duration) (all []downtime.Duration) {
	for _, d := range drills {
		if d.faultInjected() {
			all = append(all, durationOf(d))
		}
	}
	return all
}

// downtimeRecord returns d.Downtime. For a report of an earlier release, it derives the downtime from the stored outages.
func (d Drill) downtimeRecord() *Downtime {
	if d.Outage == nil {
		return nil
	}
	if d.Downtime != nil {
		return d.Downtime
	}
	probes := []chaos.Probe{{Measurement: d.Outage.measurement()}}
	if readyz := d.findProbe(chaos.HTTPS); readyz != nil && readyz.Outage != nil {
		probes = append(probes, chaos.Probe{Name: chaos.HTTPS, Measurement: readyz.Outage.measurement()})
	}
	return newDowntime(chaos.Outcome{Probes: probes})
}

// measurement is the inverse of NewOutage, except that Later lists all failure periods.
func (o *Outage) measurement() outage.Measurement {
	upper := func(seconds *float64) time.Duration {
		if seconds == nil {
			return outage.Unbounded
		}
		return toDuration(*seconds)
	}
	m := outage.Measurement{State: outage.State(o.State), Outage: outage.Window{Upper: upper(o.UpperSeconds)}}
	if o.Seconds != nil && len(o.Windows) == 0 {
		m.Outage.Value, m.Outage.Lower = toDuration(*o.Seconds), toDuration(o.LowerSeconds)
	}
	for _, w := range o.Windows {
		m.Later = append(m.Later, outage.Window{
			Start: toDuration(w.FromAtSeconds), Value: toDuration(w.end() - w.FromAtSeconds),
			Lower: toDuration(w.LowerSeconds), Upper: upper(w.UpperSeconds), Lost: w.Lost,
		})
	}
	return m
}

// toOutage converts the figure and its bounds for the JSON documents that have an Outage in their place. d may be nil.
func (d *Downtime) toOutage() *Outage {
	if d == nil {
		return nil
	}
	state := outage.Closed
	switch {
	case d.UpperSeconds == nil && d.LowerSeconds > 0:
		state = outage.Open
	case d.Seconds == nil:
		state = outage.Inconclusive
	case *d.Seconds == 0:
		state = outage.None
	}
	return &Outage{State: string(state), Seconds: d.Seconds, LowerSeconds: d.LowerSeconds, UpperSeconds: d.UpperSeconds, Windows: []Window{}}
}

// duration returns the figure and its bounds. They are unknown if d is nil.
func (d *Downtime) duration() downtime.Duration {
	if d == nil {
		return downtime.AtLeast(0)
	}
	return downtime.FromSeconds(d.Seconds, d.LowerSeconds, d.UpperSeconds)
}

// String formats the downtime with its bounds, as in the result of a drill.
func (d *Downtime) String() string {
	if d == nil {
		return "not measured"
	}
	return d.duration().String()
}

// DowntimeAt formats the downtime of the drill whose longest outage was in progress at the given time, give or take a
// second. It returns "" if there is no such drill.
func (r *DrillReport) DowntimeAt(at time.Time) string {
	for _, d := range r.Drills {
		if d.Downtime == nil || d.FaultAt == nil {
			continue
		}
		longest, offset := d.Downtime.outages().Longest(), at.Sub(d.FaultAt.Wall)
		if longest.From-outage.Apart <= offset && offset <= longest.To+outage.Apart {
			return d.formatDowntime()
		}
	}
	return ""
}

// formatDowntime formats the downtime for every table and sentence.
func (d Drill) formatDowntime() string {
	if d.IsVIPRemoved {
		return "VIP removed"
	}
	if d.isUndisrupted() {
		return "none"
	}
	return d.downtimeRecord().String()
}

// isUndisrupted reports whether the VIP stayed on its owner, and the API was seen to stay up.
func (d Drill) isUndisrupted() bool {
	record := d.downtimeRecord()
	return d.NewOwner == d.OldOwner && record != nil && record.Seconds != nil && len(record.Down) == 0
}

// downtimeRating compares the downtime with the prediction.
func (d Drill) downtimeRating() downtime.Rating {
	if d.Predicted.Basis == "" {
		return downtime.Unrated
	}
	return d.downtime().Rate(toDuration(d.Predicted.UpperSeconds))
}

// hasFurtherOutages reports whether other outages add at least a second to the longest.
func (d Drill) hasFurtherOutages() bool {
	spans := d.downtimeRecord().outages()
	return spans.Total()-spans.Longest().Length() >= outage.Apart
}

// withLongestDowntime returns the drill with the longest downtime. An open outage may be the longest. drills must not
// be empty.
func withLongestDowntime(drills []Drill) Drill {
	longest := func(d Drill) time.Duration {
		switch {
		case d.downtimeRecord() == nil:
			return -1
		case d.downtime().Upper == downtime.Unbounded:
			return downtime.Unbounded
		default:
			return d.downtime().Worst()
		}
	}
	last := drills[len(drills)-1] // wins a tie, because the last node of a roll is the VIP owner
	return slices.MaxFunc(append([]Drill{last}, drills...), func(a, b Drill) int { return cmp.Compare(longest(a), longest(b)) })
}

// String formats the duration of the outage with its bounds, as in "12.6s ±0.3s" or "at most 0.13s".
func (o *Outage) String() string {
	if o == nil {
		return "not measured"
	}
	return o.duration().String()
}

// duration returns the duration of the outage with its bounds. It is unknown if o is nil.
func (o *Outage) duration() downtime.Duration {
	if o == nil {
		return downtime.AtLeast(0)
	}
	return downtime.FromSeconds(o.Seconds, o.LowerSeconds, o.UpperSeconds)
}
