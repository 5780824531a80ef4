package text

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Seconds formats a measured or predicted duration: "0.012s", "0.42s", "52.4s", "184s". A positive
// duration is never printed as "0s".
func Seconds(d time.Duration) string { return SecondsWithoutUnit(d) + "s" }

// DurationRange formats a range of durations: "2.8-5.5s".
func DurationRange(lower, upper time.Duration) string {
	return SecondsWithoutUnit(lower) + "-" + Seconds(upper)
}

// TimeoutDuration formats how long a request waited before it timed out. It rounds to tenths of a second, so
// that the same timeout reads the same for every node.
func TimeoutDuration(d time.Duration) string {
	if tenth := 100 * time.Millisecond; d >= tenth {
		d = d.Round(tenth)
	}
	return Seconds(d)
}

// SecondsWithoutUnit is like Seconds, but omits the unit.
func SecondsWithoutUnit(d time.Duration) string {
	if d < 0 {
		return "-" + SecondsWithoutUnit(-d)
	}
	if d > 0 {
		d = max(d.Round(Precision(d)), time.Millisecond)
	}
	// d.Seconds() adds two floats, which can produce digits such as 1.4000000000000001.
	return strconv.FormatFloat(float64(d)/float64(time.Second), 'f', -1, 64)
}

// Precision returns the unit to which d is rounded for display.
func Precision(d time.Duration) time.Duration {
	switch {
	case d < 100*time.Millisecond:
		return time.Millisecond
	case d < time.Second:
		return 10 * time.Millisecond
	case d < 100*time.Second:
		return 100 * time.Millisecond
	default:
		return time.Second
	}
}

// ApproximateDuration formats an age or a long period in one unit, as kubectl does: "90s", "47m", "3h", "5d".
func ApproximateDuration(d time.Duration) string {
	switch {
	case d <= 2*time.Minute:
		return Seconds(d.Round(100 * time.Millisecond))
	case d <= 2*time.Hour:
		return fmt.Sprintf("%.0fm", d.Minutes())
	case d <= 48*time.Hour:
		return fmt.Sprintf("%.0fh", d.Hours())
	default:
		return fmt.Sprintf("%.0fd", d.Hours()/24)
	}
}

// ExactDuration formats a configured duration exactly, as a user would type it: "5s", "1m30s", "10m", "1h".
func ExactDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

var durationPattern = LazyRegexp(`\b([\d.]+(ms|s|m|h|d))+\b`)

// EqualExceptDurations reports whether two messages differ at most in their durations, such as the age of an event.
func EqualExceptDurations(a, b string) bool {
	return durationPattern().ReplaceAllString(a, "") == durationPattern().ReplaceAllString(b, "")
}
