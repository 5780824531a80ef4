package analysis

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Firewall derives from the rules of the Talos ingress firewall whether a new connection between two etcd members is dropped.
// The established connections of a running member can hide that until the member restarts.
type Firewall struct{ etcd *Etcd }

// Drops reports whether the firewall of one node is known to drop every new peer connection from another node.
func (f Firewall) Drops(from, to *cluster.Node) bool {
	if len(to.PeerFirewall.Value) == 0 || from == to || mayShareKubeSpan(from, to) {
		return false
	}
	connections := 0
	for _, destination := range f.peerAddresses(to) {
		link, isLocal := to.Holds(destination)
		if !isLocal { // a router translates the address
			return false
		}
		for _, source := range f.sourceAddresses(from, to, destination) {
			if verdict(to.PeerFirewall.Value, link, source, destination) != cluster.FirewallDrop {
				return false
			}
			connections++
		}
	}
	return connections > 0
}

// BlockedClients returns the nodes of the other members whose new connections the node's firewall drops.
func (f Firewall) BlockedClients(n *cluster.Node) (clients []*cluster.Node) {
	if len(n.PeerFirewall.Value) == 0 {
		return nil
	}
	for _, m := range f.etcd.MembersOrNodes() {
		if m.Node != nil && m.State != Replaced && f.Drops(m.Node, n) {
			clients = append(clients, m.Node)
		}
	}
	return clients
}

// HasCutOffClient reports whether a member that the node's firewall blocks has no established connection left to the node.
func (f Firewall) HasCutOffClient(n *cluster.Node) bool {
	isOutbound := func(c cluster.Connection) bool { return isAlive(c) && c.Remote.Port() == PeerPort }
	return slices.ContainsFunc(f.BlockedClients(n), func(client *cluster.Node) bool {
		return len(f.etcd.index.connectionsOf(client, n, isOutbound)) == 0
	})
}

// MemberAddresses returns the peer addresses of all members, and any other addresses from which they may connect to the node.
func (f Firewall) MemberAddresses(n *cluster.Node) (addrs []netip.Addr) {
	for _, m := range f.etcd.MembersOrNodes() {
		if m.Node == nil {
			continue
		}
		addrs = append(addrs, f.peerAddresses(m.Node)...)
		for _, destination := range f.peerAddresses(n) {
			addrs = append(addrs, f.sourceAddresses(m.Node, n, destination)...)
		}
	}
	addrs = slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return !addr.IsValid() })
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

// mayShareKubeSpan reports whether the traffic of two nodes may use KubeSpan, whose interface the firewall always accepts.
func mayShareKubeSpan(a, b *cluster.Node) bool {
	mayUse := func(n *cluster.Node) bool { return n.KubeSpan.Value.Enabled || IsRequestFailure(n.KubeSpan) }
	return mayUse(a) && mayUse(b)
}

// peerAddresses returns the addresses at which the other members dial the node.
func (f Firewall) peerAddresses(n *cluster.Node) (addrs []netip.Addr) {
	m := f.etcd.MemberOn(n)
	if m == nil || len(m.PeerURLs) == 0 {
		return n.Advertise.Value
	}
	for _, url := range m.PeerURLs {
		addrs = append(addrs, AddrFromURL(url))
	}
	return addrs
}

// sourceAddresses returns the addresses with which a node's connection can arrive at an address of another node. Within a
// subnet, the kernel uses its address in that subnet. Otherwise, it can use any address, and a router can translate that.
func (f Firewall) sourceAddresses(from, to *cluster.Node, destination netip.Addr) []netip.Addr {
	var onLink, routed []netip.Addr
	for _, a := range from.Addresses.Value {
		switch addr := a.Prefix.Addr(); {
		case a.Prefix.Contains(destination):
			onLink = append(onLink, addr)
		case addr.Is4() == destination.Is4() && addr.IsGlobalUnicast():
			routed = append(routed, addr)
		}
	}
	if len(onLink) > 0 || !from.Addresses.Known() {
		return onLink
	}
	for _, c := range to.Peers.Value {
		if c.Local.Port() == PeerPort && len(f.etcd.index.byAddress[c.Remote.Addr()]) == 0 {
			routed = append(routed, c.Remote.Addr())
		}
	}
	return routed
}

// verdict returns the verdict of the first rule that matches a connection.
func verdict(rules []cluster.FirewallRule, link string, source, destination netip.Addr) string {
	for _, rule := range rules {
		isOnLink := len(rule.Interfaces) == 0 || slices.Contains(rule.Interfaces, link)
		if isOnLink && rule.Source.Contains(source) && rule.Destination.Contains(destination) {
			return rule.Verdict
		}
	}
	return ""
}

// onlyDropsAttempts reports whether a firewall explains the failed connection attempts of two members, which still have working
// Raft streams.
func (f Firewall) onlyDropsAttempts(p pair) bool {
	a, b := p.nodes()
	if !f.Drops(a, b) && !f.Drops(b, a) {
		return false
	}
	works := func(client, server *cluster.Node) bool {
		return p.hasStreams(client, server) || f.Drops(client, server)
	}
	hasAnyStreams := p.hasStreams(a, b) || p.hasStreams(b, a)
	return hasAnyStreams && works(a, b) && works(b, a) && len(p.connections(isRetransmitting)) == 0
}
