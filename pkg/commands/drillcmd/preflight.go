package drillcmd

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// refusal returns the error that lists the blockers, or nil if there are none.
func refusal(blockers []checks.Blocker) error {
	if len(blockers) == 0 {
		return nil
	}
	return &cli.RefusedError{Err: &checks.BlockedError{Blockers: blockers}}
}

// request returns the safety policy request for a drill on the target.
func (w *drillWorld) request(target, owner string) checks.Request {
	procedure := checks.Drill
	if w.isRoll {
		procedure = checks.Roll
	}
	vips := append([]netip.Addr{w.vip}, w.others...)
	return checks.Request{Action: checks.Reboot, Procedure: procedure, Node: target, VIPs: vips, Owner: owner}
}

// initialState is state for the start of a run. If the VIP has no owner, and the drill therefore no target, the refusal
// lists the cluster-wide blockers.
func (w *drillWorld) initialState(ctx context.Context) (chaos.State, error) {
	assessment, err := w.CollectAndConfirm(ctx)
	if err != nil {
		return chaos.State{}, err
	}
	now, err := w.stateOf(assessment)
	if _, isRefused := errors.AsType[*cli.RefusedError](err); isRefused {
		_, remaining := checks.Override(assessment.Blockers(w.request("", "")), w.Accept)
		return now, refusal(remaining) // never nil: the owner blocker is not overridable
	}
	return now, err
}

// preflight refuses if any target has a blocker that --accept does not override. It returns the overridden blockers.
func (w *drillWorld) preflight(now chaos.State, targets ...string) ([]checks.Blocker, error) {
	assessment := checks.Assess(now.Snapshot)
	var blockers []checks.Blocker
	affected := map[checks.Blocker][]string{}
	for _, target := range targets {
		if err := w.checkNamed(now, target); err != nil {
			return nil, err
		}
		for _, b := range assessment.Blockers(w.request(target, now.Owner)) {
			i := slices.IndexFunc(blockers, func(other checks.Blocker) bool { return other.ID == b.ID && other.Reason == b.Reason })
			if i < 0 {
				i, blockers = len(blockers), append(blockers, b)
			}
			affected[blockers[i]] = append(affected[blockers[i]], target)
		}
	}
	for i, b := range blockers {
		if nodes := affected[b]; len(nodes) < len(targets) {
			blockers[i].Reason = text.List(nodes) + ": " + b.Reason
		}
	}
	accepted, remaining := checks.Override(blockers, w.Accept)
	return accepted, refusal(remaining)
}

// checkNamed refuses a target that --nodes leaves out.
func (w *drillWorld) checkNamed(now chaos.State, target string) error {
	n := now.Snapshot.Node(target)
	if n == nil || len(w.named) == 0 {
		return nil
	}
	if slices.Contains(w.named, n.Name) || slices.Contains(w.named, n.Hostname.Value) || slices.Contains(w.named, n.At()) {
		return nil
	}
	return cli.WithHint(cli.Refusef("the target node %s is not listed in --nodes", n.Name), "omit --nodes, which does not select the node to disrupt")
}

// checkDrills runs the preflight checks of all drills before the plan is shown, and opens the power switches that the
// drills need. It returns the overridden blockers.
func (w *drillWorld) checkDrills(ctx context.Context, now chaos.State, drills []chaos.Drill) ([]checks.Blocker, error) {
	var targets, needPower []string
	for i, d := range drills {
		target, err := chaos.Aim(d, now)
		if err != nil {
			return nil, cli.Refusef("%w", err)
		}
		targets = text.Add(targets, target.Name)
		anyNode := i > 0 && d.Target == "" // an earlier drill can move the VIP to any node
		for _, n := range now.Snapshot.Nodes {
			if d.Mode.NeedsPower && (anyNode || n.Name == target.Name) {
				needPower = text.Add(needPower, n.Name)
			}
		}
	}
	accepted, err := w.preflight(now, targets...)
	if err != nil {
		return nil, err
	}
	for _, name := range needPower {
		if _, err := w.openOutlet(ctx, *now.Snapshot.Node(name)); err != nil {
			return nil, err
		}
	}
	return accepted, nil
}
