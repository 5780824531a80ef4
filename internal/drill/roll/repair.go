package roll

import (
	"slices"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/checks"
)

// A command can repair a node before it reboots that node. Only the node's present state lifts a blocker:
//
//   - If the repair shows before the reboot, the command may start, and the gate checks the node again before the reboot.
//   - Otherwise, the repair is assumed only if the problem is older than the roll, or the node is already down.

// mayStartDespite reports whether the command may start although a node has a blocker that the command may repair.
func (t task) mayStartDespite(b checks.Blocker, now *state, node string) bool {
	if !b.Overridable || !slices.Contains(b.Nodes(), node) {
		return false
	}
	isVisible := safety.ConcernsImage(b) || !t.planned.changesNextBoot() // the policy also reads a staged etcd image
	if t.isCheckedAfterChanges() && safety.FollowsConfig(b) && isVisible {
		return true
	}
	if isFirewall(b) { // the blocker return covers a node that could not reconnect
		return len(t.command) > 0 && (!t.runsOnlyTalosctl() || t.planned.has(talosctl.Call.ChangesConfig))
	}
	if b.ID != checks.BlockerReturn || safety.ConcernsImage(b) {
		return false
	}
	if t.runsOnlyTalosctl() && t.planned.appliesConfigIn(talosctl.ModeReboot) {
		return t.mayAssumeRepair(b, now, node)
	}
	return node == t.reconfiguredBefore && now.isAlreadyDownFor(b, node)
}

// isFirewall reports whether a blocker is that of the nodes whose Talos firewall blocks etcd's peer port.
func isFirewall(b checks.Blocker) bool { return b.ID == etcd.PeersID && safety.FollowsConfig(b) }

// isCheckedAfterChanges reports whether the command may repair a node, and the gate is certain to see its reboot.
func (t task) isCheckedAfterChanges() bool {
	if !t.hasShim || !talosctl.UsesOnlyPath(t.command) {
		return false
	}
	mayRepair := t.planned.has(talosctl.Call.ChangesConfig) || t.planned.does(talosctl.EtcdDowngrade)
	return mayRepair && t.planned.has(talosctl.Call.Reboots)
}

// changesNextBoot reports whether a call changes the configuration, with no effect before the node boots.
func (l callList) changesNextBoot() bool {
	return l.appliesConfigIn(talosctl.ModeStaged, talosctl.ModeReboot)
}

// isAssumedRepaired reports whether the calls may have repaired a blocker of the target, and no query can show that.
func (t *turn) isAssumedRepaired(b checks.Blocker, calls callList, node string) bool {
	isHidden := calls.changesNextBoot() || (calls.has(talosctl.Call.ChangesConfig) && !safety.FollowsConfig(b))
	return isHidden && b.Overridable && t.mayAssumeRepair(b, t.before, node)
}

// remainsOnlyOnOtherNodes reports whether the command has corrected a mistake on the target that other nodes still have. Their
// turns come later.
func (t *turn) remainsOnlyOnOtherNodes(b checks.Blocker, earlier []checks.Blocker, node string) bool {
	wasOnTarget := func(was checks.Blocker) bool {
		return was.ID == b.ID && safety.FollowsConfig(was) && slices.Contains(was.Nodes(), t.target)
	}
	isOld := checks.Scope{}.With(earlier...).Covers(b)
	return isOld && safety.FollowsConfig(b) && !slices.Contains(b.Nodes(), node) && slices.ContainsFunc(earlier, wasOnTarget)
}

// mayAssumeRepair reports whether a wrong assumption would not be the roll's own fault. before is the cluster before the command.
func (t task) mayAssumeRepair(b checks.Blocker, before *state, node string) bool {
	if t.baseline == nil || before.isAlreadyDownFor(b, node) {
		return true
	}
	n := before.Snapshot.Node(node)
	if n == nil || t.baseline.find(n) == nil {
		return false
	}
	name := t.baseline.find(n).Name
	older := checks.Scope{}.With(t.baseline.policy.Blockers(t.request(safety.Reboot, name))...)
	return renameNode(older, name, node).Covers(b)
}

// isAlreadyDownFor reports whether a node has already lost what a blocker protects.
func (s *state) isAlreadyDownFor(b checks.Blocker, node string) bool {
	n := s.Snapshot.Node(node)
	if n == nil {
		return false
	}
	down := s.downComponent(n)
	return down == "etcd" || (down != "" && !safety.ConcernsEtcd(b))
}
