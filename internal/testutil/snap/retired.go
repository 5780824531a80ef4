package snap

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// ListedByDiscovery adds node i to the discovery data of the responding nodes.
func ListedByDiscovery(i int) Change {
	return func(s *cluster.Snapshot) {
		entry := cluster.PeerAddress{Hostname: NodeName(i), ControlPlane: true, Addresses: []netip.Addr{NodeAddr(i)}}
		for _, n := range s.Each() {
			if n.Reachable.Known() {
				n.Discovery = cluster.Got(append(n.Discovery.Value, entry))
			}
		}
	}
}

// Retired removes node i from etcd and powers the node off. Discovery still lists the node.
func Retired(i int) Change {
	return func(s *cluster.Snapshot) {
		NonMember(i, cluster.ServiceFinished)(s)
		Down(i, cluster.NoConnection)(s)
		ListedByDiscovery(i)(s)
		for _, n := range s.Each() {
			n.Peers.Value = slices.DeleteFunc(n.Peers.Value, func(c cluster.Connection) bool { return c.Remote.Addr() == NodeAddr(i) })
		}
	}
}
