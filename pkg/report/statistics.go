package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// downtimesOf returns the downtime of each drill that disrupted a node. It includes unknown downtimes, because
// omitting them could improve a statistic.
func downtimesOf(drills []Drill) (all []text.Downtime) {
	for _, d := range drills {
		if d.faultInjected() {
			all = append(all, downtimeOf(d).bounds())
		}
	}
	return all
}

// observed returns the measured value of a downtime, or else its lower bound.
func observed(d text.Downtime) time.Duration { return max(d.Value, d.Lower) }

// longestOf returns the longest of at least one downtime. Its upper bound allows for any other having been longer.
func longestOf(all []text.Downtime) text.Downtime {
	longest := slices.MaxFunc(all, func(a, b text.Downtime) int { return cmp.Compare(observed(a), observed(b)) })
	for _, d := range all {
		longest.Upper = max(longest.Upper, d.Upper)
	}
	return longest
}

// medianOf returns the median of at least one downtime. The medians of the bounds are the bounds of the median.
func medianOf(all []text.Downtime) text.Downtime {
	var lowers, values, uppers []time.Duration
	hasAllValues := true
	for _, d := range all {
		lowers, values, uppers = append(lowers, d.Lower), append(values, d.Value), append(uppers, d.Upper)
		hasAllValues = hasAllValues && observed(d) == d.Value
	}
	m := text.Downtime{Lower: medianDuration(lowers), Upper: medianDuration(uppers)}
	if hasAllValues {
		m.Value = medianDuration(values)
	}
	return m
}

func medianDuration(durations []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(durations))
	a, b := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	if b == text.Unbounded {
		return b
	}
	return (a + b) / 2
}
