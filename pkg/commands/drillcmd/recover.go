package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/recovery"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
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
		Short: "Clean up after an interrupted drill or failover",
		Long: `recover powers on a node or starts a kubelet that an interrupted command left
off, and waits for the cluster to recover. It does not restore etcd. For that,
see "vipctl etcd backup --help". If a roll's configuration change prevents the
recovery, recover prints the command that undoes the change, and exits.

RUN is a run ID or a run directory, which may come from another host. The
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
		Args: cobrautil.RangeArgs(0, 1, "at most one run", "01KTE2TTB1M9WZKXWGD4FDF6VN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if forget && len(args) == 0 {
				return usererr.WithCommandHint(usererr.Usagef("--forget requires a run ID"), "to find the ID, run", "vipctl runs list")
			}
			if len(args) == 0 {
				return recoverLatestRun(cmd.Context(), f, wait)
			}
			if args[0] == runs.Last {
				args[0] = latestRunWithFault()
			}
			if forget {
				return withOpenRun(args[0], func(run *runs.Run) error { return recovery.DismissUnfinishedRun(f.Streams.Errorf, run) })
			}
			err := recoverRun(cmd.Context(), f, args[0], wait)
			return reportUnreadableRecords(f.Streams, err, checkRecoveryRecords(args[0]))
		},
	}
	cmd.Flags().BoolVar(&forget, "forget", false, "stop warning about the run without changing the cluster")
	cmd.Flags().DurationVar(&wait, "wait", 30*time.Minute, "how long to wait for the cluster to recover")
	return cmd
}

// latestRunWithFault skips refusals, which must not hide the unfinished run that caused them.
func latestRunWithFault() string {
	for _, id := range slices.Backward(runs.All()) {
		run, err := runs.Find(id)
		if err != nil {
			return id
		}
		if fault, _ := run.OpenFault(); fault.Target != "" || run.Unfinished() {
			return id
		}
	}
	return runs.Last
}

// withOpenRun calls do with the run that the user specified.
func withOpenRun(id string, do func(*runs.Run) error) error {
	run, err := runs.Open(id)
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err != nil {
		return usererr.WithHint(&usererr.UsageError{Err: err}, "specify a run ID or the path of a run directory")
	}
	defer func() { _ = run.Close() }()
	return do(run)
}

// recoverRun undoes the fault of a run.
func recoverRun(ctx context.Context, f *factory.Factory, id string, wait time.Duration) error {
	return withOpenRun(id, func(run *runs.Run) error {
		err := recoverOpenRun(ctx, f, run, wait)
		_, isStillRunning := errors.AsType[*usererr.RefusedError](err)
		clusterExists := isStillRunning || errors.Is(err, recovery.ErrNothingToUndo)
		if err != nil && !clusterExists && !statefile.IsRefused(err) && ctx.Err() == nil {
			f.Streams.Errorf("If the cluster no longer exists, dismiss this run with:")
			f.Streams.WriteLines([]string{"$ vipctl recover " + text.ShellQuote(id) + " --forget"})
		}
		return err
	})
}

// mentionStoppedRolls names the latest roll of each cluster if that roll has nodes left. Such a roll has nothing to undo.
func mentionStoppedRolls(streams *cli.Streams) {
	isSeen := map[string]bool{}
	for _, id := range slices.Backward(runs.All()) {
		var roll runstate.Progress
		run, err := runs.Find(id)
		if err != nil || run.Roll(&roll) != nil || isSeen[roll.Cluster] {
			continue
		}
		isSeen[roll.Cluster] = true
		if len(roll.Left()) > 0 && !run.Unfinished() {
			streams.Errorf("A roll stopped before it finished %s. To see why, and how to undo or resume it:", text.List(roll.Left()))
			streams.WriteLines([]string{"$ vipctl runs show " + text.ShellQuote(id)})
		}
	}
}

// recoverLatestRun undoes the fault of the most recent run that can be recovered. If there is none, it reports the nodes
// that are powered off.
func recoverLatestRun(ctx context.Context, f *factory.Factory, wait time.Duration) error {
	var err error
	id := latestRecoverableRun()
	if id != "" {
		err = recoverRun(ctx, f, id, wait)
	}
	unreadable := checkRecoveryRecords(runs.All()...)
	if err := runs.Unreadable(); err != nil {
		unreadable = append(unreadable, err)
	}
	if id == "" {
		err = reportPoweredOffNodes(ctx, f, len(unreadable) == 0)
	}
	mentionStoppedRolls(f.Streams)
	return reportUnreadableRecords(f.Streams, err, unreadable)
}

// latestRecoverableRun returns the ID of the most recent run whose fault is known and not undone, or "". A run with an
// unreadable undo record stays unfinished after its recovery, so it comes last and cannot block the other runs.
func latestRecoverableRun() string {
	var fallback string
	for _, id := range slices.Backward(runs.Unfinished()) {
		run, err := runs.Find(id)
		if err != nil {
			continue
		}
		undoErr := run.Undo(&runstate.Undo{})
		_, open, journalErr := run.LastFault()
		switch {
		case undoErr == nil, errors.Is(undoErr, fs.ErrNotExist) && journalErr == nil:
			return id
		case open:
			fallback = cmp.Or(fallback, id)
		}
	}
	return fallback
}

// reportUnreadableRecords reports unreadable records, which make an otherwise successful recovery inconclusive. err is the
// result of the recovery.
func reportUnreadableRecords(streams *cli.Streams, err error, unreadable []error) error {
	if len(unreadable) == 0 {
		return err
	}
	isUnreadable := func(e error) bool { return strings.Contains(e.Error(), err.Error()) }
	if err == nil || slices.ContainsFunc(unreadable, isUnreadable) {
		last := len(unreadable) - 1
		err, unreadable = &cli.CodeError{Code: cli.ExitInconclusive, Err: unreadable[last]}, unreadable[:last]
	}
	for _, e := range unreadable {
		printWarning(streams, e)
	}
	return err
}

// recoverOpenRun undoes the fault of a run. It connects with the files of the run, unless flags override them.
func recoverOpenRun(ctx context.Context, f *factory.Factory, run *runs.Run, timeout time.Duration) error {
	recoverer := recovery.Recoverer{
		Logf:    f.Streams.Errorf,
		OnWait:  f.Streams.Waiting,
		Timeout: timeout,
		OnUndo:  func(now *cluster.Snapshot, undos []undo.Undo) { printUndosAndResume(f.Streams, now, undos) },
		NewEnv: func(u runstate.Undo) (*drillenv.Env, error) {
			applyUndoRecordDefaults(&f.Flags, u)
			return newEnv(f)
		},
	}
	err := recoverer.Recover(ctx, run)
	if _, ok := errors.AsType[*recovery.NotRecoveredError](err); ok {
		return &cli.CodeError{Code: cli.ExitNotRecovered, Err: err}
	}
	return err
}

// applyUndoRecordDefaults defaults the talosconfig, context and config file to the values that the run used,
// unless flags override them. Files that do not exist are skipped, because the run may come from another
// host.
func applyUndoRecordDefaults(g *factory.Flags, u runstate.Undo) {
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

// reportPoweredOffNodes queries the configured power controllers and reports the nodes that are powered off.
// allReadable is true if every run on this host could be read.
func reportPoweredOffNodes(ctx context.Context, f *factory.Factory, allReadable bool) error {
	settings, err := f.Config()
	if err != nil {
		return err
	}
	var off, unknown []string
	for _, name := range nodesWithPowerController(settings) {
		var state power.State
		sw, err := powerctl.Open(name, settings.Nodes[name].Power)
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
	if allReadable {
		f.Streams.Errorf("No run on this host left anything to undo.")
	}
	switch {
	case len(off) > 0:
		return usererr.WithCommandHint(cli.Exitf(cli.ExitProblemFound, "%s %s powered off", text.List(off), text.SingularOrPlural(off, "is", "are")),
			"to restore power, run", "vipctl power on "+text.ShellQuote(off[0]))
	case len(unknown) > 0:
		return cli.Exitf(cli.ExitInconclusive, "cannot determine the power state of %s", text.List(unknown))
	}
	return nil
}
