package analysis

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// SubnetOutliers returns the nodes that have an address in the usual subnet, but use a different address. Each node maps
// to that subnet. The argument holds the address that each node uses. Of the subnets in use, the usual subnet is the one
// that most nodes are attached to, and then the one that most nodes use.
func (s *Nodes) SubnetOutliers(used map[*cluster.Node]netip.Addr) map[*cluster.Node]netip.Prefix {
	var inUse []netip.Prefix
	attached, users := map[netip.Prefix]int{}, map[netip.Prefix]int{}
	for _, n := range s.nodes {
		for _, own := range n.Addresses.Value {
			subnet := own.Prefix.Masked()
			attached[subnet]++
			if own.Prefix.Addr() == used[n] && !own.Prefix.IsSingleIP() {
				users[subnet]++
				inUse = append(inUse, subnet)
			}
		}
	}
	if len(inUse) == 0 {
		return nil
	}
	usual := slices.MaxFunc(inUse, func(a, b netip.Prefix) int { return cmp.Or(attached[a]-attached[b], users[a]-users[b]) })
	isInUsual := func(a cluster.Address) bool { return a.Prefix.Masked() == usual }
	outliers := map[*cluster.Node]netip.Prefix{}
	for _, n := range s.nodes {
		addr := used[n]
		if !addr.IsValid() || usual.Contains(addr) || !HasAddress(n, addr) {
			continue
		}
		isShared := s.ClientEndpoints.IsAnycast(addr) || s.VIP(addr) != nil
		if !isShared && slices.ContainsFunc(n.Addresses.Value, isInUsual) {
			outliers[n] = usual
		}
	}
	return outliers
}

// IsAddressExcludedByTalos reports whether Talos excludes the node's address from all use. The Talos API certificate
// omits such an address (v1.14.1 internal/app/machined/pkg/controllers/secrets/api_cert_sans.go).
func IsAddressExcludedByTalos(n *cluster.Node) bool {
	_, isOwn := n.Holds(n.Addr)
	return isOwn && n.Apid.Known() && !slices.Contains(n.Apid.Value.Addresses, n.Addr)
}

// IsDHCPAddress reports whether the node got the address from DHCP. The VIP operator uses the same layer, but assigns a
// single-address prefix.
func IsDHCPAddress(n *cluster.Node, addr netip.Addr) bool {
	return n != nil && slices.ContainsFunc(n.Layers.Value, func(l cluster.Layered) bool {
		return l.Prefix.Addr() == addr && l.Layer == cluster.LayerOperator && !l.Prefix.IsSingleIP()
	})
}

// IsExtraDHCPAddress reports whether the node got the address from DHCP and also has a static address in the
// same subnet.
func IsExtraDHCPAddress(n *cluster.Node, addr netip.Addr) bool {
	i := slices.IndexFunc(n.Layers.Value, func(l cluster.Layered) bool { return l.Prefix.Addr() == addr && l.Layer == cluster.LayerOperator })
	isFixed := func(l cluster.Layered) bool {
		return l.Layer != cluster.LayerOperator && l.Prefix.Masked() == n.Layers.Value[i].Prefix.Masked()
	}
	return i >= 0 && slices.ContainsFunc(n.Layers.Value, isFixed)
}

// PeerAddr returns the IP address in the member's first peer URL, or the zero value if there is none.
func PeerAddr(m *Member) netip.Addr {
	if len(m.PeerURLs) == 0 {
		return netip.Addr{}
	}
	return AddrFromURL(m.PeerURLs[0])
}

// IsIPv6MoveUnannounced reports whether a node would not notify its neighbors after acquiring an IPv6 VIP. Talos sends a
// gratuitous ARP for IPv4 only (v1.14.0 internal/app/machined/pkg/controllers/network/address_spec.go), and the kernel
// sends an unsolicited neighbor advertisement only if configured to.
func (s *Nodes) IsIPv6MoveUnannounced(addr netip.Addr) bool {
	return addr.Is6() && slices.ContainsFunc(s.nodes, func(n *cluster.Node) bool {
		announced := n.NDISCNotify.Value || IsInCloud(n)
		return !announced && !IsUnreachable(n)
	})
}

// CloudIgnoringGratuitousARP returns the node's platform if that platform's network ignores gratuitous ARP, which a
// Talos VIP requires. Otherwise it returns "".
func CloudIgnoringGratuitousARP(n *cluster.Node) string {
	if n != nil && slices.Contains([]string{"aws", "azure", "gcp", "oracle"}, n.Version.Value.Platform) {
		return n.Version.Value.Platform
	}
	return ""
}

// IsInCloud reports whether the node's platform moves the VIP through a cloud API instead of gratuitous ARP.
// The nodes then need not share a network segment.
func IsInCloud(n *cluster.Node) bool {
	return slices.Contains([]string{"hcloud", "equinixMetal"}, n.Version.Value.Platform)
}

// InterfacesReplyingToARP returns the interfaces on which the VIP owner replied to ARP requests for the VIP. Linux
// replies for each of its addresses on every interface.
func InterfacesReplyingToARP(n *cluster.Node, v *cluster.VIP) (links []string) {
	for _, r := range v.ARP.Value {
		hasIt := func(l cluster.Link) bool { return l.Master == "" && strings.EqualFold(r.HardwareAddr, l.HardwareAddr) }
		i := slices.IndexFunc(n.Links.Value, hasIt) // a VLAN has the MAC address of its parent
		if _, holds := n.Holds(v.Addr); i >= 0 && holds {
			links = append(links, n.Links.Value[i].Name)
		}
	}
	slices.Sort(links)
	return links
}

// HasAddressInSubnet reports whether the node's interface has an address in the subnet, other than the VIP.
func HasAddressInSubnet(n *cluster.Node, link string, subnet netip.Prefix, vip netip.Addr) bool {
	return slices.ContainsFunc(n.Addresses.Value, func(own cluster.Address) bool {
		return own.Link == link && own.Prefix.Masked() == subnet && own.Prefix.Addr() != vip
	})
}

// SegmentOf returns the node's most specific connected subnet that contains addr, and the subnet's interface.
// If the node has addr itself, that assignment (such as the /32 of a VIP) does not count as a subnet.
func SegmentOf(n *cluster.Node, addr netip.Addr) (segment netip.Prefix, link string) {
	for _, own := range n.Addresses.Value {
		isSubnet := !own.Prefix.IsSingleIP() && own.Prefix.Addr() != addr && own.Prefix.Contains(addr)
		if isSubnet && (!segment.IsValid() || own.Prefix.Bits() > segment.Bits()) {
			segment, link = own.Prefix.Masked(), own.Link
		}
	}
	return segment, link
}

// IsUp reports whether an interface is up. Like the Talos VIP operator, it counts the state "unknown" as up
// (RequireUp, v1.13).
func IsUp(l cluster.Link) bool { return l.State == "up" || l.State == "unknown" }

// HasNoCampaigns reports whether the node is known not to take part in any VIP election.
func HasNoCampaigns(n *cluster.Node) bool {
	return n.Campaigns.Known() && len(n.Campaigns.Value) == 0
}

// CampaignsOnlyForOtherVIPs reports whether a node with several VIPs has left this VIP's election because the
// VIP's interface is down.
func CampaignsOnlyForOtherVIPs(n *cluster.Node, addr netip.Addr) bool {
	_, link := SegmentOf(n, addr)
	isDown := slices.ContainsFunc(n.Links.Value, func(l cluster.Link) bool { return l.Name == link && !IsUp(l) })
	return len(n.VIPs.Value) > 1 && isDown && !slices.Contains(n.Campaigns.Value, link)
}

// TunnelOf returns the VPN interface on which the node has the address, or "".
func TunnelOf(n *cluster.Node, addr netip.Addr) string {
	name, _ := n.Holds(addr)
	for _, link := range n.Links.Value {
		if link.Name == name && (link.Kind == "tun" || link.Kind == "wireguard") {
			return name
		}
	}
	return ""
}

// DescribeUplink names what connects the nodes to each other.
func (s *Nodes) DescribeUplink() string {
	for _, n := range s.nodes {
		if len(n.Advertise.Value) > 0 && TunnelOf(n, n.Advertise.Value[0]) != "" {
			return "VPN connection"
		}
		if IsInCloud(n) || CloudIgnoringGratuitousARP(n) != "" || n.Version.Value.Platform == "openstack" {
			return "cloud network"
		}
	}
	return "switch port"
}
