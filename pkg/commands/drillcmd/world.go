package drillcmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/probe"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// drillWorld is the cluster on which drills run.
type drillWorld struct {
	streams *cli.Streams
	abandon <-chan struct{} // closed by the second Ctrl-C: leave everything as it is
	*observer.Observer
	vip netip.Addr
	// others are further VIPs of the cluster, which a roll measures as well. Each must have an owner before a node's turn
	// and after it.
	others []netip.Addr
	clock  probe.Clock
	disturbOptions
	// named are the nodes in --nodes. The flag does not choose the target. If the target is not among them, the drill is refused,
	// in case the user thinks that it does.
	named []string
	// outlets are the open power switches, by node.
	outlets map[string]*chaos.Outlet
	// unproved are the nodes whose power switch does not identify its machine.
	unproved []string
	// machineLock and lease are what lock took. Without a Lease, lease is nil.
	machineLock *hostlock.Lock
	lease       *kube.Lease
}

// newDrillWorld reads the settings, but does not contact the cluster yet.
func newDrillWorld(f *factory.Factory) (*drillWorld, error) {
	o, err := f.Observer(observer.CollectOptions{Facts: talos.Agents, QueueIfAdmin: true})
	if err != nil {
		return nil, err
	}
	return &drillWorld{streams: f.Streams, abandon: f.Interrupts.Abandon, Observer: o, clock: probe.NewClock(), named: f.Flags.Nodes, outlets: map[string]*chaos.Outlet{}}, nil
}

// connectDrillWorld connects to the cluster and finds the VIP to test. Unless allVIPs is true, there must be only one, or --vip
// must choose it.
func connectDrillWorld(ctx context.Context, f *factory.Factory, allVIPs bool) (*drillWorld, error) {
	w, err := newDrillWorld(f)
	if err != nil {
		return nil, err
	}
	assessment, err := w.Collect(ctx)
	if err != nil {
		return nil, err
	}
	var vips []netip.Addr
	for _, v := range assessment.VIPs {
		if len(w.NamedVIPs) == 0 || slices.Contains(w.NamedVIPs, v.Addr) {
			vips = append(vips, v.Addr)
		}
	}
	switch {
	case len(vips) == 0:
		return nil, cli.WithCommand(cli.Refusef("no node has a VIP configured"), "to check the configuration, run", "vipctl doctor")
	case len(vips) == 1 || allVIPs:
		w.vip, w.others = vips[0], vips[1:]
		return w, nil
	default:
		return nil, cli.WithHint(cli.Usagef("the cluster has %d VIPs, but a drill tests only one", len(vips)), "select one, for example --vip %s", vips[0])
	}
}

// state looks at the cluster. It returns an error unless exactly one node has the VIP.
func (w *drillWorld) state(ctx context.Context) (chaos.State, error) {
	now, err := w.CollectAndConfirm(ctx)
	if err != nil {
		return chaos.State{}, err
	}
	return w.stateOf(now)
}

// stateOf is state for an existing assessment.
func (w *drillWorld) stateOf(now *checks.Assessment) (chaos.State, error) {
	i := slices.IndexFunc(now.VIPs, func(v checks.VIP) bool { return v.Addr == w.vip })
	if i < 0 {
		return chaos.State{}, cli.Refusef("VIP %s was not found on any node", w.vip)
	}
	switch v := now.VIPs[i]; v.Verdict {
	case vip.Owned:
		return chaos.State{Snapshot: now.Snapshot, Owner: v.Owner, Leader: now.Etcd().Leader, Timing: now.TimingOf(w.vip)}, nil
	case vip.SplitBrain:
		return chaos.State{}, cli.WithCommand(&cli.CodeError{Code: cli.ExitSplitBrain, Err: fmt.Errorf("%w: %s", chaos.ErrSplitBrain, v.Reason)}, "for details, run", "vipctl owner")
	default:
		return chaos.State{}, cli.WithCommand(cli.Refusef("%s: %s", w.vip, v.Reason), "for details, run", "vipctl owner")
	}
}

// whole looks at the cluster, and returns an error that says what is not yet as it was before the fault. Without before, etcd
// may have other members now.
func (w *drillWorld) whole(ctx context.Context, before chaos.State, target string, rebooted bool) (chaos.State, error) {
	now, err := w.state(ctx)
	if err != nil {
		return now, err
	}
	if before.Snapshot == nil {
		before = now
	}
	for _, addr := range append([]netip.Addr{w.vip}, w.others...) {
		if err := checks.Assess(now.Snapshot).Recovered(before.Snapshot, checks.Aim{VIP: addr, Target: target, Accept: w.Accept}, rebooted); err != nil {
			return now, err
		}
	}
	return now, nil
}

// moveLeader makes a node the leader of etcd.
func (w *drillWorld) moveLeader(ctx context.Context, now chaos.State, to string) error {
	leader := now.Snapshot.Node(now.Leader)
	if leader == nil {
		return cli.Refusef("cannot determine the etcd leader")
	}
	if err := w.Etcd().MoveLeader(ctx, leader.Addr, now.Snapshot.Node(to).Etcd.Value.MemberID); err != nil {
		return cli.WithHint(cli.Refusef("cannot transfer etcd leadership to %s: %w", to, err), "--leader requires the os:admin role and access to port 2379 on the nodes")
	}
	return nil
}

// drillNode makes the Talos API of a node a chaos.TalosAPI.
type drillNode struct{ api *talos.NodeClient }

func (n drillNode) Reboot(ctx context.Context, mode string) error {
	return markRejected(n.api.Reboot(ctx, mode))
}

func (n drillNode) Shutdown(ctx context.Context) error { return markRejected(n.api.Shutdown(ctx)) }

func (n drillNode) ForfeitLeadership(ctx context.Context) error {
	return markRejected(n.api.ForfeitLeadership(ctx))
}

func (n drillNode) RestartService(ctx context.Context, id string) error {
	return markRejected(n.api.RestartService(ctx, id))
}

// markRejected turns an error which proves that the node did not act into a chaos.RejectedError.
func markRejected(err error) error {
	if call, ok := errors.AsType[*talos.CallError](err); ok && !call.Unsure {
		return &chaos.RejectedError{Err: err}
	}
	return err
}

// lookAtNodes returns what the Talos nodes report.
func lookAtNodes(ctx context.Context, f *factory.Factory) (*cluster.Snapshot, error) {
	assessment, err := f.Collect(ctx, observer.CollectOptions{Facts: talos.Everything, NodesOnly: true})
	if err != nil {
		return nil, err
	}
	return assessment.Snapshot, nil
}
