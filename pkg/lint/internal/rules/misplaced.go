package rules

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// misplacedAddress is a node address that contradicts at least two other settings, which agree with each other. The
// address is then the cause of all the contradictions.
type misplacedAddress struct {
	model.Address
	expected netip.Prefix // the subnet on which the other settings agree
	evidence []string     // those settings
}

// findMisplacedAddress returns the link's only IPv4 address if the address is misplaced, and nil otherwise.
func findMisplacedAddress(m *model.Machine, l *model.Link) *misplacedAddress {
	own := l.IPv4Addresses()
	if len(own) != 1 || l.HasDHCP() || l.HasUnknownSubnets() {
		return nil
	}
	found := &misplacedAddress{Address: own[0]}
	consider := func(name string, addr netip.Addr) {
		if !addr.Is4() || isOnLink(l, addr) {
			return
		}
		if !found.expected.IsValid() {
			found.expected = netip.PrefixFrom(addr, min(found.Bits(), usualBits)).Masked()
		}
		if found.expected.Contains(addr) {
			found.evidence = text.AppendUnique(found.evidence, name+" "+addr.String())
		}
	}
	for _, v := range m.VIPs {
		if v.Link == l && !v.Cloud && findOtherLinkInSubnet(m, v) == nil {
			consider("VIP", v.Addr)
		}
	}
	for _, r := range l.Routes {
		consider("gateway", r.Gateway)
	}
	for _, at := range slices.Concat(m.EtcdSubnets.AsList(), m.KubeletSubnets.AsList()) {
		subnet, _ := netip.ParsePrefix(at.Text())
		if subnet.Overlaps(found.expected) && !subnet.Contains(found.Addr()) {
			found.evidence = text.AppendUnique(found.evidence, "the allowed subnet "+subnet.String())
		}
	}
	if len(found.evidence) < 2 {
		return nil
	}
	return found
}

// redirectIfAddressMisplaced returns the function with which a rule reports that addr is outside the subnets of a link. If the link's
// own address is the cause, the function reports that address instead.
func redirectIfAddressMisplaced(m *model.Machine, l *model.Link, addr netip.Addr, report reportFunc) reportFunc {
	found := findMisplacedAddress(m, l)
	if found == nil || !found.expected.Contains(addr) {
		return report
	}
	return found.redirectFindings(report)
}

// redirectFindings returns a reportFunc that replaces any finding with a finding at the misplaced address.
func (a *misplacedAddress) redirectFindings(report reportFunc) reportFunc {
	return func(_ *tree.Node, severity finding.Severity, _, _ string, _ ...any) {
		report(a.At, severity, "Correct the address or its prefix length.", "node address %s is not in the same subnet as %s", a.Prefix, text.List(a.evidence))
	}
}
