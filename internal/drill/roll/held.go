package roll

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// heldCall is a talosctl call that has no verdict yet.
type heldCall struct {
	talosctl.Call
	source      *PendingCall
	since       time.Time
	isForTarget bool
	others      []string // the other control plane nodes that the call targets
}

// verdict is the response to a call. A call runs unless it is refused or must be split.
type verdict struct {
	call      *PendingCall
	refusal   error
	mustSplit bool // the shim must make the call once for each of its nodes
}

// hold responds to a new call, or keeps the call until a query allows a verdict.
func (t *turn) hold(pending *PendingCall, fx *effects) {
	call := t.resolveCall(pending)
	mustSplit := call.MayRestart() && pending.isDivisible && len(t.namesOf(call)) > 1
	t.unfinished = t.unfinished.add(pending, t.namesOf(call), mustSplit)
	switch {
	case call.TakesNodeDown() && len(call.others) > 0:
		t.respond(call, t.describeOtherTargets(call), fx)
	case mustSplit:
		fx.verdicts = append(fx.verdicts, verdict{call: pending, mustSplit: true})
	case t.needsCheck(call):
		t.held = append(slices.Clip(t.held), call)
	default:
		t.respond(call, nil, fx)
	}
}

// resolveCall determines the control plane nodes that a call targets.
func (t *turn) resolveCall(pending *PendingCall) heldCall {
	call := heldCall{Call: pending.Call, source: pending, since: t.now}
	for _, n := range t.nodesOf(pending) {
		if n == t.node {
			call.isForTarget = true
		} else {
			call.others = append(call.others, n.Name)
		}
		if !analysis.RunsTalosMinorAtLeast(n, 13) { // talosctl falls back to the legacy upgrade, which always reboots
			call.NoReboot = false
		}
	}
	return call
}

// decideCalls responds to the held calls that the latest query can decide.
func (t *turn) decideCalls(queryErr error, fx *effects) {
	var undecided []heldCall
	for _, call := range t.held {
		obstacle := t.findCallObstacle(call, queryErr)
		switch {
		case obstacle == nil:
			t.respond(call, nil, fx)
		case t.now.Sub(call.since) >= min(obstacle.limit, t.timeout/2):
			t.respond(call, fmt.Errorf("refused talosctl %s: %w", call.Verb, obstacle.err), fx)
		default:
			undecided = append(undecided, call)
			fx.messages = append(fx.messages, "Holding talosctl "+string(call.Verb)+" until "+obstacle.until)
		}
	}
	t.held = undecided
}

// respond gives a call its verdict, and records the consequences for the turn.
func (t *turn) respond(call heldCall, refusal error, fx *effects) {
	fx.verdicts = append(fx.verdicts, verdict{call: call.source, refusal: refusal})
	if refusal != nil {
		t.isCommandIncomplete, t.failure = true, cmp.Or(t.failure, refusal)
		fx.messages = append(fx.messages, "Refused the command's call of talosctl "+string(call.Verb))
		return
	}
	if t.isUrgent(call) && len(t.changesExcept(t.namesOf(call)...)) > 0 {
		fx.messages = append(fx.messages, "warning: the command's timeout is too short to verify each node, so several kube-apiservers can restart at once")
	}
	if call.isForTarget {
		t.observed = append(slices.Clip(t.observed), call.Call)
	}
	if call.ChangesConfig() && len(call.others) > 0 {
		t.reconfigured = text.AppendUnique(slices.Clip(t.reconfigured), call.others...)
		fx.messages = append(fx.messages, describeOtherChange(call))
	}
	if call.MayRestart() || call.TakesNodeDown() {
		for _, name := range t.namesOf(call) {
			t.changes = append(slices.Clip(t.changes), checks.Restart{Node: name, From: t.now, To: t.now.Add(repairLimit)})
		}
	}
}

// describeOtherChange returns the warning about a call that changes the configuration of other nodes.
func describeOtherChange(call heldCall) string {
	warning := "warning: the command also changes the configuration of " + text.List(call.others)
	if len(call.Nodes) == 0 {
		warning += ", because a call of talosctl " + string(call.Verb) + " has no --nodes"
	}
	if call.Verb == talosctl.ApplyConfig && len(call.Nodes) != 1 {
		warning += ". These nodes all get the same file, including any hostname and addresses"
	}
	return warning
}

// withdraw records a call whose caller has exited before the call finished.
func (t *turn) withdraw(pending *PendingCall, fx *effects) {
	if i := slices.IndexFunc(t.held, func(held heldCall) bool { return held.source == pending }); i >= 0 {
		t.held = slices.Delete(slices.Clone(t.held), i, i+1)
		fx.verdicts = append(fx.verdicts, verdict{call: pending, refusal: context.Canceled})
	}
	t.unfinished = t.unfinished.withdraw(pending)
}

// failIfCallsWereDropped fails a turn whose command has exited without repeating a withdrawn call.
func (t *turn) failIfCallsWereDropped() {
	if err := t.unfinished.failure(); err != nil && !t.isRunning() {
		t.isCommandIncomplete, t.failure = true, cmp.Or(t.failure, err)
	}
}

// refuseHeldCalls refuses the calls that still await a verdict when the turn ends.
func (t *turn) refuseHeldCalls(fx *effects) {
	for _, call := range t.held {
		fx.verdicts = append(fx.verdicts, verdict{call: call.source, refusal: errNodeFinished})
	}
	t.held = nil
}

// namesOf returns the names of the control plane nodes that a call targets.
func (t *turn) namesOf(call heldCall) []string {
	if call.isForTarget {
		return append([]string{t.target}, call.others...)
	}
	return call.others
}

// nodesOf returns the control plane nodes that a call targets, as they were before the action.
func (t *turn) nodesOf(call *PendingCall) (nodes []*cluster.Node) {
	isTargeted := func(n *cluster.Node) bool {
		if call.Verb == talosctl.EtcdRemoveMember { // removing a member that is not running takes nothing down
			return n.Etcd.Known() && strings.EqualFold(strings.TrimLeft(n.Etcd.Value.MemberID, "0"), strings.TrimLeft(call.Member, "0"))
		}
		return slices.ContainsFunc(call.hosts, func(host string) bool { return isSelectedBy(n, host) })
	}
	for _, was := range t.before.Snapshot.Each() {
		n := t.latest.find(was)
		if n == nil || !n.Addresses.Known() { // one failed query must not hide a node's other addresses
			n = was
		}
		if isTargeted(n) {
			nodes = append(nodes, was)
		}
	}
	return nodes
}
