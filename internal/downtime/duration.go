// Package downtime represents the duration of an outage together with its uncertainty.
package downtime

import (
	"math"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Duration is the duration of an outage, as far as it is known. The true duration is between Lower and Upper.
type Duration struct {
	Lower, Upper time.Duration
	// Value is the measured duration, or 0 if only the bounds are known.
	Value time.Duration

	hasValue   bool // distinguishes a measured 0 from an unknown Value
	isEstimate bool
}

// Unbounded is the upper bound of an outage whose start or end was not observed.
const Unbounded = time.Duration(math.MaxInt64)

// AtMost returns a downtime of which only the upper bound is known.
func AtMost(upper time.Duration) Duration { return Duration{Upper: upper} }

// AtLeast returns a downtime of which only the lower bound is known.
func AtLeast(lower time.Duration) Duration { return Duration{Lower: lower, Upper: Unbounded} }

// Estimate returns a downtime whose margin of error is unknown, such as a figure from a log.
func Estimate(value time.Duration) Duration {
	return Duration{Lower: value, Upper: value, Value: value, hasValue: true, isEstimate: true}
}

// FromSeconds converts the fields of a JSON document, which are in seconds. value and upper are nil if they are unknown.
func FromSeconds(value *float64, lower float64, upper *float64) Duration {
	toDuration := func(seconds float64) time.Duration { return time.Duration(math.Round(seconds * 1e9)) }
	d := AtLeast(toDuration(lower))
	if value != nil {
		d.Value, d.hasValue = toDuration(*value), true
	}
	if upper != nil {
		d.Upper = toDuration(*upper)
	}
	return d
}

// IsUnknown reports whether the downtime has neither a lower nor an upper bound.
func (d Duration) IsUnknown() bool { return d.Upper == Unbounded && roundDown(d.Lower) == 0 }

// IsMeasured reports whether the value and the upper bound are known.
func (d Duration) IsMeasured() bool { return d.hasValue && d.Upper != Unbounded }

// Observed returns the measured value, or else the lower bound.
func (d Duration) Observed() time.Duration { return max(d.Value, d.Lower) }

// Worst returns the measured value, or else the highest known bound.
func (d Duration) Worst() time.Duration {
	switch {
	case d.hasValue:
		return d.Value
	case d.Upper == Unbounded:
		return d.Lower
	default:
		return d.Upper
	}
}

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
func (d Duration) String() string {
	switch {
	case d.IsUnknown():
		return "unknown"
	case d.Upper == Unbounded:
		return "at least " + text.Seconds(roundDown(d.Lower))
	case d.isEstimate, d.Upper == 0:
		return text.Seconds(d.Value)
	case d.Lower < negligibleLowerBound:
		return "at most " + text.Seconds(roundUp(d.Upper, boundPrecision(d.Upper)))
	}
	value := d.Value.Round(text.Precision(d.Value))
	margin := max(value-d.Lower, d.Upper-value)
	margin = roundUp(margin, text.Precision(max(d.Value, margin)))
	switch {
	case margin == 0:
		return text.Seconds(value)
	case margin < value:
		return text.Seconds(value) + " ±" + text.Seconds(margin)
	default:
		return text.DurationRange(roundDown(d.Lower), roundUp(d.Upper, boundPrecision(d.Upper)))
	}
}

// boundPrecision returns the unit to which a bound is rounded. Milliseconds would only widen the tables.
func boundPrecision(d time.Duration) time.Duration {
	return max(text.Precision(d), 10*time.Millisecond)
}

func roundDown(d time.Duration) time.Duration { return d.Truncate(boundPrecision(d)) }

func roundUp(d, unit time.Duration) time.Duration { return (d + unit - 1).Truncate(unit) }
