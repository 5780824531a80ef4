package talos

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"golang.org/x/net/bpf"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Announcements reports the hardware address in each gratuitous ARP for an IPv4 address that the node sees
// or sends on the link with the address's subnet. The first report is nil, and means that the node is
// listening. It returns when ctx has ended, or with the reason why the capture ended. It requires the role
// os:operator.
func (c *Client) Announcements(ctx context.Context, n cluster.Node, addr netip.Addr, report func(net.HardwareAddr)) error {
	if !addr.Is4() {
		return missing(cluster.Unsupported, "Talos does not announce IPv6 addresses")
	}
	var nearest cluster.Address // in the smallest subnet
	for _, a := range n.Addresses.Value {
		if !a.Prefix.IsSingleIP() && a.Prefix.Contains(addr) && a.Prefix.Bits() > nearest.Prefix.Bits() {
			nearest = a
		}
	}
	if nearest.Link == "" {
		return missing(cluster.Unsupported, n.Name+" has no interface in the subnet of "+addr.String())
	}
	conn, ctx, err := c.reach(ctx, n)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	packets, err := conn.PacketCapture(ctx, &machineapi.PacketCaptureRequest{
		Interface: nearest.Link, SnapLen: arpFrame, BpfFilter: gratuitous(addr),
	})
	if err == nil {
		defer func() { _ = packets.Close() }()
		err = readSenders(packets, report)
	}
	return conn.explain(err)
}

// Offsets and length in an ARP frame, in bytes (RFC 826 over Ethernet).
const (
	etherType  = 12
	senderHW   = 22
	senderAddr = 28
	targetAddr = 38
	arpFrame   = 42
)

// gratuitous returns a filter for ARP packets in which both sender and target are the address.
func gratuitous(addr netip.Addr) (filter []*machineapi.BPFInstruction) {
	const arp = 0x0806
	v4 := addr.As4()
	wanted := binary.BigEndian.Uint32(v4[:])
	for _, instruction := range []bpf.Instruction{
		bpf.LoadAbsolute{Off: etherType, Size: 2}, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: arp, SkipTrue: 5},
		bpf.LoadAbsolute{Off: senderAddr, Size: 4}, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: wanted, SkipTrue: 3},
		bpf.LoadAbsolute{Off: targetAddr, Size: 4}, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: wanted, SkipTrue: 1},
		bpf.RetConstant{Val: arpFrame}, bpf.RetConstant{},
	} {
		raw, _ := instruction.Assemble() // these instructions are valid
		filter = append(filter, &machineapi.BPFInstruction{Op: uint32(raw.Op), Jt: uint32(raw.Jt), Jf: uint32(raw.Jf), K: raw.K})
	}
	return filter
}

// readSenders reads a pcap file of ARP frames while it is written. It reports the file's header as nil.
// All machines that Talos runs on are little-endian.
func readSenders(file io.Reader, report func(net.HardwareAddr)) error {
	const fileHead, frameHead, lengthAt = 24, 16, 8
	if _, err := io.CopyN(io.Discard, file, fileHead); err != nil {
		return err
	}
	report(nil)
	for {
		var head [frameHead]byte
		if _, err := io.ReadFull(file, head[:]); err != nil {
			return err
		}
		frame := make([]byte, min(binary.LittleEndian.Uint32(head[lengthAt:]), arpFrame))
		if _, err := io.ReadFull(file, frame); err != nil {
			return err
		}
		if len(frame) == arpFrame {
			report(net.HardwareAddr(frame[senderHW:senderAddr]))
		}
	}
}
