package drillcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/roll"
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

// run confirms the plan, runs the roll and prints its progress.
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
		if err := o.OrderNodes(checks.Assess(d.initial.Snapshot)); err != nil {
			return err
		}
		d.doc.Roll, d.progress.isRoll = rollReport(o.Progress), true
		drills := o.Drills()
		if len(drills) == 0 {
			return nil
		}
		d.Overrides = o.Overrides
		if err := d.confirmPlan(ctx, drills, o.describePlan(d.initial)); err != nil {
			return withQuorumHint(err)
		}
		defer d.progress.stopTimer()
		return o.Run(ctx, d.Env, d.run, drills, roll.Hooks{
			Prepare: d.prepareDrill,
			OnOutcome: func(out chaos.Outcome) {
				d.doc.Roll = rollReport(o.Progress)
				d.recordOutcome(out)
				if out.Result == chaos.ResultPass && !o.DryRun {
					d.progress.print(time.Now(), d.doc.Back())
				}
			},
		})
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
	if !o.WindowEnd.IsZero() {
		lines = append(lines, "The roll stops before any node that would not be back by "+o.WindowEnd.Local().Format("15:04 on Monday")+".")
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
