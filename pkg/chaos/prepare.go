package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// plan selects the target and runs the preflight checks. If the drill requires a different etcd leader, plan
// then transfers leadership and repeats the checks.
func (r *run) plan(ctx context.Context) (err error) {
	if err := r.enterPhase(Planned, ""); err != nil {
		return err
	}
	if r.before, err = r.world.Collect(ctx); err != nil {
		return err
	}
	if err := r.checkTarget(); err != nil {
		return err
	}
	leader := r.requiredLeader()
	if leader == "" {
		return nil
	}
	if err := r.transferLeadership(ctx, leader); err != nil {
		return err
	}
	return r.checkTarget()
}

// checkTarget selects the target in the current cluster state, and refuses the drill unless the target is safe to disrupt.
func (r *run) checkTarget() error {
	target, err := SelectTarget(r.drill, r.before)
	if err != nil {
		return err
	}
	if r.drill.Confirmed != "" && target.Name != r.drill.Confirmed {
		return &RefusedError{
			Guard:  "owner",
			Reason: fmt.Sprintf("the VIP moved from %s to %s after the drill was confirmed", r.drill.Confirmed, target.Name),
			Remedy: "run the command again",
		}
	}
	r.target, r.out.Target = target, target.Name
	r.out.SetInitialState(r.before)
	r.out.Predicted = Predict(r.drill, r.before)
	return r.world.Guard(r.before, target.Name)
}

// SelectTarget returns the node that the drill would disrupt in the given cluster state.
func SelectTarget(d Drill, now State) (cluster.Node, error) {
	name := now.Owner
	if d.Mode.OnLeader {
		name = now.Leader
	}
	name = cmp.Or(d.Target, name)
	if name == "" {
		hint := "to check etcd, run: " + remedy.For(now.Snapshot).Command("vipctl etcd")
		return cluster.Node{}, &RefusedError{Guard: "leader", Reason: "cannot determine the etcd leader", Remedy: hint}
	}
	if n := now.Snapshot.Node(name); n != nil {
		return *n, nil
	}
	var known []string
	for _, n := range now.Snapshot.Nodes {
		known = append(known, n.Name)
	}
	return cluster.Node{}, &RefusedError{
		Guard:  "target",
		Reason: fmt.Sprintf("%q is not a control plane node", name),
		Remedy: "the control plane nodes are " + text.List(known),
	}
}

// Predict returns the expected downtime of the drill in the given cluster state.
func Predict(d Drill, now State) vip.Prediction {
	if target, err := SelectTarget(d, now); err == nil && target.Name != now.Owner {
		return predictNoDowntime(now.Timing, now.Leads())
	}
	leads := now.Leads()
	switch d.Leader {
	case LeaderOwner:
		leads = vip.OwnerLeads
	case LeaderOther:
		leads = vip.OwnerFollows
	}
	return d.Mode.Predict(now.Timing, leads)
}

// requiredLeader returns the node that must become the etcd leader before the fault, or "" if no transfer is
// needed.
func (r *run) requiredLeader() string {
	ownerLeads := r.before.Leader == r.before.Owner
	switch {
	case r.drill.Leader == LeaderOwner && !ownerLeads:
		return r.before.Owner
	case r.drill.Leader == LeaderOther && (ownerLeads || r.before.Leader == ""):
		for _, n := range slices.Backward(r.before.Snapshot.Nodes) {
			if n.Name != r.before.Owner {
				return n.Name
			}
		}
	}
	return ""
}

// transferLeadership makes a node the etcd leader and verifies the result. The transfer does not move the
// VIP.
func (r *run) transferLeadership(ctx context.Context, to string) error {
	if r.drill.DryRun {
		return r.record(KindArranged, "Would transfer etcd leadership to "+to)
	}
	if err := r.world.MoveLeader(ctx, r.before, to); err != nil {
		return err
	}
	now, err := r.world.Collect(ctx)
	if err != nil {
		return err
	}
	if now.Leader != to {
		return &RefusedError{Guard: "leader", Reason: fmt.Sprintf("%s did not become the etcd leader", to), Remedy: "omit --leader"}
	}
	r.before = now
	return r.record(KindArranged, "Transferred etcd leadership to "+to)
}

// prepareFault creates the fault for the target, without injecting it.
func (r *run) prepareFault(ctx context.Context) (err error) {
	if err := r.enterPhase(Guarded, ""); err != nil {
		return err
	}
	if r.drill.Mode.CutsPower && r.world.IsManual != nil && r.world.IsManual(r.target) {
		r.useOperator()
		return nil
	}
	if r.drill.Mode.NeedsPower {
		power, err := r.world.Power(ctx, r.target)
		if err != nil {
			return err
		}
		r.power = asTrackedSwitch(power)
	}
	target := Target{Node: r.target, Talos: r.world.Talos(r.target)}
	if r.power != nil { // a nil pointer would make the interface non-nil
		target.Power = r.power
	}
	r.fault, err = r.drill.Mode.New(target)
	return err
}

// runBaseline starts probing the VIP and requires that it has no outage. It then repeats the preflight
// checks and starts the power restorer. If runBaseline returns nil, the journal records that a fault is about
// to be injected.
func (r *run) runBaseline(ctx, observing context.Context) error {
	r.observation = r.world.Observe(observing, r.before, r.target.Name)
	r.vipProber = r.observation.Probers[0]
	message := fmt.Sprintf("Preflight checks passed. Probing %s on %s for a %s baseline", r.world.VIP, r.before.Owner, text.ExactDuration(r.limits.Baseline))
	if err := r.enterPhase(Baseline, message); err != nil {
		return err
	}
	if err := r.awaitBaseline(ctx); err != nil {
		return err
	}
	if err := r.recheckCluster(ctx); err != nil {
		return err
	}
	// The power restorer must act only after the drill has ended, so its context ignores the user's
	// interrupt.
	var err error
	if r.release, err = r.world.ArmRecovery(observing, r.drill, r.before, r.target); err != nil {
		return err
	}
	if r.observation.RefreshWatch != nil {
		r.observation.RefreshWatch(ctx)
	}
	return r.record(KindInjecting, r.drill.Mode.progressMessage(r.target.Name))
}

// recheckCluster refuses the drill if the cluster changed during the baseline. For a dry run that passes the
// checks, it returns errDryRun.
func (r *run) recheckCluster(ctx context.Context) error {
	now, err := r.world.Collect(ctx)
	if err != nil {
		return err
	}
	if err := r.requireUnchanged(now); err != nil {
		return err
	}
	if last, _ := r.lastResponse(r.target.Name); r.isManual && last.Result == "" {
		return &RefusedError{Guard: GuardBaseline, Reason: "cannot detect a power cut, because " + r.target.Name + " does not respond to probes"}
	}
	if r.drill.DryRun {
		return errDryRun
	}
	return nil
}

// requireUnchanged updates r.before if the target is still safe to disrupt, and has the same role.
func (r *run) requireUnchanged(now State) error {
	switch err := r.world.Guard(now, r.target.Name); {
	case err != nil:
		return err
	case now.Owner != r.before.Owner:
		return &RefusedError{
			Guard:  "owner",
			Reason: fmt.Sprintf("the VIP moved from %s to %s before the fault", r.before.Owner, now.Owner),
			Remedy: "run the command again",
		}
	case r.drill.Leader != "" && now.Leader != r.before.Leader:
		return &RefusedError{Guard: "leader", Reason: "the etcd leader changed before the fault", Remedy: "run the command again"}
	}
	r.before = now
	return nil
}

// endBeforeFault ends a drill that failed with err or was interrupted before the fault was injected.
func (r *run) endBeforeFault(ctx context.Context, err error) {
	r.stopRestorer()
	switch {
	case ctx.Err() != nil:
		r.addError(errors.New("interrupted before the node was disrupted"))
		_ = r.enterPhase(Aborted, "Interrupted before the node was disrupted")
	case errors.Is(err, errDryRun):
		_ = r.enterPhase(Aborted, "Dry run: stopping before the disruption")
	default:
		r.addError(err)
		_ = r.enterPhase(Refused, "Refused: "+err.Error())
	}
}
