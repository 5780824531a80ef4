package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/power"
	"github.com/vipctl/vipctl/pkg/runs"
)

func newRecoverCommand(f *factory.Factory) *cobra.Command {
	var (
		wait   time.Duration
		forget bool
	)
	cmd := &cobra.Command{
		Use:   "recover [RUN]",
		Short: "Restore the cluster after an interrupted drill",
		Long: `recover powers on a node that a drill left off, and waits for the cluster to
recover.

RUN is a run ID or a run directory, which may come from another machine. The
default is the most recent unfinished run. If there is none, recover queries the
configured power controllers and lists the nodes that are powered off.

If the cluster no longer exists, use --forget to print the run's last action and
stop the warnings about it. The run is not deleted.`,
		Example: `  vipctl recover
  vipctl recover 01KTE2TTB1M9WZKXWGD4FDF6VN
  vipctl recover 01KTE2TTB1M9WZKXWGD4FDF6VN --forget`,
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return runs.Unfinished(), cobra.ShellCompDirectiveDefault
		},
		Args: cli.Args(0, 1, "at most one run", "01KTE2TTB1M9WZKXWGD4FDF6VN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if forget && len(args) == 0 {
				return cli.WithCommand(cli.Usagef("--forget requires a run ID"), "to find the ID, run", "vipctl runs list")
			}
			if len(args) == 0 {
				args = runs.Unfinished()
				if err := runs.Unreadable(); err != nil && len(args) > 0 {
					warnOf(f.Streams, err)
				}
			}
			if len(args) == 0 {
				return recoverWithoutRun(cmd.Context(), f)
			}
			id := args[len(args)-1]
			run, err := runs.Open(id)
			if errors.Is(err, fs.ErrPermission) {
				return err
			}
			if err != nil {
				return cli.WithHint(&cli.UsageError{Err: err}, "specify a run ID or the path of a run directory")
			}
			defer func() { _ = run.Close() }()
			if forget {
				return forgetRun(f.Streams, run)
			}
			err = recoverRun(cmd.Context(), f, run, wait)
			_, isUnderWay := errors.AsType[*cli.RefusedError](err)
			if err != nil && !isUnderWay && cmd.Context().Err() == nil {
				f.Streams.Errorf("If the cluster no longer exists, dismiss this run with:")
				f.Streams.WriteLines([]string{"$ vipctl recover " + text.ShellQuote(id) + " --forget"})
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&forget, "forget", false, "stop warning about the run without changing the cluster")
	cmd.Flags().DurationVar(&wait, "wait", 30*time.Minute, "how long to wait for the cluster to recover")
	return cmd
}

// recoverRun undoes the fault of a run, and waits until the cluster has recovered.
func recoverRun(ctx context.Context, f *factory.Factory, run *runs.Run, wait time.Duration) error {
	var u undo
	err := run.Undo(&u)
	if errors.Is(err, fs.ErrNotExist) {
		fault, open := run.OpenFault()
		if !open {
			f.Streams.Errorf("Nothing to recover for run %s.", run.ID)
			return nil
		}
		u, err = undoFromJournal(ctx, f, run, fault)
	}
	if err != nil {
		return err
	}
	if u.Mode == cycleMode {
		return recoverPower(ctx, f.Streams, run, u, wait)
	}
	useFilesOf(&f.Flags, u)
	w, err := newDrillWorld(f)
	if err != nil {
		return err
	}
	w.vip, w.Accept = u.VIP, u.Accept
	lock, err := lockMachine(u.Before, u.VIP)
	if err != nil {
		return err // the drill is still under way
	}
	defer lock.Release()
	outlet, err := u.openOutlet()
	if err != nil {
		return err
	}
	return w.awaitWhole(ctx, run, u, outlet, wait)
}

// recoverPower switches a node back on after vipctl power cycle.
func recoverPower(ctx context.Context, streams *cli.Streams, run *runs.Run, u undo, wait time.Duration) error {
	outlet, err := u.openOutlet()
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer streams.Waiting("Waiting for " + u.Target)()
	if _, err := outlet.Powered(waiting); err != nil {
		streams.Errorf("Waiting for the power controller: %v", err)
	} else if until := outlet.MayCutUntil(); !until.IsZero() {
		streams.Errorf("%s", awaitingLateCut(u.Target, until))
	}
	err = outlet.Settle(waiting, func() { streams.Errorf("Powering on %s", u.Target) })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return &cli.CodeError{Code: cli.ExitNotWhole, Err: fmt.Errorf("%s may still be powered off: %w", u.Target, err)}
	}
	streams.Errorf("%s is powered on", u.Target)
	return u.markUndone(run)
}

// forgetRun says what a run left behind, and ends the warnings about it.
func forgetRun(streams *cli.Streams, run *runs.Run) error {
	fault, open := run.OpenFault()
	var u undo
	switch err := run.Undo(&u); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		open = true
	case u.Mode == cycleMode:
		streams.Errorf("Dismissed the unfinished power cycle of %s. The node may still be powered off.", u.Target)
		return u.markUndone(run)
	default:
		lock, err := lockMachine(u.Before, u.VIP)
		if err != nil {
			return err // the drill is still under way
		}
		defer lock.Release()
		fault, open = runs.Fault{Mode: u.Mode, Target: u.Target}, true
	}
	if !open {
		streams.Errorf("Nothing to recover for run %s.", run.ID)
		return nil
	}
	did := "disrupt a node"
	if mode, isKnown := chaos.ModeNamed(fault.Mode); isKnown {
		did = mode.On(fault.Target)
	}
	left := fmt.Sprintf("Dismissed run %s from %s. Its last action was to %s. The node may still be down.", run.ID, run.Began().Local().Format("2006-01-02 15:04"), did)
	streams.Errorf("%s", left)
	if err := run.Journal(chaos.Event{RunSeconds: time.Since(run.Began()).Seconds(), Mode: fault.Mode, Target: fault.Target, Phase: chaos.NotRecovered, Kind: chaos.KindForgotten, Detail: left}); err != nil {
		return err
	}
	return run.DropUndo()
}

// undoFromJournal returns how to undo a fault that only the journal has. The present state of the cluster stands in for the
// one before the fault.
func undoFromJournal(ctx context.Context, f *factory.Factory, run *runs.Run, fault runs.Fault) (undo, error) {
	w, err := connectDrillWorld(ctx, f, false)
	if err != nil {
		return undo{}, err
	}
	assessment, err := w.Collect(ctx)
	if err != nil {
		return undo{}, err
	}
	return undo{
		Start: run.Began(), Mode: fault.Mode, VIP: w.vip, Target: fault.Target,
		Power: w.Settings.Nodes[fault.Target].Power, Before: assessment.Snapshot,
	}, nil
}

// useFilesOf uses the files and the context of the drill, unless flags name others. The files may not exist, because the
// run can come from another machine.
func useFilesOf(g *factory.Flags, u undo) {
	exists := func(path string) bool { _, err := os.Stat(path); return path != "" && err == nil }
	if g.Talosconfig == "" && exists(u.Talosconfig) {
		g.Talosconfig = u.Talosconfig
		if len(g.Contexts) == 0 && u.Before.Context != "" {
			g.Contexts = []string{u.Before.Context}
		}
	}
	if g.Config == "" && exists(u.Config) {
		g.Config = u.Config
	}
}

// awaitWhole switches the node on if it is off, and waits until the cluster has recovered.
func (w *drillWorld) awaitWhole(ctx context.Context, run *runs.Run, u undo, outlet *chaos.Outlet, wait time.Duration) error {
	note := func(phase chaos.Phase, kind chaos.Kind, text string) {
		w.streams.Errorf("%s", text)
		_ = run.Journal(chaos.Event{RunSeconds: time.Since(u.Start).Seconds(), Mode: u.Mode, Target: u.Target, Phase: phase, Kind: kind, Detail: text})
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	defer w.streams.Waiting("Waiting for the cluster to recover")()
	var last error
	for {
		var powerFailed error
		if outlet != nil {
			on, err := outlet.Powered(waiting)
			powerFailed = err
			if err == nil && !on {
				note(chaos.Recovering, chaos.KindPhase, "Powering on "+u.Target)
				powerFailed = chaos.SwitchOn(waiting, "", outlet)
			}
		}
		now, missing := w.whole(waiting, chaos.State{}, u.Target, false) // a node may have been replaced since
		if missing == nil && outlet != nil {
			if chaos.HasBooted(u.Before, now.Snapshot, u.Target) {
				outlet.CutCame()
			}
			if until := outlet.MayCutUntil(); !until.IsZero() {
				missing = fmt.Errorf("%s has a pending power-off request that may take effect until %s", u.Target, until.Format(time.TimeOnly))
			}
		}
		if missing == nil {
			w.Kube.DropLease(addressesOf(u.Before), u.Holder)
			note(chaos.Recovered, chaos.KindPhase, "Cluster recovered")
			return run.DropUndo()
		}
		missing = errors.Join(powerFailed, missing)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case waiting.Err() != nil:
			return &cli.CodeError{Code: cli.ExitNotWhole, Err: fmt.Errorf("the cluster did not recover within %s: %w", text.Setting(wait), cmp.Or(last, missing))}
		case last == nil || missing.Error() != last.Error():
			last = missing
			w.streams.Errorf("Waiting for recovery: %v", last)
		}
		_ = pause.For(waiting, observer.PollInterval)
	}
}

// recoverWithoutRun names the nodes that are off, as their power switches report.
func recoverWithoutRun(ctx context.Context, f *factory.Factory) error {
	settings, err := f.Config()
	if err != nil {
		return err
	}
	var off, unknown []string
	for _, name := range nodesWithPower(settings) {
		var state power.State
		sw, err := openPower(name, settings.Nodes[name].Power)
		if err == nil {
			state, err = sw.Read(ctx)
		}
		if err == nil && !state.On {
			off = append(off, name)
		}
		if err != nil {
			unknown = append(unknown, name)
			f.Streams.Errorf("warning: %v", err)
		}
	}
	unreadable := runs.Unreadable()
	if unreadable == nil {
		f.Streams.Errorf("No unfinished runs on this machine.")
	} else if len(off)+len(unknown) > 0 {
		warnOf(f.Streams, unreadable)
	}
	switch {
	case len(off) > 0:
		return cli.WithCommand(&cli.CodeError{Code: cli.ExitBad, Err: fmt.Errorf("%s %s powered off", text.List(off), text.Verb(off, "is", "are"))},
			"to restore power, run", "vipctl power on "+text.ShellQuote(off[0]))
	case len(unknown) > 0:
		return &cli.CodeError{Code: cli.ExitInconclusive, Err: fmt.Errorf("cannot determine the power state of %s", text.List(unknown))}
	case unreadable != nil:
		return &cli.CodeError{Code: cli.ExitInconclusive, Err: unreadable}
	}
	return nil
}

// awaitingLateCut describes the wait for a power cut that may still take effect.
func awaitingLateCut(node string, until time.Time) string {
	return fmt.Sprintf("Waiting until %s for a pending power-off request for %s", until.Format(time.TimeOnly), node)
}

// warnOf prints an error as a warning.
func warnOf(streams *cli.Streams, err error) {
	streams.Errorf("warning: %v", err)
	if hint := cli.HintOf(err); hint != "" {
		streams.Errorf("hint: %s", hint)
	}
}

// WarnOfUnfinished warns of runs whose fault may not be undone, and of those that cannot be read. switched is the node that
// a person is about to switch, "" for none: a late power cut of that node needs no warning.
func WarnOfUnfinished(streams *cli.Streams, switched string) {
	if err := runs.Unreadable(); err != nil {
		warnOf(streams, err)
	}
	for run, u := range unfinished() {
		of := "" // the user may be working on another cluster
		if u.Before != nil && u.Before.Context != "" {
			of = " (context " + u.Before.Context + ")"
		}
		if u.Recovered && !u.mayCutUntil().IsZero() {
			if !u.LeaveOff && u.Target != switched {
				streams.Errorf("warning: %s", lateCut(u.Target+of, u.mayCutUntil()))
			}
			continue
		}
		if _, err := os.Stat(u.Talosconfig); u.Talosconfig != "" && errors.Is(err, fs.ErrNotExist) {
			continue // such as a lab's, which is gone with all its nodes
		}
		what, next := "drill", []string{"$ vipctl recover " + text.ShellQuote(run.ID)}
		var roll rollRecord
		if u.Mode == cycleMode {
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
