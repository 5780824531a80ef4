// Package vips holds the checks of the VIPs: their configuration, election, owner and response, and their use by clients.
// It also predicts where a VIP moves.
package vips

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ConfiguredID is the ID of ConfiguredCheck.
const ConfiguredID = "vip-configured-alike"

// ConfiguredCheck verifies that every control plane node has the same VIPs configured.
var ConfiguredCheck = diagnosis.Check{
	ID:       ConfiguredID,
	Category: diagnosis.CategoryVIP,
	Title:    "every control plane node has the same VIPs configured",
	Impact:   "A node without the VIP in its configuration can never take over the VIP.",
	Evidence: []diagnosis.Evidence{configuredVIPs.Required()},
	Rules:    []diagnosis.Rule{checkConfiguration},
	Details: []string{
		"To add or change a VIP, see [the guide](vip.md).",
		"The check also fails if no node has a VIP, unless the cluster endpoint appears to use a load balancer, " +
			"round-robin DNS or anycast.",
		"A VIP that is the etcd peer address of another control plane node is a failure too.",
		"*Evidence:* vipctl infers a node's VIPs from the addresses that Talos excludes from etcd's advertised " +
			"addresses (`talosctl -n NODE get etcdconfig -o yaml`).",
	},
}

// SegmentID is the ID of SegmentCheck.
const SegmentID = "vip-segment"

// SegmentCheck verifies that the VIP is configured on a layer 2 network that all control plane nodes share.
var SegmentCheck = diagnosis.Check{
	ID:       SegmentID,
	Category: diagnosis.CategoryVIP,
	Title:    "the VIP is configured on a layer 2 network that all control plane nodes share",
	Impact:   "Gratuitous ARP does not cross routers, so the VIP becomes unreachable if it moves to another network.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.FromEachNode("subnets", subnets).Required(),
		diagnosis.Interfaces,
		diagnosis.FromEachNode("configured VIPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.VIPs }),
		diagnosis.FromEachNode("KubeSpan", func(n *cluster.Node) cluster.Fact[cluster.KubeSpan] { return n.KubeSpan }),
		arpReplies,
	},
	Rules: []diagnosis.Rule{checkKubeSpan},
	Details: []string{
		"The check fails if a node has no address in the VIP's subnet. For an IPv6 VIP, that is only a warning, " +
			"because the prefix may come from a router advertisement. Subnets are not checked on Hetzner Cloud and " +
			"Equinix Metal, where a cloud API moves the VIP.",
		"By default, Linux replies to ARP requests for all of its addresses on every interface. The check warns if " +
			"a node replies for the VIP on several interfaces, because some clients then lose their connections.",
		"With KubeSpan, other nodes can keep routing the VIP to a crashed owner until its discovery record " +
			"expires after 30m. The check warns if a KubeSpan node does not exclude the VIP with " +
			"`excludeAdvertisedNetworks`, which requires Talos v1.12.4 or later on all nodes. *Evidence:* the node's " +
			"own entry in `talosctl -n NODE get affiliates -o yaml`.",
	},
}

// LinkID is the ID of LinkCheck.
const LinkID = "vip-link-up"

// LinkCheck verifies that the VIP interface is up on every control plane node.
var LinkCheck = diagnosis.Check{
	ID:       LinkID,
	Category: diagnosis.CategoryVIP,
	Title:    "the VIP interface is up on every control plane node",
	Impact:   "The node cannot join the VIP election while the interface is down.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.Addresses.Required(),
		diagnosis.Interfaces.Required(),
		diagnosis.Condition(requireVIPInterfaces),
	},
	Rules: []diagnosis.Rule{checkBonds},
	Details: []string{
		"Check the interface, any bond or VLAN, and the switch port.",
	},
}

var configuredVIPs = diagnosis.FromEachNode("configured VIPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.VIPs })

var (
	noVIP = diagnosis.Type{
		Check: ConfiguredID, Severity: diagnosis.Fail, Harm: diagnosis.Harmless,
		Summary: "no VIP is configured on any node",
		Impact:  "Kubernetes clients depend on the address of a single node.",
		Fix: []string{
			"Choose an ADDRESS in {subnet} that is outside the DHCP range and any load balancer pool. It must not respond:",
			"$ ping -c 3 ADDRESS",
			"Add that address as the VIP, which restarts nothing:",
		},
	}
	routedEndpoint = diagnosis.Type{
		Check: ConfiguredID, Severity: diagnosis.Note,
		Summary:  "the cluster endpoint {endpoint} is not a Talos VIP",
		Evidence: "Every control plane node has this address, so routing determines which node clients reach.",
	}
	notConfigured = diagnosis.Type{
		Check: ConfiguredID, Severity: diagnosis.Fail, Breaks: diagnosis.Candidacy, Needs: diagnosis.ControlPlane, Harm: diagnosis.Harmless,
		Summary: "{vip} is not configured on {nodes}",
		Fix:     []string{"If {vip} is the intended address, add the VIP to the machine configuration."},
	}
	notInSubnet = diagnosis.Type{
		Check: SegmentID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPSubnet,
		Summary: "{nodes} {has|have} no address in {subnet}",
		Fix: []string{
			"Check the node addresses:",
			"$ talosctl -n {addresses} get addresses",
			"Give every control plane node an address in the subnet of {vip}, on the VIP interface.",
		},
	}
	onWrongLink = diagnosis.Type{
		Check: SegmentID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPSubnet,
		Summary:  "{vip} is on the wrong interface of {nodes}",
		Evidence: "The VIP is configured on {links}, but its subnet {subnet} is on {subnetLink}.",
		Impact:   "Hosts in {subnet} may be unable to reach the VIP.",
		Fix: []string{
			"Move the VIP to {subnetLink}. Set link in Layer2VIPConfig, or put the vip setting under that interface or VLAN:",
			diagnosis.EditConfig,
		},
	}
	multipleLinksReply = diagnosis.Type{
		Check: SegmentID, Severity: diagnosis.Warn,
		Summary:  "{nodes} {replies|reply} for {vip} on several interfaces",
		Evidence: "Interfaces {links} are on the same network, and each replies to ARP requests for the VIP.",
		Impact:   "Clients may send to any of these interfaces, and some lose their connections.",
		Fix: []string{
			"Keep only one interface of each control plane node on that network. Unplug or disable the others, or bond them.",
			`Alternatively, set net.ipv4.conf.all.arp_ignore to "1" and net.ipv4.conf.all.arp_announce to "2" in {sysctlSetting}.`,
		},
	}
	linkDown = diagnosis.Type{
		Check: LinkID, Severity: diagnosis.Fail, Breaks: diagnosis.LinkUp,
		Summary:  "interface {link} on {nodes} is not up",
		Shared:   diagnosis.SharedNetwork,
		Evidence: "Its state is {state}.",
		Fix:      []string{"Check the interface, any bond or VLAN, and the {uplink}:", listInterfaces},
	}
)

// IsNotConfigured reports whether the symptom is that a node lacks a VIP.
func IsNotConfigured(s *diagnosis.Symptom) bool { return s.Is(&notConfigured) }

var addVIPLater = []string{"Once the cluster is healthy, doctor prints the steps that add the VIP."}

const listInterfaces = "$ talosctl -n {addresses} get links"

func subnets(n *cluster.Node) cluster.Fact[[]cluster.Address] {
	if analysis.IsInCloud(n) {
		return cluster.Fact[[]cluster.Address]{Reason: cluster.Unsupported, Detail: "the " + n.Version.Value.Platform + " cloud API moves the VIP"}
	}
	return n.Addresses
}

// requireVIPInterfaces requires that the interface of each VIP is known on every node.
func requireVIPInterfaces(d *diagnosis.Diagnosis) diagnosis.Outcome {
	for _, v := range d.VIPs {
		for _, n := range d.Nodes.Each() {
			if interfaceFor(n, v.Addr) == "" {
				return diagnosis.Missing("cannot determine the interface for "+v.Addr.String()+" on "+n.Name, n.Name)
			}
		}
	}
	return diagnosis.Met
}

// interfaceFor returns the interface that has the VIP or is in its subnet, or "" if there is none.
func interfaceFor(n *cluster.Node, addr netip.Addr) string {
	held, _ := n.Holds(addr)
	_, inSubnet := analysis.SegmentOf(n, addr)
	return cmp.Or(held, inSubnet)
}

// checkConfiguration checks that every node has each VIP configured, is in its election, and is on its network.
func checkConfiguration(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if len(d.VIPs) == 0 {
		checkMissingVIP(d, found)
	}
	for i := range d.VIPs {
		v := &d.VIPs[i]
		if d.Nodes.IsExternallyManaged(v) {
			continue
		}
		isNodeAddress := checkNodeAddress(d, found, v)
		usualSubnet := mostCommonSubnet(d, v.Addr)
		for _, n := range d.Nodes.Each() {
			if !n.VIPs.Known() || slices.Contains(n.VIPs.Value, v.Addr) {
				checkCandidate(d, found, n, v.Addr)
			} else if !isNodeAddress {
				reportNotConfigured(d, found, n, v.Addr)
			}
			checkNetwork(d, found, n, v.Addr, usualSubnet)
		}
	}
}

// checkMissingVIP reports a cluster without a VIP, unless something else makes its endpoint highly available.
func checkMissingVIP(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	hasLoadBalancer := d.Snapshot.EndpointServer.Known()
	hasRoundRobinDNS := len(ResolvedClusterEndpoint(d).Addresses) > 1
	if configuredVIPs.Required().Evaluate(d).Status != diagnosis.Pass || hasLoadBalancer || hasRoundRobinDNS {
		return
	}
	if endpoint := analysis.AddrFromURL(d.Nodes.ClientEndpoints.ClusterEndpoint()); d.Nodes.ClientEndpoints.IsAnycast(endpoint) {
		found.Add(&routedEndpoint).With("endpoint", endpoint)
		return
	}
	s := found.Add(&noVIP)
	hasNoOtherMember := len(d.Etcd.Members) == 1 || d.Nodes.Any(d.Nodes.LacksData)
	if len(d.Snapshot.Nodes) == 1 && hasNoOtherMember && len(d.Etcd.MissingAfterRestore()) == 0 {
		s.Severity, s.Impact, s.Fix = diagnosis.Note, "A VIP helps only if there are other control plane nodes to take it over.", nil
		return
	}
	if isDegraded(d, found) {
		s.Fix = addVIPLater
		for _, earlier := range found.Symptoms { // without a working etcd, the missing VIP is no separate problem yet
			s.Needs |= earlier.Breaks & (diagnosis.EtcdData | diagnosis.EtcdQuorum)
		}
		return
	}
	if endpoint, holder := findFloatingEndpoint(d); holder != "" {
		s.With("endpoint", endpoint).With("holder", holder)
		s.Evidence = "The cluster endpoint {endpoint} is an additional address of {holder}, which a program such as kube-vip may manage."
		s.Impact = "vipctl cannot verify that the endpoint survives a node failure."
		s.Fix = []string{"Do not add {endpoint} as a VIP while a node has that address. See " + diagnosis.VIPGuide + "#move-from-kube-vip"}
		return
	}
	first := d.Nodes.Each()[0]
	isPrimary := func(a cluster.Address) bool { return a.Prefix.Addr() == first.Addr && !a.Prefix.IsSingleIP() }
	if i := slices.IndexFunc(first.Addresses.Value, isPrimary); i >= 0 && !analysis.IsInCloud(first) {
		s.With("subnet", first.Addresses.Value[i].Prefix.Masked()).Steps = d.AddVIPSteps(netip.Addr{}, d.Nodes.Each())
		return
	}
	s.Fix = []string{"If the nodes share a layer 2 network, add a VIP. Otherwise, use a load balancer or your provider's floating IP. See " + diagnosis.VIPGuide}
}

// findFloatingEndpoint returns the address of the cluster endpoint, and a node that has it as an additional host address in its
// subnet, as kube-vip assigns it.
func findFloatingEndpoint(d *diagnosis.Diagnosis) (endpoint netip.Addr, holder string) {
	for _, n := range d.Nodes.Each() {
		for _, a := range n.Addresses.Value {
			addr := a.Prefix.Addr()
			subnet, _ := analysis.SegmentOf(n, addr)
			isAdditional := a.Prefix.IsSingleIP() && addr != n.Addr && subnet.IsValid()
			if isAdditional && isClusterEndpoint(d, addr) {
				return addr, n.Name
			}
		}
	}
	return netip.Addr{}, ""
}

// checkNetwork checks the subnet and the interface of a node that owns the VIP or may acquire it.
func checkNetwork(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, addr netip.Addr, usualSubnet netip.Prefix) {
	if n.Addresses.Known() && !analysis.IsInCloud(n) {
		checkSubnet(d, found, n, addr, usualSubnet)
	}
	link := interfaceFor(n, addr)
	for _, l := range n.Links.Value {
		if l.Name == link && !analysis.IsUp(l) {
			s := found.Add(&linkDown, n.Name).On(addr).With("link", l.Name).With("state", l.State)
			if len(n.Advertise.Value) > 0 && interfaceFor(n, n.Advertise.Value[0]) == link { // etcd uses the interface too
				s.Impair(diagnosis.Network, n.Name)
			}
		}
	}
	if links := analysis.InterfacesReplyingToARP(n, d.Snapshot.VIP(addr)); len(links) > 1 {
		found.Add(&multipleLinksReply, n.Name).On(addr).With("links", links)
	}
}

func checkSubnet(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, addr netip.Addr, usual netip.Prefix) {
	subnet, subnetLink := analysis.SegmentOf(n, addr)
	if !subnet.IsValid() || subnet != usual {
		s := found.Add(&notInSubnet, n.Name).On(addr).With("subnet", "the subnet of "+addr.String())
		switch member := d.Etcd.MemberOn(n); {
		case subnet.IsValid():
			s.With("subnet", usual.String()+" with the same prefix length as the other nodes")
		case addr.Is6(): // the prefix may come from a router advertisement alone
			s.Severity, s.Breaks = diagnosis.Warn, 0
		// The etcd peer address shows that the node was in the subnet before its address changed.
		case !usual.IsValid(), member != nil && usual.Contains(analysis.UnassignedPeerAddress(d.Snapshot, member, n)):
			s.Needs = diagnosis.PeerAddress
		}
		return
	}
	if n.VIPs.Known() && !slices.Contains(n.VIPs.Value, addr) { // any election of the node is for another VIP
		return
	}
	links := vipLinksOf(n, addr)
	isInSubnet := func(link string) bool { return analysis.HasAddressInSubnet(n, link, subnet, addr) }
	if len(links) > 0 && !analysis.CampaignsOnlyForOtherVIPs(n, addr) && !slices.ContainsFunc(links, isInSubnet) {
		found.Add(&onWrongLink, n.Name).On(addr).With("links", links).With("subnet", subnet).With("subnetLink", subnetLink)
	}
}

// vipLinksOf returns the interface that carries the VIP on its owner. For any other node, it returns
// all interfaces on which the node is in a VIP election.
func vipLinksOf(n *cluster.Node, addr netip.Addr) []string {
	if link, isOwner := n.Holds(addr); isOwner {
		return []string{link}
	}
	return n.Campaigns.Value
}

// mostCommonSubnet returns the subnet of the VIP that most nodes have, or the zero value if no node has one.
func mostCommonSubnet(d *diagnosis.Diagnosis, addr netip.Addr) netip.Prefix {
	var common netip.Prefix
	counts := map[netip.Prefix]int{}
	for _, n := range d.Nodes.Each() {
		subnet, _ := analysis.SegmentOf(n, addr)
		if !subnet.IsValid() {
			continue
		}
		counts[subnet]++
		if counts[subnet] > counts[common] {
			common = subnet
		}
	}
	return common
}
