//go:build linux

package operator

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

type kernel struct {
	link      string
	broadcast bool
	index     int // interface index at the time the address was added
}

// NewKernel returns a Kernel for an interface in the current network namespace. If broadcast is true, an IPv4
// address is also its own broadcast address, as on Talos before v1.11.3. AddAddress must be called before the
// other methods. The Kernel is not safe for concurrent use.
func NewKernel(link string, broadcast bool) Kernel { return &kernel{link: link, broadcast: broadcast} }

// AddAddress looks up the interface and adds the address.
func (k *kernel) AddAddress(prefix netip.Prefix) error {
	ifi, err := net.InterfaceByName(k.link)
	if err != nil {
		return err
	}
	k.index = ifi.Index
	a := netlinkAddr(prefix)
	if k.broadcast && prefix.Addr().Is4() {
		a.Broadcast = a.IP
	}
	return netlink.AddrAdd(k.device(), a)
}

// RemoveAddress removes the address from the link that it was added to.
func (k *kernel) RemoveAddress(prefix netip.Prefix) error {
	err := netlink.AddrDel(k.device(), netlinkAddr(prefix))
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	return err
}

// Announce sends a gratuitous ARP.
func (k *kernel) Announce(ip netip.Addr) error {
	ifi, err := net.InterfaceByIndex(k.index)
	if err != nil {
		return err
	}
	conn, err := packet.Listen(ifi, packet.Raw, unix.ETH_P_ARP, nil)
	if err != nil {
		return err
	}
	return errors.Join(sendGratuitousARP(conn, ifi.HardwareAddr, ip), conn.Close())
}

func (k *kernel) device() netlink.Link {
	return &netlink.Device{Name: k.link, Index: k.index}
}

// netlinkAddr converts a prefix to a netlink address with global scope. A /32 prefix gets no broadcast
// address.
func netlinkAddr(prefix netip.Prefix) *netlink.Addr {
	bits := prefix.Addr().BitLen()
	return &netlink.Addr{IPNet: &net.IPNet{
		IP: prefix.Addr().AsSlice(), Mask: net.CIDRMask(prefix.Bits(), bits),
	}}
}
