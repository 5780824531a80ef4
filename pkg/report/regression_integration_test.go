//go:build integration || slow

package report

import (
	"math/rand/v2"
	"testing"

	"github.com/vipctl/vipctl/pkg/outage"
)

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
