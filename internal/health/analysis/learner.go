package analysis

import (
	"slices"
	"time"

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

// PromotionLimit is how long Talos tries to promote a learner. It tries only in the boot in which the node has joined
// (promoteMember in v1.14.1 internal/app/machined/pkg/system/services/etcd.go).
const PromotionLimit = 10 * time.Minute

// HasPromotionLimit reports whether PromotionLimit is known to apply to the node. Since 1.15, Talos never stops trying
// (internal/app/machined/pkg/controllers/etcd/membership.go).
func HasPromotionLimit(n *cluster.Node) bool {
	mayBeNewer := !n.Version.Known() && IsRequestFailure(n.EtcdMembership)
	return !RestartsEtcdOnChange(n) && !mayBeNewer
}

// isLogStuck reports whether the node's Raft log did not advance between two samples, unless it has all of the leader's entries.
func (s *Etcd) isLogStuck(n *cluster.Node) bool {
	status := n.LatestEtcd().Value
	if leader := s.index.nodeWithMemberID(status.Leader); leader != nil && leader.LatestEtcd().Known() {
		if status.Index >= leader.LatestEtcd().Value.Index {
			return false
		}
	}
	before, isKnown := s.earlierEtcdStatus(n).Get()
	return isKnown && before.Index == status.Index
}

// HasCaughtUp reports whether a member follows the leader, and has nearly all of its entries.
func (s *Etcd) HasCaughtUp(m *Member) bool {
	const maxLag = 1000 // the samples of a busy cluster are not simultaneous
	if s.Leader == nil || m.Status().Leader != s.Leader.ID {
		return false
	}
	return m.Status().Index > 0 && m.Status().Index+maxLag >= s.Leader.Status().Index
}
