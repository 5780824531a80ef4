package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// IsRetired reports whether a node is in the snapshot only because of its discovery entry, which can outlast the node by
// 30 minutes. The node shows no sign of running, and etcd has confirmed that the node has no member. n may be nil.
//
// A node that reboots after a wipe meets the same conditions, so a caller that has disrupted a node must keep waiting.
func (s *Etcd) IsRetired(n *cluster.Node) bool {
	if !slices.ContainsFunc(s.NonMembers, func(o NonMember) bool { return o.Node == n }) {
		return false
	}
	return s.isOffline(n) && s.isDiscovered(n) && s.isMembershipConfirmed()
}

// MayBeRetired reports whether a node is unreachable and outside an etcd cluster that has quorum. Unlike IsRetired,
// it includes a node that refuses connections, as a node does at the end of its reset, but also before it joins.
func (s *Etcd) MayBeRetired(n *cluster.Node) bool {
	isDown := IsUnreachable(n) && !s.Liveness.IsRunningButUnreachable(n)
	isListed := s.MemberOn(n) != nil || slices.ContainsFunc(s.Members, func(m *Member) bool { return PeerAddr(m) == n.Addr }) // also if stale
	hasQuorum := len(s.Members) > 1 && s.Quorum.CurrentStatus() == quorum.Won
	return isDown && !isListed && hasQuorum
}

// isOffline reports whether nothing responds at the node's address. A node that refuses connections may be about to join.
func (s *Etcd) isOffline(n *cluster.Node) bool {
	if TalosAPILayerReached(n) != NoResponse || KubeAPILayerReached(n.APIServer) > NoResponse {
		return false
	}
	return len(n.ARP.Value) == 0 && !s.Liveness.IsRunningButUnreachable(n)
}

func (s *Etcd) isDiscovered(n *cluster.Node) bool {
	isEntry := func(p cluster.PeerAddress) bool { return p.ControlPlane && slices.Contains(p.Addresses, n.Addr) }
	return s.Any(func(observer *cluster.Node) bool { return slices.ContainsFunc(observer.Discovery.Value, isEntry) })
}

// isMembershipConfirmed reports whether a quorum of healthy voters has returned the member list, no node has a different
// list, and the node of every member is known. A running non-member that cannot be queried may have a different list.
func (s *Etcd) isMembershipConfirmed() bool {
	for _, o := range s.NonMembers {
		if !o.Node.Reachable.Known() && !s.isOffline(o.Node) {
			return false
		}
	}
	confirmations := 0
	for _, m := range s.Members {
		if m.Node == nil {
			return false
		}
		if m.IsHealthy() && !m.Learner && len(m.Node.Members.Value) > 0 {
			confirmations++
		}
	}
	return quorum.IsMajority(confirmations, s.Quorum.VoterCount()) && len(MemberListDifferences(s.Snapshot)) == 0
}

// WithoutRetiredNodes returns a shallow copy of the snapshot without the retired nodes, or the snapshot itself if no node is
// retired.
func (s *Etcd) WithoutRetiredNodes() *cluster.Snapshot {
	return withoutNodes(s.Snapshot, s.NamesMatching(s.IsRetired))
}

func withoutNodes(s *cluster.Snapshot, names []string) *cluster.Snapshot {
	if s == nil || len(names) == 0 {
		return s
	}
	rest := *s
	rest.Earlier = withoutNodes(s.Earlier, names)
	rest.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n cluster.Node) bool { return slices.Contains(names, n.Name) })
	rest.VIPs = slices.Clone(s.VIPs)
	isOmitted := func(view cluster.ElectionView) bool { return slices.Contains(names, view.Node) }
	for i := range rest.VIPs {
		rest.VIPs[i].Elections = slices.DeleteFunc(slices.Clone(rest.VIPs[i].Elections), isOmitted)
	}
	return &rest
}
