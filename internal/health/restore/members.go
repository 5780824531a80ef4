package restore

// The member list in a copy has reliable IDs, but nothing else. Talos adds a node as a learner without a name, and etcd 3.5.1
// to 3.5.19 never updates that record (etcd-io/etcd#19557). A stale copy can also predate a promotion.

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// members returns the current members if etcd lists them, and otherwise the stored members.
func (c *etcdCluster) members() []cluster.Member {
	if n := analysis.FindFirst(c.nodes, hasQuorum); n != nil {
		return n.Members.Value
	}
	return c.latest.Members
}

// lists reports whether the node is a member. Unless a member was removed, every node with the cluster's data is a member,
// whatever name and address are stored.
func (c *etcdCluster) lists(n *cluster.Node) bool {
	if len(c.latest.RemovedIDs) == 0 && slices.Contains(c.nodes, n) {
		return true
	}
	return slices.ContainsFunc(c.members(), func(m cluster.Member) bool { return isNodeOf(m, n) })
}

// memberName returns the name of the member's node, or else the best stored identifier.
func (c *etcdCluster) memberName(m cluster.Member) string {
	if n := nodeOf(m, c.nodes); n != nil {
		return n.Name
	}
	if m.Hostname != "" {
		return m.Hostname
	}
	if addr := analysis.PeerAddr(&analysis.Member{Member: m}); addr.IsValid() {
		return addr.String()
	}
	return m.ID
}

func nodeOf(m cluster.Member, nodes []*cluster.Node) *cluster.Node {
	return analysis.FindFirst(nodes, func(n *cluster.Node) bool { return isNodeOf(m, n) })
}

// mayBeLearner reports whether the member may lack a vote. The status of a running member overrides the stored flag.
func (c *etcdCluster) mayBeLearner(m cluster.Member) bool {
	if n := nodeOf(m, c.nodes); n != nil && n.LatestEtcd().Known() {
		return n.LatestEtcd().Value.Learner
	}
	return m.Learner
}

// intactVoters returns the members that may have a vote, and have data with which etcd can start. The newest comes first.
func (c *etcdCluster) intactVoters() []*cluster.Node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *cluster.Node) bool {
		return !c.lists(n) || mayHaveUnusableData(n) || n.LatestEtcd().Value.Learner
	})
}

// canRegainQuorum reports whether the intact members are a quorum. The result is Pending if that depends on which member is
// a learner. etcd allows only one learner.
func (c *etcdCluster) canRegainQuorum() quorum.VoteResult {
	intact, size := c.intactVoters(), len(c.members())
	outcomes := []bool{quorum.IsMajority(len(intact), size)}
	for _, m := range c.members() {
		if !c.mayBeLearner(m) {
			continue
		}
		votes := len(intact)
		if nodeOf(m, intact) != nil {
			votes--
		}
		outcomes = append(outcomes, quorum.IsMajority(votes, size-1))
	}
	switch {
	case !slices.Contains(outcomes, false):
		return quorum.Won
	case !slices.Contains(outcomes, true):
		return quorum.Lost
	case len(intact) == 1 && !analysis.IsEtcdStopped(intact[0]): // the only voter would have elected itself
		return quorum.Lost
	default:
		return quorum.Pending
	}
}
