package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// followsLeader reports whether the node's etcd member has a leader. A learner never campaigns, so it still reports a leader
// that has failed. Its report counts only if neither a voting member nor its own connections contradict it.
func (s *Nodes) followsLeader(n *cluster.Node) bool {
	status := n.LatestEtcd().Value
	if status.Leader == "" || !status.Learner {
		return status.Leader != ""
	}
	isLeaderless := func(other *cluster.Node) bool {
		return other.LatestEtcd().Known() && other.LatestEtcd().Value.Leader == ""
	}
	if s.Any(isLeaderless) {
		return false
	}
	connections, isKnown := n.Peers.Get()
	return !isKnown || (slices.ContainsFunc(connections, isAlive) && !slices.ContainsFunc(connections, isOpening))
}

// isNewLearner reports whether the node is a learner that may be newer than the member list. An older learner that is not
// listed belongs to another cluster, such as the one before a restore.
func (s *Nodes) isNewLearner(n *cluster.Node) bool {
	since := Service(n, "etcd").Since
	return n.LatestEtcd().Value.Learner && (since.IsZero() || s.Clocks.Since(n, since) <= JoiningLimit)
}
