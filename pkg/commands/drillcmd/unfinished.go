package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// WarnOfUnfinished prints a warning for each run that is unreadable or whose fault may still be in effect.
// switched is the node whose power the user is about to change, or "". A pending power cut of that node needs
// no warning.
func WarnOfUnfinished(streams *cli.Streams, switched string) {
	warnOfUnfinished(streams, switched, nil)
}

// WarnOfRuns is like WarnOfUnfinished, but prints the undo for each change that a roll has left in the cluster of a snapshot. The
// snapshot may be nil.
func WarnOfRuns(ctx context.Context, streams *cli.Streams, o *observer.Observer, now *cluster.Snapshot) {
	var undos []undo.Undo
	if now != nil && os.Getenv(clusterlock.RollVariable) == "" {
		undos = undo.FindAll(ctx, o.Talos, now, "")
	}
	if len(undos) > 0 && Running(ctx, o, now) != nil {
		undos = nil
	}
	warnOfUnfinished(streams, "", undos)
	printUndosAndResume(streams, now, undos)
}

// warnOfUnfinished omits the rolls of the undos, unless they were killed.
func warnOfUnfinished(streams *cli.Streams, switched string, undos []undo.Undo) {
	if err := runs.Unreadable(); err != nil {
		printWarning(streams, err)
	}
	for run, u := range runstate.UnfinishedRuns() {
		if err := run.Check(); err != nil {
			printWarning(streams, err)
		}
		of := "" // the user may be working on another cluster
		if u.Before != nil && u.Before.Context != "" {
			of = " (context " + u.Before.Context + ")"
		}
		if u.Recovered && !u.PendingPowerCutDeadline().IsZero() {
			if !u.LeaveOff && u.Target != switched {
				streams.Errorf("warning: %s", pendingCutMessage(u.Target+of, u.PendingPowerCutDeadline()))
			}
			continue
		}
		if _, err := os.Stat(u.Talosconfig); u.Talosconfig != "" && errors.Is(err, fs.ErrNotExist) {
			continue // the cluster was deleted, as happens when a lab exits
		}
		warnOfRun(streams, run, u, of, undos)
	}
}

// warnOfRun prints the next steps for a run whose fault may still be in effect. suffix names its cluster, or is "".
func warnOfRun(streams *cli.Streams, run *runs.Run, u runstate.Undo, suffix string, undos []undo.Undo) {
	what, next := "drill", []string{"$ vipctl recover " + text.ShellQuote(run.ID)}
	var roll runstate.Progress
	if u.IsTemporary() {
		what = u.Mode + " of " + u.Target
	} else if run.Roll(&roll) == nil {
		what = "roll"
	}
	if clusterlock.IsRunning(u) {
		streams.Errorf("warning: a %s%s is running. Its target is %s.", what, suffix, u.Target)
		return
	}
	hasUndo := slices.ContainsFunc(undos, func(u undo.Undo) bool { return u.RollID == roll.ID })
	if hasUndo && run.ReadReport(&struct{}{}) == nil { // a killed roll has no report, and its node may only need time
		return
	}
	if len(roll.Left()) > 0 && runstate.FindReplacement(run, roll) == "" {
		renderer := remedy.For(u.Before)
		renderer.Selection.Talosconfig = u.Talosconfig
		next = append(next, "Or, to also process the remaining nodes:", "$ "+renderer.Command("vipctl roll --continue %s", cmp.Or(roll.ID, run.ID)))
	}
	streams.Errorf("warning: a %s%s did not finish. To restore the cluster:", what, suffix)
	streams.WriteLines(next)
}

// printWarning prints an error and its hint as a warning.
func printWarning(streams *cli.Streams, err error) {
	streams.Errorf("warning: %v", err)
	if hint := usererr.HintOf(err); hint != "" {
		streams.Errorf("hint: %s", hint)
	}
}
