package rules

import (
	"fmt"
	"net/netip"
	"strings"
)

// NDISCNotifyPatch is a legacy-style patch that makes a node announce an IPv6 VIP after a failover.
const NDISCNotifyPatch = "machine:\n  sysctls:\n    " + ndiscNotifySysctl + ": \"1\"\n"

// RenderVIPDocument returns a document that configures a VIP on an interface.
func RenderVIPDocument(addr netip.Addr, link string) string {
	return fmt.Sprintf("apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: %s\nlink: %s\n", addr, link)
}

// RenderLegacyVIP returns a legacy-style patch that configures a VIP and DHCP on an interface.
func RenderLegacyVIP(addr netip.Addr, link string) string {
	begin := "machine:\n"
	if addr.Is6() {
		begin = NDISCNotifyPatch
	}
	return begin + "  network:\n    interfaces:" + renderInterfaceWithVIP(addr, link, "\n      ") + "\n"
}

// renderInterfaceWithVIP returns a machine.network.interfaces entry that configures a VIP. Every line is
// prefixed with newLine.
func renderInterfaceWithVIP(addr netip.Addr, link, newLine string) string {
	parent, vlan, isVLAN := strings.Cut(link, ".")
	lines, indent := []string{"", "- interface: " + parent, "  dhcp: true # omit if the interface has static addresses"}, "  "
	if isVLAN {
		lines, indent = append(lines, "  vlans:", "    - vlanId: "+vlan, "      dhcp: true # omit if the VLAN has static addresses"), "      "
	}
	return strings.Join(append(lines, indent+"vip:", indent+"  ip: "+addr.String()), newLine)
}
