package report

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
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

// downtime returns d.Downtime. For a report of an earlier release, it derives the downtime from the stored outages.
func (d Drill) downtime() *Downtime {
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

// outage returns the figure and its bounds as an Outage, which formats them. d may be nil.
func (d *Downtime) outage() *Outage {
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

// worstSeconds returns the downtime as one number: the measured duration, or else the highest known bound. d may be nil.
func (d *Downtime) worstSeconds() float64 {
	if d == nil {
		return 0
	}
	return *cmp.Or(d.Seconds, d.UpperSeconds, &d.LowerSeconds)
}

// String formats the downtime with its bounds, as in the result of a drill.
func (d *Downtime) String() string { return d.outage().String() }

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
	return d.downtime().String()
}

// isUndisrupted reports whether the VIP stayed on its owner, and the API was seen to stay up.
func (d Drill) isUndisrupted() bool {
	downtime := d.downtime()
	return d.NewOwner == d.OldOwner && downtime != nil && downtime.Seconds != nil && len(downtime.Down) == 0
}

// isSlowerThanExpected reports whether even the lower bound of the downtime exceeds the prediction.
func (d Drill) isSlowerThanExpected() bool {
	downtime := d.downtime()
	return downtime != nil && d.Predicted.Basis != "" && downtime.LowerSeconds > d.Predicted.UpperSeconds
}

// isFarSlowerThanExpected reports whether the downtime exceeded the prediction by a quarter, plus a second.
func (d Drill) isFarSlowerThanExpected() bool {
	return d.isSlowerThanExpected() && d.downtime().LowerSeconds > d.farSlowerSeconds()
}

func (d Drill) farSlowerSeconds() float64 { return 1.25*d.Predicted.UpperSeconds + 1 }

// mayBeSlowerThanExpected reports whether the bounds exceed the prediction by more than an ordinary margin of error.
func (d Drill) mayBeSlowerThanExpected() bool {
	downtime := d.downtime()
	if downtime == nil || downtime.UpperSeconds == nil {
		return true
	}
	if downtime.Seconds == nil {
		return *downtime.UpperSeconds > d.Predicted.UpperSeconds
	}
	return *downtime.UpperSeconds > d.farSlowerSeconds()
}

// exceedsPredictionWithinMargin reports whether the measured downtime exceeds the prediction, but its lower bound does not.
func (d Drill) exceedsPredictionWithinMargin() bool {
	return d.downtime().worstSeconds() > d.Predicted.UpperSeconds && !d.isSlowerThanExpected()
}

// hasFurtherOutages reports whether other outages add at least a second to the longest.
func (d Drill) hasFurtherOutages() bool {
	spans := d.downtime().outages()
	return spans.Total()-spans.Longest().Length() >= outage.Apart
}

// withLongestDowntime returns the drill with the longest downtime. An open outage may be the longest. drills must not
// be empty.
func withLongestDowntime(drills []Drill) Drill {
	longest := func(d Drill) float64 {
		downtime := d.downtime()
		if downtime == nil {
			return -1
		}
		if downtime.UpperSeconds == nil {
			return math.Inf(1)
		}
		return downtime.worstSeconds()
	}
	last := drills[len(drills)-1] // wins a tie, because the last node of a roll is the VIP owner
	return slices.MaxFunc(append([]Drill{last}, drills...), func(a, b Drill) int { return cmp.Compare(longest(a), longest(b)) })
}

// String formats the duration of the outage with its bounds, as in "12.6s ±0.3s" or "at most 0.13s".
func (o *Outage) String() string {
	if o == nil {
		return "not measured"
	}
	return o.bounds().String()
}

// bounds returns the duration of the outage with its bounds. It is unknown if o is nil.
func (o *Outage) bounds() text.Downtime {
	if o == nil {
		return text.AtLeast(0)
	}
	return text.NewDowntime(o.Seconds, o.LowerSeconds, o.UpperSeconds)
}
