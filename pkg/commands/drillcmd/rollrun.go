package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/recovery"
	"github.com/vipctl/vipctl/internal/drill/roll"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/vipmove"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// run confirms the plan, runs the roll and prints its progress.
func (o *rollOptions) run(ctx context.Context, f *factory.Factory) (err error) {
	var earlier *runs.Run
	if o.Continue {
		earlier, err = o.loadProgress(ctx, f)
	} else if len(o.Command) > 0 {
		o.Directory, err = os.Getwd()
	}
	if err := cmp.Or(err, requireTerminalOrYesFlag(o.Options, f.Streams)); err != nil {
		return err
	}
	if len(o.Command) > 0 {
		o.LeaseDuration = o.NodeTimeout
	}
	o.IsRoll = true
	return runSession(ctx, f, o.Options, func(ctx context.Context, d *session) error {
		defer d.progress.stopTimer()
		o.Limits = d.env.Options.Limits
		command := &roll.Command{Args: o.Command, Directory: o.Directory, RunDirectory: d.run.Path, Talosconfig: d.env.Observer.Talosconfig}
		defer command.Close()
		warnings := o.connect(ctx, d, command)
		warnings = append(warnings, o.intercept(command)...)
		if earlier != nil {
			warnings = append(warnings, describeReplacement(earlier, o.Progress)...)
		}
		if err := o.confirm(ctx, d, warnings); err != nil {
			return err
		}
		if earlier != nil && !o.DryRun {
			if err := recovery.MarkContinued(earlier, d.run.ID); err != nil {
				return runstate.WrapSaveError(err)
			}
		}
		if err := d.prepare(ctx); err != nil {
			return err
		}
		if !o.DryRun {
			o.ID = cmp.Or(o.ID, d.run.ID)
			o.Talosconfig, o.Selection = d.env.Observer.Talosconfig.Path, d.initial.Snapshot.Selection
		}
		err := o.Run(ctx)
		if !o.DryRun {
			o.reportProgress(d, o.Undos(ctx)...)
		}
		return err
	})
}

// noKubeContext makes kubectl fail instead of changing another cluster. kubectl's error quotes the name.
const noKubeContext = "vipctl-found-no-context-for-this-cluster"

// connect sets the environment of the roll. It returns a warning if the command's kubectl has no context for this cluster.
func (o *rollOptions) connect(ctx context.Context, d *session, command *roll.Command) (warnings []string) {
	if !o.DryRun {
		command.Lock = d.env.Lock.Host
	}
	o.NamedVIPs, d.env.Observer.NamedVIPs = d.env.Observer.NamedVIPs, nil // they have been validated, and the command may remove them
	o.Env = roll.Env{
		ProbeEndpoint:       d.env.ProbeEndpoint,
		Confirm:             d.confirmProblems,
		World:               d.newWorld(),
		VIPs:                d.env.AllVIPs(),
		RunDirectory:        d.run.Path,
		Roles:               d.env.Observer.Talosconfig.Roles(),
		Collect:             d.env.CollectState,
		Configs:             d.env.Observer.Talos,
		ReadLayout:          d.env.Observer.Talos.ConfigLayout,
		StartCommand:        command.Start,
		SuspendCommand:      command.Suspend,
		ProtectCommand:      command.Protect,
		Save:                func(p runstate.Progress) error { return d.run.KeepRoll(p) },
		OnOutcome:           func(out chaos.Outcome, caveats []string) { o.recordNode(ctx, d, out, caveats) },
		Abandon:             d.abandon,
		ReadTalosctlRelease: command.TalosctlRelease,
		ReadPreviousRelease: func(ctx context.Context, n cluster.Node) string {
			if release := d.env.Observer.Talos.PreviousRelease(ctx, n); release != "" {
				return release
			}
			return runstate.ReleaseBeforeUpgrade(n)
		},
		MoveVIP: func(ctx context.Context, snapshot *cluster.Snapshot, move roll.Resignation) error {
			if move.IsUndo {
				return vipmove.HandBack(ctx, d.env.Observer, snapshot, move.VIP, move.Target)
			}
			return vipmove.HandOver(ctx, d.env.Observer, snapshot, move.VIP, move.Target)
		},
	}
	if len(o.Command) == 0 || o.RunsOnlyTalosctl() {
		return nil
	}
	var isForeign bool
	client, servers := d.env.Observer.Kube, observer.ReachableAPIServers(d.initial.Snapshot)
	command.Kubeconfig, command.KubeContext, isForeign = client.Context(ctx, servers)
	switch unverified := client.UnverifiedContext(ctx, servers); {
	case isForeign:
		command.KubeContext = noKubeContext
		return []string{fmt.Sprintf("warning: the kubeconfig context %q is not for this cluster. kubectl in the command requires --context.", unverified)}
	case unverified != "":
		return []string{fmt.Sprintf("warning: cannot verify that the context %q, which kubectl in the command would use, is for this cluster.", unverified)}
	case command.Kubeconfig == "":
		return []string{"warning: cannot verify that kubectl in the command would use this cluster."}
	}
	return nil
}

// intercept lets the roll check the command's talosctl calls. It returns a warning if that fails.
func (o *rollOptions) intercept(command *roll.Command) (warnings []string) {
	if len(o.Command) == 0 {
		return nil
	}
	var err error
	if o.Env.Calls, err = command.Intercept(); err != nil {
		o.Env.IsShimMissing = true
		return []string{fmt.Sprintf("warning: cannot check the command's talosctl calls before they run: %v.", err)}
	}
	return nil
}

// confirm plans the roll, and has the user confirm the plan.
func (o *rollOptions) confirm(ctx context.Context, d *session, warnings []string) error {
	if err := d.env.CheckRole(nil); err != nil {
		return err
	}
	now, accepted, err := o.Plan(ctx)
	d.progress.stopTimer()
	o.reportProgress(d)
	if ctx.Err() == nil && (err != nil || len(o.Left()) > 0) {
		o.warnOfEarlierChanges(ctx, d)
	}
	if err != nil || len(o.Left()) == 0 {
		return o.withQuorumHint(err)
	}
	for _, node := range o.Left() {
		if err := d.env.CheckTargetInNodesFlag(now, node); err != nil {
			return err
		}
	}
	for _, warning := range o.Warnings(d.initial) {
		warnings = append(warnings, "warning: "+warning)
	}
	warnings = append(warnings, o.describeBlockedDrains(ctx, d.env.Observer, now.Snapshot)...)
	plan := slices.Concat([]string{"Context: " + d.doc.Context}, o.describePlan(now), warnings)
	return d.confirmPlan(ctx, o.Left()[0], plan, accepted)
}

// recordNode adds the outcome for a node to the report.
func (o *rollOptions) recordNode(ctx context.Context, d *session, out chaos.Outcome, caveats []string) {
	d.doc.Roll.CommandAffectsOtherNodes = errors.Is(out.Err, roll.ErrOtherNodes)
	o.reportProgress(d)
	d.recordOutcome(ctx, out, caveats...)
	last := &d.doc.Drills[len(d.doc.Drills)-1]
	last.HasNewProblems = len(d.doc.Roll.NewProblems) > 0
	last.IsVIPRemoved = o.HasRemoved(d.env.VIP)
	last.Hint = cmp.Or(usererr.HintOf(d.env.Observer.Renderer().Hint(out.Err)), last.Hint)
	if out.Result == chaos.ResultPass && !o.DryRun {
		d.progress.print(time.Now(), d.doc.Back())
	}
}

// describePlan returns the lines that describe the roll before it starts.
func (o *rollOptions) describePlan(now chaos.State) (lines []string) {
	will, order := "will", strings.Join(o.Left(), ", then ")
	if o.DryRun {
		will = "would"
	}
	lines = []string{fmt.Sprintf("This %s reboot %s.", will, order)}
	if len(o.Command) > 0 {
		lines = []string{fmt.Sprintf("This %s run the following command for %s:", will, order), "$ " + text.ShellJoin(o.Command)}
	}
	for _, s := range rollReport(o.Progress).Skipped {
		lines = append(lines, "warning: skipping "+s.Node+". "+s.Reason)
	}
	ownsVIP, several := o.Left()[len(o.Left())-1] == now.Owner, len(now.Snapshot.VIPs) > 1 // with several VIPs, each may have a different owner
	if ownsVIP && !several && !o.NoReboot && len(o.Left()) > 1 {
		lines = append(lines, now.Owner+" owns the VIP and goes last, so the VIP moves only once.")
	}
	lines = append(lines, o.DescribeHandovers(now.Snapshot)...)
	if len(o.Env.VIPs)+len(now.Snapshot.VIPs) == 0 {
		lines = append(lines, "No node has a VIP, so the downtime is not measured.")
	}
	if o.Continue && len(o.Command) > 0 {
		lines = append(lines, "The command runs in "+cmp.Or(o.Directory, "the current directory")+".")
	}
	if warning := safety.UpgradeWarning(o.Image()); warning != "" {
		lines = append(lines, "warning: "+warning+".")
	}
	if !o.WindowEnd.IsZero() {
		lines = append(lines, "The roll stops before any node that would not be back by "+o.WindowEnd.Local().Format("15:04 on Monday")+".")
	}
	if o.ExpectsQuorumLoss(now) {
		lines = append(lines, "The Kubernetes API will be down while each node reboots."+describeLastBoot(now.Snapshot))
	}
	return lines
}

// describeLastBoot returns a sentence that states how long a node's last boot took until etcd was running, or
// "" if the duration is unknown.
func describeLastBoot(snapshot *cluster.Snapshot) string {
	for _, n := range snapshot.Nodes {
		for _, s := range n.Services.Value {
			// A longer time means that etcd was restarted after the boot.
			if took := s.Since.Sub(n.Kernel.Value.BootedAt); s.ID == "etcd" && n.Kernel.Known() && took > time.Second && took < time.Hour {
				return fmt.Sprintf(" The last boot of %s took %s, excluding firmware.", n.Name, text.Seconds(took.Round(time.Second)))
			}
		}
	}
	return ""
}

// withQuorumHint explains the cost of overriding the quorum blocker.
func (o *rollOptions) withQuorumHint(err error) error {
	isOverridable := func(b checks.Blocker) bool { return b.ID == checks.BlockerQuorum && b.Overridable }
	if blocked, ok := errors.AsType[*checks.BlockedError](err); ok && slices.ContainsFunc(blocked.Blockers, isOverridable) {
		if o.NoReboot {
			return usererr.WithHint(err, "accept quorum only if the command neither reboots a node nor stops etcd. "+
				"Since Talos 1.15, changing the image, arguments, subnets or CAs of etcd restarts etcd")
		}
		return usererr.WithHint(err, "with --accept quorum, the Kubernetes API is down while each node reboots")
	}
	return err
}
