package drillcmd

import (
	"context"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/power"
)

// unverifiedController is the ID of the warning that a power controller may belong to another machine.
const unverifiedController = "controller"

// powerCut holds the preflight checks of power off and power cycle. Blockers are only warnings, because a power cut is
// the last resort for a broken cluster.
type powerCut struct {
	*factory.Factory
	controller *powerController
	restores   bool              // true for a power cycle
	seen       checks.Scope      // the warnings that were printed
	snapshot   *cluster.Snapshot // from the latest check; nil if the cluster is unreachable
	kube       *kube.Client      // from the latest check, which may have found its credentials
}

// checkAndConfirm prints the warnings and prompts for confirmation, unless yes is true. The cluster can change while the
// prompt waits, so it then checks again, and prompts again if there is a new warning.
func (c *powerCut) checkAndConfirm(ctx context.Context, consequence string, yes bool) error {
	for isConfirmed := false; ; isConfirmed = true {
		warnings, err := c.check(ctx)
		if err != nil {
			return err
		}
		hasNewWarning := c.printNewWarnings(warnings)
		if yes || (isConfirmed && !hasNewWarning) {
			return nil
		}
		if isConfirmed {
			c.Streams.Errorf("The cluster changed while the prompt was waiting.")
		}
		c.Streams.Errorf("%s", consequence)
		if err := confirmNode(ctx, c.Streams, c.controller.node); err != nil {
			return err
		}
	}
}

// printNewWarnings prints the warnings that the user has not seen, and reports whether there were any.
func (c *powerCut) printNewWarnings(warnings []checks.Blocker) (printed bool) {
	for _, b := range warnings {
		if !c.seen.Covers(b) {
			c.Streams.Errorf("warning: %s: %s", b.ID, b.Reason)
			printed = true
		}
	}
	c.seen = c.seen.With(warnings...)
	return printed
}

// check queries the power controller and the cluster, and returns the warnings. It refuses the cut if the controller
// belongs to another machine, or cannot complete a power cycle.
func (c *powerCut) check(ctx context.Context) ([]checks.Blocker, error) {
	defer c.Streams.Waiting("Querying the power controller and the nodes")()
	name := c.controller.node
	state, err := c.controller.Read(ctx)
	if err != nil && !state.CanOff { // with CanOff set, the machine is merely neither on nor off, for example because it hangs
		return nil, err
	}
	if c.restores && power.TakesFailureForOff(ctx, c.controller.Switch) {
		return nil, powerctl.VerificationError(name, powerctl.UnreliableStatus)
	}
	if !c.restores {
		state.CanOn = true // power off does not require the ability to power on
	}

	var warnings []checks.Blocker
	node := cluster.Node{Name: name, Machine: cluster.Fact[cluster.Machine]{Detail: "the cluster is unreachable"}}
	assessment, queryErr := c.assessCluster(ctx)
	c.snapshot = nil
	if queryErr == nil {
		c.snapshot = assessment.Snapshot
		warnings = []checks.Blocker{{ID: checks.BlockerQuorum, Reason: "cannot verify that etcd keeps quorum: no control plane node is named " + name}}
		for _, n := range c.snapshot.Nodes {
			if n.Name == name {
				node, warnings = n, assessment.Blockers(checks.Request{Action: checks.Reboot, Node: name})
			} else if same, _ := state.Machine.Is(n.Machine.Value); same {
				return nil, usererr.WithCommandHint(usererr.Refusef("the power controller configured for %s belongs to %s", name, n.Name),
					"for details, run", "vipctl power test "+text.ShellQuote(name))
			}
		}
	}
	verdict, reason := powerctl.Verify(state, c.controller.config.Verified, node)
	if verdict == powerctl.Fail {
		return nil, powerctl.VerificationError(name, reason)
	}
	if queryErr != nil {
		reason = "the cluster is unreachable"
		warnings = append(warnings, checks.Blocker{ID: checks.BlockerQuorum, Reason: "cannot verify that etcd keeps quorum: " + queryErr.Error()})
	} else if !node.Reachable.Known() {
		reason = "the node is unreachable"
	}
	if verdict == powerctl.Unknown {
		reason = "cannot verify that the power controller belongs to " + name + ": " + reason
		warnings = append(warnings, checks.Blocker{ID: unverifiedController, Reason: reason})
	}
	return warnings, ctx.Err()
}

// assessCluster queries the cluster as thoroughly as a drill does before its fault.
func (c *powerCut) assessCluster(ctx context.Context) (*checks.Assessment, error) {
	env, err := newEnv(c.Factory)
	if err != nil {
		return nil, err
	}
	c.kube = env.Observer.Kube
	return env.Observer.CollectAndConfirm(ctx)
}

// lockCluster locks the cluster for the power cut. If the cluster is unreachable, nothing is locked.
func (c *powerCut) lockCluster(ctx context.Context) (unlock func(), err error) {
	if runstate.ClusterID(c.snapshot) == "" {
		return func() {}, nil
	}
	lock, err := clusterlock.AcquireForPowerCut(ctx, c.kube, c.snapshot, c.controller.node)
	if err != nil {
		return nil, err
	}
	if lock.LeaseFailure != "" && c.kube.HasKubeconfig() {
		c.Streams.Errorf("warning: cannot check for drills and rolls on other hosts: %s", lock.LeaseFailure)
	}
	return lock.Release, nil
}
