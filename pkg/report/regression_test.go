package report

import (
	"math/rand/v2"
	"testing"

	"github.com/vipctl/vipctl/pkg/outage"
)

// passes reports whether "runs compare --max-regression 20%" exits with code 0.
func passes(before, after *DrillReport) bool {
	c := NewComparison(before, after)
	c.ApplyLimit(20)
	return !c.WorseBy(20) && !c.Unclear()
}

// withLeaders marks the given rounds as crashes of the etcd leader.
func withLeaders(r *DrillReport, rounds ...int) *DrillReport {
	for _, i := range rounds {
		r.Drills[i].OwnerWasEtcdLeader = true
	}
	return r
}

func TestOverlappingIntervalsDoNotHideARegression(t *testing.T) {
	for _, tt := range []struct {
		name          string
		before, after *DrillReport
		want          outage.Change
	}{
		{
			name:   "the agents worked in only one round",
			before: withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 1.2, 1.1, 1.4), 3, 4, 5),
			after:  withLeaders(reportWithDowntimes(1.2, 55, 58, 62, 62, 63), 0, 3, 4, 5),
			want:   outage.Worse,
		},
		{
			name:   "the rank test does not confirm the growth",
			before: reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 70, 70),
			after:  reportWithDowntimes(0.3, 0.3, 55, 58, 57, 56),
			want:   outage.Unclear,
		},
		{
			name:   "only the crash of a leader became slow",
			before: withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 1.1, 1.4), 4, 5),
			after:  withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 62, 63), 4, 5),
			want:   outage.Unclear,
		},
		{
			name:   "the slow rounds have no counterpart",
			before: reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 0.4, 1.5),
			after:  withLeaders(reportWithDowntimes(0.4, 0.4, 0.3, 1.9, 1.9, 1.9), 3, 4, 5),
			want:   outage.Unclear,
		},
		{
			name:   "forced reboots are fast or slow by chance",
			before: withLeaders(reportWithDowntimes(0.1, 21, 20, 21, 20, 21), 0),
			after:  withLeaders(reportWithDowntimes(21, 0.1, 20, 21, 20, 21), 0),
			want:   outage.Same,
		},
		{
			name:   "only the mix of roles changed",
			before: withLeaders(reportWithDowntimes(0.4, 0.5, 0.4, 0.5, 0.4, 1.2), 5),
			after:  withLeaders(reportWithDowntimes(0.4, 0.5, 1.1, 1.3, 1.2, 1.2), 2, 3, 4, 5),
			want:   outage.Same,
		},
	} {
		c := NewComparison(tt.before, tt.after)
		c.ApplyLimit(20)
		if got := c.Modes[0].Change; got != tt.want || c.WorseBy(20) != (tt.want == outage.Worse) {
			t.Errorf("%s: change = %s, WorseBy(20) = %t; want %s", tt.name, got, c.WorseBy(20), tt.want)
		}
	}
}

// The spreads are those of docs/measurements.md. Without agents, a follower's spread is the whole expected range.
func TestSimulatedComparisons(t *testing.T) {
	const comparisons, rounds, margin = 1000, 6, 0.02 // the margin is one probe interval
	for name, spread := range map[string]struct{ leads, follows [2]float64 }{
		"Talos alone": {leads: [2]float64{62.1, 62.7}, follows: [2]float64{40, 60}},
		"agents":      {leads: [2]float64{0.96, 1.44}, follows: [2]float64{0.34, 0.50}},
		"monitor":     {leads: [2]float64{0.96, 1.70}, follows: [2]float64{0.52, 0.66}},
	} {
		for _, leaderShare := range []float64{0, 1.0 / 3, 0.5, 1} {
			rng := rand.New(rand.NewPCG(1, 2))
			simulate := func(factor float64) *DrillReport {
				r := &DrillReport{}
				for range rounds {
					leads, limits := rng.Float64() < leaderShare, spread.follows
					if leads {
						limits = spread.leads
					}
					seconds := factor * (limits[0] + rng.Float64()*(limits[1]-limits[0]))
					o := &Outage{State: string(outage.Closed), Seconds: &seconds, LowerSeconds: seconds - margin, UpperSeconds: new(seconds + margin)}
					r.Drills = append(r.Drills, Drill{Mode: "hard", Outage: o, OwnerWasEtcdLeader: leads})
				}
				return r
			}
			equal, tenfold := 0, 0
			for range comparisons {
				if passes(simulate(1), simulate(1)) {
					equal++
				}
				if passes(simulate(1), simulate(10)) {
					tenfold++
				}
			}
			t.Logf("%s, %.0f%% leaders: %d of %d equal runs pass", name, 100*leaderShare, equal, comparisons)
			if equal < comparisons*9/10 || tenfold > 0 {
				t.Errorf("%s, %.0f%% leaders: %d equal and %d tenfold runs of %d pass; want 90%% and none", name, 100*leaderShare, equal, tenfold, comparisons)
			}
		}
	}
}
