package report

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Comparison says how failovers changed from one run to another.
type Comparison struct {
	Meta
	Before string       `json:"before"` // the ID of a run
	After  string       `json:"after"`
	Modes  []ModeChange `json:"modes"`
	// Missing are the modes that only one of the runs has measured.
	Missing []string `json:"missing,omitempty"`
}

// ModeChange is how the failovers of one mode changed.
type ModeChange struct {
	Mode   string  `json:"mode"`
	Before Typical `json:"before"`
	After  Typical `json:"after"`
	// Change is unclear if the rounds do not show it.
	Change outage.Change `json:"change" jsonschema:"enum=better,enum=same,enum=worse,enum=unclear"`
}

// Typical is what was measured of a mode, with the bounds within which the next failover should be.
type Typical struct {
	Rounds int `json:"rounds"`
	// Median is the median outage; between two, it has the averages of their figures.
	Median       *Outage `json:"median"`
	LowerSeconds float64 `json:"lowerSeconds"`
	UpperSeconds float64 `json:"upperSeconds"`
}

// NewComparison compares the modes that both runs have.
func NewComparison(before, after *DrillReport) *Comparison {
	c := &Comparison{Meta: meta(KindComparison), Before: before.RunID, After: after.RunID, Modes: []ModeChange{}}
	for _, mode := range text.Add(before.modes(), after.modes()...) {
		was, is := before.outages(mode), after.outages(mode)
		switch {
		case len(was)+len(is) == 0:
		case len(was) == 0 || len(is) == 0:
			c.Missing = append(c.Missing, mode)
		default:
			old, now := before.typical(mode), after.typical(mode)
			c.Modes = append(c.Modes, ModeChange{mode, newTypical(old, was), newTypical(now, is), outage.Compare(old, now)})
		}
	}
	return c
}

func newTypical(t outage.Typical, outages []*Outage) Typical {
	return Typical{len(outages), median(outages), t.Lower.Seconds(), t.Upper.Seconds()}
}

// WorseBy reports whether the failovers of a mode take longer than before by more than that percentage.
func (c *Comparison) WorseBy(percent float64) bool {
	return slices.ContainsFunc(c.Modes, func(m ModeChange) bool {
		return m.Change == outage.Worse && m.After.LowerSeconds > m.Before.UpperSeconds*(1+percent/100)
	})
}

// Unclear reports whether it is unknown of any mode if it takes as long as before.
func (c *Comparison) Unclear() bool {
	return len(c.Modes) == 0 || len(c.Missing) > 0 || slices.ContainsFunc(c.Modes, func(m ModeChange) bool { return m.Change == outage.Unclear })
}

// Grids shows a row a mode.
func (c *Comparison) Grids(wide bool) []Grid {
	g := Grid{Header: []string{"MODE", "BEFORE", "ROUNDS", "AFTER", "ROUNDS", "CHANGE", "BOUNDS BEFORE", "BOUNDS AFTER"}}
	for _, m := range c.Modes {
		g.Rows = append(g.Rows, []string{m.Mode, m.Before.Median.short(), strconv.Itoa(m.Before.Rounds), m.After.Median.short(),
			strconv.Itoa(m.After.Rounds), string(m.Change), m.Before.String(), m.After.String()})
	}
	if len(c.Modes) == 0 {
		return []Grid{{Title: "Nothing to compare: no drill mode was measured in both runs."}}
	}
	if !wide {
		g = g.without("BOUNDS BEFORE", "BOUNDS AFTER")
		g.Footer = append(g.Footer, "Downtimes are medians. CHANGE is based on their lower and upper bounds (-o wide).")
	}
	for _, mode := range c.Missing {
		g.Footer = append(g.Footer, "Mode "+mode+" was measured in only one of the runs.")
	}
	return []Grid{g}
}

func (t Typical) String() string {
	return boundsText(t.LowerSeconds, t.UpperSeconds)
}

// modes are those of the drills, in their order.
func (r *DrillReport) modes() (names []string) {
	for _, d := range r.Drills {
		names = text.Add(names, d.Mode)
	}
	return names
}

// measured reports whether the length of the outage is known, with its upper bound.
func (o *Outage) measured() bool { return o != nil && o.Seconds != nil && o.UpperSeconds != nil }

// outages returns the measured outages of a mode, the shortest first. A roll does not count: it is not a drill.
func (r *DrillReport) outages(mode string) (all []*Outage) {
	for _, d := range r.Drills {
		if d.Mode == mode && r.Roll == nil && d.Outage.measured() {
			all = append(all, d.Outage)
		}
	}
	slices.SortFunc(all, func(a, b *Outage) int {
		return cmp.Or(cmp.Compare(*a.Seconds, *b.Seconds), cmp.Compare(*a.UpperSeconds, *b.UpperSeconds))
	})
	return all
}

// median returns the median. Between two outages, it averages their figures.
func median(sorted []*Outage) *Outage {
	a, b := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	if a == b {
		return a
	}
	return &Outage{
		State: b.State, Seconds: new((*a.Seconds + *b.Seconds) / 2), LowerSeconds: (a.LowerSeconds + b.LowerSeconds) / 2,
		UpperSeconds: new((*a.UpperSeconds + *b.UpperSeconds) / 2), Windows: []Window{},
	}
}

// typical returns what the outages of a mode say about those to come.
func (r *DrillReport) typical(mode string) outage.Typical {
	var rounds []outage.Bounds
	var expected outage.Bounds
	for _, d := range r.Drills {
		if d.Mode == mode && d.Outage.measured() {
			rounds = append(rounds, outage.Bounds{Lower: duration(d.Outage.LowerSeconds), Upper: duration(*d.Outage.UpperSeconds)})
			expected = outage.Bounds{Lower: duration(d.Predicted.LowerSeconds), Upper: duration(d.Predicted.UpperSeconds)}
		}
	}
	return outage.Sum(rounds, expected)
}

func duration(seconds float64) time.Duration { return time.Duration(math.Round(seconds * 1e9)) }
