package drillcmd

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/text"
)

// firstTurn is how long a node's turn is expected to take before one has shown that.
const firstTurn = 10 * time.Minute

// startsLate is how long after the end of its change window a job can still start by mistake, such as after a long queue.
const startsLate = 6 * time.Hour

// parseUntil returns the end of a change window: the next time that a clock here shows those hours and minutes, or a full date. It is
// zero if there is none.
func parseUntil(said string, now time.Time) (time.Time, error) {
	if said == "" {
		return time.Time{}, nil
	}
	if at, err := time.Parse(time.RFC3339, said); err == nil {
		return at, nil
	}
	clock, err := time.Parse("15:04", said)
	if err != nil {
		return time.Time{}, cli.WithHint(cli.Usagef("--until: %q is not a valid time", said), "for example, --until 04:00 or --until 2026-05-01T04:00:00Z")
	}
	at := time.Date(now.Year(), now.Month(), now.Day(), clock.Hour(), clock.Minute(), 0, 0, now.Location())
	if !at.After(now) {
		at = at.AddDate(0, 0, 1)
	}
	if closed := at.AddDate(0, 0, -1); now.Sub(closed) < startsLate {
		return time.Time{}, cli.WithHint(cli.Refusef("--until: the change window closed at %s", said), "for tomorrow's window, use --until %s", at.Format(time.RFC3339))
	}
	return at, nil
}

// windowError says that a roll stopped because its next node would not be back in time.
type windowError struct{ error }

// fits returns an error if a node that goes down now would not be back before the window closes.
func (o *rollOptions) fits(node string, now time.Time) error {
	takes, why := time.Duration(o.LongestTurn*float64(time.Second)), "the slowest node so far took"
	if takes == 0 {
		takes, why = firstTurn, "the first node is assumed to take"
	}
	if o.until.IsZero() || !now.Add(takes).After(o.until) {
		return nil
	}
	return cli.WithCommand(windowError{fmt.Errorf("%s would not be back by %s, because %s %s", node, o.until.Local().Format("15:04"), why, text.Roughly(takes))},
		"to resume in the next window, run", "vipctl roll --continue --until TIME")
}
