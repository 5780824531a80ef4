// Package roll reboots control plane nodes, or runs a command for each, one at a time and with the VIP owner last.
package roll

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// Roll holds the settings and the progress of a roll.
type Roll struct {
	drillenv.Options
	runstate.Progress
	All         bool // process every node instead of the nodes in Left
	Continue    bool // Progress comes from an earlier run
	NodeTimeout time.Duration
	WindowEnd   time.Time // the end of the change window; zero for no limit
}

// Hooks connect a roll to its caller.
type Hooks struct {
	// Prepare sets the World of a drill just before the drill runs.
	Prepare func(context.Context, *chaos.Drill) error
	// OnOutcome receives the outcome of each drill after Progress was updated.
	OnOutcome func(chaos.Outcome)
}

// Run runs the drills until all nodes are done or one fails. It returns an error if the roll stops between two nodes.
func (r *Roll) Run(ctx context.Context, env *drillenv.Env, run *runs.Run, drills []chaos.Drill, hooks Hooks) error {
	r.Overrides = env.Overrides
	r.saveProgress(run)
	for _, drill := range drills {
		if err := cmp.Or(ctx.Err(), r.checkChangeWindow(drill.Target, time.Now()), hooks.Prepare(ctx, &drill)); err != nil {
			return err
		}
		begun := time.Now()
		out := r.rollNode(ctx, env, run, drill)
		if isBetween := out.Result == chaos.ResultInterrupted && out.FaultAt == 0; isBetween {
			return ctx.Err()
		}
		hooks.OnOutcome(out)
		if out.Result != chaos.ResultPass {
			return nil
		}
		r.LongestTurn = max(r.LongestTurn, time.Since(begun).Seconds())
		r.saveProgress(run)
	}
	return nil
}

// saveProgress saves the progress for --continue. If saving fails, the next step fails too, before it disrupts its node.
func (r *Roll) saveProgress(run *runs.Run) {
	if !r.DryRun {
		_ = run.KeepRoll(r.Progress)
	}
}

// OrderNodes determines the remaining nodes and sorts them so that the VIP owner is last. The node that was
// in progress counts as done if it has since rebooted into the requested version.
func (r *Roll) OrderNodes(assessment *checks.Assessment) error {
	var requested []string
	for _, name := range r.Left {
		switch p, err := assessment.CanI(checks.Reboot, name); {
		case err == nil:
			requested = append(requested, p.Node)
		case !r.Continue: // with --continue, an unknown node was removed after the roll began
			return &usererr.UsageError{Err: err}
		}
	}
	all, err := assessment.InOrder(checks.Reboot)
	r.Cluster, r.Done, r.Left = runstate.ClusterID(assessment.Snapshot), append([]string{}, r.Done...), []string{}
	for _, p := range all {
		switch n := assessment.Snapshot.Node(p.Node); {
		case r.hasFinishedSinceInterrupt(n):
			r.recordVersions(r.Current, n)
			r.Done, r.Current = append(r.Done, p.Node), nil
		case r.All || slices.Contains(requested, p.Node):
			r.Left = append(r.Left, p.Node)
		}
	}
	return err
}

// hasFinishedSinceInterrupt reports whether n was in progress when the roll stopped, and needs no further attempt.
func (r *Roll) hasFinishedSinceInterrupt(n *cluster.Node) bool {
	if r.Current == nil || r.Current.Name != n.Name || r.NoReboot {
		return false
	}
	return n.BootedSince(r.Current) && r.checkVersion(n) == nil
}

// Drills returns one drill for each remaining node.
func (r *Roll) Drills() (drills []chaos.Drill) {
	mode, _ := chaos.ModeNamed("graceful")
	if len(r.Command) > 0 {
		mode.Name, mode.Does, mode.Doing = "command", "run the command for the VIP owner", "Running the command for the VIP owner"
	}
	for i, node := range r.Left {
		drills = append(drills, chaos.Drill{Mode: mode, Round: i + 1, Limits: r.Limits, Target: node, DryRun: r.DryRun})
	}
	return drills
}
