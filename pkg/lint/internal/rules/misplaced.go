package rules

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// redirectIfAddressMisplaced returns the function with which a rule reports that outside is not in a subnet of the
// link. If at least two settings agree on the subnet of outside, the link's only IPv4 address is the cause, and the
// function reports that address instead, unless another setting confirms the address.
func redirectIfAddressMisplaced(m *model.Machine, l *model.Link, outside netip.Addr, report reportFunc) reportFunc {
	addresses := l.IPv4Addresses()
	if len(addresses) != 1 || !outside.Is4() || l.HasDHCP() || l.HasUnknownSubnets() {
		return report
	}
	own := addresses[0]
	evidence := listSettingsInSubnet(m, l, netip.PrefixFrom(outside, min(own.Bits(), usualBits)))
	if evidence == nil || isAddressConfirmed(m, own.Prefix, outside) {
		return report
	}
	for _, subnet := range slices.Concat(parseSubnets(m.EtcdSubnets), parseSubnets(m.KubeletSubnets)) {
		if subnet.Overlaps(netip.PrefixFrom(outside, usualBits)) && !subnet.Contains(own.Addr()) {
			evidence = text.AppendUnique(evidence, "the allowed subnet "+subnet.String())
		}
	}
	if len(evidence) < 2 {
		return report
	}
	return func(_ *tree.Node, severity finding.Severity, _, _ string, _ ...any) {
		report(own.At, severity, "Correct the address or its prefix length.",
			"node address %s is not in the same subnet as %s", own.Prefix, text.List(evidence))
	}
}

// isAddressConfirmed reports whether a VIP or the cluster endpoint is in the subnet of a node address. Neither confirms the
// prefix length, which can be the cause if outside is near the address.
func isAddressConfirmed(m *model.Machine, own netip.Prefix, outside netip.Addr) bool {
	if netip.PrefixFrom(outside, usualBits).Contains(own.Addr()) {
		return false
	}
	endpoint, _ := netip.ParseAddr(m.EndpointHost()) // no subnet contains a DNS name
	return own.Contains(endpoint) || slices.ContainsFunc(m.VIPs, func(v *model.VIP) bool { return own.Contains(v.Addr) })
}

// listSettingsInSubnet describes the VIPs and gateways of a link that are in the subnet but unreachable from the link.
func listSettingsInSubnet(m *model.Machine, l *model.Link, subnet netip.Prefix) (settings []string) {
	add := func(name string, addr netip.Addr) {
		if subnet.Contains(addr) && !isOnLink(l, addr) {
			settings = text.AppendUnique(settings, name+" "+addr.String())
		}
	}
	for _, v := range m.VIPs {
		if v.Link == l && !v.Cloud && findOtherLinkInSubnet(m, v) == nil {
			add("VIP", v.Addr)
		}
	}
	for _, r := range l.Routes {
		add("gateway", r.Gateway)
	}
	return settings
}
