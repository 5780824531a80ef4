package restore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdCluster is a group of nodes whose valid copies come from the same etcd cluster.
type etcdCluster struct {
	latest Copy
	nodes  []*cluster.Node
}

func (c *etcdCluster) hasQuorum() bool { return slices.ContainsFunc(c.nodes, hasQuorum) }

// accepts reports whether a copy that is no newer than the latest one comes from the same cluster.
func (c *etcdCluster) accepts(older Copy) bool {
	return len(older.Members) > 1 && c.latest.hasKnownAll(older.Members)
}

// groupByCluster groups the valid copies. Each must belong to a node of the snapshot.
func groupByCluster(s *cluster.Snapshot, copies []Copy) (clusters []*etcdCluster) {
	newestFirst := func(a, b Copy) int { return cmp.Or(cmp.Compare(b.Revision, a.Revision), cmp.Compare(b.Index, a.Index)) }
	for _, saved := range slices.SortedStableFunc(slices.Values(copies), newestFirst) {
		if !saved.IsValid() {
			continue
		}
		n := s.Node(saved.Node)
		if i := slices.IndexFunc(clusters, func(c *etcdCluster) bool { return c.accepts(saved) }); i >= 0 {
			clusters[i].nodes = append(clusters[i].nodes, n)
		} else {
			clusters = append(clusters, &etcdCluster{latest: saved, nodes: []*cluster.Node{n}})
		}
	}
	// A learner that has received nothing has a valid database, but no data to keep.
	return slices.DeleteFunc(clusters, func(c *etcdCluster) bool { return c.latest.isEmpty() && !c.hasQuorum() })
}

// describe returns the facts by which an operator can recognize the cluster.
func (c *etcdCluster) describe() string {
	var members []string
	for _, m := range c.members() {
		members = append(members, c.memberName(m))
	}
	slices.Sort(members)
	status := "no quorum"
	if c.hasQuorum() {
		status = "quorum"
	}
	return fmt.Sprintf("The cluster on %s has %s, revision %d, and the %s %s.",
		names(c.nodes), status, c.latest.Revision, text.SingularOrPlural(members, "member", "members"), text.List(members))
}

// mayHaveUnusableData reports whether etcd fails because of its data. The database can be valid while the Raft log is damaged.
func mayHaveUnusableData(n *cluster.Node) bool {
	return analysis.HasUnusableData(n) || analysis.EtcdFailureCause(n) == analysis.DataSuspect
}

// isNodeOf reports whether the node has the member's ID, hostname or peer address.
func isNodeOf(m cluster.Member, n *cluster.Node) bool {
	if m.ID == n.LatestEtcd().Value.MemberID || m.Hostname == n.Name {
		return true
	}
	return slices.ContainsFunc(m.PeerURLs, func(url string) bool {
		addr := analysis.AddrFromURL(url)
		_, isAssigned := n.Holds(addr)
		return isAssigned || addr == n.Addr
	})
}

func names(nodes []*cluster.Node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	slices.Sort(list)
	return text.List(list)
}
