package drillenv

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/talos"
)

// ErrorForBlockers returns the error that lists the blockers, or nil if there are none.
func ErrorForBlockers(blockers []checks.Blocker) error {
	if len(blockers) == 0 {
		return nil
	}
	return &usererr.RefusedError{Err: &checks.BlockedError{Blockers: blockers}}
}

// policyRequest returns the safety policy request for a drill on the target.
func (e *Env) policyRequest(target, owner string) checks.Request {
	return checks.Request{Action: checks.Reboot, Procedure: checks.Drill, Node: target, VIPs: []netip.Addr{e.VIP}, Owner: owner}
}

// InitialState queries the cluster at the start of a run. If the VIP has no owner, and the drill therefore no target, the refusal
// lists the cluster-wide blockers.
func (e *Env) InitialState(ctx context.Context) (chaos.State, error) {
	collect := e.collectSettled
	if e.Options.IsRoll { // a roll waits in its plan, whose warnings require the same facts as those of can-i
		first := *e.Observer
		first.Facts = talos.Past
		collect = first.CollectAndConfirm
	}
	assessment, err := collect(ctx)
	if err != nil {
		return chaos.State{}, err
	}
	now, err := e.stateFromAssessment(assessment)
	if _, isRefused := errors.AsType[*usererr.RefusedError](err); isRefused {
		_, remaining := checks.Override(assessment.Blockers(e.policyRequest("", "")), e.Options.Accept)
		return now, ErrorForBlockers(remaining) // never nil: the owner blocker is not overridable
	}
	return now, err
}

// checkTarget refuses if the target has a blocker that the overrides do not cover.
func (e *Env) checkTarget(now chaos.State, target string) error {
	if err := e.CheckTargetInNodesFlag(now, target); err != nil {
		return err
	}
	return ErrorForBlockers(e.Overrides.Scope.Remaining(e.blockersOf(now, target), e.Options.Accept))
}

func (e *Env) blockersOf(now chaos.State, targets ...string) []checks.Blocker {
	assessment := checks.Assess(now.Snapshot)
	return MergeBlockers(targets, func(target string) []checks.Blocker { return assessment.Blockers(e.policyRequest(target, now.Owner)) })
}

// MergeBlockers returns the blockers of all targets. A blocker that applies to only some of the targets names them.
func MergeBlockers(targets []string, blockersOf func(target string) []checks.Blocker) []checks.Blocker {
	var blockers []checks.Blocker
	affected := map[checks.Blocker][]string{}
	for _, target := range targets {
		for _, b := range blockersOf(target) {
			isSame := func(other checks.Blocker) bool {
				return other.ID == b.ID && other.Reason == b.Reason && checks.Scope{}.With(other).Covers(b)
			}
			i := slices.IndexFunc(blockers, isSame)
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
	return blockers
}

// NodesFlagMeaning explains --nodes to users who expect the flag to select the target, as in talosctl.
const NodesFlagMeaning = "--nodes only limits which nodes may be disrupted"

// CheckTargetInNodesFlag refuses a target that --nodes omits.
func (e *Env) CheckTargetInNodesFlag(now chaos.State, target string) error {
	n := now.Snapshot.Node(target)
	if n == nil || len(e.namedNodes) == 0 {
		return nil
	}
	if slices.Contains(e.namedNodes, n.Name) || slices.Contains(e.namedNodes, n.Hostname.Value) || slices.Contains(e.namedNodes, n.At()) {
		return nil
	}
	selection := "--target NODE"
	if e.Options.IsRoll {
		selection = `"vipctl roll NODE..."`
	}
	return usererr.WithHint(usererr.Refusef("this would disrupt %s, which --nodes does not allow", n.Name),
		"%s. Omit it, or select a node with %s", NodesFlagMeaning, selection)
}

// CheckDrills runs the preflight checks of all drills before the plan is shown, and opens the power controllers that the
// drills need. It returns the overridden blockers. From then on, --accept covers only those blockers.
func (e *Env) CheckDrills(ctx context.Context, now chaos.State, drills []chaos.Drill) ([]checks.Blocker, error) {
	if err := e.CheckRole(drills); err != nil {
		return nil, err
	}
	var targets, possibleTargets, needPower []string
	for i, d := range drills {
		target, err := chaos.SelectTarget(d, now)
		if err != nil {
			return nil, usererr.Refusef("%w", err)
		}
		if err := e.CheckTargetInNodesFlag(now, target.Name); err != nil {
			return nil, err
		}
		targets = text.AppendUnique(targets, target.Name)
		anyNode := i > 0 && d.Target == "" // an earlier drill can move the VIP to any node
		for _, n := range now.Snapshot.Nodes {
			if !anyNode && n.Name != target.Name {
				continue
			}
			possibleTargets = text.AppendUnique(possibleTargets, n.Name)
			if isManual := d.Mode.CutsPower && e.IsManual(n); d.Mode.NeedsPower && !isManual {
				needPower = text.AppendUnique(needPower, n.Name)
			}
		}
	}
	accepted := e.Overrides.Bind(e.blockersOf(now, possibleTargets...), e.Options.Accept)
	if remaining := e.Overrides.Scope.Remaining(e.blockersOf(now, targets...), e.Options.Accept); len(remaining) > 0 {
		return nil, ErrorForBlockers(remaining)
	}
	for _, name := range needPower {
		if _, err := e.openPowerController(ctx, *now.Snapshot.Node(name)); err != nil {
			return nil, err
		}
	}
	return accepted, nil
}

// CheckRole refuses drills that the talosconfig does not allow.
func (e *Env) CheckRole(drills []chaos.Drill) error {
	isAdmin, movesLeader := observer.HasRole(e.Observer.Talosconfig, "os:admin"), func(d chaos.Drill) bool { return d.Mode.OnLeader }
	switch roles := strings.Join(e.Observer.Talosconfig.Roles(), ", "); {
	case !isAdmin && !observer.HasRole(e.Observer.Talosconfig, "os:operator"):
		return usererr.WithCommandHint(usererr.Refusef("disrupting a node requires the os:operator or os:admin role (current roles: %s)", roles),
			"ask a user with the os:admin role to create a talosconfig", "talosctl -n NODE config new FILE --roles os:operator")
	case !isAdmin && slices.ContainsFunc(drills, movesLeader):
		return usererr.WithCommandHint(usererr.Refusef("transferring etcd leadership requires the os:admin role (current roles: %s)", roles),
			"ask a user with the os:admin role to create a talosconfig", "talosctl -n NODE config new FILE --roles os:admin")
	}
	return nil
}
