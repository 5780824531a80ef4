package lab

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// The lab's subnets. In each subnet, the workstation is .1, the control plane nodes start at .2, and the
// workers follow. The default VIP is .50. A node's BMC is on the main segment, at the node's host number plus
// 100.
//
// Hosts have IPv6 addresses only if a VIP is IPv6. An IPv6 address uses the same digits as the IPv4 address:
// 10.5.0.10 corresponds to fd10:5::10.
var (
	Network     = netip.MustParsePrefix("10.5.0.0/24")
	NetworkIPv6 = netip.MustParsePrefix("fd10:5::/64")
	// The second subnet, if Spec.Subnets is 2.
	SecondNetwork     = netip.MustParsePrefix("10.5.1.0/24")
	SecondNetworkIPv6 = netip.MustParsePrefix("fd10:5:0:1::/64")
	// The subnets of the VLAN, which do not depend on the VLAN ID.
	VLANNetwork     = netip.MustParsePrefix("10.6.0.0/24")
	VLANNetworkIPv6 = netip.MustParsePrefix("fd10:6::/64")

	DefaultVIP = netip.MustParseAddr("10.5.0.50")
)

const (
	workstationHost = 1
	firstNodeHost   = 2
	firstBMCHost    = 102
	secondNICOffset = 200 // offset from the node's host number
)

// Names of a node's primary and secondary interfaces.
const (
	nodeLink   = "eth0"
	secondLink = "eth1"
)

// segment is an Ethernet segment with its subnets.
type segment struct {
	Name       string
	IPv4, IPv6 netip.Prefix
	VLAN       uint16 // 0 if the segment is not a VLAN
}

func (s segment) contains(a netip.Addr) bool { return s.IPv4.Contains(a) || s.IPv6.Contains(a) }

// link is a host's network interface and the segment that the interface is attached to.
type link struct {
	node.Link
	MAC     net.HardwareAddr
	Segment int // index in Spec.segments
}

// nodeLayout holds a node's name, role, addresses and interfaces.
type nodeLayout struct {
	IsSpare bool // the node starts without a machine configuration
	Name    string
	Worker  bool
	Addr    netip.Addr
	BMC     netip.Addr
	Links   []link // primary interface first
}

// hasLink reports whether the node has an interface with the given name or alternative name. An empty name
// represents a deviceSelector, which always matches.
func (p nodeLayout) hasLink(linkName string, release node.Release) bool {
	var links []node.Link
	for _, l := range p.Links {
		links = append(links, l.Link)
	}
	linkName = release.ResolveLinkName(linkName, links)
	return linkName == "" || linkName == "lo" || slices.ContainsFunc(p.Links, func(l link) bool { return l.Name == linkName })
}

// segmentIndexes returns the segments that the node is attached to, as indexes into Spec.segments.
func (p nodeLayout) segmentIndexes() []int {
	var all []int
	for _, l := range p.Links {
		if !slices.Contains(all, l.Segment) {
			all = append(all, l.Segment)
		}
	}
	return all
}

// segments returns the lab's segments, starting with the main segment.
func (s Spec) segments() []segment {
	all := []segment{{Name: "main", IPv4: Network, IPv6: NetworkIPv6}}
	if s.Subnets == 2 {
		all = append(all, segment{Name: "second", IPv4: SecondNetwork, IPv6: SecondNetworkIPv6})
	}
	if s.VLAN > 0 {
		all = append(all, segment{Name: fmt.Sprintf("vlan-%d", s.VLAN), IPv4: VLANNetwork, IPv6: VLANNetworkIPv6, VLAN: s.VLAN})
	}
	return all
}

// segmentIndex returns the index of the segment that contains addr, or 0 if no segment does.
func (s Spec) segmentIndex(addr netip.Addr) int {
	return max(0, slices.IndexFunc(s.segments(), func(seg segment) bool { return seg.contains(addr) }))
}

// hasIPv6 reports whether the hosts have IPv6 addresses.
func (s Spec) hasIPv6() bool { return slices.ContainsFunc(s.VIPs, netip.Addr.Is6) }

// nodeLayouts returns the layouts of all nodes in numerical order, control plane nodes first.
func (s Spec) nodeLayouts() []nodeLayout {
	var all []nodeLayout
	controlPlanes := s.ControlPlanes + s.SpareNodes
	for i := range controlPlanes + s.Workers {
		home, n := 0, firstNodeHost+i
		p := nodeLayout{Name: fmt.Sprintf("cp-%d", i+1), BMC: hostAddr(Network, firstBMCHost+i)}
		p.IsSpare = s.ControlPlanes <= i && i < controlPlanes
		if i >= controlPlanes {
			p.Name, p.Worker = fmt.Sprintf("worker-%d", i-controlPlanes+1), true
		}
		// Put the minority of the control plane on the second segment, so that the main segment has quorum.
		if s.Subnets == 2 && !p.Worker && i >= s.ControlPlanes-s.ControlPlanes/2 {
			home = 1
		}
		p.Links = s.nodeLinks(n, home)
		p.Addr = p.Links[0].Addrs[0].Addr()
		all = append(all, p)
	}
	return all
}

// nodeLinks returns the interfaces of the node with host number n. The primary interface is on the segment
// with index home.
func (s Spec) nodeLinks(n, home int) []link {
	segments := s.segments()
	all := []link{s.newLink(n, home, segments[home])}
	if s.NetworkCards == 2 {
		second := s.newLink(n+secondNICOffset, home, segments[home])
		second.Name = secondLink
		all = append(all, second)
	}
	for i := range all {
		all[i].AltNames = []string{fmt.Sprintf("enx%x", []byte(all[i].MAC))} // the name under udev's "mac" naming policy
	}
	for i, seg := range segments {
		if seg.VLAN > 0 {
			all = append(all, s.newLink(n, i, seg))
		}
	}
	return all
}

func (s Spec) newLink(n, i int, seg segment) link {
	l := link{Segment: i, MAC: s.mac(n), Name: nodeLink, VLAN: seg.VLAN}
	if seg.VLAN > 0 {
		l.Name = fmt.Sprintf("%s.%d", nodeLink, seg.VLAN)
	}
	l.Addrs = append(l.Addrs, netip.PrefixFrom(hostAddr(seg.IPv4, n), seg.IPv4.Bits()))
	if s.hasIPv6() {
		l.Addrs = append(l.Addrs, netip.PrefixFrom(hostAddr(seg.IPv6, n), seg.IPv6.Bits()))
	}
	return l
}

// workstationLinks returns the interfaces of the workstation, which is attached to every segment.
func (s Spec) workstationLinks() []link {
	var all []link
	for i, seg := range s.segments() {
		l := s.newLink(workstationHost, i, seg)
		if seg.VLAN == 0 {
			l.Name = fmt.Sprintf("eth%d", i)
		}
		all = append(all, l)
	}
	return all
}

// gateways returns a node's default gateways. The workstation is the gateway if the lab has two subnets.
// Otherwise, there is no gateway.
func (s Spec) gateways(p nodeLayout) []netip.Addr {
	if s.Subnets != 2 {
		return nil
	}
	var all []netip.Addr
	for _, a := range s.workstationLinks()[p.Links[0].Segment].Addrs {
		all = append(all, a.Addr())
	}
	return all
}

// initialVIPs returns the VIPs with which the lab starts.
func (s Spec) initialVIPs() []netip.Addr {
	if s.NoVIP {
		return nil
	}
	return s.VIPs
}

// endpointHost returns the host of the cluster endpoint with which the lab starts.
func (s Spec) endpointHost() string {
	if s.NoVIP {
		return cmp.Or(s.Endpoint, s.nodeLayouts()[0].Addr.String())
	}
	return cmp.Or(s.Endpoint, s.VIPs[0].String())
}

// configuredVIPs returns the VIPs that are configured on the node, with their interfaces.
func (s Spec) configuredVIPs(p nodeLayout) []node.VIP {
	hasVIPs := !p.Worker
	if len(s.VIPNodes) > 0 {
		hasVIPs = slices.Contains(s.VIPNodes, p.Name)
	}
	if !hasVIPs || s.NoVIP {
		return nil
	}
	var all []node.VIP
	for _, vip := range s.VIPs {
		all = append(all, node.VIP{Addr: vip, Link: s.vipLink(p, vip)})
	}
	return all
}

// vipLink returns the interface on which the node configures the VIP. Spec.VIPLinks takes precedence,
// followed by the VLAN whose subnet contains the VIP, and then the primary interface. The result is empty if
// a deviceSelector matches both NICs.
func (s Spec) vipLink(p nodeLayout, vip netip.Addr) string {
	for _, key := range []string{p.Name, ""} {
		if name := s.VIPLinks[key]; name != "" {
			return name
		}
	}
	segments := s.segments()
	for _, l := range p.Links {
		if l.VLAN > 0 && segments[l.Segment].contains(vip) {
			return l.Name
		}
	}
	if s.NetworkCards == 2 && s.configStyle() == node.StyleLegacy {
		return ""
	}
	return nodeLink
}

// eligibleNodes returns the nodes that can win the VIP election: the control plane nodes that have the VIP
// configured on an existing interface.
func (s Spec) eligibleNodes(vip netip.Addr) (names []string) {
	release, _ := node.ParseRelease(s.TalosVersion)
	for _, p := range s.nodeLayouts() {
		if !p.Worker && !p.IsSpare && slices.ContainsFunc(s.configuredVIPs(p), func(v node.VIP) bool { return v.Addr == vip && p.hasLink(v.Link, release) }) {
			names = append(names, p.Name)
		}
	}
	return names
}

// describeVIPProblem explains why no node can own the VIP, or why the VIP can be unreachable. It returns ""
// if there is no such problem.
func (s Spec) describeVIPProblem(vip netip.Addr) string {
	segments := s.segments()
	at := slices.IndexFunc(segments, func(seg segment) bool { return seg.contains(vip) })
	able := s.eligibleNodes(vip)
	var elsewhere []string
	for _, p := range s.nodeLayouts() {
		if slices.Contains(able, p.Name) && !slices.ContainsFunc(p.Links, func(l link) bool { return l.Segment == at }) {
			elsewhere = append(elsewhere, p.Name)
		}
	}
	switch {
	case len(able) == 0:
		return "no control plane node has this VIP configured on an existing interface"
	case at < 0:
		return "this VIP is outside the lab's subnets and is reachable only from the node that owns it"
	case len(elsewhere) > 0:
		return "this VIP is unreachable while a node on another network segment owns it: " + strings.Join(elsewhere, ", ")
	}
	return ""
}

// hostAddr returns the address with host number n in the network. IPv6 addresses keep the decimal digits, so
// 10 becomes ::10 rather than ::a.
func hostAddr(network netip.Prefix, n int) netip.Addr {
	b := network.Addr().AsSlice()
	if network.Addr().Is6() {
		digits, _ := strconv.ParseUint(strconv.Itoa(n), 16, 16) // n has three digits at most
		b[14], n = byte(digits>>8), int(digits&0xff)
	}
	b[len(b)-1] = byte(n)
	addr, _ := netip.AddrFromSlice(b)
	return addr
}

// mac returns a deterministic, locally administered unicast MAC address for a host number. In IEEE 802, such
// an address has bit 1 of the first byte set and bit 0 clear.
func (s Spec) mac(host int) net.HardwareAddr {
	return net.HardwareAddr{0x02, byte(s.Seed >> 24), byte(s.Seed >> 16), byte(s.Seed >> 8), byte(s.Seed), byte(host)}
}

// nodeAddresses returns the primary addresses of the control plane nodes and the workers.
func (s Spec) nodeAddresses() (controlPlanes, workers []string) {
	for _, p := range s.nodeLayouts() {
		if p.Worker {
			workers = append(workers, p.Addr.String())
		} else {
			controlPlanes = append(controlPlanes, p.Addr.String())
		}
	}
	return controlPlanes, workers
}
