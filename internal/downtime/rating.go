package downtime

import "time"

// Rating is the result of comparing a downtime with its prediction.
type Rating int

// Ratings in order of increasing severity.
const (
	Unrated      Rating = iota // there is no prediction
	Normal                     // the downtime is within the prediction
	WithinMargin               // the measured value exceeds the prediction, but its lower bound does not
	Imprecise                  // the bounds exceed the prediction by more than an ordinary margin of error
	Slow                       // even the lower bound exceeds the prediction
	FarTooSlow                 // the lower bound exceeds the prediction by a quarter, plus a second
)

// Rate compares the downtime with the longest predicted downtime.
func (d Duration) Rate(predicted time.Duration) Rating {
	tolerated := predicted + predicted/4 + time.Second
	switch {
	case d.Lower > tolerated:
		return FarTooSlow
	case d.Lower > predicted:
		return Slow
	case d.Upper > tolerated, !d.hasValue && d.Upper > predicted:
		return Imprecise
	case d.Value > predicted:
		return WithinMargin
	default:
		return Normal
	}
}
