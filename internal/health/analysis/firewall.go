package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// NodesDroppingConnections returns the nodes that respond to no new peer connection, although their established
// connections work. A stateful firewall has that effect.
func (pc *PeerConnections) NodesDroppingConnections() []string {
	if pc.etcd.Earlier == nil || len(pc.Partitioned) > 0 {
		return nil
	}
	// A slow network also has pending attempts, but does not have to repeat them.
	repeatsAttempt := func(n *cluster.Node) bool {
		return slices.ContainsFunc(n.Peers.Value, func(c cluster.Connection) bool { return isOpening(c) && c.Retransmits > 0 })
	}
	if !slices.ContainsFunc(slices.Concat(pc.etcd.nodes, pc.etcd.earlier.nodes), repeatsAttempt) {
		return nil
	}
	isDialing := func(p pair) bool {
		from, to := p.nodes()
		return p.areBothReachable() && p.hasSharedConnection() && len(p.connectionsOf(from, to, isOpening)) > 0
	}
	return pc.etcd.NamesMatching(func(n *cluster.Node) bool {
		return pc.etcd.HasHealthyMember(n) && slices.ContainsFunc(pc.etcd.index.nodesReportingConnectionTo(n), func(client *cluster.Node) bool {
			from, to := pc.etcd.MemberOn(client), pc.etcd.MemberOn(n)
			return from != nil && isDialing(pair{pc.etcd.index, from, to}) && isDialing(pair{pc.etcd.earlier, from, to})
		})
	})
}
