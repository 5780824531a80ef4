package talos

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// arpRequest builds an ARP request frame.
func arpRequest(hw net.HardwareAddr, sender, target string) []byte {
	frame := slices.Concat([]byte{255, 255, 255, 255, 255, 255}, hw, []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, hw)
	frame = append(frame, netip.MustParseAddr(sender).AsSlice()...)
	return append(append(frame, make([]byte, 6)...), netip.MustParseAddr(target).AsSlice()...)
}

func TestFilterAcceptsGratuitousARP(t *testing.T) {
	var program []bpf.Instruction
	for _, i := range gratuitousARPFilter(netip.MustParseAddr("10.5.0.50")) {
		raw := bpf.RawInstruction{Op: uint16(i.GetOp()), Jt: uint8(i.GetJt()), Jf: uint8(i.GetJf()), K: i.GetK()}
		program = append(program, raw.Disassemble())
	}
	vm, err := bpf.NewVM(program)
	if err != nil {
		t.Fatal(err)
	}
	hw := net.HardwareAddr{2, 0, 0, 0, 0, 3}
	ip := arpRequest(hw, "10.5.0.50", "10.5.0.50")
	ip[13] = 0
	for _, tt := range []struct {
		name         string
		frame        []byte
		wantAccepted bool
	}{
		{name: "gratuitous ARP for the VIP", frame: arpRequest(hw, "10.5.0.50", "10.5.0.50"), wantAccepted: true},
		{
			name:         "gratuitous ARP for another address",
			frame:        arpRequest(hw, "10.5.0.51", "10.5.0.51"),
			wantAccepted: false,
		},
		{name: "ARP request for the VIP", frame: arpRequest(hw, "10.5.0.2", "10.5.0.50"), wantAccepted: false},
		{name: "ARP request from the VIP", frame: arpRequest(hw, "10.5.0.50", "10.5.0.2"), wantAccepted: false},
		{name: "an IP packet", frame: ip, wantAccepted: false},
	} {
		if n, err := vm.Run(tt.frame); err != nil || (n == arpFrame) != tt.wantAccepted {
			t.Errorf("%s: the filter keeps %d bytes, %v; want accepted: %v", tt.name, n, err, tt.wantAccepted)
		}
	}
}

func TestAnnouncements(t *testing.T) {
	vip, hw := netip.MustParseAddr("10.5.0.50"), net.HardwareAddr{2, 0, 0, 0, 0, 3}
	at := cluster.Node{Name: "cp-1", Addr: cp1, Addresses: cluster.Got([]cluster.Address{
		{Prefix: netip.MustParsePrefix("10.5.0.50/32"), Link: "lo"},
		{Prefix: netip.MustParsePrefix("10.0.0.2/8"), Link: "eth1"},
		{Prefix: netip.MustParsePrefix("10.5.0.2/24"), Link: "bond0"},
	})}
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		frame := arpRequest(hw, "10.5.0.50", "10.5.0.50")
		file := make([]byte, 24)
		for range 2 {
			head := make([]byte, 16)
			binary.LittleEndian.PutUint32(head[8:], uint32(len(frame)))
			file = slices.Concat(file, head, frame)
		}
		n.SetLog("bond0", string(file))
		var senders []string
		err := newTestClient(t, w, "10.5.0.2").Announcements(t.Context(), at, vip, func(hw net.HardwareAddr) { senders = append(senders, hw.String()) })
		if !slices.Equal(senders, []string{"", hw.String(), hw.String()}) {
			t.Errorf("Announcements reported %v, %v; want an empty address when the capture starts, then %s twice", senders, err, hw)
		}
		n.SetResponseHook(failRequest("PacketCapture", status.Error(codes.PermissionDenied, "not authorized")))
		err = newTestClient(t, w, "10.5.0.2").Announcements(t.Context(), at, vip, nil)
		if missing, ok := errors.AsType[*cluster.MissingError](err); !ok || missing.Reason != cluster.Unauthorized {
			t.Errorf("Announcements with the os:reader role: %v; want Unauthorized", err)
		}
		err = newTestClient(t, w, "10.5.0.2").Announcements(t.Context(), at, netip.MustParseAddr("fd00::50"), nil)
		if missing, ok := errors.AsType[*cluster.MissingError](err); !ok || missing.Reason != cluster.Unsupported {
			t.Errorf("Announcements of an IPv6 address: %v; want Unsupported", err)
		}
	})
}

func TestReadARPSendersRejectsTruncatedCapture(t *testing.T) {
	if err := readARPSenders(io.LimitReader(zeroReader{}, 30), func(net.HardwareAddr) {}); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("readARPSenders of a truncated frame: %v; want io.ErrUnexpectedEOF", err)
	}
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func TestLeadersReportsEachNewLeader(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		calls := 0
		n.SetResponseHook(func(_ context.Context, request string) error {
			if request != "EtcdStatus" {
				return nil
			}
			if calls++; calls == 6 {
				return status.Error(codes.Unknown, "etcd is gone")
			}
			n.SetEtcdStatus(&machineapi.EtcdMemberStatus{Leader: []uint64{1, 1, 0, 2, 2}[calls-1]})
			return nil
		})
		var leaders []string
		record := func(member string) { leaders = append(leaders, member) }
		err := newTestClient(t, w, "10.5.0.2").Leaders(t.Context(), cluster.Node{Name: "cp-1", Addr: cp1}, record)
		if want := []string{"0000000000000001", "0000000000000002"}; !slices.Equal(leaders, want) || err == nil {
			t.Errorf("Leaders = %v, %v; want %v and an error", leaders, err, want)
		}
	})
}
