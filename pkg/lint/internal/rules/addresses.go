package rules

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// checkVIPAddress reports a VIP that is not a valid IP address or cannot be assigned to a host.
func checkVIPAddress(_ *model.Machine, v *model.VIP, report reportFunc) {
	subnet := v.Link.SubnetContaining(v.Addr)
	prefix, _ := netip.ParsePrefix(v.Text)
	switch {
	case tree.ContainsPlaceholder(v.Text):
	case v.Text == "" && v.InInterface:
		report(v.At, finding.Error, "Set ip to the address of the VIP.", "the VIP has no address")
	case v.Text == "":
		report(v.At, finding.Error, "Set name to the address of the VIP.", "the VIP has no address")
	case prefix.IsValid():
		report(v.At, finding.Error, prefix.Addr().String(), "VIP %q must not have a prefix length", v.Text)
	case !v.Addr.IsValid():
		report(v.At, finding.Error, "", "VIP %q is not a valid IP address", v.Text)
	case !v.Addr.IsGlobalUnicast():
		report(v.At, finding.Error, "", "VIP %s is not a routable unicast address", v.Addr)
	case !isReservedIn(subnet, v.Addr):
	case v.Addr == subnet.Addr():
		report(v.At, finding.Error, "", "VIP %s is the network address of %s", v.Addr, subnet)
	default:
		report(v.At, finding.Error, "", "VIP %s is the broadcast address of %s", v.Addr, subnet)
	}
}

// isOnPlausibleLink reports whether the VIP is, or may be, in a subnet of its link. A VIP that a cloud
// provider moves needs no matching subnet.
func isOnPlausibleLink(v *model.VIP) bool {
	return v.Link.HasSubnetFor(v.Addr) || v.Cloud || v.Link.HasUnknownSubnets() || !v.Addr.IsValid()
}

// findOtherLinkInSubnet returns another link whose subnet contains the VIP, or nil.
func findOtherLinkInSubnet(m *model.Machine, v *model.VIP) *model.Link {
	return model.Find(m.Links, func(l *model.Link) bool { return l != v.Link && l.HasSubnetFor(v.Addr) })
}

func checkVIPLink(m *model.Machine, v *model.VIP, report reportFunc) {
	if other := findOtherLinkInSubnet(m, v); other != nil && !isOnPlausibleLink(v) {
		reportWrongLink(v, other, report)
	}
}

// reportWrongLink reports that the VIP belongs on another link, whose subnet contains the VIP.
func reportWrongLink(v *model.VIP, correctLink *model.Link, report reportFunc) {
	report(v.LinkReference, finding.Error, suggestMoveTo(v, correctLink),
		"VIP %s is configured on %s, but its subnet %s is on %s", v.Addr, v.Link, correctLink.SubnetContaining(v.Addr), correctLink)
}

// suggestMoveTo returns the fix that moves the VIP to another link.
func suggestMoveTo(v *model.VIP, other *model.Link) string {
	if v.InInterface {
		return fmt.Sprintf("Move the VIP to %s:\n%s", other, configpatch.VIPSetting(v.Text).YAML())
	}
	return "link: " + other.Name
}

// checkVIPSubnet reports a VIP outside the subnets of its link. With IPv6 or DHCP the finding is only a warning,
// because the link can get additional subnets.
func checkVIPSubnet(m *model.Machine, v *model.VIP, report reportFunc) {
	subnets, severity := strings.Join(v.Link.SubnetsInFamily(v.Addr), ", "), finding.Error
	if v.Addr.Is6() || v.Link.HasDHCP() {
		severity = finding.Warning
	}
	hasStaticGateway := slices.ContainsFunc(v.Link.Routes, func(r model.Route) bool { return v.Link.HasSubnetFor(r.Gateway) })
	switch {
	case isOnPlausibleLink(v):
	case isOnLink(v.Link, v.Addr): // an on-link route covers the VIP
	case v.Link.HasDHCP() && (subnets == "" || !hasStaticGateway):
		checkVIPOnDHCPLink(m, v, report)
	case subnets != "" && findOtherLinkInSubnet(m, v) == nil:
		report = redirectIfAddressMisplaced(m, v.Link, v.Addr, report)
		report(v.At, severity, suggestUnusedAddress(subnets), "VIP %s is outside the subnet of %s (%s)", v.Addr, v.Link, subnets)
	}
}

// suggestUnusedAddress returns the advice to choose an unused address in the given subnets.
func suggestUnusedAddress(subnets string) string {
	return "Choose an unused address in " + subnets + "."
}

// checkVIPOnDHCPLink compares the VIP with the address that a tool uses to connect to the machine. The DHCP
// subnet is unknown, so the check assumes that it is no larger than /16.
func checkVIPOnDHCPLink(m *model.Machine, v *model.VIP, report reportFunc) {
	const usual = 16
	if len(m.ToolAddresses) == 0 || !v.Addr.Is4() {
		return
	}
	own := m.ToolAddresses[0].Addr()
	near := netip.PrefixFrom(own, usual)
	external := slices.DeleteFunc(slices.Clone(m.Links), (*model.Link).IsInternal)
	switch {
	case isInKubeletSubnets(m, own) && !isInKubeletSubnets(m, v.Addr):
		report(v.At, finding.Warning, "", "VIP %s is outside the kubelet's validSubnets and may not be on the same network as %s (%s)", v.Addr, m.Name, own)
	case len(external) == 1 && own.Is4() && !near.Contains(v.Addr):
		report(v.At, finding.Warning, "", "VIP %s is probably outside the subnet of %s (%s), assuming a /%d subnet", v.Addr, m.Name, own, usual)
	}
}

// isInKubeletSubnets reports whether addr is in one of the kubelet's validSubnets.
func isInKubeletSubnets(m *model.Machine, addr netip.Addr) bool {
	return slices.ContainsFunc(parseSubnets(m.KubeletSubnets), func(subnet netip.Prefix) bool { return subnet.Contains(addr) })
}

// checkGateways reports IPv4 gateways that are unreachable from their link. IPv6 gateways are skipped,
// because router advertisements can make them reachable.
func checkGateways(_ *model.Cluster, m *model.Machine, report reportFunc) {
	for _, l := range m.Links {
		hasKnownSubnets := !l.DHCP && !l.HasUnknownAddress && !m.HasUnreadParts && l.FindHostOnlyAddress() == nil
		for _, r := range l.Routes {
			subnets := strings.Join(l.SubnetsInFamily(r.Gateway), ", ")
			if hasKnownSubnets && subnets != "" && r.Gateway.Is4() && !isOnLink(l, r.Gateway) {
				report := redirectIfAddressMisplaced(m, l, r.Gateway, report)
				report(r.At, finding.Error, "Choose a gateway in "+subnets+".", "gateway %s is unreachable from %s (%s)", r.Gateway, l, subnets)
			}
			checkDefaultRouteTarget(m, l, r, report)
		}
	}
}

// isOnLink reports whether addr is in a subnet of the link or is covered by a route without a gateway.
func isOnLink(l *model.Link, addr netip.Addr) bool {
	return l.HasSubnetFor(addr) || slices.ContainsFunc(l.Routes, func(r model.Route) bool { return !r.At.Exists() && r.Network.Contains(addr) })
}

func checkVIPConflicts(c *model.Cluster, report reportFunc) {
	for _, addr := range c.VIPs {
		for _, m := range c.Machines {
			for _, a := range findAddressAssignments(m, addr) {
				fix := "Remove this address. Talos assigns the VIP to one node at a time."
				if !a.IsSingleIP() {
					fix = suggestUnusedAddress(a.Masked().String())
				}
				report(a.At, finding.Error, fix, "VIP %s is also the node address of %s", addr, m.Name)
			}
			for _, l := range m.Links {
				for _, r := range l.Routes {
					if r.Gateway == addr {
						report(r.At, finding.Error, "", "VIP %s is also configured as a gateway", addr)
					}
				}
			}
		}
	}
}

// findAddressAssignments returns the settings that give the machine an address. The address that a tool connects to only
// repeats a static address, so it counts only if no link has the address.
func findAddressAssignments(m *model.Machine, addr netip.Addr) (list []model.Address) {
	isOther := func(a model.Address) bool { return a.Addr() != addr }
	if list = slices.DeleteFunc(m.StaticAddresses(), isOther); len(list) > 0 {
		return list
	}
	return slices.DeleteFunc(slices.Clone(m.ToolAddresses), isOther)
}

// checkCrossClusterConflicts reports a VIP that two clusters use. Clusters that share a
// machine are assumed to be versions of the same cluster and are skipped.
func checkCrossClusterConflicts(inv *model.Inventory, report reportFunc) {
	isUnmarked := func(m *model.Machine) bool { return !m.IsPatch && len(m.Identifiers) == 0 && m.GeneratorFile == "" }
	for _, c := range inv.Clusters {
		if slices.ContainsFunc(c.Machines, isUnmarked) {
			continue
		}
		for _, addr := range c.VIPs {
			with, _ := partitionByVIP(c, addr)
			for _, o := range inv.FindEarlierClusters(c, addr) {
				name, other := c.Name(), o.Name()
				if name == "" || other == "" || name == other || slices.ContainsFunc(c.Machines, o.SharesIdentifier) {
					continue
				}
				if len(with) > 0 && o.MachinesByVIP[addr] != nil {
					report(with[0].FindVIP(addr).At, finding.Warning, "",
						"VIP %s is also used by cluster %s and will conflict if the clusters share a network", addr, other)
				}
			}
		}
	}
}

// checkPrefixLength reports an address without a prefix length if the VIP or a gateway depends on the
// address's subnet.
func checkPrefixLength(_ *model.Cluster, m *model.Machine, report reportFunc) {
	for _, l := range m.Links {
		at, needsSubnet := l.FindHostOnlyAddress(), false
		if at == nil {
			continue
		}
		for _, v := range m.VIPs {
			needsSubnet = needsSubnet || (v.Link == l && !v.Cloud && v.Addr.IsValid() && !isOnLink(l, v.Addr))
		}
		for _, r := range l.Routes {
			needsSubnet = needsSubnet || (r.Gateway.Is4() && l.BareAddress != nil && !isOnLink(l, r.Gateway))
		}
		if needsSubnet {
			report(at, finding.Error, model.SuggestPrefixLength(at.Text()),
				"Talos treats %s as a single-address subnet that excludes the VIP and the gateway", at.Text())
		}
	}
}

// defaultSubnets holds the default pod and service subnets of Talos.
var defaultSubnets = map[string]netip.Prefix{"pod subnet": netip.MustParsePrefix("10.244.0.0/16"), "service subnet": netip.MustParsePrefix("10.96.0.0/12")}

// findKubernetesSubnet returns the pod or service subnet that contains addr, and the subnet's display name.
func findKubernetesSubnet(c *model.Cluster, m *model.Machine, addr netip.Addr) (subnet netip.Prefix, subnetName string) {
	for _, subnetName := range []string{"pod subnet", "service subnet"} {
		configured := m.Subnets[subnetName]
		if len(configured) == 0 {
			configured = c.Subnets[subnetName]
		}
		for _, at := range configured {
			if subnet, err := netip.ParsePrefix(at.Text()); err == nil && subnet.Contains(addr) {
				return subnet, subnetName
			}
		}
		if usual := defaultSubnets[subnetName]; len(configured) == 0 && !m.IsPatch && usual.Contains(addr) {
			return usual, "default " + subnetName
		}
	}
	return netip.Prefix{}, ""
}

// checkServiceSubnets reports a service subnet that contains an entire pod subnet. Kubernetes tolerates a service
// subnet that covers only part of the pod subnet.
func checkServiceSubnets(c *model.Cluster, m *model.Machine, report reportFunc) {
	for _, at := range m.Subnets["service subnet"] {
		services, _ := netip.ParsePrefix(at.Text())
		for _, other := range slices.Concat(m.Subnets["pod subnet"], c.Subnets["pod subnet"]) {
			if pods, _ := netip.ParsePrefix(other.Text()); services.Overlaps(pods) && services.Bits() <= pods.Bits() {
				report(at, finding.Error, "Choose a service subnet that does not overlap the pod subnet.",
					"the service subnet contains the pod subnet %s, so traffic can be misrouted", pods)
				return
			}
		}
	}
}

// checkKubernetesSubnets reports pod and service subnets that overlap each other or the node network. One such subnet
// usually contains the addresses of all machines, so only the first address in it is reported.
func checkKubernetesSubnets(c *model.Cluster, report reportFunc) {
	reported := make(map[netip.Prefix]finding.Severity)
	for _, m := range c.Machines {
		checkMachineKubernetesSubnets(c, m, reported, report)
	}
	for _, m := range c.Machines {
		for _, l := range m.PrimaryLinks() {
			checkSubnetsWithinLink(c, l, reported, report)
		}
	}
}

// checkSubnetsWithinLink reports a pod or service subnet that takes up a part of a link's IPv4 subnet. It skips default
// subnets, and subnets that already have a finding.
func checkSubnetsWithinLink(c *model.Cluster, l *model.Link, reported map[netip.Prefix]finding.Severity, report reportFunc) {
	for _, kind := range []string{"pod subnet", "service subnet"} {
		for _, at := range model.LimitCandidates(c.Subnets[kind]) {
			subnet, _ := netip.ParsePrefix(at.Text())
			network := l.SubnetContaining(subnet.Addr())
			if reported[subnet] != "" || subnet == defaultSubnets[kind] || !network.Addr().Is4() {
				continue
			}
			reported[subnet] = finding.Warning
			report(at, finding.Warning, "Choose a "+kind+" that does not overlap the node network.",
				"the %s %s overlaps the node subnet %s, so nodes cannot reach other hosts in that range", kind, subnet, network)
		}
	}
}

func checkMachineKubernetesSubnets(c *model.Cluster, m *model.Machine, reported map[netip.Prefix]finding.Severity, report reportFunc) {
	checkServiceSubnets(c, m, report)
	check := func(addr netip.Addr, at *tree.Node, format string) {
		subnet, subnetName := findKubernetesSubnet(c, m, addr)
		severity := finding.Error
		if strings.HasPrefix(subnetName, "default ") && !m.Complete { // another file may override the default subnet
			severity = finding.Warning
		}
		if subnetName != "" && reported[subnet] != severity && reported[subnet] != finding.Error {
			reported[subnet] = severity
			report(at, severity, "Choose pod and service subnets that do not overlap the node network.", format, addr, subnetName, subnet)
		}
	}
	for _, v := range m.VIPs {
		check(v.Addr, v.At, "VIP %s is inside the %s %s, so traffic to the VIP will not reach a node")
	}
	primary := m.PrimaryLinks()
	for _, l := range m.Links {
		for _, a := range l.Addresses {
			subnet, subnetName := findKubernetesSubnet(c, m, a.Addr())
			if slices.Contains(primary, l) {
				check(a.Addr(), a.At, "node address %s is inside the %s %s, so etcd and the kubelet will not use it")
			} else if subnetName == "pod subnet" {
				report(a.At, finding.Warning, "Choose a pod subnet that does not overlap the node's networks.",
					"node address %s is inside the pod subnet %s, so traffic can be misrouted", a.Addr(), subnet)
			}
		}
	}
}
