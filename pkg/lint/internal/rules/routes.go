package rules

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

// isDefaultRoute reports whether the route is an IPv4 default route. A route without a destination is a default route.
func isDefaultRoute(r model.Route) bool { return r.Gateway.Is4() && r.Network.Bits() <= 0 }

// checkDefaultRouteTarget reports a default route that leads nowhere.
func checkDefaultRouteTarget(m *model.Machine, l *model.Link, r model.Route, report reportFunc) {
	const narrowestSplit = 8 // VPNs split the default route into wider routes, such as 0.0.0.0/1
	isOwn := slices.ContainsFunc(l.Addresses, func(a model.Address) bool { return a.Addr() == r.Gateway })
	subnet := l.SubnetContaining(r.Gateway)
	switch {
	case r.Network.Addr() == netip.IPv4Unspecified() && r.Network.Bits() >= narrowestSplit && r.Gateway.Is4():
		report(r.At, finding.Error, "Change the destination of the route to 0.0.0.0/0.",
			"the route to %s is not a default route, so gateway %s is never used", r.Network, r.Gateway)
	case !isDefaultRoute(r) || m.FindVIP(r.Gateway) != nil: // checkVIPConflicts reports the VIP
	case isOwn:
		report(r.At, finding.Error, "Use the address of the router.", "default gateway %s is the node's own address", r.Gateway)
	case isReservedIn(subnet, r.Gateway):
		report(r.At, finding.Warning, "Use the address of the router.", "default gateway %s is the network or broadcast address of %s", r.Gateway, subnet)
	}
}

// isReservedIn reports whether addr is the network or broadcast address of an IPv4 subnet.
func isReservedIn(subnet netip.Prefix, addr netip.Addr) bool {
	const pointToPoint = 31 // a /31 has no network or broadcast address
	if !addr.Is4() || !subnet.Contains(addr) || subnet.Bits() >= pointToPoint {
		return false
	}
	return addr == subnet.Masked().Addr() || !subnet.Contains(addr.Next())
}
