package outage

import (
	"math"
	"slices"
	"time"
)

// Bounds are the lower and upper bounds on the length of an outage.
type Bounds struct{ Lower, Upper time.Duration }

// Typical holds the bounds within which another outage of the same type is expected to lie.
type Typical struct {
	Bounds
	// Sure indicates that the bounds are based on at least EnoughRounds rounds, or that every round matched
	// the prediction.
	Sure bool
}

// EnoughRounds is the minimum number of rounds that yields a 95% confidence interval for the median downtime.
const EnoughRounds = 6

// Sum summarizes the outages of several rounds. With EnoughRounds or more, the result is a 95% confidence
// interval for the median downtime. Fewer rounds prove little, because failover time is random. If all of
// them match the expected bounds, however, the next round is assumed to match too.
func Sum(rounds []Bounds, expected Bounds) Typical {
	lower, upper := make([]time.Duration, len(rounds)), make([]time.Duration, len(rounds))
	asExpected := true
	for i, r := range rounds {
		lower[i], upper[i] = r.Lower, r.Upper
		asExpected = asExpected && r.Lower <= expected.Upper && r.Upper >= expected.Lower
	}
	slices.Sort(lower)
	slices.Sort(upper)
	switch n := len(rounds); {
	case n == 0:
		return Typical{}
	case n >= EnoughRounds:
		k := confidenceRank(n)
		return Typical{Bounds{lower[k], upper[n-1-k]}, true}
	case asExpected:
		return Typical{Bounds{min(lower[0], expected.Lower), max(upper[n-1], expected.Upper)}, true}
	default:
		return Typical{Bounds{lower[0], upper[n-1]}, false}
	}
}

// confidenceRank returns how many of n sorted values can be dropped from each end so that the remaining range
// contains the median with 95% confidence. This is the order statistic interval.
func confidenceRank(n int) int {
	// below is the CDF of the binomial distribution with p = 1/2. The PMF is kept as a logarithm, because 2^-n underflows.
	below, logTerm := 0.0, -float64(n)*math.Ln2
	for k := 0; ; k++ {
		if below += math.Exp(logTerm); below > 0.025 {
			return max(0, k-1)
		}
		logTerm += math.Log(float64(n-k) / float64(k+1))
	}
}

// Change is the result of comparing the downtime of two sets of rounds.
type Change string

// These are the possible values of [Change].
const (
	Better  Change = "better"
	Same    Change = "same"
	Worse   Change = "worse"
	Unclear Change = "unclear" // the bounds overlap and are based on too few rounds
)

// Compare reports how the downtime changed. If the bounds overlap, the result is Same or Unclear.
func Compare(before, after Typical) Change {
	switch {
	case after.Upper < before.Lower:
		return Better
	case after.Lower > before.Upper:
		return Worse
	case before.Sure && after.Sure:
		return Same
	default:
		return Unclear
	}
}
