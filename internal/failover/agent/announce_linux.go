package agent

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// announceAddress updates the neighbors' ARP caches on each interface that has the IPv4 address addr.
//
// Gratuitous ARP would require CAP_NET_RAW. Sending a packet from addr to an unused address has the same
// effect: the kernel broadcasts an ARP request, and every neighbor updates its entry for the sender (RFC 826,
// "Packet Reception"). The targets are documentation addresses (RFC 5737). They rotate, because the kernel
// sends only one request per second for each target.
func announceAddress(addr netip.Addr, nth int) error {
	target := netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + nth%16)})
	return sendUDPOnMatchingInterfaces(func(own []netip.Prefix) bool { return containsAddr(own, addr) }, addr, target)
}

// announceOnSiblingInterfaces sends gratuitous ARP for the IPv4 address addr on this node's other interfaces
// in the same subnet. For one second after an announcement by the previous owner, neighbors may ignore
// announceAddress, but they accept gratuitous ARP. The kernel sends gratuitous ARP when a packet from addr to
// itself is forced out through an interface that does not have addr. It sends nothing if that interface has a
// neighbor entry for addr, which only a privileged process could delete.
func announceOnSiblingInterfaces(addr netip.Addr) error {
	isOther := func(own []netip.Prefix) bool {
		return !containsAddr(own, addr) && slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(addr) })
	}
	return sendUDPOnMatchingInterfaces(isOther, addr, addr)
}

// prefixesOf returns the addresses of an interface, or nil if they cannot be read.
func prefixesOf(link net.Interface) (prefixes []netip.Prefix) {
	addrs, _ := link.Addrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			prefixes = append(prefixes, p)
		}
	}
	return prefixes
}

func containsAddr(own []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == addr })
}

// sendUDPOnMatchingInterfaces sends a UDP packet with the given source and destination on each interface whose addresses
// satisfy fits.
func sendUDPOnMatchingInterfaces(fits func(own []netip.Prefix) bool, from, to netip.Addr) error {
	links, err := net.Interfaces()
	for _, l := range links {
		if len(l.HardwareAddr) == 0 || l.Flags&net.FlagUp == 0 || !from.Is4() || !fits(prefixesOf(l)) {
			continue
		}
		d := net.Dialer{LocalAddr: &net.UDPAddr{IP: from.AsSlice()}, Control: func(_, _ string, c syscall.RawConn) (err error) {
			controlErr := c.Control(func(fd uintptr) {
				err = errors.Join(unix.BindToDevice(int(fd), l.Name), unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DONTROUTE, 1))
			})
			return errors.Join(err, controlErr)
		}}
		conn, dialErr := d.Dial("udp4", netip.AddrPortFrom(to, discardPort).String()) // it does not wait
		if dialErr == nil {
			_, dialErr = conn.Write([]byte{0})
			_ = conn.Close()
		}
		err = errors.Join(err, dialErr)
	}
	return err
}

// discardPort is the port of the Discard Protocol (RFC 863).
const discardPort = 9
