package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// run gives each node its turn, the VIP owner last, until all are done or one fails.
func (o *rollOptions) run(ctx context.Context, f *factory.Factory) error {
	if err := checkCanConfirm(o.Options, f.Streams); err != nil {
		return err
	}
	if o.Continue {
		if err := o.resume(ctx, f); err != nil {
			return err
		}
	}
	if len(o.Command) > 0 {
		o.LeaseDuration = o.NodeTimeout
	}
	o.IsRoll = true
	return runSession(ctx, f, o.Options, true, func(ctx context.Context, d *session) error {
		if err := o.choose(checks.Assess(d.first.Snapshot)); err != nil {
			return err
		}
		d.doc.Roll, d.screen.isRoll = &o.Roll, true
		drills := o.drills()
		if len(drills) == 0 {
			return nil
		}
		if err := d.announce(ctx, drills, o.plan(d.first)); err != nil {
			return hintAtQuorum(err)
		}
		if !o.DryRun {
			_ = d.run.KeepRoll(o.Progress) // for --continue; if it fails, so does the first turn, before anything is done to its node
		}
		for _, drill := range drills {
			if err := cmp.Or(ctx.Err(), o.fits(drill.Target, time.Now()), d.prepare(ctx, &drill)); err != nil {
				return err
			}
			begun := time.Now()
			out := o.do(ctx, d.Env, d.run, drill)
			if isBetween := out.Result == chaos.ResultInterrupted && out.FaultAt == 0; isBetween {
				d.screen.end()
				return ctx.Err()
			}
			d.add(out)
			o.LongestTurn = max(o.LongestTurn, time.Since(begun).Seconds())
			if out.Result != chaos.ResultPass {
				return nil
			}
			if !o.DryRun {
				_ = d.run.KeepRoll(o.Progress)
				d.screen.print(time.Now(), d.doc.Back())
			}
		}
		return nil
	})
}

// resume takes over the nodes that are left of the named run, or of the last roll on this cluster, once the cluster has
// recovered from it.
func (o *rollOptions) resume(ctx context.Context, f *factory.Factory) error {
	snapshot, err := queryNodes(ctx, f)
	if err != nil {
		return err
	}
	ids := runs.All()
	if len(o.runIDs) > 0 {
		ids = o.runIDs
	}
	for run, r := range runstate.Rolls(ids, runstate.ClusterID(snapshot)) {
		o.Progress = r
		switch {
		case len(r.Left) == 0:
			return cli.WithCommand(cli.Usagef("roll %s has no remaining nodes", run.ID), "to resume an earlier roll, specify its ID from", "vipctl runs list")
		case o.DryRun || !run.Unfinished():
			return nil
		}
		if run, err = runs.Open(run.Path); err != nil {
			return err
		}
		defer func() { _ = run.Close() }()
		if err := newRecoverer(f, o.NodeTimeout).Recover(ctx, run); err != nil {
			return err
		}
		return pause.For(ctx, o.Settle) // as between two nodes: the members of etcd can still be reconnecting
	}
	return cli.WithHint(cli.Usagef("no matching roll to continue on this cluster"), "list past runs with \"vipctl runs list\", or start a new roll with \"vipctl roll --all\"")
}

// choose puts the nodes that are left in order, the VIP owner last. If the current one has booted since, it is done.
func (o *rollOptions) choose(assessment *checks.Assessment) error {
	var asked []string
	for _, name := range o.Left {
		switch p, err := assessment.CanI(checks.Reboot, name); {
		case err == nil:
			asked = append(asked, p.Node)
		case !o.Continue: // otherwise the node has been removed since the roll began
			return &cli.UsageError{Err: err}
		}
	}
	all, err := assessment.InOrder(checks.Reboot)
	o.Cluster, o.Done, o.Left = runstate.ClusterID(assessment.Snapshot), append([]string{}, o.Done...), []string{}
	for _, p := range all {
		isCurrent := o.Current != nil && o.Current.Name == p.Node
		switch {
		case isCurrent && !o.NoReboot && assessment.Snapshot.Node(p.Node).BootedSince(o.Current):
			o.Done, o.Current = append(o.Done, p.Node), nil
		case o.All || slices.Contains(asked, p.Node):
			o.Left = append(o.Left, p.Node)
		}
	}
	return err
}

// drills returns one for each node that is left.
func (o *rollOptions) drills() (drills []chaos.Drill) {
	mode, _ := chaos.ModeNamed("graceful")
	if len(o.Command) > 0 {
		mode.Name, mode.Does, mode.Doing = "command", "run the command for the VIP owner", "Running the command for the VIP owner"
	}
	for i, node := range o.Left {
		drills = append(drills, chaos.Drill{Mode: mode, Round: i + 1, Limits: o.Limits, Target: node, DryRun: o.DryRun})
	}
	return drills
}

// plan says what will happen.
func (o *rollOptions) plan(now chaos.State) (lines []string) {
	will, order := "will", strings.Join(o.Left, ", then ")
	if o.DryRun {
		will = "would"
	}
	lines = []string{fmt.Sprintf("This %s reboot %s.", will, order)}
	if len(o.Command) > 0 {
		lines = []string{fmt.Sprintf("This %s run the following command for %s:", will, order), "$ " + text.ShellJoin(o.Command)}
	}
	ownsVIP, several := o.Left[len(o.Left)-1] == now.Owner, len(now.Snapshot.VIPs) > 1 // then each can move with its own node
	if ownsVIP && !several && !o.NoReboot && len(now.Snapshot.Nodes) > 1 {
		lines = append(lines, now.Owner+" owns the VIP and goes last, so the VIP moves only once.")
	}
	isFirst := len(o.Done) == 0 && !o.NoReboot // later, the last node of the roll has always just booted
	if may, err := checks.Assess(now.Snapshot).CanI(checks.Reboot, o.Left[0]); isFirst && err == nil && may.Answer == checks.CannotSay {
		lines = append(lines, fmt.Sprintf("warning: cannot verify that %s is safe to reboot: %s", o.Left[0], may.Reason))
	}
	if !o.until.IsZero() {
		lines = append(lines, "The roll stops before any node that would not be back by "+o.until.Local().Format("15:04 on Monday")+".")
	}
	if !o.NoReboot && acceptsOutage(o.Accept, now.Snapshot) {
		lines = append(lines, "The Kubernetes API will be down while each node reboots."+lastBoot(now.Snapshot))
	}
	return lines
}

// acceptsOutage reports whether etcd needs every node, and a person accepts that the Kubernetes API is gone.
func acceptsOutage(accept []string, snapshot *cluster.Snapshot) bool {
	return len(snapshot.Nodes) < quorum.MinVoters && slices.Contains(accept, checks.BlockerQuorum)
}

// lastBoot says how long etcd took to run after a node's last boot, "" if that is unknown.
func lastBoot(snapshot *cluster.Snapshot) string {
	for _, n := range snapshot.Nodes {
		for _, s := range n.Services.Value {
			if took := s.Since.Sub(n.Kernel.Value.BootedAt); s.ID == "etcd" && n.Kernel.Known() && took > time.Second && took < time.Hour { // otherwise etcd was restarted since
				return fmt.Sprintf(" The last boot of %s took %s, excluding firmware.", n.Name, text.Seconds(took.Round(time.Second)))
			}
		}
	}
	return ""
}

// hintAtQuorum explains the cost of overriding the quorum blocker in a cluster that cannot tolerate a failure.
func hintAtQuorum(err error) error {
	isSmallCluster := func(b checks.Blocker) bool { return b.ID == checks.BlockerQuorum && b.Overridable }
	if blocked, ok := errors.AsType[*checks.BlockedError](err); ok && slices.ContainsFunc(blocked.Blockers, isSmallCluster) {
		return cli.WithHint(err, "with --accept quorum, the Kubernetes API is down while each node reboots")
	}
	return err
}

// turn is that of one node in a roll.
type turn struct {
	*rollOptions
	w       *drillenv.Env
	dir     string     // of the run
	ended   chan error // receives how the command ended; nil unless it runs
	failed  error      // what to say of it if it failed
	missing error      // why the node is not done although the cluster has recovered
	since   time.Time  // when the wait for the cluster began
}

// do gives a node its turn. If the result is a pass, the node is done.
func (o *rollOptions) do(ctx context.Context, w *drillenv.Env, run *runs.Run, d chaos.Drill) (out chaos.Outcome) {
	t := &turn{rollOptions: o, w: w, dir: run.Path}
	running, end := context.WithCancel(context.WithoutCancel(ctx)) // Ctrl-C does not end the command
	if len(o.Command) > 0 {
		d.Mode.New = func(target chaos.Target) (chaos.Fault, error) {
			return chaos.Fault{Inject: func(context.Context) error { return t.start(running, target.Node) }}, nil
		}
	}
	standBy := d.World.StandBy
	d.World.StandBy = func(ctx context.Context, d chaos.Drill, before chaos.State, target cluster.Node) (func(), error) {
		o.Current = before.Snapshot.Node(target.Name)
		if len(o.Command) > 0 { // then a boot proves nothing until that has succeeded
			o.Current = nil
		}
		if err := run.KeepRoll(o.Progress); err != nil {
			return nil, runstate.SaveError(err)
		}
		return standBy(ctx, d, before, target)
	}
	d.World.Whole = t.recovered
	for range 5 { // one lost probe must not end a roll
		out = d.Run(ctx)
		if refused, ok := errors.AsType[*chaos.RefusedError](out.Err); !ok || refused.Guard != chaos.GuardBaseline {
			break
		}
	}
	end()
	if t.ended != nil {
		<-t.ended //nolint:errcheck // what it was is in the command's log
	}
	out = t.judge(d, out)
	if !d.DryRun {
		_ = run.KeepRoll(o.Progress) // if that fails, so does the next node, before anything is done to it
	}
	return out
}

// recovered looks at the cluster, and returns an error that says what is missing before the next node's turn. If waiting
// would not help, it returns no error, but keeps the reason in t.missing.
func (t *turn) recovered(ctx context.Context, before chaos.State, target string, _ bool) (now chaos.State, err error) {
	if t.since.IsZero() {
		t.since = time.Now()
	}
	select {
	case err := <-t.ended:
		if t.ended = nil; err == nil {
			t.Current = before.Snapshot.Node(target)
		} else {
			t.failed = cli.WithHint(fmt.Errorf("the command failed: %w", err), "the command's output is in %s", runstate.CommandLog(t.dir, target))
		}
	default:
	}
	if now, err = t.w.CheckRecovered(ctx, before, target, false); err != nil {
		return now, err
	}
	t.missing = nil
	switch {
	case t.ended != nil:
		t.missing = errors.New("the command is still running")
	case t.failed != nil:
		t.missing = t.failed
	case !t.NoReboot && !chaos.HasBooted(before.Snapshot, now.Snapshot, target):
		t.missing = errors.New(target + " has not rebooted (add --no-reboot if the command is not meant to reboot the node)")
	}
	mustStop := t.failed != nil || time.Since(t.since) > t.NodeTimeout
	if t.missing == nil || !mustStop {
		return now, t.missing
	}
	if name := before.Snapshot.Node(target).InKubernetes(); t.w.Kube.Cordoned(ctx, runstate.NodeAddresses(now.Snapshot), name) {
		t.missing = fmt.Errorf("%w. %s is still cordoned, possibly because draining the node timed out. To uncordon the node, run: kubectl uncordon %s", t.missing, target, text.ShellQuote(name))
	}
	return now, nil
}

// judge returns the result of the turn, a pass if the node is done, and updates the record of the roll.
func (t *turn) judge(d chaos.Drill, out chaos.Outcome) chaos.Outcome {
	hasRecovered := out.Phase == chaos.Recovered && !out.SplitBrain
	switch {
	case hasRecovered && t.missing == nil:
		out.Result, out.Err = chaos.ResultPass, nil
		t.Done, t.Left, t.Current = append(t.Done, d.Target), t.Left[1:], nil
	case hasRecovered:
		out.Result, out.Err = chaos.ResultStopped, t.missing
	case out.Result == chaos.ResultRefused && d.Round > 1:
		out.Result = chaos.ResultStopped
	}
	if !hasRecovered {
		out.Err = errors.Join(out.Err, t.failed)
	}
	out.Target = d.Target // even if the drill ended before it had one
	return out
}
