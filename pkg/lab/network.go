package lab

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/pkg/lab/node"
)

// The lab's subnets. In each the workstation is .1, the control planes start at .2,
// and the workers follow; the default VIP is .50. A node's BMC is 100 above it, always
// on the main segment. IPv6 addresses have the same digits: 10.5.0.10 is fd10:5::10.
// Hosts have them only if a VIP is IPv6.
var (
	Network     = netip.MustParsePrefix("10.5.0.0/24")
	NetworkIPv6 = netip.MustParsePrefix("fd10:5::/64")
	// The second subnet, if Spec.Subnets is 2.
	SecondNetwork     = netip.MustParsePrefix("10.5.1.0/24")
	SecondNetworkIPv6 = netip.MustParsePrefix("fd10:5:0:1::/64")
	// The VLAN, whatever its ID.
	VLANNetwork     = netip.MustParsePrefix("10.6.0.0/24")
	VLANNetworkIPv6 = netip.MustParsePrefix("fd10:6::/64")

	DefaultVIP = netip.MustParseAddr("10.5.0.50")
)

const (
	workstationHost = 1
	firstNodeHost   = 2
	firstBMCHost    = 102
	secondCardHost  = 200 // above the node's own
)

// The names of a node's main link and of its second network card, in the node.
const (
	nodeLink   = "eth0"
	secondLink = "eth1"
)

// segment is an Ethernet segment with its subnets.
type segment struct {
	Name       string
	IPv4, IPv6 netip.Prefix
	VLAN       uint16 // 0: none
}

func (s segment) contains(a netip.Addr) bool { return s.IPv4.Contains(a) || s.IPv6.Contains(a) }

// link is a link to a segment.
type link struct {
	node.Link
	MAC     net.HardwareAddr
	Segment int // index in Spec.segments
}

// place is a node's name and its addresses.
type place struct {
	Name   string
	Worker bool
	Addr   netip.Addr
	BMC    netip.Addr
	Links  []link // the main one first
}

// has reports whether the node has a link with that name or alternative name. It has one that a deviceSelector matches.
func (p place) has(linkName string, release node.Release) bool {
	var links []node.Link
	for _, l := range p.Links {
		links = append(links, l.Link)
	}
	linkName = release.LinkNamed(linkName, links)
	return linkName == "" || linkName == "lo" || slices.ContainsFunc(p.Links, func(l link) bool { return l.Name == linkName })
}

// segments returns the segments that the node has a link to, as indexes in Spec.segments.
func (p place) segments() []int {
	var all []int
	for _, l := range p.Links {
		if !slices.Contains(all, l.Segment) {
			all = append(all, l.Segment)
		}
	}
	return all
}

// segments returns the lab's segments, the main one first.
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

// segmentOf returns the index of the segment that the address belongs to, or 0.
func (s Spec) segmentOf(addr netip.Addr) int {
	return max(0, slices.IndexFunc(s.segments(), func(seg segment) bool { return seg.contains(addr) }))
}

// hasIPv6 reports whether the hosts have IPv6 addresses.
func (s Spec) hasIPv6() bool { return slices.ContainsFunc(s.VIPs, netip.Addr.Is6) }

// places returns all nodes, in the order of their numbers, control planes first.
func (s Spec) places() []place {
	var all []place
	for i := range s.ControlPlanes + s.Workers {
		home, n := 0, firstNodeHost+i
		p := place{Name: fmt.Sprintf("cp-%d", i+1), BMC: host(Network, firstBMCHost+i)}
		if i >= s.ControlPlanes {
			p.Name, p.Worker = fmt.Sprintf("worker-%d", i-s.ControlPlanes+1), true
		}
		// The smaller half is on the second segment, so the first has the quorum.
		if s.Subnets == 2 && !p.Worker && i >= s.ControlPlanes-s.ControlPlanes/2 {
			home = 1
		}
		p.Links = s.links(n, home)
		p.Addr = p.Links[0].Addrs[0].Addr()
		all = append(all, p)
	}
	return all
}

// links returns the links of a node whose main one is on the segment home.
func (s Spec) links(n, home int) []link {
	segments := s.segments()
	all := []link{s.link(n, home, segments[home])}
	if s.NetworkCards == 2 {
		second := s.link(n+secondCardHost, home, segments[home])
		second.Name = secondLink
		all = append(all, second)
	}
	for i := range all {
		all[i].AltNames = []string{fmt.Sprintf("enx%x", []byte(all[i].MAC))} // as udev's policy "mac" names it
	}
	for i, seg := range segments {
		if seg.VLAN > 0 {
			all = append(all, s.link(n, i, seg))
		}
	}
	return all
}

func (s Spec) link(n, i int, seg segment) link {
	l := link{Segment: i, MAC: s.mac(n), Link: node.Link{Name: nodeLink, VLAN: seg.VLAN}}
	if seg.VLAN > 0 {
		l.Name = fmt.Sprintf("%s.%d", nodeLink, seg.VLAN)
	}
	l.Addrs = append(l.Addrs, netip.PrefixFrom(host(seg.IPv4, n), seg.IPv4.Bits()))
	if s.hasIPv6() {
		l.Addrs = append(l.Addrs, netip.PrefixFrom(host(seg.IPv6, n), seg.IPv6.Bits()))
	}
	return l
}

// workstation returns the links of the workstation, which is on every segment.
func (s Spec) workstation() []link {
	var all []link
	for i, seg := range s.segments() {
		l := s.link(workstationHost, i, seg)
		if seg.VLAN == 0 {
			l.Name = fmt.Sprintf("eth%d", i)
		}
		all = append(all, l)
	}
	return all
}

// gateways returns the default gateways of a node: the workstation if there is a second subnet, otherwise none.
func (s Spec) gateways(p place) []netip.Addr {
	if s.Subnets != 2 {
		return nil
	}
	var all []netip.Addr
	for _, a := range s.workstation()[p.Links[0].Segment].Addrs {
		all = append(all, a.Addr())
	}
	return all
}

// vipsOf returns the VIPs that are configured on the node, with their links.
func (s Spec) vipsOf(p place) []node.VIP {
	if p.Worker && len(s.VIPNodes) == 0 || len(s.VIPNodes) > 0 && !slices.Contains(s.VIPNodes, p.Name) {
		return nil
	}
	var all []node.VIP
	for _, vip := range s.VIPs {
		all = append(all, node.VIP{Addr: vip, Link: s.vipLink(p, vip)})
	}
	return all
}

// vipLink returns the link that the node's configuration names for the VIP: the one in Spec.VIPLinks, otherwise
// the VLAN or the main one. It returns "" if a deviceSelector matches both network cards.
func (s Spec) vipLink(p place, vip netip.Addr) string {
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

// eligible returns the nodes that can win the VIP: control planes that have it configured on an existing link.
func (s Spec) eligible(vip netip.Addr) (names []string) {
	release, _ := node.ParseRelease(s.TalosVersion)
	for _, p := range s.places() {
		if !p.Worker && slices.ContainsFunc(s.vipsOf(p), func(v node.VIP) bool { return v.Addr == vip && p.has(v.Link, release) }) {
			names = append(names, p.Name)
		}
	}
	return names
}

// vipNote returns why no node can hold the VIP, or why some cannot reach it. It returns "" if neither is the
// case.
func (s Spec) vipNote(vip netip.Addr) string {
	segments := s.segments()
	at := slices.IndexFunc(segments, func(seg segment) bool { return seg.contains(vip) })
	able := s.eligible(vip)
	var elsewhere []string
	for _, p := range s.places() {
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

// host returns the address in the network with the host part n. For IPv6 it has the same decimal digits: 10 is
// ::10, not ::a.
func host(network netip.Prefix, n int) netip.Addr {
	b := network.Addr().AsSlice()
	if network.Addr().Is6() {
		digits, _ := strconv.ParseUint(strconv.Itoa(n), 16, 16) // n has three digits at most
		b[14], n = byte(digits>>8), int(digits&0xff)
	}
	b[len(b)-1] = byte(n)
	addr, _ := netip.AddrFromSlice(b)
	return addr
}

// mac returns a locally administered unicast address (IEEE 802: second bit of the first byte set, first bit
// clear), the same at every start.
func (s Spec) mac(host int) net.HardwareAddr {
	return net.HardwareAddr{0x02, byte(s.Seed >> 24), byte(s.Seed >> 16), byte(s.Seed >> 8), byte(s.Seed), byte(host)}
}

// addresses returns the nodes' own addresses.
func (s Spec) addresses() (controlPlanes, workers []string) {
	for _, p := range s.places() {
		if p.Worker {
			workers = append(workers, p.Addr.String())
		} else {
			controlPlanes = append(controlPlanes, p.Addr.String())
		}
	}
	return controlPlanes, workers
}
