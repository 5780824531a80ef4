package roll

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// gate is the state of the talosctl calls that the command makes for one node.
type gate struct {
	held         []heldCall
	hasTakenDown bool // the roll has allowed a call that takes the node down
	hasRefused   bool
	// reconfigured has an entry for each configuration change on another node.
	reconfigured []checks.Restart
}

// heldCall is a call that has no verdict yet.
type heldCall struct {
	talosctl.Call
	source      *PendingCall
	since       time.Time
	isForTarget bool
	others      []string // the other control plane nodes that the call targets
}

// verdict is the response to a call.
type verdict struct {
	call    *PendingCall
	refusal error // nil if the call may run
}

// hold adds a call to those that await a verdict.
func (t *turn) hold(call *PendingCall, fx *effects) {
	held := heldCall{Call: call.Call, source: call, since: t.now}
	for _, n := range t.nodesOf(call) {
		if n == t.node {
			held.isForTarget = true
		} else {
			held.others = append(held.others, n.Name)
		}
		if !analysis.RunsTalosMinorAtLeast(n, 13) { // talosctl falls back to the legacy upgrade, which always reboots
			held.NoReboot = false
		}
	}
	t.gate.held = append(slices.Clip(t.gate.held), held)
	t.decideCalls(false, fx)
}

// withdraw forgets a call whose caller has exited.
func (t *turn) withdraw(call *PendingCall, fx *effects) {
	t.gate.held = slices.DeleteFunc(slices.Clone(t.gate.held), func(held heldCall) bool { return held.source == call })
	fx.verdicts = append(fx.verdicts, verdict{call: call, refusal: context.Canceled})
}

// refuseHeldCalls refuses the calls that still await a verdict when the turn ends.
func (t *turn) refuseHeldCalls(fx *effects) {
	for _, call := range t.gate.held {
		fx.verdicts = append(fx.verdicts, verdict{call: call.source, refusal: errNodeFinished})
	}
	t.gate.held = nil
}

// isCommandComplete reports whether the command has succeeded, and none of its calls was refused.
func (t *turn) isCommandComplete() bool { return t.hasSucceeded && !t.gate.hasRefused }

// decideCalls responds to the held calls that can be decided. isFresh is true if the latest query began after the calls.
func (t *turn) decideCalls(isFresh bool, fx *effects) {
	var undecided []heldCall
	for _, call := range t.gate.held {
		isDecided, refusal := t.decide(call, isFresh, fx)
		if refusal != nil && t.failure == nil {
			t.failure, t.gate.hasRefused = refusal, true
			fx.messages = append(fx.messages, "Refused the command's call of talosctl "+string(call.Verb))
		}
		if isDecided {
			fx.verdicts = append(fx.verdicts, verdict{call: call.source, refusal: refusal})
		} else {
			undecided = append(undecided, call)
		}
	}
	t.gate.held = undecided
}

// decide returns the verdict on a call, unless the call must wait.
func (t *turn) decide(call heldCall, isFresh bool, fx *effects) (isDecided bool, refusal error) {
	isForTarget, others := call.isForTarget, call.others
	if call.TakesNodeDown() && len(others) > 0 {
		err := fmt.Errorf("talosctl %s would take down %s while %s is in progress", describeVerb(call.Call), text.List(others), t.node.Name)
		if call.Verb == talosctl.EtcdRemoveMember {
			return true, usererr.WithHint(err, "check the member ID")
		}
		if len(call.Nodes) == 0 {
			err = fmt.Errorf("%w, because the call has no --nodes and uses the defaults of its talosconfig", err)
		}
		return true, usererr.WithHint(err, "pass only the node in progress to talosctl --nodes: {} is its address, and $%s is its name", NodeNameVariable)
	}
	if call.TakesNodeDown() && isForTarget {
		if isDecided, refusal = t.checkDisruption(call, isFresh, fx); !isDecided || refusal != nil {
			return isDecided, refusal
		}
		t.gate.hasTakenDown = true
	}
	if call.ChangesConfig() && len(others) > 0 {
		for _, name := range others {
			t.gate.reconfigured = append(slices.Clip(t.gate.reconfigured), checks.Restart{Node: name, From: call.since, To: call.since.Add(repairLimit)})
		}
		fx.messages = append(fx.messages, "warning: the command also changes the configuration of "+text.List(others))
	}
	if isForTarget || !call.Understood {
		t.observed = append(slices.Clip(t.observed), call.Call)
	}
	return true, nil
}

// describeVerb returns the talosctl command of a call, with the arguments that make it disruptive.
func describeVerb(call talosctl.Call) string {
	if call.Verb == talosctl.Service {
		return strings.Join([]string{string(call.Verb), call.Service, call.ServiceAction}, " ")
	}
	return string(call.Verb)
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

// checkDisruption decides on a call that takes the node in progress down. The call waits for a blocker that may be
// transient, such as a restart that the command has caused.
func (t *turn) checkDisruption(call heldCall, isFresh bool, fx *effects) (isDecided bool, refusal error) {
	refuse := func(err error) (bool, error) { return true, fmt.Errorf("refused talosctl %s: %w", call.Verb, err) }
	hasWaited := func(limit time.Duration) bool { return t.now.Sub(call.since) >= min(limit, t.maxWait()) }
	if t.failure != nil {
		return refuse(fmt.Errorf("the roll is stopping: %w", t.failure))
	}
	if t.gate.hasTakenDown && len(t.before.Snapshot.Nodes) < quorum.MinVoters { // no query may succeed until the node is back
		return true, nil
	}
	if !isFresh || t.phase == paused {
		if hasWaited(repairLimit) {
			return refuse(withDoctorHint(fmt.Errorf("cannot verify that the nodes other than %s work", t.node.Name)))
		}
		return false, nil
	}

	// The plan did not know this action, so the accepted IDs also cover the faults that preceded the command.
	request := t.request(actionOfCall(call.Call), t.node.Name)
	earlier := t.before.policy.Blockers(request)
	accept := t.accept
	if t.observed.appliesConfigIn(talosctl.ModeStaged) { // a staged repair takes effect only with this reboot
		accept = append(slices.Clone(accept), checks.BlockerReturn)
	}
	accepted, _ := checks.Override(earlier, accept)
	remaining := t.accepted.With(accepted...).Remaining(t.blockersAtCall(request), accept)
	if len(remaining) == 0 {
		return true, nil
	}
	isFinal := slices.ContainsFunc(remaining, func(b checks.Blocker) bool { return isAboutImage(b) || b.IsPermanent() })
	precedesCommand := slices.ContainsFunc(remaining, checks.Scope{}.With(earlier...).Covers)
	if isFinal || hasWaited(repairLimit) || (precedesCommand && hasWaited(statusDelay)) {
		return refuse(&checks.BlockedError{Blockers: remaining})
	}
	fx.messages = append(fx.messages, "Holding talosctl "+string(call.Verb)+" until the blocker "+remaining[0].ID+" clears")
	return false, nil
}

// blockersAtCall returns the blockers of a request, except those that only show what the command has done to its own node.
func (t *turn) blockersAtCall(request checks.Request) []checks.Blocker {
	n := t.latest.find(t.node)
	if n == nil {
		n = t.node
	}
	request.Node, request.Restarts = n.Name, slices.Concat(request.Restarts, t.gate.reconfigured)
	isRepetition := t.gate.hasTakenDown || n.BootedSince(t.node)
	isDown := analysis.IsShuttingDown(n) || !t.latest.etcd.HasHealthyMember(n)
	failures := checks.Scope{}.With(t.latest.policy.Failures(t.vips)...)
	return slices.DeleteFunc(t.latest.policy.Blockers(request), func(b checks.Blocker) bool {
		isOfOtherNode := len(text.Without(b.Nodes(), n.Name)) > 0
		switch {
		case isAboutImage(b):
			return false
		case isRepetition:
			return !isOfOtherNode || (isDown && t.areOtherNodesWorking())
		}
		return !isOfOtherNode && len(b.Nodes()) > 0 && b.Certain && failures.Covers(b)
	})
}

func isAboutImage(b checks.Blocker) bool { return b.ID == safety.Upgrade.Name && b.Certain }

// actionOfCall returns the action of a call that takes a node down. A roll requires each node to return, so a shutdown or a
// reset counts as a reboot.
func actionOfCall(call talosctl.Call) checks.Action {
	if call.Verb != talosctl.Upgrade {
		return safety.Reboot
	}
	upgrade := safety.Upgrade
	if image := installerOf(call); safety.IsValidImage(image) { // talosctl rejects any other image, and the script may have a fallback
		upgrade.Image = image
	}
	return upgrade
}

// isWaitingForOwnRestarts reports whether a call is held after the command has reconfigured other nodes. The call then waits
// for those nodes, and their restarts are no reason to terminate the command.
func (g *gate) isWaitingForOwnRestarts() bool { return len(g.held) > 0 && len(g.reconfigured) > 0 }

// describeCalls returns what the report must state about the command's calls.
func (t *turn) describeCalls(hasShim bool) (caveats []string) {
	var others []string
	for _, change := range t.gate.reconfigured {
		others = text.AppendUnique(others, change.Node)
	}
	if len(others) > 0 {
		caveats = append(caveats, "The command also changed the configuration of "+text.List(others)+".")
	}
	if n := t.latest.find(t.node); hasShim && n != nil && n.BootedSince(t.node) && !t.gate.hasTakenDown {
		caveats = append(caveats, "The command was not checked in advance: vipctl saw no talosctl call that reboots the node.")
	}
	return caveats
}
