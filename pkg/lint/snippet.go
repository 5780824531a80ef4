package lint

import (
	"fmt"
	"net/netip"
	"strings"
)

// The styles of a machine configuration.
const (
	Documents = "document" // a Layer2VIPConfig, from Talos 1.12
	Legacy    = "legacy"   // machine.network.interfaces
)

// Notice is what an IPv6 VIP also needs, in the legacy style.
const Notice = "machine:\n  sysctls:\n    " + notice + ": \"1\"\n"

// Snippet returns a patch that configures a VIP on a link. In the legacy style it turns on DHCP, because naming an
// interface there turns off its default DHCP, and has the Notice for an IPv6 VIP. In the other style, the caller adds
// one Notice for all VIPs.
func Snippet(style string, addr netip.Addr, link string) string {
	if style == Documents {
		return fmt.Sprintf("apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: %s\nlink: %s\n", addr, link)
	}
	begin := "machine:\n"
	if addr.Is6() {
		begin = Notice
	}
	return begin + "  network:\n    interfaces:" + withVIP(addr, link, "\n      ") + "\n"
}

// withVIP returns an item of machine.network.interfaces that has a VIP. Each of its lines begins with newLine.
func withVIP(addr netip.Addr, link, newLine string) string {
	parent, vlan, isVLAN := strings.Cut(link, ".")
	lines, indent := []string{"", "- interface: " + parent, "  dhcp: true # omit if the interface has static addresses"}, "  "
	if isVLAN {
		lines, indent = append(lines, "  vlans:", "    - vlanId: "+vlan, "      dhcp: true # omit if the VLAN has static addresses"), "      "
	}
	return strings.Join(append(lines, indent+"vip:", indent+"  ip: "+addr.String()), newLine)
}
