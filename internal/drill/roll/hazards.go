package roll

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// areOtherNodesWorking reports whether the core components of the other nodes are known to work as they did before the action.
func (t *turn) areOtherNodesWorking() bool {
	for _, other := range t.before.Snapshot.Each() {
		if other != t.node && t.hasNewFailure(other) {
			return false
		}
	}
	return true
}

// hasNewFailure reports whether a core component of a node has stopped working since the action began.
func (t *turn) hasNewFailure(was *cluster.Node) bool {
	n := t.latest.find(was)
	if n == nil {
		return false
	}
	down := t.latest.downComponent(n)
	return down != "" && down != t.before.downComponent(was)
}

// mayStillDisrupt reports whether the command is running and has not begun to take the target down. From then on, the
// command must keep running, because it may have to uncordon the node.
func (t *turn) mayStillDisrupt() bool {
	return t.isRunning() && t.isUndisrupted(t.latest.find(t.node))
}

// findHazard returns a split brain or a new failure of another node in the latest state of the cluster, or nil.
func (t *turn) findHazard() error {
	for _, v := range t.latest.diagnosis.VIPs { // a query fails only for a split brain of the first VIP
		if v.Ownership == vip.SplitBrain && t.before.diagnosis.VIP(v.Addr).Ownership != vip.SplitBrain {
			return fmt.Errorf("%w %s", chaos.ErrSplitBrain, v.Addr)
		}
	}
	if err := t.findOtherReboots(); err != nil {
		return err
	}
	n := t.latest.find(t.node)
	if !t.isUndisrupted(n) || (!t.isRunning() && t.noReboot) {
		return nil // the other nodes may only be electing a new etcd leader, and requireNoNewFailure waits for them
	}
	isInProgress := func(change checks.Restart) bool { return t.now.Before(change.To) && t.checkChange(change) != nil }
	if slices.ContainsFunc(t.changesExcept(t.target), isInProgress) {
		return nil // the gate has allowed this restart, and holds further calls until it has finished
	}
	return cmp.Or(t.findFailureOfOtherNode(n), t.findLastingTimeouts())
}

// findOtherReboots returns an error if other nodes have rebooted since the action began.
func (t *turn) findOtherReboots() error {
	var names []string
	for _, other := range t.before.Snapshot.Each() {
		if now := t.latest.find(other); other != t.node && now != nil && now.BootedSince(other) {
			names = append(names, other.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	err := fmt.Errorf("%s rebooted while %s was in progress", text.List(names), t.target)
	if len(t.command) == 0 {
		return withDoctorHint(err)
	}
	return usererr.WithHint(otherNodesError{err}, "pass only the node in progress to each call of talosctl, as in --nodes {}")
}

// findFailureOfOtherNode returns a failure of a vital component that began during the action on the target n, or nil.
func (t *turn) findFailureOfOtherNode(n *cluster.Node) error {
	vital := []string{nodes.ReachableID, nodes.UpID, etcd.VotersID, etcd.PeersID, kubernetes.APIServerID}
	failures := slices.DeleteFunc(t.withoutKnown(n, t.latest.policy.Failures(t.vips)), func(b checks.Blocker) bool {
		isNewOnOtherNode := func(name string) bool {
			isFailure := b.ID == etcd.PeersID || t.latest.hasFailed(name) // a drain can make the other nodes slow
			return name != n.Name && isFailure && !t.isKnownOn(name, b)
		}
		return !b.Certain || !slices.Contains(vital, b.ID) || !slices.ContainsFunc(b.Nodes(), isNewOnOtherNode)
	})
	if len(failures) == 0 {
		return nil
	}
	return t.latest.explain(*t.latest.firstWithEvidence(failures))
}
