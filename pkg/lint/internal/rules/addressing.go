package rules

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// mayHaveUnlistedAddress reports whether the platform, a kernel argument or an unread part may assign an address.
func mayHaveUnlistedAddress(m *model.Machine) bool {
	return m.MayGetExternalAddress || m.HasUnreadParts
}

// hasAddressedExternalLink reports whether a link that can reach a network has an address of either family.
func hasAddressedExternalLink(m *model.Machine) bool {
	return slices.ContainsFunc(m.Links, func(l *model.Link) bool {
		return !l.IsInternal() && (len(l.Addresses) > 0 || l.DHCP || l.HasUnknownAddress)
	})
}

// findDefaultDHCPOverride returns the setting that leaves the machine's main NIC without default DHCP, or nil. A
// document disables default DHCP on all NICs. An interface entry disables it only on the NICs that the entry selects,
// so the entry counts only if it selects all NICs or has the gateway.
func findDefaultDHCPOverride(m *model.Machine) *tree.Node {
	if m.DefaultDHCPOffAt != nil {
		return m.DefaultDHCPOffAt
	}
	for _, l := range m.Links {
		selectsAll := len(l.Selector.Values()) == 1 && l.Selector.Get("physical").EqualsBool(true)
		hasGateway := slices.ContainsFunc(l.Routes, isDefaultRoute)
		if selectsAll || hasGateway {
			return l.At
		}
	}
	return nil
}

// vipLinkLacksAddress reports whether the VIP's link has no IPv4 address. IPv6 VIPs are exempt, because a link can
// autoconfigure an IPv6 address.
func vipLinkLacksAddress(m *model.Machine, v *model.VIP) bool {
	isIPv4OrUnknown := v.Addr.Is4() || tree.ContainsPlaceholder(v.Text)
	hasAddress := len(v.Link.SubnetsInFamily(netip.IPv4Unspecified())) > 0 || v.Link.HasDHCP() || v.Link.HasUnknownSubnets()
	return isIPv4OrUnknown && !v.Cloud && !hasAddress && !mayHaveUnlistedAddress(m)
}

// checkVIPLinkHasAddress reports a VIP on a link that has neither a static IPv4 address nor DHCP.
func checkVIPLinkHasAddress(m *model.Machine, v *model.VIP, report reportFunc) {
	if !vipLinkLacksAddress(m, v) || findOtherLinkInSubnet(m, v) != nil { // checkVIPLink reports a VIP on the wrong link
		return
	}
	fix := "dhcp: true"
	cause := "configuring an interface explicitly disables DHCP on it by default"
	if v.IsDocument {
		cause = "Talos stops running DHCP by default once any link configuration document exists"
	}
	if !v.InInterface {
		fix = "apiVersion: v1alpha1\nkind: DHCPv4Config\nname: " + v.Link.Name
	}
	isDisabled := v.Link.Definition.Get("dhcp").EqualsBool(false)
	if isDisabled {
		cause, fix = disabledDHCP, addAddressOrDHCP
	}
	if other := m.FindLinkWithUnknownAddress(); other != nil {
		cause += " (the node's address is on " + other.String() + ")"
		fix = suggestMoveTo(v, other)
	}
	mayBeIntended := (isDisabled || m.IsFromRunningNode()) && !hasAddressedExternalLink(m)
	reportMissingAddress(m, mayBeIntended, report, v.LinkReference, fix, fmt.Sprintf("%s has a VIP but no IPv4 address, because %s", v.Link, cause))
}

// The cause and the fix for an interface that has dhcp: false and no address.
const (
	disabledDHCP     = "DHCP is turned off and no static address is set"
	addAddressOrDHCP = "Add a static address or enable DHCP, unless the node gets its address elsewhere."
)

// reportMissingAddress is like reportMissingSetting, but only warns if the address may come from outside the machine
// configuration.
func reportMissingAddress(m *model.Machine, mayBeIntended bool, report reportFunc, at *tree.Node, fix, message string) {
	switch {
	case m.ProvisioningFile != "":
		report(at, finding.Warning, addAddressOrDHCP,
			"%s (ignore this if the platform or a kernel argument assigns the address, as %s suggests)", message, m.ProvisioningFile)
	case mayBeIntended:
		report(at, finding.Warning, fix, "%s (ignore this if the platform, the console or another file assigns the address)", message)
	default:
		reportMissingSetting(m, report, at, fix, message)
	}
}

// checkMachinesHaveAddresses reports the machines that do not get an address, either because Talos cannot find the
// link that has the address, or because no link has one.
func checkMachinesHaveAddresses(c *model.Cluster, report reportFunc) {
	var hasAddressInPatch, hasAddressInAnyFile bool
	for _, m := range c.Machines {
		if hasAddressedExternalLink(m) || m.HasExternalAddress {
			hasAddressInAnyFile = true
			hasAddressInPatch = hasAddressInPatch || m.IsPatch
		}
	}
	for _, m := range c.Machines {
		checkLinksCanMatch(m, report)
		checkStaticAddresses(m, report)
		mayGetAddressElsewhere := hasAddressInPatch || c.HasUnreadableFile || (hasAddressInAnyFile && (m.IsPatch || !m.IsPerNode))
		if m.GeneratesConfig || !mayGetAddressElsewhere {
			checkAnyLinkHasAddress(m, report)
		}
	}
}

func checkAnyLinkHasAddress(m *model.Machine, report reportFunc) {
	at := findDefaultDHCPOverride(m)
	if at == nil || hasAddressedExternalLink(m) || mayHaveUnlistedAddress(m) {
		return
	}
	if slices.ContainsFunc(m.VIPs, func(v *model.VIP) bool { return vipLinkLacksAddress(m, v) }) { // checkVIPLinkHasAddress reports the same cause
		return
	}
	fix, cause := "dhcp: true", "configuring an interface disables its default DHCP"
	if kind := at.DocumentKind(); kind != "" {
		cause = "this " + kind + " document disables default DHCP on all interfaces"
		fix = "Add a static address, or enable DHCP on the node's interface:\napiVersion: v1alpha1\nkind: DHCPv4Config\nname: INTERFACE"
	}
	isDisabled := at.Get("dhcp").EqualsBool(false)
	if isDisabled {
		cause, fix = disabledDHCP, addAddressOrDHCP
	}
	// Omni templates, topf files and running nodes rarely name the platform, which often assigns the address.
	isPlatformUnknown := m.GeneratesConfig && m.Platform == ""
	reportMissingAddress(m, isDisabled || isPlatformUnknown, report, at, fix, "no network interface has an address or uses DHCP, because "+cause)
}

// checkLinksCanMatch reports selectors and interface names that no NIC can match. Talos skips the settings of such a
// link and only logs a warning.
func checkLinksCanMatch(m *model.Machine, report reportFunc) {
	reportMismatch := func(found *mismatch, isEssential bool) {
		severity := finding.Warning
		if isEssential {
			severity = finding.Error
		}
		if found != nil {
			report(found.at, severity, found.fix, "%s", found.reason)
		}
	}
	for _, d := range m.Aliases {
		reportMismatch(findExpressionMismatch(d.Get("selector", "match")), dependsOnAlias(m, d.TextAt("name")))
	}
	for _, l := range m.Links {
		isEssential := isEssentialLink(m, l)
		reportMismatch(findSelectorMismatch(l.Selector), isEssential)
		if !l.Alias {
			reportMismatch(findInvalidInterfaceName(nameNode(l)), isEssential)
		}
		checkBondMembers(m, l, report)
		selectors := l.Definition.Get("bond", "deviceSelectors").Items()
		hasMember := slices.ContainsFunc(selectors, func(s *tree.Node) bool { return findSelectorMismatch(s) == nil })
		for _, selector := range selectors {
			reportMismatch(findSelectorMismatch(selector), isEssential && !hasMember)
		}
	}
}

// nameNode returns the value that names the link, or nil.
func nameNode(l *model.Link) *tree.Node {
	return l.At.Get("interface").Or(l.At.Get("link")).Or(l.At.Get("name"))
}

// isEssentialLink reports whether the machine loses an address or a VIP if the link does not exist. A DHCP address is not
// lost while default DHCP is enabled, because default DHCP then covers the NIC that the link was meant to select.
func isEssentialLink(m *model.Machine, l *model.Link) bool {
	hasAddress := func(l *model.Link) bool {
		needsDHCP := l.DHCP && (m.DefaultDHCPOffAt != nil || l.VLAN != "")
		return l.HasVIP || needsDHCP || len(l.Addresses) > 0 || l.HasUnknownAddress
	}
	return hasAddress(l) || slices.ContainsFunc(m.Links, func(vlan *model.Link) bool {
		isChild := slices.Contains(l.Definition.Get("vlans").Items(), vlan.At) || (l.Name != "" && vlan.Definition.TextAt("parent") == l.Name)
		return isChild && hasAddress(vlan)
	})
}

// dependsOnAlias reports whether an essential link is the alias, a VLAN on the alias, or a bond or bridge with no other
// member.
func dependsOnAlias(m *model.Machine, alias string) bool {
	isOther := func(name *tree.Node) bool { return !(&model.Link{Name: name.Text()}).MatchesAlias(alias) }
	return slices.ContainsFunc(m.Links, func(l *model.Link) bool {
		lower := l.Definition.Get("links").Or(l.Definition.Get("parent")).AsList()
		usesAlias := l.MatchesAlias(alias) || (len(lower) > 0 && !slices.ContainsFunc(lower, isOther))
		return usesAlias && isEssentialLink(m, l)
	})
}

// checkStaticAddresses reports a static address that a host cannot use, or that differs from the address in the same
// subnet at which a tool expects the machine.
func checkStaticAddresses(m *model.Machine, report reportFunc) {
	mayHaveMore := mayHaveUnlistedAddress(m) || m.FindLinkWithUnknownAddress() != nil || slices.ContainsFunc(m.Links, (*model.Link).HasDHCP)
	isExpectedElsewhere := len(m.ToolAddresses) == 1 && !mayHaveMore && !model.HaveCommonAddress(m.StaticAddresses(), m.ToolAddresses)
	for _, l := range m.Links {
		for _, a := range l.Addresses {
			switch {
			case l.IsInternal():
			case isReservedIn(a.Prefix, a.Addr()):
				report(a.At, finding.Warning, suggestUnusedAddress(a.Masked().String()),
					"node address %s is the network or broadcast address of its subnet", a.Prefix)
			case isExpectedElsewhere && a.Contains(m.ToolAddresses[0].Addr()):
				expected := m.ToolAddresses[0]
				report(a.At, finding.Warning, "Use the same address in both places.",
					"%s gets address %s, but commands for this node connect to %s (line %d)", m.Name, a.Addr(), expected.Addr(), expected.At.Line)
			}
		}
	}
}

// checkBondMembers reports a bond in an interface entry that has no members, or that can lose a member. Talos itself
// requires the members of a BondConfig document.
func checkBondMembers(m *model.Machine, l *model.Link, report reportFunc) {
	const permanentAddrRelease = 9
	bond := l.Definition.Get("bond")
	selectors := bond.Get("deviceSelectors").Items()
	if bond.Exists() && len(selectors)+len(bond.Get("interfaces").Items()) == 0 && m.GeneratesConfig && !m.HasUnreadParts {
		report(bond, finding.Error, "List the members under interfaces or deviceSelectors.", "bond %s has no members, so it has no connectivity", l)
	}
	if len(selectors) < 2 || (m.Release > 0 && m.Release < permanentAddrRelease) {
		return
	}
	for _, selector := range selectors {
		at := selector.Get("hardwareAddr")
		if mac := at.KnownText(); canMatchMAC(mac) && !strings.Contains(mac, "*") {
			report(at, finding.Note, "Replace hardwareAddr with permanentAddr.",
				"a bond gives its members one MAC address, so hardwareAddr can stop matching a member")
			return
		}
	}
}
