package drillcmd

import (
	"time"

	"github.com/vipctl/vipctl/internal/util/usererr"
)

// lateStartMargin is how long after the end of a change window a job is assumed to have started late, for
// example after a long queue, rather than early for the next day's window.
const lateStartMargin = 6 * time.Hour

// parseUntil returns the end of the change window. value is either an RFC 3339 timestamp or HH:MM, which
// means the next occurrence of that local time. An empty value yields the zero time.
func parseUntil(value string, now time.Time) (time.Time, error) {
	if value == "" {
		return time.Time{}, nil
	}
	if at, err := time.Parse(time.RFC3339, value); err == nil {
		return at, nil
	}
	clock, err := time.Parse("15:04", value)
	if err != nil {
		return time.Time{}, usererr.WithHint(usererr.Usagef("--until: %q is not a valid time", value),
			"for example, --until 04:00 or --until 2026-05-01T04:00:00Z")
	}
	at := time.Date(now.Year(), now.Month(), now.Day(), clock.Hour(), clock.Minute(), 0, 0, now.Location())
	if !at.After(now) {
		at = at.AddDate(0, 0, 1)
	}
	if closed := at.AddDate(0, 0, -1); now.Sub(closed) < lateStartMargin {
		return time.Time{}, usererr.WithHint(usererr.Refusef("--until: the change window closed at %s", value),
			"for tomorrow's window, use --until %s", at.Format(time.RFC3339))
	}
	return at, nil
}
