package lint

import (
	"fmt"
	"net/netip"
	"strings"
)

// The configuration styles that Snippet can generate.
const (
	Documents = "document" // a Layer2VIPConfig document, for Talos 1.12 and later
	Legacy    = "legacy"   // machine.network.interfaces
)

// Notice is a legacy-style patch that enables the ndisc_notify sysctl, so that a node announces an IPv6 VIP
// to its neighbors after a failover.
const Notice = "machine:\n  sysctls:\n    " + ndiscNotifySysctl + ": \"1\"\n"

// Snippet returns a patch that configures a VIP on an interface.
//
// The Legacy style enables DHCP, because listing an interface disables default DHCP on that interface. It
// also includes Notice for an IPv6 VIP. With the Documents style, the caller must add Notice once for all
// VIPs.
func Snippet(style string, addr netip.Addr, link string) string {
	if style == Documents {
		return fmt.Sprintf("apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: %s\nlink: %s\n", addr, link)
	}
	begin := "machine:\n"
	if addr.Is6() {
		begin = Notice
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
