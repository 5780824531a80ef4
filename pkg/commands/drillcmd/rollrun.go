package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// run processes the nodes one at a time, ending with the VIP owner, until all nodes are done or one fails.
func (o *rollOptions) run(ctx context.Context, f *factory.Factory) error {
	if err := requireTerminalOrYesFlag(o.Options, f.Streams); err != nil {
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
		if err := o.orderNodes(checks.Assess(d.initial.Snapshot)); err != nil {
			return err
		}
		d.doc.Roll, d.progress.isRoll = rollReport(o.Progress), true
		drills := o.buildDrills()
		if len(drills) == 0 {
			return nil
		}
		d.Overrides = o.Overrides
		if err := d.confirmPlan(ctx, drills, o.describePlan(d.initial)); err != nil {
			return withQuorumHint(err)
		}
		o.Overrides = d.Overrides
		if !o.DryRun {
			_ = d.run.KeepRoll(o.Progress) // for --continue; if saving fails, the first step fails too, before it disrupts its node
		}
		for _, drill := range drills {
			if err := cmp.Or(ctx.Err(), o.checkChangeWindow(drill.Target, time.Now()), d.prepareDrill(ctx, &drill)); err != nil {
				return err
			}
			begun := time.Now()
			out := o.rollNode(ctx, d.Env, d.run, drill)
			if isBetween := out.Result == chaos.ResultInterrupted && out.FaultAt == 0; isBetween {
				d.progress.stopTimer()
				return ctx.Err()
			}
			d.doc.Roll = rollReport(o.Progress)
			d.recordOutcome(out)
			o.LongestTurn = max(o.LongestTurn, time.Since(begun).Seconds())
			if out.Result != chaos.ResultPass {
				return nil
			}
			if !o.DryRun {
				_ = d.run.KeepRoll(o.Progress)
				d.progress.print(time.Now(), d.doc.Back())
			}
		}
		return nil
	})
}

// rollReport returns the part of a roll's progress that the report contains.
func rollReport(p runstate.Progress) *report.Roll {
	r := &report.Roll{Done: p.Done, Left: p.Left}
	for _, v := range p.Versions {
		r.Versions = append(r.Versions, report.NodeVersions(v))
	}
	return r
}

// resume loads the progress of the specified roll, or of the most recent roll on this cluster. If that roll
// left a fault in effect, resume first waits for the cluster to recover.
func (o *rollOptions) resume(ctx context.Context, f *factory.Factory) error {
	snapshot, err := collectNodeSnapshot(ctx, f)
	if err != nil {
		return err
	}
	ids := runs.All()
	if len(o.runIDs) > 0 {
		ids = o.runIDs
	}
	if err := checkLatestRollReadable(ids, runstate.ClusterID(snapshot)); err != nil {
		return err
	}
	for run, r := range runstate.RollsOfCluster(ids, runstate.ClusterID(snapshot)) {
		o.Progress = r
		switch {
		case len(r.Left) == 0:
			return usererr.WithCommandHint(usererr.Usagef("roll %s has no remaining nodes", run.ID), "to resume an earlier roll, specify its ID from", "vipctl runs list")
		case o.DryRun || !run.Unfinished():
			return nil
		}
		if run, err = runs.Open(run.Path); err != nil {
			return err
		}
		defer func() { _ = run.Close() }()
		if err := recoverOpenRun(ctx, f, run, o.NodeTimeout); err != nil {
			return err
		}
		return pause.For(ctx, o.Settle) // as between two nodes, etcd members may still be reconnecting
	}
	return usererr.WithHint(usererr.Usagef("no matching roll to continue on this cluster"), "list past runs with \"vipctl runs list\", or start a new roll with \"vipctl roll --all\"")
}

// orderNodes determines the remaining nodes and sorts them so that the VIP owner is last. The node that was
// in progress counts as done if it has since rebooted into the requested version.
func (o *rollOptions) orderNodes(assessment *checks.Assessment) error {
	var requested []string
	for _, name := range o.Left {
		switch p, err := assessment.CanI(checks.Reboot, name); {
		case err == nil:
			requested = append(requested, p.Node)
		case !o.Continue: // with --continue, an unknown node was removed after the roll began
			return &usererr.UsageError{Err: err}
		}
	}
	all, err := assessment.InOrder(checks.Reboot)
	o.Cluster, o.Done, o.Left = runstate.ClusterID(assessment.Snapshot), append([]string{}, o.Done...), []string{}
	for _, p := range all {
		switch n := assessment.Snapshot.Node(p.Node); {
		case o.hasFinishedSinceInterrupt(n):
			o.recordVersions(o.Current, n)
			o.Done, o.Current = append(o.Done, p.Node), nil
		case o.All || slices.Contains(requested, p.Node):
			o.Left = append(o.Left, p.Node)
		}
	}
	return err
}

// hasFinishedSinceInterrupt reports whether n was in progress when the roll stopped, and needs no further attempt.
func (o *rollOptions) hasFinishedSinceInterrupt(n *cluster.Node) bool {
	if o.Current == nil || o.Current.Name != n.Name || o.NoReboot {
		return false
	}
	return n.BootedSince(o.Current) && o.checkVersion(n) == nil
}

// buildDrills returns one drill for each remaining node.
func (o *rollOptions) buildDrills() (drills []chaos.Drill) {
	mode, _ := chaos.ModeNamed("graceful")
	if len(o.Command) > 0 {
		mode.Name, mode.Does, mode.Doing = "command", "run the command for the VIP owner", "Running the command for the VIP owner"
	}
	for i, node := range o.Left {
		drills = append(drills, chaos.Drill{Mode: mode, Round: i + 1, Limits: o.Limits, Target: node, DryRun: o.DryRun})
	}
	return drills
}

// describePlan returns the lines that describe the roll before it starts.
func (o *rollOptions) describePlan(now chaos.State) (lines []string) {
	will, order := "will", strings.Join(o.Left, ", then ")
	if o.DryRun {
		will = "would"
	}
	lines = []string{fmt.Sprintf("This %s reboot %s.", will, order)}
	if len(o.Command) > 0 {
		lines = []string{fmt.Sprintf("This %s run the following command for %s:", will, order), "$ " + text.ShellJoin(o.Command)}
	}
	ownsVIP, several := o.Left[len(o.Left)-1] == now.Owner, len(now.Snapshot.VIPs) > 1 // with several VIPs, each may have a different owner
	if ownsVIP && !several && !o.NoReboot && len(now.Snapshot.Nodes) > 1 {
		lines = append(lines, now.Owner+" owns the VIP and goes last, so the VIP moves only once.")
	}
	isFirst := len(o.Done) == 0 && !o.NoReboot // later in a roll, the previous node has always just booted
	if may, err := checks.Assess(now.Snapshot).CanI(checks.Reboot, o.Left[0]); isFirst && err == nil && may.Answer == checks.CannotSay {
		lines = append(lines, fmt.Sprintf("warning: cannot verify that %s is safe to reboot: %s", o.Left[0], may.Reason))
	}
	if !o.until.IsZero() {
		lines = append(lines, "The roll stops before any node that would not be back by "+o.until.Local().Format("15:04 on Monday")+".")
	}
	if !o.NoReboot && acceptsQuorumLoss(o.Accept, now.Snapshot) {
		lines = append(lines, "The Kubernetes API will be down while each node reboots."+describeLastBoot(now.Snapshot))
	}
	return lines
}

// acceptsQuorumLoss reports whether etcd needs every node for quorum and the user has accepted the resulting
// Kubernetes API downtime.
func acceptsQuorumLoss(accept []string, snapshot *cluster.Snapshot) bool {
	return len(snapshot.Nodes) < quorum.MinVoters && slices.Contains(accept, checks.BlockerQuorum)
}

// describeLastBoot returns a sentence that states how long a node's last boot took until etcd was running, or
// "" if the duration is unknown.
func describeLastBoot(snapshot *cluster.Snapshot) string {
	for _, n := range snapshot.Nodes {
		for _, s := range n.Services.Value {
			if took := s.Since.Sub(n.Kernel.Value.BootedAt); s.ID == "etcd" && n.Kernel.Known() && took > time.Second && took < time.Hour { // a longer time means that etcd was restarted after the boot
				return fmt.Sprintf(" The last boot of %s took %s, excluding firmware.", n.Name, text.Seconds(took.Round(time.Second)))
			}
		}
	}
	return ""
}

// withQuorumHint explains the cost of overriding the quorum blocker in a cluster that cannot tolerate a
// failure.
func withQuorumHint(err error) error {
	isSmallCluster := func(b checks.Blocker) bool { return b.ID == checks.BlockerQuorum && b.Overridable }
	if blocked, ok := errors.AsType[*checks.BlockedError](err); ok && slices.ContainsFunc(blocked.Blockers, isSmallCluster) {
		return usererr.WithHint(err, "with --accept quorum, the Kubernetes API is down while each node reboots")
	}
	return err
}
