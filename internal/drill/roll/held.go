package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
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
	switch {
	case call.TakesNodeDown() && len(call.others) > 0:
		t.respond(call, t.describeOtherTargets(call), fx)
	case call.MayRestart() && pending.isDivisible && len(t.namesOf(call)) > 1:
		t.unsent = t.namesOf(call)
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
			fx.messages = append(fx.messages, "Holding talosctl "+string(call.Verb)+" until "+obstacle.stage)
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
	t.unsent = text.Without(t.unsent, t.namesOf(call)...)
	t.dropped = slices.DeleteFunc(slices.Clone(t.dropped), func(earlier heldCall) bool { return slices.Equal(earlier.source.args, call.source.args) })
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

// withdraw records a call that never ran, because its caller has exited.
func (t *turn) withdraw(pending *PendingCall, fx *effects) {
	if i := slices.IndexFunc(t.held, func(held heldCall) bool { return held.source == pending }); i >= 0 {
		t.held = slices.Delete(slices.Clone(t.held), i, i+1)
		fx.verdicts = append(fx.verdicts, verdict{call: pending, refusal: context.Canceled})
	}
	if call := t.resolveCall(pending); len(t.namesOf(call)) > 0 {
		t.dropped = append(slices.Clip(t.dropped), call)
	}
}

// failIfCallsWereDropped fails a turn whose command has exited without repeating a dropped call.
func (t *turn) failIfCallsWereDropped() {
	if len(t.dropped) == 0 || t.isRunning() {
		return
	}
	var missed []string
	for _, call := range t.dropped {
		missed = text.AppendUnique(missed, t.namesOf(call)...)
	}
	err := fmt.Errorf("talosctl %s never ran for %s, because the command gave up while the call was held",
		t.dropped[0].Verb, text.List(text.AppendUnique(missed, t.unsent...)))
	t.isCommandIncomplete = true
	t.failure = cmp.Or(t.failure, usererr.WithHint(err, "pass only the node in progress to talosctl, or increase the command's timeout"))
}

// requireNoHeldCall waits for the calls that the command has left in the background.
func (t *turn) requireNoHeldCall() *condition {
	if len(t.held) == 0 {
		return nil
	}
	return &condition{stage: "Waiting to run a held talosctl call", err: withTimeoutHint(errors.New("a held talosctl call never ran"))}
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
