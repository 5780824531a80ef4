// Package roll reboots control plane nodes, or runs a command for each, one at a time.
//
// Roll.Plan orders the nodes, and Roll.Run gives each node a turn. A turn is a state machine without I/O (turn.go), which a
// step connects to the cluster and to the command (step.go). Each phase waits for observed state. The probes of a drill run
// alongside, but never affect the result.
package roll

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Roll holds the settings and the progress of a roll.
type Roll struct {
	drillenv.Options
	runstate.Progress
	Env         Env
	All         bool // process every node instead of the remaining nodes
	NodeTimeout time.Duration
	WindowEnd   time.Time    // the end of the change window; zero for no limit
	NamedVIPs   []netip.Addr // the value of --vip

	latest    *state               // the most recent state of the cluster
	baseline  *state               // of Progress.Baseline
	confirmed []regression.Problem // the problems despite which the roll has continued

	// A continued roll sets the remaining fields at its start.
	inherited          []regression.Problem // the problems that the earlier runs have left
	addedVIPs          []netip.Addr         // see isAddingVIP
	reconfiguredBefore string               // see task
}

// DefaultNodeTimeout is the default of --node-timeout.
const DefaultNodeTimeout = 30 * time.Minute

// Env connects a roll to the cluster and to its caller.
type Env struct {
	// World provides what a roll shares with a drill: Start, Talos, ArmRecovery, Observe and Journal.
	World chaos.World
	VIPs  []netip.Addr
	// RunDirectory has the output of the command.
	RunDirectory string
	// Roles are those of the talosconfig that the command receives.
	Roles []string
	// Collect queries the cluster. The VIP need not have an owner. With chaos.ErrSplitBrain, it can also return a state.
	Collect func(context.Context) (chaos.State, error)
	Configs undo.Reader
	// ReadLayout returns the properties of a node's configuration that determine the form of a patch.
	ReadLayout func(context.Context, cluster.Node) (cluster.ConfigLayout, error)
	// ReadPreviousRelease returns the Talos release to which a node rolls back, or "" if that is unknown.
	ReadPreviousRelease func(context.Context, cluster.Node) string
	// ReadTalosctlRelease returns the version of the talosctl that the shim runs, or "" if that is unknown.
	ReadTalosctlRelease func(context.Context) string
	// ProbeEndpoint resolves and probes a cluster endpoint.
	ProbeEndpoint func(ctx context.Context, snapshot *cluster.Snapshot, endpoint string) regression.EndpointProbe
	// Confirm reports new problems, and returns ErrDeclined if the user does not want to continue with the next node.
	Confirm func(ctx context.Context, next string, problems []regression.Problem) error
	// MoveVIP makes the owner of a VIP in the snapshot resign, without disrupting that node or waiting for the next owner.
	MoveVIP func(context.Context, *cluster.Snapshot, Resignation) error
	// StartCommand starts the command for a node, and terminates the command when ctx is done.
	StartCommand func(ctx context.Context, node cluster.Node) (exited <-chan error, err error)
	// SuspendCommand pauses or resumes the running command. It returns false if that is not possible.
	SuspendCommand func(isSuspended bool) (hasSucceeded bool)
	// ProtectCommand keeps the command running even if one of its processes is stopped, because it may have to uncordon the node.
	ProtectCommand func()
	// Calls receives the command's talosctl calls before they run. It is nil if the roll has no command.
	Calls <-chan *PendingCall
	// IsShimMissing is true if no call can reach Calls.
	IsShimMissing bool
	// Save stores the progress for --continue.
	Save func(runstate.Progress) error
	// OnOutcome receives the outcome for each node after Progress was updated. caveats state what a pass does not cover.
	OnOutcome func(out chaos.Outcome, caveats []string)
	// Abandon, when closed, terminates the command and ends the roll without waiting for the node.
	Abandon <-chan struct{}
}

const (
	pollInterval = time.Second
	// queryMargin is how much longer than usual a query may take before another node is suspected to be down.
	queryMargin = time.Second
	// stablePeriod is how long a node must meet every condition. It covers a service that Talos has yet to restart.
	stablePeriod = 5 * time.Second
	// effectDelay is how long Talos may take to begin the restarts that a configuration change requires.
	effectDelay = 2 * time.Second
	// explainAfter is how long the roll waits before it shows the reason.
	explainAfter = 10 * time.Second
	// statusDelay is how long the status of a service or pod can lag behind. Talos checks etcd every 20s.
	statusDelay = 30 * time.Second
	// kubeletDelay is how long the kubelet takes to stop a changed static pod. It polls the manifests every 20s.
	kubeletDelay = 22 * time.Second
	// componentStartTime is how long a component is usually down. A changed kube-apiserver takes 41-43s.
	componentStartTime = 50 * time.Second
	// restartLimit is how long a component may take to restart. A kube-apiserver is ready up to 65s after a change.
	restartLimit = 90 * time.Second
	// repairLimit is how long a problem may outlast its repair. Talos retries a failed controller after up to 90s.
	repairLimit = 2 * time.Minute
)

// Run processes the nodes that Plan selected, until all are done or one fails. It returns an error if the roll stops
// between two nodes. Canceling ctx stops the roll after the current node.
func (r *Roll) Run(ctx context.Context) error {
	if err := r.save(); err != nil {
		return err
	}
	for i, name := range r.Left() {
		if err := r.confirmProblems(ctx, name); err != nil {
			return err
		}
		begun := time.Now()
		if err := cmp.Or(ctx.Err(), r.checkChangeWindow(name, begun)); err != nil {
			return err
		}
		s := r.newStep(name, i+1)
		s.run(ctx)
		if s.out.Result == chaos.ResultInterrupted && !s.turn.handover.hasStarted {
			return ctx.Err()
		}
		if s.out.Result == chaos.ResultPass && !r.DryRun {
			r.SetStatus(r.Record(name), runstate.Done)
			r.SetAttempt(name, nil)
			r.Restarts = append(r.Restarts, checks.Restart{Node: name, From: begun, To: time.Now()})
			r.LongestTurn = max(r.LongestTurn, time.Since(begun).Seconds())
			r.skipUnlistedNodes()
			r.reviewImages()
			r.reviewChanges()
		}
		err := r.save()
		r.Env.OnOutcome(s.out, s.caveats)
		if err != nil || s.out.Result != chaos.ResultPass {
			return err
		}
	}
	return nil
}

func (r *Roll) save() error {
	if r.DryRun {
		return nil
	}
	if err := r.Env.Save(r.Progress); err != nil {
		return runstate.WrapSaveError(err)
	}
	return nil
}

// collect queries the cluster, including what the safety policy needs for the upcoming calls.
func (r *Roll) collect(ctx context.Context, upcoming callList) (*state, error) {
	begun := time.Now()
	collected, err := r.Env.Collect(ctx)
	if collected.Snapshot == nil {
		return nil, err
	}
	if upcoming.does(talosctl.Upgrade, talosctl.Rollback) {
		collected.Snapshot = r.withLayouts(ctx, collected.Snapshot)
	}
	now := r.compare(ctx, collected)
	if upcoming.installsDefaultRelease() && r.Env.ReadTalosctlRelease != nil {
		now.defaultRelease = r.Env.ReadTalosctlRelease(ctx)
	}
	if upcoming.does(talosctl.Rollback) {
		now.previousReleases = r.readPreviousReleases(ctx, collected.Snapshot)
	}
	now.queryTime = time.Since(begun)
	return now, err
}

// refresh updates r.latest while no node is in progress. It retries for restartLimit, because this machine's network may be
// down briefly.
func (r *Roll) refresh(ctx context.Context, j *journal) error {
	deadline := time.Now().Add(min(r.NodeTimeout, restartLimit))
	for {
		now, err := r.collect(ctx, r.task().planned)
		r.latest = cmp.Or(now, r.latest)
		if err == nil || ctx.Err() != nil || errors.Is(err, chaos.ErrSplitBrain) || time.Now().After(deadline) {
			return err
		}
		j.show(awaitingConnection)
		_ = pause.For(ctx, pollInterval)
	}
}
