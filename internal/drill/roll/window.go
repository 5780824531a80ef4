package roll

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
)

// defaultNodeDuration is the assumed time per node until the first node has finished.
const defaultNodeDuration = 10 * time.Minute

// WindowError indicates that a roll stopped because the next node would not finish within the change window.
type WindowError struct{ error }

// checkChangeWindow returns an error if a node that goes down now would not be back before the change window
// closes.
func (r *Roll) checkChangeWindow(node string, now time.Time) error {
	estimate, why := time.Duration(r.LongestTurn*float64(time.Second)), "the slowest node so far took"
	if estimate == 0 {
		estimate, why = defaultNodeDuration, "the first node is assumed to take"
	}
	if r.WindowEnd.IsZero() || !now.Add(estimate).After(r.WindowEnd) {
		return nil
	}
	end := r.WindowEnd.Local().Format("15:04")
	late := fmt.Errorf("%s would not be back by %s, because %s %s", node, end, why, text.ApproximateDuration(estimate))
	return usererr.WithCommandHint(WindowError{late},
		"to resume in the next window, run", r.ResumeCommand().WithArgs([]string{"--until", end}).Text())
}
