package downtime

import (
	"cmp"
	"slices"
	"time"
)

// Longest returns the longest of at least one downtime. Its upper bound allows for any other having been longer.
func Longest(all []Duration) Duration {
	longest := slices.MaxFunc(all, func(a, b Duration) int { return cmp.Compare(a.Observed(), b.Observed()) })
	for _, d := range all {
		longest.Upper = max(longest.Upper, d.Upper)
	}
	return longest
}

// Median returns the median of at least one downtime. The medians of the bounds are the bounds of the median.
func Median(all []Duration) Duration {
	var lowers, values, uppers []time.Duration
	hasAllValues := true
	for _, d := range all {
		lowers, values, uppers = append(lowers, d.Lower), append(values, d.Value), append(uppers, d.Upper)
		hasAllValues = hasAllValues && d.Observed() == d.Value
	}
	m := Duration{Lower: median(lowers), Upper: median(uppers)}
	if hasAllValues {
		m.Value, m.hasValue = median(values), true
	}
	return m
}

func median(durations []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(durations))
	a, b := sorted[(len(sorted)-1)/2], sorted[len(sorted)/2]
	if b == Unbounded {
		return b
	}
	return (a + b) / 2
}
