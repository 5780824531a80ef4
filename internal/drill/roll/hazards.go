package roll

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// areOtherNodesWorking reports whether the core components of the other nodes are known to work as they did before the action.
func (t *turn) areOtherNodesWorking() bool {
	for _, other := range t.before.Snapshot.Each() {
		now := t.latest.find(other)
		if other == t.node || now == nil {
			continue
		}
		if down := t.latest.downComponent(now); down != "" && down != t.before.downComponent(other) {
			return false
		}
	}
	return true
}

// mayStillDisrupt reports whether the command is running and has not begun to take the target down. From then on, the
// command must keep running, because it may have to uncordon the node.
func (t *turn) mayStillDisrupt() bool {
	return t.isRunning() && t.isUndisrupted(t.latest.find(t.node))
}

// findHazard returns a split brain or a new failure of another node, or nil.
func (t *turn) findHazard(queryErr error) error {
	if errors.Is(queryErr, chaos.ErrSplitBrain) {
		return queryErr
	}
	if queryErr != nil {
		return nil
	}
	for _, v := range t.latest.vips { // a query fails only for a split brain of the first VIP
		if v.Ownership == vip.SplitBrain && slices.Contains(t.vips, v.Addr) {
			return fmt.Errorf("%w %s", chaos.ErrSplitBrain, v.Addr)
		}
	}
	for _, other := range t.before.Snapshot.Each() {
		if now := t.latest.find(other); other != t.node && now != nil && now.BootedSince(other) {
			return usererr.WithCommandHint(fmt.Errorf("%s rebooted while %s was in progress", other.Name, t.node.Name),
				"before you continue, verify that the roll's command targets only one node, and run", "vipctl doctor")
		}
	}
	n := t.latest.find(t.node)
	if !t.isUndisrupted(n) || (!t.isRunning() && t.noReboot) {
		return nil // the other nodes may only be electing a new etcd leader, and requireNoNewFailure waits for them
	}
	if t.gate.isWaitingForOwnRestarts() {
		return nil
	}
	return t.findFailureOfOtherNode(n)
}

// findFailureOfOtherNode returns a failure of a vital component that began during the action on the target n, or nil.
func (t *turn) findFailureOfOtherNode(n *cluster.Node) error {
	vital := []string{nodes.ReachableID, nodes.UpID, etcd.VotersID, etcd.PeersID, kubernetes.APIServerID}
	for _, b := range t.withoutKnown(n, t.latest.policy.Failures(t.vips)) {
		isNewOnOtherNode := func(name string) bool {
			isFailure := b.ID == etcd.PeersID || t.latest.hasFailed(name) // a drain can make the other nodes slow
			return name != n.Name && isFailure && !t.isKnownOn(name, b)
		}
		if b.Certain && slices.Contains(vital, b.ID) && slices.ContainsFunc(b.Nodes(), isNewOnOtherNode) {
			return t.latest.explain(b)
		}
	}
	return nil
}
