package report

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Comparison compares the failover times of two runs.
type Comparison struct {
	Meta
	Before string       `json:"before"` // a run ID
	After  string       `json:"after"`
	Modes  []ModeChange `json:"modes"`
	// Missing lists the modes that were measured in only one of the runs.
	Missing []string `json:"missing,omitempty"`
}

// ModeChange compares the failover times of one drill mode in two runs.
type ModeChange struct {
	Mode   string  `json:"mode"`
	Before Typical `json:"before"`
	After  Typical `json:"after"`
	// Change is unclear if the measurements are insufficient to decide.
	Change outage.Change `json:"change" jsonschema:"enum=better,enum=same,enum=worse,enum=unclear"`

	growth float64 // see the function of that name
}

// Typical summarizes the rounds of one mode. LowerSeconds and UpperSeconds bound the expected downtime of the
// next failover.
type Typical struct {
	Rounds int `json:"rounds"`
	// Downtime is the median downtime, and Median is the median outage of TCP connections. For an even number of rounds,
	// each is the average of the two middle values.
	Downtime     *Outage `json:"downtime"`
	Median       *Outage `json:"median"`
	LowerSeconds float64 `json:"lowerSeconds"`
	UpperSeconds float64 `json:"upperSeconds"`
}

// NewComparison compares the modes that were measured in both runs.
func NewComparison(before, after *DrillReport) *Comparison {
	c := &Comparison{Meta: newMeta(KindComparison), Before: before.RunID, After: after.RunID, Modes: []ModeChange{}}
	for _, mode := range text.AppendUnique(modesOf(before.Drills), modesOf(after.Drills)...) {
		switch wasMeasured, isMeasured := before.isComparable(mode), after.isComparable(mode); {
		case wasMeasured && isMeasured:
			c.Modes = append(c.Modes, compareMode(before, after, mode))
		case wasMeasured || isMeasured:
			c.Missing = append(c.Missing, mode)
		}
	}
	return c
}

// isComparable reports whether a mode has a measured round. The steps of a roll are not rounds.
func (r *DrillReport) isComparable(mode string) bool {
	return r.Roll == nil && len(r.measuredRounds(mode)) > 0
}

// compareMode compares a mode that has measured rounds in both runs. Overlapping confidence intervals do not show that the
// runs are the same, because a single fast round widens the interval of six.
func compareMode(before, after *DrillReport, mode string) ModeChange {
	old, recent := before.measuredRounds(mode), after.measuredRounds(mode)
	m := ModeChange{Mode: mode, Before: before.typical(mode), After: after.typical(mode), growth: growth(old, recent)}
	m.Change = outage.Compare(before.estimateTypicalDowntime(mode), after.estimateTypicalDowntime(mode))
	switch {
	case m.Change == outage.Worse, m.growth > 1 && ranksHigher(old, recent):
		m.Change = outage.Worse
	case before.hasUnmeasuredRound(mode), after.hasUnmeasuredRound(mode), medianGrowth(old, recent) > maxSpreadAcrossRoles:
		m.Change = outage.Unclear
	}
	return m
}

// ApplyLimit marks a mode as unclear if its downtime grew by more than percent, but the rounds do not confirm the growth.
func (c *Comparison) ApplyLimit(percent float64) {
	for i, m := range c.Modes {
		if m.Change != outage.Worse && m.growth > 1+percent/100 {
			c.Modes[i].Change = outage.Unclear
		}
	}
}

// typical summarizes a mode that has at least one measured round.
func (r *DrillReport) typical(mode string) Typical {
	bounds := r.estimateTypicalDowntime(mode)
	downtimes := r.sortedMeasuredOutages(mode, func(d Drill) *Outage { return d.downtimeRecord().toOutage() })
	t := Typical{Rounds: len(downtimes), Downtime: medianOutage(downtimes), LowerSeconds: bounds.Lower.Seconds(), UpperSeconds: bounds.Upper.Seconds()}
	t.Median = t.Downtime
	if outages := r.sortedMeasuredOutages(mode, func(d Drill) *Outage { return d.Outage }); len(outages) > 0 {
		t.Median = medianOutage(outages)
	}
	return t
}

// hasUnmeasuredRound reports whether the downtime of a round is unknown. That round may have been the slowest.
func (r *DrillReport) hasUnmeasuredRound(mode string) bool {
	return slices.ContainsFunc(r.Drills, func(d Drill) bool { return d.Mode == mode && d.faultInjected() && !d.downtime().IsMeasured() })
}

// WorseBy reports whether the failover time of any mode increased by more than percent.
func (c *Comparison) WorseBy(percent float64) bool {
	return slices.ContainsFunc(c.Modes, func(m ModeChange) bool {
		limit := 1 + percent/100
		return m.Change == outage.Worse && (m.growth > limit || m.After.LowerSeconds > m.Before.UpperSeconds*limit)
	})
}

// Unclear reports whether the comparison is inconclusive: the runs have no mode in common, a mode is missing
// from one run, or the change in a mode is unclear.
func (c *Comparison) Unclear() bool {
	return len(c.Modes) == 0 || len(c.Missing) > 0 || slices.ContainsFunc(c.Modes, func(m ModeChange) bool { return m.Change == outage.Unclear })
}

// Grids renders a row for each mode.
func (c *Comparison) Grids(wide bool) []Grid {
	g := newGrid("MODE", "BEFORE", "ROUNDS", "AFTER", "ROUNDS", "CHANGE", "BOUNDS BEFORE", "BOUNDS AFTER")
	for _, m := range c.Modes {
		g.addRow(m.Mode, cmp.Or(m.Before.Downtime, m.Before.Median).String(), strconv.Itoa(m.Before.Rounds),
			cmp.Or(m.After.Downtime, m.After.Median).String(), strconv.Itoa(m.After.Rounds), string(m.Change), m.Before.String(), m.After.String())
	}
	if len(c.Modes) == 0 {
		return []Grid{{Title: "Nothing to compare: no drill mode was measured in both runs."}}
	}
	if !wide {
		g = g.withoutColumns("BOUNDS BEFORE", "BOUNDS AFTER")
		g.addFooter("Downtimes are medians. CHANGE also considers their bounds (-o wide) and ranks.")
	}
	for _, mode := range c.Missing {
		g.addFooter("Mode " + mode + " was measured in only one of the runs, so its change is unknown.")
	}
	return []Grid{g}
}

func (t Typical) String() string {
	return downtime.FromSeconds(nil, t.LowerSeconds, &t.UpperSeconds).String()
}

func modesOf(drills []Drill) (names []string) {
	for _, d := range drills {
		names = text.AppendUnique(names, d.Mode)
	}
	return names
}

// sortedMeasuredOutages returns the measured outages of a mode, shortest first. It returns nil for a roll.
func (r *DrillReport) sortedMeasuredOutages(mode string, outageOf func(Drill) *Outage) (all []*Outage) {
	for _, d := range r.Drills {
		if o := outageOf(d); d.Mode == mode && r.Roll == nil && o.duration().IsMeasured() {
			all = append(all, o)
		}
	}
	slices.SortFunc(all, func(a, b *Outage) int {
		return cmp.Or(cmp.Compare(*a.Seconds, *b.Seconds), cmp.Compare(*a.UpperSeconds, *b.UpperSeconds))
	})
	return all
}

// medianOutage returns the median of a sorted, non-empty list. For an even length, it averages the two middle
// outages.
func medianOutage(sorted []*Outage) *Outage {
	a, b := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	if a == b {
		return a
	}
	return &Outage{
		State: b.State, Seconds: new((*a.Seconds + *b.Seconds) / 2), LowerSeconds: (a.LowerSeconds + b.LowerSeconds) / 2,
		UpperSeconds: new((*a.UpperSeconds + *b.UpperSeconds) / 2), Windows: []Window{},
	}
}

// estimateTypicalDowntime estimates the downtime of future failovers in a mode from the measured rounds.
func (r *DrillReport) estimateTypicalDowntime(mode string) outage.Typical {
	var rounds []outage.Bounds
	var expected outage.Bounds
	for _, d := range r.Drills {
		if length := d.downtime(); d.Mode == mode && length.IsMeasured() {
			rounds = append(rounds, outage.Bounds{Lower: length.Lower, Upper: length.Upper})
			expected = outage.Bounds{Lower: toDuration(d.Predicted.LowerSeconds), Upper: toDuration(d.Predicted.UpperSeconds)}
		}
	}
	return outage.Sum(rounds, expected)
}

func toDuration(seconds float64) time.Duration { return time.Duration(math.Round(seconds * 1e9)) }
