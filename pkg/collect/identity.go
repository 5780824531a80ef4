package collect

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// identity distinguishes one node from another. Unknown fields are empty.
type identity struct {
	id       string // the Talos node ID
	hostname string
	addrs    []netip.Addr // the node's own addresses, excluding VIPs
}

// sameAs reports whether two identities describe the same node.
func (a identity) sameAs(b identity) bool {
	haveIDs := a.id != "" && b.id != ""
	shareAddress := slices.ContainsFunc(a.addrs, func(addr netip.Addr) bool { return slices.Contains(b.addrs, addr) })
	switch {
	case haveIDs && a.id != b.id:
		return false // even if they share an address other than a VIP
	case shareAddress:
		return true
	case haveIDs: // the same ID at different addresses indicates a cloned disk
		return len(a.addrs) == 0 || len(b.addrs) == 0
	default:
		return false
	}
}

// identifyNodes derives the control plane nodes from the responses, and assigns each call to its node. It
// starts from scratch every time, because a new response can reveal that an address is a VIP or that two
// nodes are the same.
func (c *collector) identifyNodes() {
	c.nodes, c.vips = nil, slices.Clone(c.opts.VIPs)
	for _, call := range c.calls {
		c.vips = append(c.vips, call.reading.Node.VIPs.Value...)
	}
	slices.SortFunc(c.vips, netip.Addr.Compare)
	c.vips = slices.Compact(c.vips)
	for _, call := range c.calls {
		call.node = nil
		if call.responded() && call.reading.Node.Type.Value != cluster.TypeWorker {
			call.node = c.ensureNode(c.responderIdentity(call))
		}
	}
	for _, call := range c.calls {
		for _, ident := range c.listedIdentities(call) {
			c.ensureNode(ident)
		}
	}
	for _, call := range c.calls {
		if !call.responded() {
			call.node = c.targetNode(call)
		}
		if call.node != nil {
			call.node.addCall(call)
		}
	}
	// Drop stale nodes: Talos discovery lists a node for 30 minutes after another node has taken over its
	// address.
	c.nodes = slices.DeleteFunc(c.nodes, func(n *node) bool { return n.state() == found && c.hasQueried(n.addr) })
}

// hasQueried reports whether a call has targeted the address directly or through the proxy. Each address is
// queried only once.
func (c *collector) hasQueried(addr netip.Addr) bool {
	return slices.ContainsFunc(c.calls, func(call *call) bool { return call.addr == addr && (call.route.Node == "" || call.route.Addr == "") })
}

// responderIdentity returns the identity that the responding node reported for itself.
func (c *collector) responderIdentity(call *call) identity {
	reported := &call.reading.Node
	addrs := slices.Clone(reported.NodeIPs.Value) // the kubelet's address comes first, because other nodes use it
	for _, a := range reported.Addresses.Value {
		addrs = append(addrs, a.Prefix.Addr())
	}
	addrs = c.filterIdentifyingAddresses(addrs)
	if len(addrs) == 0 { // the node did not report its addresses
		addrs = c.filterIdentifyingAddresses([]netip.Addr{call.addr})
	}
	return identity{reported.ID, reported.Hostname.Value, addrs}
}

// listedIdentities returns the control plane nodes in a response's etcd member list and discovery data.
func (c *collector) listedIdentities(call *call) (list []identity) {
	for _, m := range call.reading.Node.Members.Value {
		if m.Hostname != "" { // a member without a name has never started
			list = append(list, identity{hostname: m.Hostname, addrs: c.filterIdentifyingAddresses(peerAddresses(m))})
		}
	}
	for _, p := range call.reading.Node.Discovery.Value {
		if p.ControlPlane {
			list = append(list, identity{p.NodeID, p.Hostname, c.filterIdentifyingAddresses(call.sortByProximity(p.Addresses))})
		}
	}
	return slices.DeleteFunc(list, func(ident identity) bool { return len(ident.addrs) == 0 })
}

// targetNode returns the node that a call without a response is addressed to, or nil if that node is unknown.
func (c *collector) targetNode(call *call) *node {
	ident := identity{addrs: c.filterIdentifyingAddresses([]netip.Addr{call.addr})}
	if !call.addr.IsValid() {
		ident.hostname = call.route.Node // behind a proxy, nodes can be addressed by hostname
	}
	if n := c.findNode(ident); n != nil {
		return n
	}
	// Without an etcd member list, the target may be an undiscovered node. If no node has responded at all,
	// add the target before its call fails, to leave time for querying the sources.
	hasIdentity := ident.hostname != "" || len(ident.addrs) > 0
	isUnresponsive := call.failed() || (call.overdue && c.noneResponded())
	if isUnresponsive && hasIdentity && !c.hasEtcdMemberList() {
		return c.ensureNode(ident)
	}
	return nil
}

// hasEtcdMemberList reports whether any node has returned the etcd member list.
func (c *collector) hasEtcdMemberList() bool {
	return slices.ContainsFunc(c.calls, func(call *call) bool { return len(call.reading.Node.Members.Value) > 0 })
}

// ensureNode finds or creates the node with the given identity, and merges the identity into the node.
func (c *collector) ensureNode(ident identity) *node {
	n := c.findNode(ident)
	if n == nil {
		n = &node{}
		c.nodes = append(c.nodes, n)
	}
	n.id, n.hostname = cmp.Or(n.id, ident.id), cmp.Or(n.hostname, ident.hostname)
	for _, a := range ident.addrs {
		if !slices.Contains(n.addrs, a) {
			n.addrs = append(n.addrs, a)
		}
	}
	if len(n.addrs) > 0 {
		n.addr = n.addrs[0]
	}
	return n
}

// findNode returns the node with the given identity, or nil.
func (c *collector) findNode(ident identity) *node {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.sameAs(ident) })
	if i < 0 && ident.id == "" && ident.hostname != "" { // etcd can list a node at an address that it does not have
		i = slices.IndexFunc(c.nodes, func(n *node) bool {
			return n.hostname == ident.hostname && (len(ident.addrs) == 0 || !c.isInMemberList(n)) // otherwise two nodes share the hostname
		})
	}
	if i < 0 {
		return nil
	}
	return c.nodes[i]
}

// isInMemberList reports whether an etcd member has a peer URL with one of the node's addresses.
func (c *collector) isInMemberList(n *node) bool {
	hasNodeAddress := func(m cluster.Member) bool {
		return slices.ContainsFunc(peerAddresses(m), func(addr netip.Addr) bool { return slices.Contains(n.addrs, addr) })
	}
	return slices.ContainsFunc(c.calls, func(call *call) bool { return slices.ContainsFunc(call.reading.Node.Members.Value, hasNodeAddress) })
}

// hostDNS is the prefix of the host DNS address, which every node has locally so that its pods can resolve
// names (Talos v1.14.0 internal/app/machined/pkg/controllers/network/hostdns_config.go).
var hostDNS = netip.MustParsePrefix("fd54:616c:6f73::/48")

// filterIdentifyingAddresses returns the addresses that can identify a node. It drops VIPs, host DNS
// addresses and addresses that are not global unicast.
func (c *collector) filterIdentifyingAddresses(addrs []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool {
		return !a.IsGlobalUnicast() || hostDNS.Contains(a) || slices.Contains(c.vips, a)
	})
}

// sortByProximity orders the addresses of another node. Addresses in the subnet of the call's target come
// first, because they are more likely to be reachable.
func (c *call) sortByProximity(addrs []netip.Addr) []netip.Addr {
	var near, far []netip.Addr
	for _, a := range addrs {
		if slices.ContainsFunc(c.reading.Node.Addresses.Value, func(own cluster.Address) bool {
			return own.Prefix.Contains(c.addr) && own.Prefix.Contains(a)
		}) {
			near = append(near, a)
		} else {
			far = append(far, a)
		}
	}
	return slices.Concat(near, far)
}

// peerAddresses returns the addresses in a member's peer URLs.
func peerAddresses(m cluster.Member) (addrs []netip.Addr) {
	for _, text := range m.PeerURLs {
		if u, err := url.Parse(text); err == nil {
			if addr, err := netip.ParseAddr(u.Hostname()); err == nil {
				addrs = append(addrs, addr.Unmap())
			}
		}
	}
	return addrs
}
