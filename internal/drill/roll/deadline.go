package roll

import (
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/util/child"
)

// findDeadline returns the time by which a talosctl call must finish, because it runs under timeout(1). It returns the zero
// time if no deadline is known.
func findDeadline(ancestors []child.Ancestor) (earliest time.Time) {
	for _, process := range ancestors {
		isTimeout := process.Name == "timeout" || process.Name == "gtimeout"
		if !isTimeout || len(process.Args) == 0 {
			continue
		}
		limit, program := parseTimeoutArgs(process.Args[1:])
		if limit <= 0 {
			continue
		}
		if !talosctl.IsProgram(program) { // a script needs time for its other work
			limit -= limit / 4
		}
		if deadline := process.StartedAt.Add(limit); earliest.IsZero() || deadline.Before(earliest) {
			earliest = deadline
		}
	}
	return earliest
}

// parseTimeoutArgs returns the duration and the program in the arguments of timeout(1). The duration is 0 if it is unlimited
// or unknown.
func parseTimeoutArgs(args []string) (limit time.Duration, program string) {
	flags := pflag.NewFlagSet("timeout", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.SetInterspersed(false)
	flags.StringP("kill-after", "k", "", "")
	flags.StringP("signal", "s", "", "")
	flags.BoolP("foreground", "f", false, "")
	flags.BoolP("preserve-status", "p", false, "")
	flags.BoolP("verbose", "v", false, "")
	if flags.Parse(args) != nil || flags.NArg() < 2 {
		return 0, ""
	}
	duration := flags.Arg(0)
	if _, err := strconv.ParseFloat(duration, 64); err == nil {
		duration += "s"
	}
	if days, isInDays := strings.CutSuffix(duration, "d"); isInDays {
		limit, _ = time.ParseDuration(days + "h")
		return 24 * limit, flags.Arg(1)
	}
	limit, _ = time.ParseDuration(duration)
	return limit, flags.Arg(1)
}

// callTime is the time that a deadline must leave for each call: effectDelay, a query and talosctl itself.
const callTime = 10 * time.Second

// isUrgent reports whether a change must run now, so that the command can still change every node before its deadline.
func (t *turn) isUrgent(call heldCall) bool {
	if call.source.deadline.IsZero() || !call.MayRestart() || call.TakesNodeDown() {
		return false
	}
	remainingCalls := max(1, len(t.unfinished.inProgress().nodes()), t.before.nodeCount()-len(t.changes))
	return call.source.deadline.Sub(t.now) <= time.Duration(remainingCalls)*callTime
}
