package snap

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// PrivateVIP is the VIP that PrivateSecondVIP adds.
var PrivateVIP = netip.MustParseAddr("198.18.0.50")

// PrivateSecondVIP adds a VLAN that this machine cannot reach, with a VIP that has the same candidates and owners as
// TestVIP. Apply it after the changes that move TestVIP.
func PrivateSecondVIP(s *cluster.Snapshot) {
	if len(s.VIPs) == 0 {
		return
	}
	const attempts = 8
	s.VIPs = append(s.VIPs, cluster.VIP{
		Addr:      PrivateVIP,
		APIServer: cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "connection timed out", Tried: attempts, Lost: attempts}),
		Apid:      Missing[cluster.Certificate](cluster.NoConnection),
		ARP:       Missing[[]cluster.ARPReply](cluster.Unsupported),
		Neighbour: Missing[cluster.Neighbour](cluster.Unsupported),
		Elections: slices.Clone(s.VIPs[0].Elections),
	})
	for i, n := range s.Each() {
		if n.Addresses.Known() {
			addPrivateVLAN(n, netip.MustParsePrefix(fmt.Sprintf("198.18.0.%d/24", i+1)))
		}
	}
}

func addPrivateVLAN(n *cluster.Node, own netip.Prefix) {
	const parent, name = "eth0", "eth0.30"
	if i := slices.IndexFunc(n.Links.Value, func(l cluster.Link) bool { return l.Name == parent }); i >= 0 {
		link := n.Links.Value[i]
		link.Name, link.Kind = name, "vlan"
		n.Links.Value = append(slices.Clone(n.Links.Value), link)
	}
	n.Addresses.Value = append(slices.Clone(n.Addresses.Value), cluster.Address{Prefix: own, Link: name})
	if slices.Contains(n.VIPs.Value, TestVIP) {
		n.VIPs.Value = append(slices.Clone(n.VIPs.Value), PrivateVIP)
	}
	if len(n.Campaigns.Value) > 0 {
		n.Campaigns.Value = append(slices.Clone(n.Campaigns.Value), name)
	}
	if _, isOwner := n.Holds(TestVIP); !isOwner {
		return
	}
	prefix := netip.PrefixFrom(PrivateVIP, PrivateVIP.BitLen())
	n.Addresses.Value = append(n.Addresses.Value, cluster.Address{Prefix: prefix, Link: name})
	if n.Layers.Known() {
		n.Layers.Value = append(slices.Clone(n.Layers.Value), cluster.Layered{Prefix: prefix, Link: name, Layer: "operator"})
	}
}
