package roll

// The gate decides on the talosctl calls of a command by these rules:
//
//   - A call that takes down another control plane node is refused.
//   - A call that takes down the target, or may restart another node, runs once the safety policy allows that.
//   - Only one node changes at a time. A call waits until the other nodes that the command has changed have settled.
//   - A change whose deadline is near may overlap a normal restart, but neither a restart of etcd nor a failure.
//   - A change to the target may be its repair (see repair.go).

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// ErrOtherNodes means that the command has disrupted another node than the one in progress, or has tried to.
var ErrOtherNodes = errors.New("the command is not limited to the node in progress")

// otherNodesError marks an error as an instance of ErrOtherNodes.
type otherNodesError struct{ error }

func (e otherNodesError) Unwrap() []error { return []error{e.error, ErrOtherNodes} }

// describeOtherTargets returns the refusal of a call that would take down another node.
func (t *turn) describeOtherTargets(call heldCall) error {
	verb := string(call.Verb)
	if call.Verb == talosctl.Service {
		verb = strings.Join([]string{verb, call.Service, call.ServiceAction}, " ")
	}
	err := fmt.Errorf("talosctl %s would take down %s while %s is in progress", verb, text.List(call.others), t.target)
	if call.Verb == talosctl.EtcdRemoveMember {
		return usererr.WithHint(otherNodesError{err}, "check the member ID")
	}
	if len(call.Nodes) == 0 {
		err = fmt.Errorf("%w, because the call has no --nodes and uses the defaults of its talosconfig", err)
	}
	return usererr.WithHint(otherNodesError{err}, "pass only the node in progress to talosctl --nodes: {} is its address, and $%s is its name", NodeNameVariable)
}

// needsCheck reports whether a call must wait for a query. A change to the target needs none while it is the only change,
// because the phase checking has allowed that change.
func (t *turn) needsCheck(call heldCall) bool {
	if call.TakesNodeDown() {
		return call.isForTarget
	}
	return call.MayRestart() && (len(call.others) > 0 || (call.isForTarget && len(t.changesExcept(t.target)) > 0))
}

// callObstacle is a reason why a held call must not run yet.
type callObstacle struct {
	until string        // completes the sentence "Holding the call until"
	limit time.Duration // how long to hold the call, or 0 to refuse it at once
	err   error         // the reason for the refusal
}

// findCallObstacle returns the first obstacle to a held call, or nil.
func (t *turn) findCallObstacle(call heldCall, queryErr error) *callObstacle {
	if t.failure != nil {
		return &callObstacle{err: fmt.Errorf("the roll is stopping: %w", t.failure)}
	}
	isRetry := len(call.others) == 0 && t.isTargetAlreadyDown(queryErr)
	if !isRetry && (queryErr != nil || t.hazard != nil) {
		err := withDoctorHint(fmt.Errorf("cannot verify that the nodes other than %s work", t.target))
		return &callObstacle{until: "the other nodes are known to work", limit: repairLimit, err: err}
	}
	for _, change := range t.changesExcept(t.namesOf(call)...) {
		// A script calls talosctl again as soon as the change was accepted, so the effects may lag behind the call.
		elapsed := min(t.now.Sub(call.since), t.now.Sub(change.From))
		if err := t.checkSettled(change.Node, elapsed >= t.effectDelayOn(change.Node), t.isUrgent(call)); err != nil {
			return &callObstacle{until: change.Node + " has settled", limit: t.settleLimit(change.Node), err: err}
		}
	}

	return t.findPolicyObstacle(call, isRetry)
}

// settleLimit returns how long a call waits for a node that the command has changed.
func (t *turn) settleLimit(name string) time.Duration {
	if n := t.latest.find(t.before.Snapshot.Node(name)); n != nil && t.latest.nodes.CrashLoopingComponent(n) != "" {
		return chaos.RebootLimit
	}
	return t.timeout
}

// findPolicyObstacle returns the blockers of a call as an obstacle, or nil.
func (t *turn) findPolicyObstacle(call heldCall, isRetry bool) *callObstacle {
	var blockers, earlier []checks.Blocker
	if call.TakesNodeDown() {
		blockers, earlier = t.blockersOfDisruption(call, isRetry)
	}
	for _, name := range call.others {
		blockers = append(blockers, t.blockersOfChange(name)...)
		earlier = append(earlier, t.before.policy.Blockers(t.request(safety.Reconfigure, name))...)
	}
	if t.isUrgent(call) {
		blockers = slices.DeleteFunc(blockers, func(b checks.Blocker) bool { return b.ID != checks.BlockerQuorum })
	}
	if len(blockers) == 0 {
		return nil
	}
	obstacle := &callObstacle{until: "the blocker " + blockers[0].ID + " clears", limit: repairLimit, err: &checks.BlockedError{Blockers: blockers}}
	switch {
	case slices.ContainsFunc(blockers, isFinal):
		obstacle.limit = 0
	case t.observed.has(talosctl.Call.MayRestart): // a repair can take time to show
	case slices.ContainsFunc(blockers, checks.Scope{}.With(earlier...).Covers):
		obstacle.limit = statusDelay
	}
	return obstacle
}

// isFinal reports whether waiting cannot clear a blocker.
func isFinal(b checks.Blocker) bool {
	return b.IsPermanent() || (b.ID == safety.Upgrade.Name && b.Certain)
}

// isTargetAlreadyDown reports whether an earlier call has taken the target down, so that a further call cannot cause more
// downtime. With fewer than three nodes, the other node and the queries may fail until the target is back.
func (t *turn) isTargetAlreadyDown(queryErr error) bool {
	n := t.latest.find(t.node)
	isDown := queryErr != nil || n == nil || analysis.IsShuttingDown(n) || !t.latest.etcd.HasHealthyMember(n)
	areOthersSafe := t.before.nodeCount() < quorum.MinVoters || (queryErr == nil && t.areOtherNodesWorking())
	return t.observed.has(talosctl.Call.TakesNodeDown) && isDown && areOthersSafe
}

// blockersOfDisruption returns the blockers of a call that takes the target down, and those that preceded the command.
func (t *turn) blockersOfDisruption(call heldCall, isRetry bool) (blockers, earlier []checks.Blocker) {
	name := cmp.Or(t.latest.find(t.node), t.node).Name
	blockers, earlier = t.queryPolicy(t.latest.withTarget(t.actionOfCall(call.Call), name), t.target, name)
	precedesCommand := checks.Scope{}.With(earlier...).Covers
	isFailure := checks.Scope{}.With(t.latest.policy.Failures(t.vips)...).Covers
	calls := append(slices.Clip(t.observed), call.Call)
	return slices.DeleteFunc(blockers, func(b checks.Blocker) bool {
		// The target can share a time server with the other nodes, but needs only its own to boot.
		isOwn := slices.Equal(b.Nodes(), []string{name}) || b.ID == nodes.TimeServersID
		isOwn = isOwn || (isFirewall(b) && slices.Contains(b.Nodes(), name))
		switch {
		case safety.ConcernsImage(b):
			return false
		case isOwn && precedesCommand(b) && t.isAssumedRepaired(b, calls, name), t.remainsOnlyOnOtherNodes(b, earlier, name):
			return true
		case b.Certain && (b.ID == checks.BlockerReturn || b.ID == nodes.TimeServersID):
			return false
		}
		return isRetry || (isOwn && b.Certain && isFailure(b)) // the call takes down only what has already failed
	}), earlier
}

// blockersOfChange returns the blockers of a change to another node. Waiting does not clear a blocker that preceded the
// command, and the change may be its repair. Such a blocker counts only if the change can cost etcd its quorum.
func (t *turn) blockersOfChange(name string) []checks.Blocker {
	was := t.before.Snapshot.Node(name)
	blockers, earlier := t.queryPolicy(safety.Reconfigure, name, cmp.Or(t.latest.find(was), was).Name)
	precedesCommand := checks.Scope{}.With(earlier...).Covers
	return slices.DeleteFunc(blockers, func(b checks.Blocker) bool {
		if b.ID == checks.BlockerQuorum && analysis.RestartsEtcdOnChange(was) {
			return false
		}
		return precedesCommand(b)
	})
}

// queryPolicy returns the blockers of an action on a node that the user has not accepted, and all its blockers from before
// the command. The plan did not know this action, so the accepted IDs also cover the faults that preceded the command,
// and those of the action's image.
func (t *turn) queryPolicy(action checks.Action, nameBefore, nameNow string) (remaining, earlier []checks.Blocker) {
	earlier = t.before.policy.Blockers(t.request(action, nameBefore))
	request := t.request(action, nameNow)
	request.Restarts = slices.Concat(request.Restarts, t.changes)
	current := t.latest.policy.Blockers(request)
	ofImage := slices.DeleteFunc(slices.Clone(current), func(b checks.Blocker) bool { return !safety.ConcernsImage(b) })
	accepted, _ := checks.Override(slices.Concat(earlier, ofImage), t.accept)
	return t.accepted.With(accepted...).Remaining(current, t.accept), earlier
}

// changesExcept returns the changes that the command has made to other nodes than the given ones.
func (t *turn) changesExcept(names ...string) []checks.Restart {
	return slices.DeleteFunc(slices.Clone(t.changes), func(change checks.Restart) bool { return slices.Contains(names, change.Node) })
}

// effectDelayOn returns how long a call waits for the effects of an earlier change to a node. The wait is short, because a
// script may limit the duration of each call, unless overlapping changes could cost etcd its quorum.
func (t *turn) effectDelayOn(name string) time.Duration {
	if analysis.RestartsEtcdOnChange(t.before.Snapshot.Node(name)) {
		return stablePeriod
	}
	return effectDelay
}

// checkSettled returns an error unless a changed node has had the time to begin any restart, has finished that restart, and
// works at least as well as before the command. For an urgent call, only etcd must have finished its restart.
func (t *turn) checkSettled(name string, hasHadTime, isUrgent bool) error {
	was := t.before.Snapshot.Node(name)
	n := t.latest.find(was)
	isSettled := n != nil && !t.latest.nodes.IsRestarting(n) && !t.hasNewFailure(was)
	if n != nil && isUrgent && t.latest.nodes.IsRestarting(n) {
		isSettled = t.latest.etcd.HasHealthyMember(n)
	}
	if !isSettled {
		return withDoctorHint(fmt.Errorf("%s has not recovered from the command's change", name))
	}
	if !hasHadTime {
		return withTimeoutHint(fmt.Errorf("the command's change to %s was not verified within %s", name, text.ExactDuration(t.timeout)))
	}
	return nil
}

// checkChange is checkSettled for a change that must be at least stablePeriod old.
func (t *turn) checkChange(change checks.Restart) error {
	return t.checkSettled(change.Node, t.now.Sub(change.From) >= stablePeriod, false)
}

// actionOfCall returns the action of a call that takes a node down. A roll requires each node to return, so a shutdown or a
// reset counts as a reboot. A reboot after an installation completes an upgrade, and a rollback discards that installation.
func (t *turn) actionOfCall(call talosctl.Call) checks.Action {
	installation, isPending := t.pendingInstallation()
	switch {
	case call.Verb == talosctl.Upgrade:
	case call.Verb == talosctl.Rollback && !isPending:
		return safety.Rollback
	case call.Verb != talosctl.Rollback && call.Reboots() && isPending:
		call = installation
	default:
		return safety.Reboot
	}
	upgrade := safety.Upgrade
	if image := installerOf(call); safety.IsValidImage(image) { // talosctl rejects any other image, and the script may have a fallback
		upgrade.Image = image
	}
	return upgrade
}
