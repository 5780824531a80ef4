package vips

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// reportNotConfigured reports a node that lacks a VIP. The fix changes the nodes that differ from the rest, so that it
// does not spread a mistake.
func reportNotConfigured(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, addr netip.Addr) {
	if isChangingAddress(d) {
		s := found.Add(&notConfigured, n.Name).On(addr).With("endpoints", d.Nodes.FormatGroupedBy(endpointAddress))
		s.Severity, s.IsLatent = diagnosis.Warn, true
		s.Summary = "a change of the VIP seems to be in progress"
		s.Evidence = "The VIP and the endpoint are {endpoints}."
		s.Fix = []string{"Move the clients to the new address, and then change the remaining nodes. See " + diagnosis.VIPGuide}
		return
	}
	if intendedInsteadOf(d, addr).IsValid() { // reported on the nodes that have the wrong address
		return
	}
	s := found.Add(&notConfigured, n.Name).On(addr)
	for _, own := range n.VIPs.Value {
		if intendedInsteadOf(d, own) != addr {
			continue
		}
		s.With("wrong", own).With("others", nodesWithVIP(d, addr)).WrongVIP = own
		s.Summary, s.Evidence = "{nodes} {has|have} the VIP {wrong} instead of {vip}", "{vip} is configured on {others}."
		if isClusterEndpoint(d, addr) {
			s.Evidence = "{vip} is the cluster endpoint, and is configured on {others}."
		}
		s.Impact = "{nodes} can never take over {vip}, and {conflicts|conflict} with any other use of {wrong}."
		s.Fix = []string{"Replace {wrong} with {vip} on {nodes} only:", diagnosis.EditConfig}
		if n.Endpoint.Known() && !analysis.AddrFromURL(n.Endpoint.Value).IsValid() { // a DNS name stays the same during a change of address
			s.Summary, s.Evidence = "a change of the VIP may be in progress", "The VIP is {wrong} on {nodes}, and {vip} on {others}."
			s.Impact = "Each address can move only between the nodes that have it."
			s.Fix = []string{
				"If you are changing the address, finish that change. See " + diagnosis.VIPGuide + "#change-the-address",
				"Otherwise, replace {wrong} with {vip} on {nodes} only:", diagnosis.EditConfig,
			}
		}
		return
	}
	if hasForeignHost(d.VIP(addr)) {
		s.Fix = []string{"Do not add {vip} to further nodes while another host uses that address."}
		return
	}
	mayBeCause := isClusterEndpoint(d, addr) && len(nodesWithVIP(d, addr)) == 0
	if isDegraded(d, found) && !mayBeCause {
		s.AddFix(addVIPLater...)
		return
	}
	lacksVIP := func(n *cluster.Node) bool { return n.VIPs.Known() && !slices.Contains(n.VIPs.Value, addr) }
	s.Steps = d.AddVIPSteps(addr, d.Nodes.FilterByNames(d.Nodes.NamesMatching(lacksVIP)))
	configured := nodesWithVIP(d, addr)
	isExtra := len(n.VIPs.Value) > 0 && !isClusterEndpoint(d, addr)
	if isExtra && len(configured) == 1 && len(nodesWithVIP(d, n.VIPs.Value[0])) > 2 {
		s.With("only", configured).With("onlyAddress", d.Nodes.Node(configured[0]).At())
		s.Fix = slices.Concat([]string{
			"Only {only} has {vip}. If that is a mistake, remove the VIP there:", "$ talosctl -n {onlyAddress} edit machineconfig",
		}, s.Fix)
	}
}

// intendedInsteadOf returns the VIP that the nodes with the given VIP should have instead, or the zero address. No node has
// both, and the intended VIP is the cluster endpoint, or else is configured on more nodes.
func intendedInsteadOf(d *diagnosis.Diagnosis, addr netip.Addr) netip.Addr {
	nodes := d.Nodes.FilterByNames(nodesWithVIP(d, addr))
	if len(nodes) == 0 {
		return netip.Addr{}
	}
	for i := range d.VIPs {
		other := d.VIPs[i].Addr
		needsNoReplacement := func(n *cluster.Node) bool {
			subnet, _ := analysis.SegmentOf(n, other)
			return slices.Contains(n.VIPs.Value, other) || !subnet.IsValid()
		}
		count := len(nodesWithVIP(d, other))
		if count == 0 || other.Is4() != addr.Is4() || slices.ContainsFunc(nodes, needsNoReplacement) {
			continue
		}
		if cmp.Or(countEndpointUses(d, other)-countEndpointUses(d, addr), count-len(nodes)) > 0 {
			return other
		}
	}
	return netip.Addr{}
}

func nodesWithVIP(d *diagnosis.Diagnosis, addr netip.Addr) []string {
	return d.Nodes.NamesMatching(func(n *cluster.Node) bool { return slices.Contains(n.VIPs.Value, addr) })
}

func isClusterEndpoint(d *diagnosis.Diagnosis, addr netip.Addr) bool {
	return countEndpointUses(d, addr) > 0
}

// countEndpointUses counts the nodes whose cluster endpoint is the address, or resolves to it.
func countEndpointUses(d *diagnosis.Diagnosis, addr netip.Addr) int {
	resolved := ResolvedClusterEndpoint(d)
	return d.Nodes.Count(func(n *cluster.Node) bool {
		return analysis.AddrFromURL(n.Endpoint.Value) == addr || (n.Endpoint.Value == resolved.Name && slices.Contains(resolved.Addresses, addr))
	})
}

// isChangingAddress reports whether the nodes form two groups, each of which has its own VIP as the cluster endpoint.
func isChangingAddress(d *diagnosis.Diagnosis) bool {
	lacksEndpoint := func(n *cluster.Node) bool {
		return !slices.Contains(n.VIPs.Value, analysis.AddrFromURL(n.Endpoint.Value))
	}
	return !d.Nodes.Any(lacksEndpoint) && len(d.Nodes.FormatGroupedBy(endpointAddress)) == 2
}

func endpointAddress(n *cluster.Node) string { return analysis.AddrFromURL(n.Endpoint.Value).String() }
