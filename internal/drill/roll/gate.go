package roll

import (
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
	*PendingCall
	since time.Time
}

// hold adds a call to those that await a verdict.
func (s *step) hold(call *PendingCall) {
	s.gate.held = append(s.gate.held, heldCall{PendingCall: call, since: time.Now()})
	s.decideCalls(false)
}

// decideCalls responds to the held calls that can be decided. isFresh is true if the latest query began after the calls.
func (s *step) decideCalls(isFresh bool) {
	s.gate.held = slices.DeleteFunc(s.gate.held, func(call heldCall) bool {
		if err := call.ctx.Err(); err != nil {
			call.verdict <- err
			return true
		}
		isDecided, refusal := s.decide(call, isFresh)
		if refusal != nil && s.failure == nil {
			s.failure, s.gate.hasRefused = refusal, true
			s.Current = nil // the command may already have exited
			_ = s.save()    // Run saves again, and reports the error
			s.showStage("Refused the command's call of talosctl " + string(call.Verb))
		}
		if isDecided {
			call.verdict <- refusal
		}
		return isDecided
	})
}

// decide returns the verdict on a call, unless the call must wait.
func (s *step) decide(call heldCall, isFresh bool) (isDecided bool, refusal error) {
	isForTarget, others := s.targetsOf(call.PendingCall)
	if call.TakesNodeDown() && len(others) > 0 {
		err := fmt.Errorf("talosctl %s would take down %s while %s is in progress", describeVerb(call.Call), text.List(others), s.node.Name)
		if call.Verb == talosctl.EtcdRemoveMember {
			return true, usererr.WithHint(err, "check the member ID")
		}
		if len(call.Nodes) == 0 {
			err = fmt.Errorf("%w, because the call has no --nodes and uses the defaults of its talosconfig", err)
		}
		return true, usererr.WithHint(err, "pass only the node in progress to talosctl --nodes: {} is its address, and $%s is its name", NodeNameVariable)
	}
	if call.TakesNodeDown() && isForTarget {
		if isDecided, refusal = s.checkDisruption(call, isFresh); !isDecided || refusal != nil {
			return isDecided, refusal
		}
		s.gate.hasTakenDown = true
	}
	if call.ChangesConfig() && len(others) > 0 {
		for _, name := range others {
			s.gate.reconfigured = append(s.gate.reconfigured, checks.Restart{Node: name, From: call.since, To: call.since.Add(repairLimit)})
		}
		s.showStage("warning: the command also changes the configuration of " + text.List(others))
	}
	if isForTarget || !call.Understood {
		s.Attempt.Calls = append(s.Attempt.Calls, call.Call)
		_ = s.save() // Run saves again, and reports the error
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

// targetsOf reports whether a call targets the node in progress, and returns the other control plane nodes that it targets.
func (s *step) targetsOf(call *PendingCall) (isForTarget bool, others []string) {
	isTargeted := func(n *cluster.Node) bool {
		if call.Verb == talosctl.EtcdRemoveMember { // removing a member that is not running takes nothing down
			return n.Etcd.Known() && strings.EqualFold(strings.TrimLeft(n.Etcd.Value.MemberID, "0"), strings.TrimLeft(call.Member, "0"))
		}
		return slices.ContainsFunc(call.hosts, func(host string) bool { return isSelectedBy(n, host) })
	}
	for _, was := range s.before.Snapshot.Each() {
		n := s.latest.find(was)
		if n == nil || !n.Addresses.Known() { // one failed query must not hide a node's other addresses
			n = was
		}
		switch {
		case !isTargeted(n):
		case was == s.node:
			isForTarget = true
		default:
			others = append(others, n.Name)
		}
	}
	return isForTarget, others
}

// checkDisruption decides on a call that takes the node in progress down. The call waits for a blocker that may be
// transient, such as a restart that the command has caused.
func (s *step) checkDisruption(call heldCall, isFresh bool) (isDecided bool, refusal error) {
	refuse := func(err error) (bool, error) { return true, fmt.Errorf("refused talosctl %s: %w", call.Verb, err) }
	hasWaited := func(limit time.Duration) bool { return time.Since(call.since) >= min(limit, s.NodeTimeout/2) }
	if s.failure != nil {
		return refuse(fmt.Errorf("the roll is stopping: %w", s.failure))
	}
	if s.gate.hasTakenDown && len(s.before.Snapshot.Nodes) < quorum.MinVoters { // no query may succeed until the node is back
		return true, nil
	}
	if !isFresh || s.isSuspended {
		if hasWaited(repairLimit) {
			return refuse(withDoctorHint(fmt.Errorf("cannot verify that the nodes other than %s work", s.node.Name)))
		}
		return false, nil
	}

	// The plan did not know this action, so the accepted IDs also cover the faults that preceded the command.
	request := checks.Request{Action: actionOfCall(call.Call), Procedure: checks.Roll, Node: s.node.Name, VIPs: s.Env.VIPs, Restarts: s.Restarts}
	earlier := s.before.policy.Blockers(request)
	accept := s.Accept
	if s.observedCalls().appliesConfigIn(talosctl.ModeStaged) { // a staged repair takes effect only with this reboot
		accept = append(slices.Clone(accept), checks.BlockerReturn)
	}
	accepted, _ := checks.Override(earlier, accept)
	remaining := s.Overrides.Scope.With(accepted...).Remaining(s.blockersAtCall(request), accept)
	if len(remaining) == 0 {
		return true, nil
	}
	isFinal := slices.ContainsFunc(remaining, func(b checks.Blocker) bool { return isAboutImage(b) || b.IsPermanent() })
	precedesCommand := slices.ContainsFunc(remaining, checks.Scope{}.With(earlier...).Covers)
	if isFinal || hasWaited(repairLimit) || (precedesCommand && hasWaited(statusDelay)) {
		return refuse(&checks.BlockedError{Blockers: remaining})
	}
	s.showStage("Holding talosctl " + string(call.Verb) + " until the blocker " + remaining[0].ID + " clears")
	return false, nil
}

// blockersAtCall returns the blockers of a request, except those that only show what the command has done to its own node.
func (s *step) blockersAtCall(request checks.Request) []checks.Blocker {
	n := s.latest.find(s.node)
	if n == nil {
		n = s.node
	}
	request.Node, request.Restarts = n.Name, slices.Concat(request.Restarts, s.gate.reconfigured)
	isRepetition := s.gate.hasTakenDown || n.BootedSince(s.node)
	isDown := analysis.IsShuttingDown(n) || !s.latest.etcd.HasHealthyMember(n)
	failures := checks.Scope{}.With(s.latest.policy.Failures(s.Env.VIPs)...)
	return slices.DeleteFunc(s.latest.policy.Blockers(request), func(b checks.Blocker) bool {
		isOfOtherNode := len(text.Without(b.Nodes(), n.Name)) > 0
		switch {
		case isAboutImage(b):
			return false
		case isRepetition:
			return !isOfOtherNode || (isDown && s.areOtherNodesWorking())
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

// closeGate refuses the held calls, and returns what the report must state about the command's calls.
func (s *step) closeGate() (caveats []string) {
	for _, call := range s.gate.held {
		call.verdict <- errNodeFinished
	}
	s.gate.held = nil
	var others []string
	for _, change := range s.gate.reconfigured {
		others = text.AppendUnique(others, change.Node)
	}
	if len(others) > 0 {
		caveats = append(caveats, "The command also changed the configuration of "+text.List(others)+".")
	}
	if n := s.latest.find(s.node); s.Env.Calls != nil && n != nil && n.BootedSince(s.node) && !s.gate.hasTakenDown {
		caveats = append(caveats, "The command was not checked in advance: vipctl saw no talosctl call that reboots the node.")
	}
	return caveats
}
