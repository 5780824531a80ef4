package rules

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

// checkVIPLinkDHCP reports DHCP that seems to come from a generic VIP patch, on a link or a VLAN's parent that does not need it.
func checkVIPLinkDHCP(m *model.Machine, v *model.VIP, report reportFunc) {
	const (
		fix    = "Remove the dhcp setting, unless the interface needs a lease."
		impact = "A DHCP server can add another address and default route"
	)
	if !v.InInterface {
		return
	}
	containsVIP := func(a model.Address) bool { return a.Contains(v.Addr) } // otherwise, the lease may provide the VIP's subnet
	static := model.Find(m.Links, func(l *model.Link) bool {
		return l.MayBeSameInterface(v.Link) && slices.ContainsFunc(l.IPv4Addresses(), containsVIP)
	})
	for _, l := range []*model.Link{v.Link.Parent, v.Link} {
		if l == nil {
			continue
		}
		dhcp := l.Definition.Get("dhcp")
		if !dhcp.EqualsBool(true) || dhcp.File != v.At.File || l.Definition.Has("dhcpOptions") {
			continue
		}
		overridesStatic := static != nil && static.Definition.File != dhcp.File
		switch {
		case l != v.Link:
			if overridesStatic || l.Definition.File != dhcp.File {
				report(dhcp, finding.Warning, fix, "the VIP patch enables DHCP on %s, the parent of the VIP's VLAN. %s", l, impact)
			}
		case overridesStatic:
			report(dhcp, finding.Warning, fix, "the VIP patch enables DHCP on %s, which has a static address. %s", l, impact)
		case static != nil:
			report(dhcp, finding.Note, fix, "%s uses DHCP in addition to a static address. %s", l, impact)
		}
	}
}
