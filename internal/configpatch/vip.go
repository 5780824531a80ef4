package configpatch

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
)

// VIPDocumentSince is the first minor release of Talos 1 that has Layer2VIPConfig.
const VIPDocumentSince = 12

// NDISCNotifySysctl is the kernel parameter that makes a node announce a new IPv6 address. Talos itself announces a VIP only
// with ARP, which is limited to IPv4.
const NDISCNotifySysctl = "net.ipv6.conf.all.ndisc_notify"

// Interface describes the entry of machine.network.interfaces that receives a VIP.
type Interface struct {
	// Name is the name of the interface, or of the VLAN's parent.
	Name string
	// DHCP enables DHCP on the interface. An entry without that setting ends the interface's default DHCP.
	DHCP bool
	// VLAN is zero unless the VIP is on a VLAN.
	VLAN VLAN
}

// VLAN describes a VLAN entry. The patch omits zero values.
type VLAN struct {
	ID   uint16
	MTU  uint32
	DHCP bool
}

// ParseInterface returns the entry for a link name, such as eth0 or bond0.40.
func ParseInterface(link string) Interface {
	const vlanIDBits = 12
	dot := strings.LastIndex(link, ".")
	id, err := strconv.ParseUint(link[dot+1:], 10, vlanIDBits)
	if dot < 0 || err != nil || id == 0 {
		return Interface{Name: link}
	}
	return Interface{Name: link[:dot], VLAN: VLAN{ID: uint16(id)}}
}

// VLANPrefix returns the part before the dot in the names of an interface's VLANs. Talos abbreviates a long name, because Linux
// allows only 15 characters (VLANLinkName in pkg/machinery/nethelpers).
func VLANPrefix(parent string) string {
	if len(parent+".4095") <= 15 {
		return parent
	}
	return fmt.Sprintf("%.4s%.3x", parent, sha256.Sum256([]byte(parent)))
}

// AssumingDHCP returns the entry for a machine whose addressing is unknown. Without DHCP, such a machine could lose its address.
func (i Interface) AssumingDHCP() Interface {
	i.DHCP, i.VLAN.DHCP = true, true
	return i
}

// VIPDocument returns the document that adds a VIP to a link. The document has no effect on the link's addressing.
func VIPDocument(address, link string) Patch {
	return document("Layer2VIPConfig", setting("name", address).with("link", link))
}

// LegacyVIP returns the patch that sets the only VIP of an interface. Every Talos release accepts the patch.
func LegacyVIP(address string, on Interface) Patch {
	return setting("machine.network.interfaces", on.entries(address))
}

// AnnouncedLegacyVIP is like LegacyVIP, but also enables NDISCNotifySysctl for an IPv6 address.
func AnnouncedLegacyVIP(address string, on Interface) Patch {
	if !strings.Contains(address, ":") {
		return LegacyVIP(address, on)
	}
	sysctls := Patch{}.with(NDISCNotifySysctl, "1")
	return setting("machine", setting("sysctls", sysctls).with("network", setting("interfaces", on.entries(address))))
}

// TalhelperVIP is like LegacyVIP, but for a node in talconfig.yaml.
func TalhelperVIP(address string, on Interface) Patch {
	return setting("networkInterfaces", on.entries(address))
}

// VIPSetting returns the key that adds a VIP to an existing interface entry or VLAN entry.
func VIPSetting(address string) Patch { return setting("vip.ip", address) }

func (i Interface) entries(address string) []Patch {
	entry := setting("interface", i.Name)
	if i.DHCP {
		entry = append(entry, field{key: "dhcp", value: true, comment: "omit if the interface has static addresses"})
	}
	if i.VLAN.ID == 0 {
		return []Patch{append(entry, VIPSetting(address)...)}
	}
	vlan := setting("vlanId", i.VLAN.ID)
	if i.VLAN.MTU != 0 {
		vlan = vlan.with("mtu", i.VLAN.MTU)
	}
	if i.VLAN.DHCP {
		vlan = append(vlan, field{key: "dhcp", value: true, comment: "omit if the VLAN has static addresses"})
	}
	return []Patch{entry.with("vlans", []Patch{append(vlan, VIPSetting(address)...)})}
}
