package arp

import (
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
)

// Announce broadcasts a gratuitous ARP for an IPv4 address on an interface, as Talos does when a node
// acquires a VIP. The address must be assigned to this machine. Announce requires Linux and CAP_NET_RAW.
func Announce(link *net.Interface, addr netip.Addr) error {
	conn, err := arp.Dial(link)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	gratuitous, err := arp.NewPacket(arp.OperationRequest, link.HardwareAddr, addr, link.HardwareAddr, addr)
	if err != nil {
		return err
	}
	return conn.WriteTo(gratuitous, ethernet.Broadcast)
}
