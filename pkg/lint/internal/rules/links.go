package rules

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

// linkReferenceKeys maps a document kind to the key that references a link defined elsewhere.
var linkReferenceKeys = map[string]string{
	"LinkConfig": "name", "DHCPv4Config": "name", "DHCPv6Config": "name", "VLANConfig": "parent",
	"Layer2VIPConfig": "link", "HCloudVIPConfig": "link",
	"MacVLANConfig": "parent", "VXLANConfig": "parent", "NetworkLinkIngressConfig": "name",
}

// listDefinedLinks returns the names of the links that the machines define.
func listDefinedLinks(machines []*model.Machine) (names []string) {
	for _, o := range machines {
		for _, l := range o.Links {
			if l.At.DocumentKind() == "" { // an interface entry in the legacy document
				names = append(names, l.Name)
			}
		}
		for _, d := range o.Documents { // o.links is insufficient, because link.at may be a DHCP document
			kind := d.DocumentKind()
			if kind == "LinkAliasConfig" || (kind != "LinkConfig" && model.DocumentCategories[kind] == model.LinkCategory) {
				names = append(names, d.TextAt("name"))
			}
		}
	}
	return model.Unique(names)
}

// checkLinkReferences reports references to undefined links that resemble the name of a defined link.
// Physical NIC names are skipped because they cannot be verified offline.
func checkLinkReferences(c *model.Cluster, report reportFunc) {
	// All files count, because files whose names differ only in a number may still apply to the same node.
	inAnyFile := listDefinedLinks(c.Machines)
	for _, m := range c.Machines {
		for _, d := range m.Documents {
			at := d.Get(linkReferenceKeys[d.DocumentKind()])
			name := at.KnownText()
			if name == "" || m.HasUnreadParts || model.NICNamePattern().MatchString(name) {
				continue
			}
			isReported := slices.ContainsFunc(m.VIPs, func(v *model.VIP) bool { return v.LinkReference == at && findOtherLinkInSubnet(m, v) != nil })
			if isReported || slices.ContainsFunc(inAnyFile, (&model.Link{Name: name}).MatchesAlias) {
				continue
			}
			defined := listDefinedLinks(c.Peers[m])
			suggestion := typo.Closest(name, defined)
			if i := slices.IndexFunc(defined, func(other string) bool { return model.StripDigits(other) == model.StripDigits(name) }); i >= 0 {
				suggestion = defined[i]
			}
			if suggestion != "" {
				report(at, finding.Error, suggestion, "interface %s is not defined by any document", name)
			}
		}
	}
}

// checkSharedVIPLink reports a VIP in a shared file if the per-node files have the VIP's subnet only on other
// links.
func checkSharedVIPLink(c *model.Cluster, report reportFunc) {
	for _, addr := range c.VIPs {
		var inSubnet []*model.Link
		for _, m := range c.Machines {
			for _, l := range m.Links {
				if m.IsPerNode && l.HasSubnetFor(addr) {
					inSubnet = append(inSubnet, l)
				}
			}
		}
		for _, m := range c.MachinesByVIP[addr] {
			v := m.FindVIP(addr)
			if m.IsPerNode || v.Cloud || v.Link.HasSubnetFor(addr) {
				continue
			}
			if len(inSubnet) > 0 && !slices.ContainsFunc(inSubnet, v.Link.MayBeSameInterface) {
				reportWrongLink(v, inSubnet[0], report)
			}
		}
	}
}

// checkRepeatedAddress reports an address that is assigned to two links of the same machine.
func checkRepeatedAddress(_ *model.Cluster, m *model.Machine, report reportFunc) {
	links := make(map[netip.Addr]*model.Link)
	for _, l := range m.Links {
		for _, a := range l.Addresses {
			isPointToPoint := a.Bits() >= a.Addr().BitLen()-1 // point-to-point links may share an address
			if other := links[a.Addr()]; other == nil {
				links[a.Addr()] = l
			} else if !isPointToPoint && m.IsPerNode && !slices.Contains(l.Equivalents, other) {
				report(a.At, finding.Error, "", "%s has address %s on both %s and %s", m.Name, a.Addr(), other, l)
			}
		}
	}
}
