package rules

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// usualBits is the prefix length that is assumed for an IPv4 address whose subnet is unknown.
const usualBits = 24

// tailscaleSubnet contains the addresses that Tailscale assigns to an interface that no configuration lists.
var tailscaleSubnet = netip.MustParsePrefix("100.64.0.0/10")

// nodeNetwork combines the network settings of all files that may apply to a node.
type nodeNetwork struct {
	addresses          []model.Address
	kubeletSubnets     *tree.Node
	dhcpLinks          []*model.Link // one entry for each interface
	isLocated          bool          // a VIP or a private primary address indicates the network of the node
	isDHCPLocated      bool          // a DHCP link also has a VIP or a static address
	hasStaticUplink    bool          // otherwise, the main NIC may use default DHCP
	hasExternalAddress bool          // the platform or a kernel argument may assign an address
	hasUnknownAddress  bool          // a variable or an omitted block may assign an address
}

func combineNetworks(c *model.Cluster, machines ...*model.Machine) (n nodeNetwork) {
	for _, m := range machines {
		n.addresses = append(n.addresses, m.KnownAddresses()...)
		n.kubeletSubnets = n.kubeletSubnets.Or(m.KubeletSubnets)
		n.isLocated = n.isLocated || len(m.VIPs) > 0 || slices.ContainsFunc(m.PrimaryAddresses(), isPrivate)
		mayHaveUnmergedLayer := m.IsLayered || (c.HasUnreadableFile && !m.Complete)
		hasOnlyListedLinks := m.DefaultDHCPOffAt != nil && hasAddressedExternalLink(m) && !mayHaveUnmergedLayer
		n.hasStaticUplink = n.hasStaticUplink || hasOnlyListedLinks || model.HaveCommonAddress(m.StaticAddresses(), m.PrimaryAddresses())
		n.hasExternalAddress = n.hasExternalAddress || m.HasExternalAddress
		n.hasUnknownAddress = n.hasUnknownAddress || m.FindLinkWithUnknownAddress() != nil || m.HasOmittedBlocks
		n.addDHCPLinks(m)
	}
	return n
}

func (n *nodeNetwork) addDHCPLinks(m *model.Machine) {
	inOtherFiles := model.LimitCandidates(n.dhcpLinks)
	for _, l := range m.Links {
		if l.DHCP && (l.Addresses != nil || l.HasVIP) {
			n.isDHCPLocated = true
		}
		if l.DHCP && !slices.ContainsFunc(inOtherFiles, l.MayBeSameInterface) {
			n.dhcpLinks = append(n.dhcpLinks, l)
		}
	}
}

// checkAllowedSubnets reports subnet lists for etcd or the kubelet that match no node address or match only
// the VIP. Talos never lets these services use the VIP.
func checkAllowedSubnets(c *model.Cluster, report reportFunc) {
	allNodes := combineNetworks(c, c.Machines...)
	if slices.ContainsFunc(c.Machines, func(m *model.Machine) bool { return !m.IsSharedPatch() && len(m.StaticAddresses()) == 0 }) {
		allNodes.hasStaticUplink = false
	}
	for _, m := range c.Machines {
		network := allNodes
		if m.GeneratesConfig {
			network = combineNetworks(c, m)
		} else if !m.IsSharedPatch() {
			network = combineNetworks(c, c.Peers[m]...)
		}
		network.checkSubnetList(c, m, "etcd", m.EtcdSubnets, withEtcdRestartCaution(m, report))
		network.checkSubnetList(c, m, "the kubelet", m.KubeletSubnets, report)
	}
}

// checkSubnetList checks the subnets of one component. A mismatch is an error only if all node addresses are known.
func (n *nodeNetwork) checkSubnetList(c *model.Cluster, m *model.Machine, component string, list *tree.Node, report reportFunc) {
	advice := "List the subnet of the nodes."
	var exclusions []string
	if list == m.EtcdSubnets && len(c.VIPs) > 0 {
		exclusions = vipExclusions(c)
		advice = "List the subnet of the nodes, and then " + text.List(exclusions) + "."
	}
	subnets := parseSubnets(list)
	matchesOther := func(subnet netip.Prefix) bool { return !subnet.IsSingleIP() || !slices.Contains(c.VIPs, subnet.Addr()) }
	fix := advice
	if i := slices.IndexFunc(n.addresses, func(a model.Address) bool { return !a.IsSingleIP() }); i >= 0 {
		fix = "- " + strings.Join(slices.Insert(exclusions, 0, n.addresses[i].Masked().String()), "\n- ")
	}
	switch {
	case subnets == nil:
	case !slices.ContainsFunc(subnets, matchesOther):
		report(list, finding.Error, fix, "these subnets match only the VIP, but %s cannot use the VIP as its address", component)
	case n.hasUnknownAddress || slices.ContainsFunc(subnets, n.hasAddressIn):
	case n.isStatic() && !m.HasUnreadParts && !slices.ContainsFunc(subnets, mayBeAutoconfigured):
		for _, l := range m.Links {
			report = redirectIfAddressMisplaced(m, l, subnets[0].Addr(), report)
		}
		report(list, finding.Error, fix, "%s has no address in these subnets, so %s will not start", m.Name, component)
	case n.isStatic() || n.contradicts(c, subnets):
		report(list, finding.Warning, advice,
			"no known node address is in %s, so %s may not start (ignore this if the node gets such an address at runtime)", subnets[0], component)
	case list == m.EtcdSubnets:
		n.checkSubnetsAgree(c, m, report)
	}
}

// vipExclusions returns a quoted list entry for each VIP. Since Talos 1.15, etcd also listens on its subnets, so it may restart
// whenever its node acquires a VIP that they include.
func vipExclusions(c *model.Cluster) (entries []string) {
	for _, vip := range c.VIPs {
		entries = append(entries, strconv.Quote("!"+netip.PrefixFrom(vip, vip.BitLen()).String()))
	}
	return entries
}

// isStatic reports whether the files list all IPv4 addresses of the node.
func (n *nodeNetwork) isStatic() bool {
	return n.hasStaticUplink && n.dhcpLinks == nil && !n.hasExternalAddress
}

func (n *nodeNetwork) hasAddressIn(subnet netip.Prefix) bool {
	return slices.ContainsFunc(n.addresses, func(a model.Address) bool { return subnet.Contains(a.Addr()) })
}

// contradicts reports whether a VIP or a known address places a DHCP node in another network than the subnets.
func (n *nodeNetwork) contradicts(c *model.Cluster, subnets []netip.Prefix) bool {
	// DHCP on a second interface can assign an address in any subnet.
	hasSecondNetwork := len(n.dhcpLinks) > 1 || (n.hasStaticUplink && len(n.dhcpLinks) == 1 && !n.isDHCPLocated)
	if hasSecondNetwork || slices.ContainsFunc(subnets, isNotPrivateIPv4) {
		return false
	}
	for _, vip := range c.VIPs {
		if slices.ContainsFunc(subnets, netip.PrefixFrom(vip, usualBits).Overlaps) {
			return false
		}
	}
	return n.isLocated || (n.dhcpLinks == nil && slices.ContainsFunc(n.addresses, isPrivate))
}

// isPrivate reports whether an address is private. A public address may belong to a NAT gateway instead of the node.
func isPrivate(a model.Address) bool { return a.Addr().IsPrivate() }

// checkSubnetsAgree reports etcd and kubelet subnets that exclude each other on a node with a single DHCP address.
func (n *nodeNetwork) checkSubnetsAgree(c *model.Cluster, m *model.Machine, report reportFunc) {
	etcd, kubelet := parseSubnets(m.EtcdSubnets), parseSubnets(m.KubeletSubnets.Or(n.kubeletSubnets))
	if kubelet == nil || len(n.dhcpLinks) > 1 || slices.ContainsFunc(etcd, isNotPrivateIPv4) {
		return
	}
	if n.contradicts(c, kubelet) { // the kubelet's list gets the finding
		return
	}
	for _, subnet := range kubelet {
		if isNotPrivateIPv4(subnet) || n.hasAddressIn(subnet) || slices.ContainsFunc(etcd, subnet.Overlaps) {
			return
		}
	}
	report(m.EtcdSubnets, finding.Warning, "List the subnet of the nodes in both settings.",
		"etcd must use an address in %s, but the kubelet must use an address in %s (ignore this if the nodes are in both subnets)", etcd[0], kubelet[0])
}

// mayBeAutoconfigured reports whether a node without DHCP can get an address in the subnet.
func mayBeAutoconfigured(subnet netip.Prefix) bool {
	return subnet.Addr().Is6() || subnet.Overlaps(tailscaleSubnet)
}

func isNotPrivateIPv4(subnet netip.Prefix) bool {
	return !subnet.Addr().Is4() || !subnet.Addr().IsPrivate()
}

// parseSubnets returns the subnets that a list allows, or nil if an entry is unknown or the list is too long to compare.
func parseSubnets(list *tree.Node) (subnets []netip.Prefix) {
	for _, at := range list.AsList() {
		if at.Text() == "" || strings.HasPrefix(at.Text(), "!") {
			continue
		}
		subnet := model.ParseSubnet(at.Text())
		if !subnet.IsValid() || len(subnets) == model.MaxCandidates {
			return nil
		}
		subnets = append(subnets, subnet)
	}
	return subnets
}
