package drillcmd

import (
	"bufio"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/recovery"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// session is one run of failover-test or roll, during which the cluster is locked.
type session struct {
	env          *drillenv.Env
	streams      *cli.Streams
	abandon      <-chan struct{} // closed by the second Ctrl-C, which exits without waiting for recovery
	run          *runs.Run
	doc          *report.DrillReport
	progress     *progressPrinter
	slowStart    *time.Timer      // explains a long wait for the plan, also in a pipe
	samples      *runs.SampleFile // nil before the first drill
	initial      chaos.State      // the cluster state just before the cluster was locked
	leaseFailure string           // why runs on other hosts are not locked out; "" if they are
}

// missingYesError refuses a command that has no terminal on which to prompt for confirmation.
func missingYesError(purpose string) error {
	return usererr.WithHint(usererr.Usagef("--yes is required when not running interactively"), "add --yes to %s", purpose)
}

// requireTerminalOrYesFlag refuses a drill if there is no terminal on which to confirm it.
func requireTerminalOrYesFlag(o drillenv.Options, streams *cli.Streams) error {
	if !o.Yes && !o.DryRun && !streams.Interactive {
		return missingYesError("proceed, or --dry-run to preview the steps")
	}
	return nil
}

// runSession locks the cluster, calls do to disrupt the nodes, and writes the report, even if do fails.
func runSession(ctx context.Context, f *factory.Factory, opts drillenv.Options, do func(context.Context, *session) error) error {
	flush := f.Streams.Detach() // a closed output pipe must not stop a drill
	defer flush()
	if err := cmp.Or(runs.Unreadable(), checkUnfinishedRunsReadable()); err != nil { // an earlier drill might still cut a node's power
		return &usererr.RefusedError{Err: err}
	}
	if !opts.Continue {
		WarnOfUnfinished(f.Streams, "")
	}
	slowStart := time.AfterFunc(10*time.Second, func() { f.Streams.Errorf("Still checking the cluster. Each unreachable address costs a timeout.") })
	defer slowStart.Stop()
	stop := f.Streams.Waiting("Checking the cluster")
	env, err := connectEnv(ctx, f, opts.IsRoll)
	stop()
	if err != nil {
		recordFailedStart(f, opts.DryRun, err)
		return err
	}
	env.Options = opts
	env.OnWait = func(message string) {
		slowStart.Stop()
		f.Streams.Errorf("%s", message)
	}
	run, err := runs.Begin()
	if err != nil {
		return runstate.WrapSaveError(err)
	}
	defer func() { _ = run.Close() }()
	vip, _ := env.VIP.MarshalText() // empty if the cluster has no VIP
	doc := report.NewDrillReport(string(vip), run.ID, run.Path, opts.DryRun,
		report.Anchor{Wall: env.Clock.Start, MonotonicNanoseconds: env.Clock.Monotonic.Nanoseconds()})
	doc.Context, doc.Version = env.Observer.Talosconfig.Context, f.Version
	doc.Probing = describeProbing(opts.Limits)
	d := &session{
		env: env, streams: f.Streams, abandon: f.Interrupts.Abandon, run: run, doc: doc, slowStart: slowStart,
		progress: &progressPrinter{streams: f.Streams, start: env.Clock.Start, stop: func() {}},
	}
	err = d.withClusterLock(ctx, do)
	f.Interrupts.Stop() // nothing is left to undo, so signals may terminate the process again
	flush()
	return finishDrills(f, run, doc, env.Observer.Renderer().Hint(err))
}

// recordFailedStart stores a run that could not connect to the cluster, so that "last" does not refer to an older result.
func recordFailedStart(f *factory.Factory, dryRun bool, cause error) {
	run, err := runs.Begin()
	if err == nil {
		defer func() { _ = run.Close() }()
		doc := report.NewDrillReport("", run.ID, run.Path, dryRun, report.Anchor{Wall: run.Began()})
		doc.Version, doc.FinishedAt, doc.Result = f.Version, time.Now(), statusForError(cause).result
		doc.NotStarted, doc.Error, doc.Hint = true, cause.Error(), usererr.HintOf(f.Flags.Renderer().Hint(cause))
		err = run.Report(doc)
	}
	if err != nil {
		f.Streams.Errorf("warning: %v", runstate.WrapSaveError(err))
	}
}

func describeProbing(limits chaos.Limits) *report.Probing {
	return &report.Probing{
		IntervalSeconds: limits.Interval.Seconds(),
		TimeoutSeconds:  limits.Timeout.Seconds(),
		SettleSeconds:   limits.Settle.Seconds(),
	}
}

// withClusterLock calls do while holding the cluster lock.
func (d *session) withClusterLock(ctx context.Context, do func(context.Context, *session) error) (err error) {
	stop := d.streams.Waiting("Checking the cluster")
	defer stop()
	if d.initial, err = d.env.InitialState(ctx); err != nil {
		return err
	}
	d.env.AdaptProbes(ctx, d.initial.Snapshot)
	d.doc.Probing = describeProbing(d.env.Options.Limits)
	var unlock func()
	if unlock, d.leaseFailure, err = d.env.LockCluster(ctx, d.initial.Snapshot); err != nil {
		return err
	}
	defer unlock()
	d.doc.Locked = report.LockedCluster
	if d.leaseFailure != "" {
		d.doc.Locked = report.LockedMachine
	}
	stop()
	factory.WarnAboutEndpoints(d.streams, d.initial.Snapshot)
	err = do(ctx, d)
	if d.samples != nil {
		if err := d.samples.Close(); err != nil {
			d.streams.Report(runstate.WrapSaveError(err)) // not fatal: the results of the drills are still valid
		}
	}
	return err
}

// confirmPlan prints the plan and the overridden blockers, and prompts for the name of the first target.
func (d *session) confirmPlan(ctx context.Context, target string, plan []string, accepted []checks.Blocker) error {
	d.slowStart.Stop()
	d.doc.Accepted = checks.Objections(accepted)
	for _, line := range plan {
		if strings.HasPrefix(line, "$ ") {
			d.streams.WriteLines([]string{line}) // commands are never wrapped
			continue
		}
		d.streams.Errorf("%s", line)
	}
	for _, b := range accepted {
		d.streams.Errorf("warning: overriding %s: %s", b.ID, b.Reason)
	}
	if slices.ContainsFunc(accepted, func(b checks.Blocker) bool { return b.ID == checks.BlockerSuccessor }) {
		d.streams.Errorf("warning: the next VIP owner may not serve the Kubernetes API. The outage can last much longer than expected.")
	}
	for _, node := range d.env.UnverifiedNodes {
		d.streams.Errorf("warning: the power controller for %s reports no machine identity. Check that the config file points to the correct machine.", node)
	}
	for _, caveat := range d.env.DescribeUnmeasured(d.initial.Snapshot) {
		d.streams.Errorf("%s", caveat)
	}
	if hint := d.env.Observer.KubeconfigHint(d.initial.Snapshot, "prevent concurrent drills and measure watch stalls"); hint != nil {
		d.streams.WriteLines(hint)
	} else if d.leaseFailure != "" {
		d.streams.Errorf("warning: cannot acquire the Kubernetes Lease: %s. Drills and rolls started on other hosts are not blocked.", d.leaseFailure)
	}
	if d.env.Options.Yes || d.env.Options.DryRun {
		return nil
	}
	for _, node := range text.AppendUnique([]string{target}, d.env.UnverifiedNodes...) {
		if err := confirmNode(ctx, d.streams, node); err != nil {
			return err
		}
	}
	return nil
}

// newWorld connects drills and rolls to the cluster, the run directory and the progress output.
func (d *session) newWorld() chaos.World {
	return d.env.World(drillenv.Recorder{
		Run:       d.run,
		ClusterID: runstate.ClusterID(d.initial.Snapshot),
		// The probes of a drill end before its outcome is added to the report.
		OnSample: func(probe string, s outage.Sample) { d.samples.Add(len(d.doc.Drills)+1, probe, s) },
		OnEvent: func(e chaos.Event) {
			d.slowStart.Stop()
			d.progress.printEvent(e)
		},
	})
}

// prepare waits for any pending power cuts of earlier drills, and opens the file for the probe samples.
func (d *session) prepare(ctx context.Context) (err error) {
	if !d.env.Options.DryRun {
		if err := recovery.AwaitPendingCuts(ctx, d.streams.Errorf, d.initial.Snapshot); err != nil {
			return err
		}
	}
	if d.samples == nil {
		if d.samples, err = d.run.KeepSamples(); err != nil {
			return runstate.WrapSaveError(err)
		}
	}
	return nil
}

// recordOutcome stops the progress timer, waits for the agent of the target, and adds a finished drill to the report.
func (d *session) recordOutcome(ctx context.Context, out chaos.Outcome, caveats ...string) {
	d.progress.stopTimer()
	caveats = append(caveats, d.env.CheckAgents(ctx, out, func(message string) { d.progress.print(time.Now(), message) })...)
	d.doc.Add(out)
	if out.FaultAt > 0 {
		d.doc.Drills[len(d.doc.Drills)-1].Caveats = slices.Concat(caveats, d.env.DescribeUnmeasured(d.initial.Snapshot))
	}
}

// confirmNode prompts the user to type the name of the node that is about to be disrupted.
func confirmNode(ctx context.Context, streams *cli.Streams, node string) error {
	typed, err := promptLine(ctx, streams, "Type "+node+" to continue: ")
	if err == nil && typed != node {
		return usererr.WithHint(usererr.Refusef("not confirmed: %q does not match %s", typed, node), "no changes were made")
	}
	return err
}

// promptLine prints a prompt and returns the line that the user types.
func promptLine(ctx context.Context, streams *cli.Streams, question string) (string, error) {
	streams.Prompt(question)
	return factory.RunInterruptibly(ctx.Done(), func() (string, error) {
		line, _ := bufio.NewReader(streams.In).ReadString('\n') // a read error yields an empty or partial line, which the caller validates
		return strings.TrimSpace(line), nil
	})
}
