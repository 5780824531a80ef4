package l2

import (
	"encoding/binary"
	"net"
	"net/netip"
)

// Header sizes and protocol constants for Ethernet (IEEE 802.3), IPv4 (RFC 791), IPv6 (RFC 8200) and TCP (RFC
// 9293).
const (
	headerLen = 14

	typeIPv4 = 0x0800
	typeARP  = 0x0806
	typeIPv6 = 0x86dd

	protocolTCP    = 6
	protocolICMPv6 = 58

	neighborAdvertisement = 136

	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
)

// MAC is a MAC address. Unlike net.HardwareAddr, it is comparable.
type MAC [6]byte

func (m MAC) String() string { return net.HardwareAddr(m[:]).String() }

// isMulticast reports whether m is a multicast or broadcast address.
func (m MAC) isMulticast() bool { return m[0]&1 != 0 }

// parseMACs returns a frame's destination and source MAC addresses. The frame must have at least headerLen
// bytes.
func parseMACs(frame []byte) (dst, src MAC) {
	return MAC(frame[0:6]), MAC(frame[6:12])
}

// parseGratuitousARP returns the address that a gratuitous ARP announces (RFC 826, RFC 5227). A gratuitous
// ARP is a request or reply whose sender and target IP addresses are equal.
//
//	 0         14       16      18    20   22    28          32    38
//	| Ethernet | hwtype | proto | 6 4 | op | MAC | sender IP | MAC | target IP
func parseGratuitousARP(frame []byte) (addr netip.Addr, ok bool) {
	const arpLen = 28
	if len(frame) < headerLen+arpLen || binary.BigEndian.Uint16(frame[12:14]) != typeARP {
		return addr, false
	}
	arp := frame[headerLen:]
	if binary.BigEndian.Uint16(arp[2:]) != typeIPv4 || arp[4] != 6 || arp[5] != 4 {
		return addr, false
	}
	sender, target := [4]byte(arp[14:18]), [4]byte(arp[24:28])
	return netip.AddrFrom4(sender), sender == target && sender != [4]byte{}
}

// parseSYNACK returns the sender of a TCP segment that accepts a connection, which has SYN and ACK set and
// RST clear. It supports IPv4, and IPv6 without extension headers.
//
//	 0        12    14                  14+20 (or +40)
//	| dst src | type | IP header, options | source port 2 | ... | flags at 13 |
func parseSYNACK(frame []byte) (from netip.AddrPort, ok bool) {
	if len(frame) < headerLen {
		return from, false
	}
	var (
		packet = frame[headerLen:]
		addr   netip.Addr
		tcp    []byte
	)
	switch binary.BigEndian.Uint16(frame[12:14]) {
	case typeIPv4:
		addr, tcp = parseIPv4TCP(packet)
	case typeIPv6:
		addr, tcp = parseIPv6TCP(packet)
	}
	if len(tcp) < 14 {
		return from, false
	}
	if tcp[13]&(flagSYN|flagACK|flagRST) != flagSYN|flagACK {
		return from, false
	}
	return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(tcp)), true
}

// parseTCPDestination returns the destination and flags of a TCP segment, or zero values for any other frame. The
// frame must have at least headerLen bytes.
func parseTCPDestination(frame []byte) (dst netip.AddrPort, flags byte) {
	packet := frame[headerLen:]
	switch binary.BigEndian.Uint16(frame[12:14]) {
	case typeIPv4:
		if _, tcp := parseIPv4TCP(packet); len(tcp) >= 14 {
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte(packet[16:20])), binary.BigEndian.Uint16(tcp[2:])), tcp[13]
		}
	case typeIPv6:
		if _, tcp := parseIPv6TCP(packet); len(tcp) >= 14 {
			return netip.AddrPortFrom(netip.AddrFrom16([16]byte(packet[24:40])), binary.BigEndian.Uint16(tcp[2:])), tcp[13]
		}
	}
	return netip.AddrPort{}, 0
}

// parseIPv4TCP returns an IPv4 packet's source address and TCP segment. It returns zero values if the packet
// is not TCP or is not the first fragment.
func parseIPv4TCP(p []byte) (netip.Addr, []byte) {
	if len(p) < 20 || p[0]>>4 != 4 || p[9] != protocolTCP || binary.BigEndian.Uint16(p[6:])&0x1fff != 0 {
		return netip.Addr{}, nil
	}
	length := int(p[0]&0xf) * 4
	if length < 20 || len(p) < length {
		return netip.Addr{}, nil
	}
	return netip.AddrFrom4([4]byte(p[12:16])), p[length:]
}

func parseIPv6TCP(p []byte) (netip.Addr, []byte) {
	if len(p) < 40 || p[0]>>4 != 6 || p[6] != protocolTCP {
		return netip.Addr{}, nil
	}
	return netip.AddrFrom16([16]byte(p[8:24])), p[40:]
}

// parseSourceAddrs returns the IP addresses that a frame claims. sender is the source of an IP packet or ARP
// message. advertised is the target of a neighbor advertisement (RFC 4861), which can differ from the sender.
// Either can be the zero Addr.
//
//	 0         14           14+40  +4      +8
//	| Ethernet | IPv6 header | type | flags | target |
func parseSourceAddrs(frame []byte) (sender, advertised netip.Addr) {
	if len(frame) < headerLen {
		return sender, advertised
	}
	p := frame[headerLen:]
	switch binary.BigEndian.Uint16(frame[12:14]) {
	case typeARP:
		if len(p) >= 18 && binary.BigEndian.Uint16(p[2:]) == typeIPv4 && p[4] == 6 && p[5] == 4 {
			sender = netip.AddrFrom4([4]byte(p[14:18]))
		}
	case typeIPv4:
		if len(p) >= 20 && p[0]>>4 == 4 {
			sender = netip.AddrFrom4([4]byte(p[12:16]))
		}
	case typeIPv6:
		if len(p) < 40 || p[0]>>4 != 6 {
			break
		}
		sender = netip.AddrFrom16([16]byte(p[8:24]))
		if len(p) >= 40+24 && p[6] == protocolICMPv6 && p[40] == neighborAdvertisement {
			advertised = netip.AddrFrom16([16]byte(p[48:64]))
		}
	}
	return sender, advertised
}
