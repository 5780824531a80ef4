//go:build linux

package machined

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
	"unsafe"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	// maxFrame is the size of the receive buffer, which is larger than any frame in the lab.
	maxFrame = 64 << 10
	// snapLength is the number of bytes per packet that Talos captures by default (gopacket's
	// afpacket.DefaultFrameSize).
	snapLength = 4096
	// captureWait is how long a capture waits for a packet before it checks whether the client is still connected.
	captureWait = 100 * time.Millisecond
)

// capturePackets streams an interface's inbound and outbound packets in pcap format. It writes the file
// header first, followed by one packet per call to write. Timestamps come from the kernel.
func capturePackets(ctx context.Context, req *machineapi.PacketCaptureRequest, write func([]byte) error) error {
	snap := int(req.GetSnapLen())
	if snap == 0 {
		snap = snapLength
	}
	fd, err := openCapture(req)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := write(pcapHeader(snap)); err != nil {
		return err
	}
	frame, oob := make([]byte, maxFrame), make([]byte, 128)
	for ctx.Err() == nil {
		n, oobn, _, _, err := unix.Recvmsg(fd, frame, oob, unix.MSG_TRUNC)
		if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) || errors.Is(err, unix.ENETDOWN) {
			continue // no packet yet, or the interface is temporarily down
		}
		if err != nil {
			return fmt.Errorf("failed to read packets on %s: %w", req.GetInterface(), err)
		}
		kept := min(n, snap, len(frame))
		if err := write(pcapPacket(packetTimestamp(oob[:oobn]), frame[:kept], n)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// openCapture opens a packet socket on the requested interface. The filter is attached before the socket
// receives any packets.
func openCapture(req *machineapi.PacketCaptureRequest) (int, error) {
	link, err := netlink.LinkByName(req.GetInterface())
	if err != nil {
		return 0, fmt.Errorf("error creating afpacket handle: %w", err)
	}
	// Protocol 0 receives nothing until the socket is bound.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("error creating afpacket handle: %w", err)
	}
	if err := setCaptureOptions(fd, link.Attrs().Index, req); err != nil {
		_ = unix.Close(fd)
		return 0, err
	}
	all := unix.SockaddrLinklayer{Protocol: htons(unix.ETH_P_ALL), Ifindex: link.Attrs().Index}
	if err := unix.Bind(fd, &all); err != nil {
		_ = unix.Close(fd)
		return 0, fmt.Errorf("error creating afpacket handle: %w", err)
	}
	return fd, nil
}

func setCaptureOptions(fd, link int, req *machineapi.PacketCaptureRequest) error {
	if filter := toSockFilter(req.GetBpfFilter()); len(filter) > 0 {
		prog := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, prog); err != nil {
			return fmt.Errorf("error setting BPF filter: %w", err)
		}
	}
	if req.GetPromiscuous() {
		member := unix.PacketMreq{Ifindex: int32(link), Type: unix.PACKET_MR_PROMISC}
		if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &member); err != nil {
			return fmt.Errorf("error setting promiscuous mode true: %w", err)
		}
	}
	wait := unix.NsecToTimeval(captureWait.Nanoseconds())
	return errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &wait),
	)
}

func toSockFilter(list []*machineapi.BPFInstruction) []unix.SockFilter {
	filter := make([]unix.SockFilter, 0, len(list))
	for _, i := range list {
		filter = append(filter, unix.SockFilter{Code: uint16(i.GetOp()), Jt: uint8(i.GetJt()), Jf: uint8(i.GetJf()), K: i.GetK()})
	}
	return filter
}

// packetTimestamp returns a packet's kernel timestamp, or the current time if the timestamp is missing.
func packetTimestamp(oob []byte) time.Time {
	messages, err := unix.ParseSocketControlMessage(oob)
	if err != nil {
		return time.Now()
	}
	for _, m := range messages {
		if m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SO_TIMESTAMPNS && len(m.Data) >= int(unsafe.Sizeof(unix.Timespec{})) {
			return time.Unix((*unix.Timespec)(unsafe.Pointer(&m.Data[0])).Unix())
		}
	}
	return time.Now()
}

// pcapHeader returns the header of a pcap file with Ethernet frames and microsecond timestamps.
func pcapHeader(snap int) []byte {
	const magic, major, minor, ethernet = 0xa1b2c3d4, 2, 4, 1
	b := binary.LittleEndian.AppendUint32(nil, magic)
	b = binary.LittleEndian.AppendUint16(b, major)
	b = binary.LittleEndian.AppendUint16(b, minor)
	b = append(b, make([]byte, 8)...) // no time zone, no accuracy
	b = binary.LittleEndian.AppendUint32(b, uint32(snap))
	return binary.LittleEndian.AppendUint32(b, ethernet)
}

// pcapPacket encodes a packet as a pcap record. length is the packet's length before truncation.
func pcapPacket(at time.Time, data []byte, length int) []byte {
	b := make([]byte, 0, 16+len(data))
	b = binary.LittleEndian.AppendUint32(b, uint32(at.Unix()))
	b = binary.LittleEndian.AppendUint32(b, uint32(at.Nanosecond()/1000))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(data)))
	b = binary.LittleEndian.AppendUint32(b, uint32(length))
	return append(b, data...)
}

func htons(v uint16) uint16 { return v<<8 | v>>8 }
