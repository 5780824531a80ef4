package text

import (
	"math"
	"time"
)

// Downtime is the duration of an outage, as far as it is known. The true duration is between Lower and Upper.
type Downtime struct {
	Lower, Upper time.Duration
	// Value is the measured duration, or 0 if only the bounds are known.
	Value time.Duration

	isEstimate bool
}

// Unbounded is the upper bound of an outage whose start or end was not observed.
const Unbounded = time.Duration(math.MaxInt64)

// AtMost returns a downtime of which only the upper bound is known.
func AtMost(upper time.Duration) Downtime { return Downtime{Upper: upper} }

// AtLeast returns a downtime of which only the lower bound is known.
func AtLeast(lower time.Duration) Downtime { return Downtime{Lower: lower, Upper: Unbounded} }

// Estimate returns a downtime whose margin of error is unknown, such as a figure from a log.
func Estimate(value time.Duration) Downtime {
	return Downtime{Lower: value, Upper: value, Value: value, isEstimate: true}
}

// NewDowntime converts the fields of a JSON document, which are in seconds. value and upper are nil if they are unknown.
func NewDowntime(value *float64, lower float64, upper *float64) Downtime {
	toDuration := func(seconds float64) time.Duration { return time.Duration(math.Round(seconds * 1e9)) }
	d := AtLeast(toDuration(lower))
	if value != nil {
		d.Value = toDuration(*value)
	}
	if upper != nil {
		d.Upper = toDuration(*upper)
	}
	return d
}

// IsUnknown reports whether the downtime has neither a lower nor an upper bound.
func (d Downtime) IsUnknown() bool { return d.Upper == Unbounded && roundDown(d.Lower) == 0 }

// negligibleLowerBound is the lower bound below which only the upper bound is informative.
const negligibleLowerBound = 100 * time.Millisecond

// String is the notation for every downtime that vipctl prints:
//
//	52.4s ±0.3s    a measured value, whose margin of error is smaller than the value
//	at most 0.13s  a downtime that may have been close to 0
//	at least 150s  a downtime without an upper bound
//	1.5-32.2s      any other bounds
//	7s             an estimate, or an exact value
//	unknown
//
// Bounds and margins are rounded outward, so the printed range contains the true duration.
func (d Downtime) String() string {
	switch {
	case d.IsUnknown():
		return "unknown"
	case d.Upper == Unbounded:
		return "at least " + Seconds(roundDown(d.Lower))
	case d.isEstimate, d.Upper == 0:
		return Seconds(d.Value)
	case d.Lower < negligibleLowerBound:
		return "at most " + Seconds(roundUp(d.Upper, boundPrecision(d.Upper)))
	}
	value := d.Value.Round(Precision(d.Value))
	margin := max(value-d.Lower, d.Upper-value)
	margin = roundUp(margin, Precision(max(d.Value, margin)))
	switch {
	case margin == 0:
		return Seconds(value)
	case margin < value:
		return Seconds(value) + " ±" + Seconds(margin)
	default:
		return DurationRange(roundDown(d.Lower), roundUp(d.Upper, boundPrecision(d.Upper)))
	}
}

// boundPrecision returns the unit to which a bound is rounded. Milliseconds would only widen the tables.
func boundPrecision(d time.Duration) time.Duration { return max(Precision(d), 10*time.Millisecond) }

func roundDown(d time.Duration) time.Duration { return d.Truncate(boundPrecision(d)) }

func roundUp(d, unit time.Duration) time.Duration { return (d + unit - 1).Truncate(unit) }
