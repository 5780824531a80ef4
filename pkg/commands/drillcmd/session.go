package drillcmd

import (
	"bufio"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/recovery"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// session is one run of failover-test or roll, during which the cluster is locked.
type session struct {
	*drillenv.Env
	streams      *cli.Streams
	abandon      <-chan struct{} // closed by the second Ctrl-C, which exits without waiting for recovery
	run          *runs.Run
	doc          *report.DrillReport
	screen       *drillScreen
	samples      *runs.SampleFile // nil before the first drill
	first        chaos.State      // the cluster when it was locked
	leaseFailure string           // why other hosts are not locked out, "" if they are
}

// checkCanConfirm refuses a drill if there is no terminal on which to confirm it.
func checkCanConfirm(o drillenv.Options, streams *cli.Streams) error {
	if !o.Yes && !o.DryRun && !streams.Interactive {
		return cli.WithHint(cli.Usagef("--yes is required when not running interactively"),
			"add --yes to proceed, or --dry-run to preview the steps")
	}
	return nil
}

// runSession locks the cluster, calls do, which disrupts its nodes, and writes the report, even if do ends early. Unless allVIPs
// is true, there must be a single VIP, or --vip must choose one.
func runSession(ctx context.Context, f *factory.Factory, opts drillenv.Options, allVIPs bool, do func(context.Context, *session) error) error {
	flush := sync.OnceFunc(f.Streams.Detach()) // a reader that goes away must not stop a drill
	defer flush()
	if err := runs.Unreadable(); err != nil { // an earlier drill can still cut a node's power
		return &cli.RefusedError{Err: err}
	}
	WarnOfUnfinished(f.Streams, "")
	stop := f.Streams.Waiting("Checking the cluster")
	w, err := connectEnv(ctx, f, allVIPs)
	stop()
	if err != nil {
		return err
	}
	w.Options = opts
	run, err := runs.Begin()
	if err != nil {
		return runstate.SaveError(err)
	}
	defer func() { _ = run.Close() }()
	doc := report.NewDrillReport(w.VIP.String(), run.ID, run.Path, opts.DryRun,
		report.Anchor{Wall: w.Clock.Start, MonotonicNanoseconds: w.Clock.Monotonic.Nanoseconds()})
	doc.Context, doc.Version = w.Talosconfig.Context, f.Version
	doc.Probing = &report.Probing{IntervalSeconds: opts.Interval.Seconds(), TimeoutSeconds: opts.Timeout.Seconds(), SettleSeconds: opts.Settle.Seconds()}
	d := &session{
		Env: w, streams: f.Streams, abandon: f.Interrupts.Abandon, run: run, doc: doc,
		screen: &drillScreen{streams: f.Streams, start: w.Clock.Start, stop: func() {}},
	}
	err = d.locked(ctx, do)
	f.Interrupts.Stop() // nothing is left to undo: from here on a signal ends the program
	flush()
	return finishDrills(f, run, doc, err)
}

// locked calls do while the cluster is locked.
func (d *session) locked(ctx context.Context, do func(context.Context, *session) error) (err error) {
	stop := d.streams.Waiting("Checking the cluster")
	defer stop()
	if d.first, err = d.InitialState(ctx); err != nil {
		return err
	}
	var unlock func()
	if unlock, d.leaseFailure, err = d.LockCluster(ctx, d.first.Snapshot); err != nil {
		return err
	}
	defer unlock()
	d.doc.Locked = report.LockedCluster
	if d.leaseFailure != "" {
		d.doc.Locked = report.LockedMachine
	}
	stop()
	err = do(ctx, d)
	if d.samples != nil {
		if err := d.samples.Close(); err != nil {
			d.streams.Report(runstate.SaveError(err)) // the drills are done, and their results count
		}
	}
	return err
}

// announce checks whether the drills are possible, prints the plan, and asks for confirmation.
func (d *session) announce(ctx context.Context, drills []chaos.Drill, plan []string) error {
	if err := d.CheckRole(drills); err != nil {
		return err
	}
	stop := d.streams.Waiting("Running preflight checks")
	accepted, err := d.CheckDrills(ctx, d.first, drills)
	stop()
	if err != nil {
		return err
	}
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
		d.streams.Errorf("warning: no other node can take over the VIP. The Kubernetes API may stay down until the disrupted node is back, regardless of the expected downtime.")
	}
	for _, node := range d.UnverifiedNodes {
		d.streams.Errorf("warning: the power controller for %s reports no machine identity. Check that the config file points to the correct machine.", node)
	}
	if d.leaseFailure != "" {
		d.streams.Errorf("warning: cannot acquire the Kubernetes Lease: %s. Drills and rolls started on other hosts are not blocked.", d.leaseFailure)
	}
	if d.Yes || d.DryRun {
		return nil
	}
	target, err := chaos.SelectTarget(drills[0], d.first)
	if err != nil {
		return err
	}
	for _, node := range text.Add([]string{target.Name}, d.UnverifiedNodes...) {
		if err := confirm(ctx, d.streams, node); err != nil {
			return err
		}
	}
	drills[0].Confirmed = target.Name
	return nil
}

// prepare gives a drill what it needs to run. First it waits for power cuts that an earlier drill can still cause.
func (d *session) prepare(ctx context.Context, drill *chaos.Drill) (err error) {
	if !drill.DryRun {
		if err := recovery.AwaitPendingCuts(ctx, d.streams, d.first.Snapshot); err != nil {
			return err
		}
	}
	if d.samples == nil {
		if d.samples, err = d.run.KeepSamples(); err != nil {
			return runstate.SaveError(err)
		}
	}
	number := len(d.doc.Drills) + 1
	drill.Abandon = d.abandon
	drill.World = d.World(drillenv.Recorder{
		Run:       d.run,
		ClusterID: runstate.ClusterID(d.first.Snapshot),
		OnSample:  func(probe string, s outage.Sample) { d.samples.Add(number, probe, s) },
		OnEvent:   d.screen.show,
	})
	return nil
}

// add adds a finished drill to the report.
func (d *session) add(out chaos.Outcome) {
	d.screen.end()
	d.doc.Add(out)
}

// confirm asks a person to type the name of the node that is about to be disrupted.
func confirm(ctx context.Context, streams *cli.Streams, node string) error {
	typed, err := answerTo(ctx, streams, "Type "+node+" to continue: ")
	if err == nil && typed != node {
		return cli.WithHint(cli.Refusef("not confirmed: %q does not match %s", typed, node), "no changes were made")
	}
	return err
}

// answerTo asks a person, and returns the line that they type.
func answerTo(ctx context.Context, streams *cli.Streams, question string) (string, error) {
	streams.Prompt(question)
	return factory.Interruptible(ctx.Done(), func() (string, error) {
		line, _ := bufio.NewReader(streams.In).ReadString('\n') // no line is no confirmation
		return strings.TrimSpace(line), nil
	})
}
