package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// plan chooses the node to disturb, and has the guard check it. If the drill needs another leader of etcd,
// it moves the leadership first.
func (r *run) plan(ctx context.Context) (err error) {
	if err := r.enter(Planned, ""); err != nil {
		return err
	}
	if r.before, err = r.World.Look(ctx); err != nil {
		return err
	}
	if leader := r.wantedLeader(); leader != "" {
		if err := r.moveLeader(ctx, leader); err != nil {
			return err
		}
	}
	target, err := Aim(r.Drill, r.before)
	if err != nil {
		return err
	}
	if r.Confirmed != "" && target.Name != r.Confirmed {
		return &RefusedError{Guard: "owner", Reason: fmt.Sprintf("the VIP moved from %s to %s after the drill was confirmed", r.Confirmed, target.Name), Remedy: "run the command again"}
	}
	r.target, r.out.Target, r.out.Owner, r.out.OwnerLeads = target, target.Name, r.before.Owner, r.before.Leads()
	r.out.Leader, r.out.KubePrism = r.before.Leader, kubePrism(r.before.Snapshot)
	r.out.Predicted = Predict(r.Drill, r.before)
	return r.World.Guard(r.before, target.Name)
}

// Aim returns the node that the drill would disturb now.
func Aim(d Drill, now State) (cluster.Node, error) {
	name := now.Owner
	if d.Mode.OnLeader {
		name = now.Leader
	}
	name = cmp.Or(d.Target, name)
	if name == "" {
		return cluster.Node{}, &RefusedError{Guard: "leader", Reason: "cannot determine the etcd leader", Remedy: "to check etcd, run: vipctl etcd"}
	}
	if n := now.Snapshot.Node(name); n != nil {
		return *n, nil
	}
	var known []string
	for _, n := range now.Snapshot.Nodes {
		known = append(known, n.Name)
	}
	return cluster.Node{}, &RefusedError{Guard: "target", Reason: fmt.Sprintf("control plane node %q not found", name), Remedy: "the control plane nodes are " + text.List(known)}
}

// Predict returns how long the VIP would be gone if the drill ran now.
func Predict(d Drill, now State) vip.Prediction {
	if target, err := Aim(d, now); err == nil && target.Name != now.Owner {
		return stays(now.Timing, now.Leads())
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

// wantedLeader returns the node that must become etcd's leader first, "" if none.
func (r *run) wantedLeader() string {
	ownerLeads := r.before.Leader == r.before.Owner
	switch {
	case r.Leader == LeaderOwner && !ownerLeads:
		return r.before.Owner
	case r.Leader == LeaderOther && (ownerLeads || r.before.Leader == ""):
		for _, n := range slices.Backward(r.before.Snapshot.Nodes) {
			if n.Name != r.before.Owner {
				return n.Name
			}
		}
	}
	return ""
}

// moveLeader makes a node etcd's leader, and checks the result. The VIP stays where it is.
func (r *run) moveLeader(ctx context.Context, to string) error {
	if r.DryRun {
		return r.note(KindArranged, "Would transfer etcd leadership to "+to)
	}
	if err := r.World.Guard(r.before, to); err != nil {
		return err
	}
	if err := r.World.MoveLeader(ctx, r.before, to); err != nil {
		return err
	}
	now, err := r.World.Look(ctx)
	if err != nil {
		return err
	}
	if now.Leader != to {
		return &RefusedError{Guard: "leader", Reason: fmt.Sprintf("%s did not become the etcd leader", to), Remedy: "omit --leader"}
	}
	r.before = now
	return r.note(KindArranged, "Transferred etcd leadership to "+to)
}

// makeFault prepares the fault for the target, without injecting it.
func (r *run) makeFault(ctx context.Context) (err error) {
	if err := r.enter(Guarded, ""); err != nil {
		return err
	}
	if r.Mode.NeedsPower {
		power, err := r.World.Power(ctx, r.target)
		if err != nil {
			return err
		}
		r.power = outletOf(power)
	}
	target := Target{Node: r.target, Talos: r.World.Talos(r.target)}
	if r.power != nil { // otherwise the interface would not be nil
		target.Power = r.power
	}
	r.fault, err = r.Mode.New(target)
	return err
}

// baseline starts to observe the VIP, which must answer every probe. Then it looks at the cluster again,
// and starts the guardian. When it returns nil, the journal says that a fault is coming.
func (r *run) baseline(ctx, observing context.Context) error {
	r.seen = r.World.Observe(observing, r.before, r.target.Name)
	r.vipProber = r.seen.Probers[0]
	if err := r.enter(Baseline, fmt.Sprintf("Preflight checks passed. Probing %s on %s for %s", r.World.VIP, r.before.Owner, text.Setting(r.Baseline))); err != nil {
		return err
	}
	if err := r.awaitBaseline(ctx); err != nil {
		return err
	}
	if err := r.guardAgain(ctx); err != nil {
		return err
	}
	// The guardian acts only when this drill has ended, not when the user asks to stop.
	var err error
	if r.release, err = r.World.StandBy(observing, r.Drill, r.before, r.target); err != nil {
		return err
	}
	return r.note(KindInjecting, r.Mode.progress(r.target.Name))
}

// guardAgain refuses the drill if the cluster has changed during the baseline. A dry run ends here.
func (r *run) guardAgain(ctx context.Context) error {
	now, err := r.World.Look(ctx)
	if err != nil {
		return err
	}
	switch err := r.World.Guard(now, r.target.Name); {
	case err != nil:
		return err
	case now.Owner != r.before.Owner:
		return &RefusedError{Guard: "owner", Reason: fmt.Sprintf("the VIP moved from %s to %s during the preflight checks", r.before.Owner, now.Owner), Remedy: "run the command again"}
	case r.Leader != "" && now.Leader != r.before.Leader:
		return &RefusedError{Guard: "leader", Reason: "the etcd leader changed during the preflight checks", Remedy: "run the command again"}
	case r.DryRun:
		return errDryRun
	}
	r.before = now
	return nil
}

// awaitBaseline waits for the baseline time and the outstanding answers. It refuses the drill if the VIP
// missed a probe.
func (r *run) awaitBaseline(ctx context.Context) error {
	from := r.now()
	if err := pause.For(ctx, r.Baseline+r.Timeout+r.Interval); err != nil {
		return err
	}
	samples, _ := excuse(r.vipProber.Samples(from), r.silentNeighbours(from), r.Interval)
	var good, failed int
	for _, s := range samples {
		switch {
		case s.Suspect || s.Sent >= from+r.Baseline:
		case s.Result == outage.OK:
			good++
		default:
			failed++
		}
	}
	switch due := int(r.Baseline / r.Interval); {
	case failed > 0:
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: fmt.Sprintf("the VIP is not reliably reachable: %d of %d baseline probes failed", failed, good+failed),
			Remedy: "check the network path to the VIP and the CPU load on this host",
		}
	case good == 0 || good < due/2:
		return &RefusedError{
			Guard:  GuardBaseline,
			Reason: fmt.Sprintf("this host is too slow to probe every %s: only %d of %d probes were sent on time", text.Setting(r.Interval), good, due),
			Remedy: "increase --interval, or reduce the CPU load on this host",
		}
	}
	return nil
}

// silentNeighbours returns, for each of the other nodes, the samples since then that it did not answer at
// its own address or answered much later than usual, and the suspect ones. If all of them were silent, the
// cause may be this host or its network instead of the VIP.
func (r *run) silentNeighbours(since time.Duration) (silent [][]outage.Sample) {
	takes := func(s outage.Sample) time.Duration { return s.Done - s.Sent }
	for _, p := range r.seen.Probers {
		if p.Node == "" || p.Node == r.target.Name {
			continue
		}
		samples := p.Samples(since)
		slices.SortFunc(samples, func(a, b outage.Sample) int { return cmp.Compare(takes(a), takes(b)) })
		usual := time.Duration(0)
		if len(samples) > 0 {
			usual = takes(samples[len(samples)/2])
		}
		silent = append(silent, slices.DeleteFunc(samples, func(s outage.Sample) bool {
			return !s.Suspect && s.Result == outage.OK && takes(s) <= usual+r.Timeout/2
		}))
	}
	return silent
}

// endUntouched ends a drill before its fault, because of err or the end of ctx.
func (r *run) endUntouched(ctx context.Context, err error) {
	r.releaseGuardian()
	switch {
	case ctx.Err() != nil:
		r.addError(errors.New("interrupted before the node was disrupted"))
		_ = r.enter(Aborted, "Interrupted before the node was disrupted")
	case errors.Is(err, errDryRun):
		_ = r.enter(Aborted, "Dry run: stopping before the disruption")
	default:
		r.addError(err)
		_ = r.enter(Refused, "Refused: "+err.Error())
	}
}
