package drillcmd

import (
	"errors"
	"io/fs"
	"os"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/runs"
)

// WarnOfUnfinished warns of runs whose fault may not be undone, and of those that cannot be read. switched is the node that
// a person is about to switch, "" for none: a late power cut of that node needs no warning.
func WarnOfUnfinished(streams *cli.Streams, switched string) {
	if err := runs.Unreadable(); err != nil {
		warn(streams, err)
	}
	for run, u := range runstate.Unfinished() {
		of := "" // the user may be working on another cluster
		if u.Before != nil && u.Before.Context != "" {
			of = " (context " + u.Before.Context + ")"
		}
		if u.Recovered && !u.MayCutUntil().IsZero() {
			if !u.LeaveOff && u.Target != switched {
				streams.Errorf("warning: %s", pendingCutMessage(u.Target+of, u.MayCutUntil()))
			}
			continue
		}
		if _, err := os.Stat(u.Talosconfig); u.Talosconfig != "" && errors.Is(err, fs.ErrNotExist) {
			continue // such as a lab's, which is gone with all its nodes
		}
		what, next := "drill", []string{"$ vipctl recover " + text.ShellQuote(run.ID)}
		var roll runstate.Progress
		if u.Mode == runstate.PowerCycleMode {
			what = "power cycle of " + u.Target
		} else if run.Roll(&roll) == nil {
			what = "roll"
		}
		if len(roll.Left) > 0 {
			next = append(next, "Or, to also process the remaining nodes:", "$ vipctl roll --continue "+text.ShellQuote(run.ID))
		}
		streams.Errorf("warning: a %s%s did not finish or is still running. To restore the cluster:", what, of)
		streams.WriteLines(next)
	}
}

// warn prints an error as a warning.
func warn(streams *cli.Streams, err error) {
	streams.Errorf("warning: %v", err)
	if hint := cli.HintOf(err); hint != "" {
		streams.Errorf("hint: %s", hint)
	}
}
