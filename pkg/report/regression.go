package report

import (
	"cmp"
	"math"
	"slices"
)

// round is the measured downtime of one drill, in seconds.
type round struct {
	lower, upper float64
	ownerLeads   bool
}

// Factors by which the median downtime of equal runs does not differ (docs/measurements.md).
const (
	maxSpreadWithinRole  = 2
	maxSpreadAcrossRoles = 5
)

// measuredRounds returns the rounds of a mode whose downtime is known.
func (r *DrillReport) measuredRounds(mode string) (rounds []round) {
	for _, d := range r.Drills {
		if length := d.downtime(); d.Mode == mode && length.IsMeasured() {
			rounds = append(rounds, round{lower: length.Lower.Seconds(), upper: length.Upper.Seconds(), ownerLeads: d.OwnerWasEtcdLeader})
		}
	}
	return rounds
}

// growth returns the factor by which the downtime grew, beyond the bounds of the measurement.
//
// The owner's etcd role causes most of the spread, and a run can have any mix of roles. The factor is therefore the median
// over all pairs of rounds with the same role. Plain medians count too if they grew by more than chance explains, or if
// too few rounds have a counterpart.
func growth(before, after []round) float64 {
	var ratios []float64
	var factor float64
	unpaired := 0
	slowest := []round{slices.MaxFunc(before, func(a, b round) int { return cmp.Compare(a.upper, b.upper) })}
	for _, ownerLeads := range []bool{true, false} {
		old, recent := withRole(before, ownerLeads), withRole(after, ownerLeads)
		if len(old) == 0 || len(recent) == 0 {
			unpaired += len(recent)
			continue
		}
		for _, b := range old {
			for _, a := range recent {
				ratios = append(ratios, ratio(b.upper, a.lower))
			}
		}
		// A role has few rounds, and a forced reboot is either fast or slow, so its median must also exceed every earlier round.
		if ofRole := medianGrowth(old, recent); ofRole > maxSpreadWithinRole && medianGrowth(slowest, recent) > 1 {
			factor = max(factor, ofRole)
		}
	}
	if overall := medianGrowth(before, after); overall > maxSpreadAcrossRoles || 2*unpaired >= len(after) {
		factor = max(factor, overall)
	}
	return max(factor, median(ratios))
}

func withRole(rounds []round, ownerLeads bool) []round {
	return slices.DeleteFunc(slices.Clone(rounds), func(r round) bool { return r.ownerLeads != ownerLeads })
}

// medianGrowth returns the smallest ratio of the median downtimes that the bounds allow.
func medianGrowth(before, after []round) float64 {
	var uppers, lowers []float64
	for _, r := range before {
		uppers = append(uppers, r.upper)
	}
	for _, r := range after {
		lowers = append(lowers, r.lower)
	}
	return ratio(median(uppers), median(lowers))
}

func ratio(before, after float64) float64 {
	if after <= 0 {
		return 0
	}
	return after / before
}

// median returns 0 for an empty list.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// ranksHigher reports whether the later rounds are slower according to a one-sided Mann-Whitney U test at the 5% level. It
// uses the normal approximation. Rounds with overlapping bounds are tied.
func ranksHigher(before, after []round) bool {
	const criticalZ = 1.645
	var u float64
	for _, b := range before {
		for _, a := range after {
			switch {
			case a.lower > b.upper:
				u++
			case a.upper >= b.lower:
				u += 0.5
			}
		}
	}
	n, m := float64(len(before)), float64(len(after))
	return (u-0.5-n*m/2)/math.Sqrt(n*m*(n+m+1)/12) >= criticalZ
}
