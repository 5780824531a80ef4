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

// Announcements captures the gratuitous ARP packets for an IPv4 address on the node's interface in that
// subnet, and calls report with each sender's MAC address. The first call passes nil, to signal that the
// capture has started. Announcements returns when ctx is done or the capture fails. It requires the
// os:operator role.
func (c *Client) Announcements(ctx context.Context, n cluster.Node, addr netip.Addr, report func(net.HardwareAddr)) error {
	if !addr.Is4() {
		return newMissingError(cluster.Unsupported, "Talos does not announce IPv6 addresses")
	}
	var nearest cluster.Address // the node's address in the most specific matching subnet
	for _, a := range n.Addresses.Value {
		if !a.Prefix.IsSingleIP() && a.Prefix.Contains(addr) && a.Prefix.Bits() > nearest.Prefix.Bits() {
			nearest = a
		}
	}
	if nearest.Link == "" {
		return newMissingError(cluster.Unsupported, n.Name+" has no interface in the subnet of "+addr.String())
	}
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return err
	}
	defer conn.close()
	packets, err := conn.PacketCapture(ctx, &machineapi.PacketCaptureRequest{
		Interface: nearest.Link, SnapLen: arpFrame, BpfFilter: gratuitousARPFilter(addr),
	})
	if err == nil {
		defer packets.Close()
		err = readARPSenders(packets, report)
	}
	return conn.classifyError(err)
}

// Offsets and length in an ARP frame, in bytes (RFC 826 over Ethernet).
const (
	etherType  = 12
	senderHW   = 22
	senderAddr = 28
	targetAddr = 38
	arpFrame   = 42
)

// gratuitousARPFilter returns a BPF filter for ARP packets whose sender and target are both addr.
func gratuitousARPFilter(addr netip.Addr) (filter []*machineapi.BPFInstruction) {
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

// readARPSenders reads a pcap stream of ARP frames, and calls report with each sender's MAC address. It passes
// nil after the file header. It assumes little-endian byte order, which all Talos platforms use.
func readARPSenders(file io.Reader, report func(net.HardwareAddr)) error {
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
