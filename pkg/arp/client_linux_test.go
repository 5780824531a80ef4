//go:build integration || slow || race

package arp

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// longTimeouts allows for a host with busy CPUs.
var longTimeouts = Options{Silence: 3 * time.Second, Linger: 200 * time.Millisecond}

// unknownMAC is a MAC address that no host on the segment has.
var unknownMAC = net.HardwareAddr{2, 0, 0, 0, 0, 99}

// whoHas calls WhoHas on the host, and sorts the MAC addresses.
func (h *host) whoHas(opts Options, addr string) (addrs []string, err error) {
	h.t.Helper()
	h.do(func() error {
		var replies []cluster.ARPReply
		replies, err = New(opts).WhoHas(h.t.Context(), netip.MustParseAddr(addr))
		for _, r := range replies {
			if r.AfterSeconds <= 0 || r.AfterSeconds > 4 {
				h.t.Errorf("%s replied after %vs; want a time within the window", r.HardwareAddr, r.AfterSeconds)
			}
			addrs = append(addrs, r.HardwareAddr)
		}
		return nil
	})
	slices.Sort(addrs)
	return addrs, err
}

func (h *host) lookupNeighbor(addr string) (n cluster.Neighbour, err error) {
	h.t.Helper()
	h.do(func() error {
		n, err = New(Options{}).Neighbour(netip.MustParseAddr(addr))
		return nil
	})
	return n, err
}

func macs(hosts ...*host) []string {
	var addrs []string
	for _, h := range hosts {
		addrs = append(addrs, h.hw.String())
	}
	slices.Sort(addrs)
	return addrs
}

func TestSegment(t *testing.T) {
	hosts := newSegment(t, 3)
	local, b, c := hosts[0], hosts[1], hosts[2]
	b.addAddresses("eth0", "10.9.0.50/32", "fd00:9::50/128")
	for _, h := range []*host{b, c} {
		h.addAddresses("eth0", "10.9.0.51/32", "fd00:9::51/128")
	}
	local.addAddresses("eth0", "10.9.0.53/32", "fd00:9::53/128")
	t.Run("address resolution", func(t *testing.T) {
		for _, tt := range []struct {
			opts Options
			addr string
			want []string
		}{
			{longTimeouts, "10.9.0.50", macs(b)},
			{longTimeouts, "fd00:9::50", macs(b)},
			{longTimeouts, "::ffff:10.9.0.50", macs(b)},
			{longTimeouts, "10.9.0.51", macs(b, c)},
			{longTimeouts, "fd00:9::51", macs(b, c)},
			{Options{}, "10.9.0.52", nil},
			{Options{}, "fd00:9::52", nil},
		} {
			if got, err := local.whoHas(tt.opts, tt.addr); err != nil || !slices.Equal(got, tt.want) {
				t.Errorf("WhoHas(%s) = %v, %v; want %v", tt.addr, got, err, tt.want)
			}
		}
	})
	t.Run("local and off-link addresses", func(t *testing.T) {
		for addr, want := range map[string]string{
			"10.9.0.53":  "10.9.0.53 is assigned to this host's interface eth0",
			"fd00:9::53": "fd00:9::53 is assigned to this host's interface eth0",
			"10.5.0.50":  "10.5.0.50 is not on a network directly attached to this host",
			"fd05::50":   "fd05::50 is not on a network directly attached to this host",
		} {
			_, whoHasErr := local.whoHas(Options{}, addr)
			_, neighborErr := local.lookupNeighbor(addr)
			for _, err := range []error{whoHasErr, neighborErr} {
				if missing, ok := errors.AsType[*cluster.MissingError](err); !ok || missing.Reason != cluster.Unsupported || missing.Detail != want {
					t.Errorf("query for %s = %v; want %q", addr, err, want)
				}
			}
		}
	})
	t.Run("interface selection", func(t *testing.T) { testInterfaceSelection(t, local, b) })
	t.Run("without CAP_NET_RAW", func(t *testing.T) { testWithoutCapNetRaw(t, local) })
	t.Run("gratuitous ARP", func(t *testing.T) { testGratuitousARP(t, local, b, c) })
	t.Run("proxy ARP", func(t *testing.T) { testProxyARP(t, local, b, c) })
	t.Run("duplicate node address", func(t *testing.T) { testDuplicateNodeAddress(t, local, b, c) })
	t.Run("neighbor table", func(t *testing.T) { testNeighborTable(t, local, b) })
	t.Run("neighbor entry changes", func(t *testing.T) { testNeighborChanges(t, local, b, c) })
	t.Run("snapshot source", func(t *testing.T) { testSource(t, local, b) })
	t.Run("malformed frames", func(t *testing.T) { testMalformedFrames(t, local) })
	t.Run("canceled query", func(t *testing.T) {
		local.do(func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if got, err := New(Options{Silence: time.Hour}).WhoHas(ctx, netip.MustParseAddr("10.9.0.52")); err != nil || got == nil || len(got) > 0 {
				t.Errorf("WhoHas = %v, %v; want an empty, non-nil list of replies", got, err)
			}
			return nil
		})
	})
}

// testInterfaceSelection checks that the most specific subnet is chosen, ignoring interfaces that are down or have no MAC
// address.
func testInterfaceSelection(t *testing.T, local, b *host) {
	local.do(func() error {
		wide := &netlink.Veth{Name: "wide", PeerName: "end"}
		down := &netlink.Veth{Name: "down", PeerName: "down-end"}
		lo, err := netlink.LinkByName("lo")
		return errors.Join(err, netlink.LinkAdd(wide), netlink.LinkSetUp(wide), netlink.LinkAdd(down), netlink.LinkSetUp(lo))
	})
	local.addAddresses("wide", "10.9.9.9/16")
	local.addAddresses("down", "10.9.0.200/28")
	local.addAddresses("lo", "10.9.0.40/27")
	for addr, want := range map[string]string{"10.9.0.2": "eth0", "10.9.0.201": "eth0", "10.9.0.50": "eth0", "10.9.1.1": "wide"} {
		local.do(func() error {
			if got, err := findInterface(netip.MustParseAddr(addr)); err != nil || got.Name != want {
				t.Errorf("findInterface(%s) = %+v, %v; want %s", addr, got, err, want)
			}
			return nil
		})
	}
	if got, err := local.whoHas(longTimeouts, "10.9.0.50"); err != nil || !slices.Equal(got, macs(b)) {
		t.Errorf("WhoHas with several interfaces = %v, %v; want %v", got, err, macs(b))
	}
}

// testWithoutCapNetRaw calls WhoHas on a thread without CAP_NET_RAW.
func testWithoutCapNetRaw(t *testing.T, local *host) {
	local.do(func() error {
		head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var caps [2]unix.CapUserData
		if err := unix.Capget(&head, &caps[0]); err != nil {
			return err
		}
		caps[0].Effective &^= 1 << unix.CAP_NET_RAW
		if err := unix.Capset(&head, &caps[0]); err != nil {
			return err
		}
		for _, addr := range []string{"10.9.0.50", "fd00:9::50"} {
			_, err := New(Options{}).WhoHas(t.Context(), netip.MustParseAddr(addr))
			missing, ok := errors.AsType[*cluster.MissingError](err)
			if !ok || missing.Reason != cluster.Unauthorized || !strings.Contains(missing.Detail, "CAP_NET_RAW") {
				t.Errorf("WhoHas(%s) without CAP_NET_RAW = %v; want an error that names the capability", addr, err)
			}
			if n, err := New(Options{}).Neighbour(netip.MustParseAddr(addr)); err != nil || n.Link != "eth0" {
				t.Errorf("Neighbour(%s) without CAP_NET_RAW = %v, %v; want eth0's entry", addr, n, err)
			}
		}
		return nil
	})
}

// testGratuitousARP checks that WhoHas distinguishes b's reply from c's announcement of the same address.
func testGratuitousARP(t *testing.T, local, b, c *host) {
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		c.do(func() error {
			link, err := net.InterfaceByName("eth0")
			if err != nil {
				return err
			}
			conn, err := arp.Dial(link)
			if err != nil {
				return err
			}
			defer func() { _ = conn.Close() }()
			vip := netip.MustParseAddr("10.9.0.50")
			packet, err := arp.NewPacket(arp.OperationRequest, c.hw, vip, net.HardwareAddr{0, 0, 0, 0, 0, 0}, vip)
			for err == nil {
				select {
				case <-stop:
					return nil
				case <-time.After(5 * time.Millisecond):
					err = conn.WriteTo(packet, net.HardwareAddr{255, 255, 255, 255, 255, 255})
				}
			}
			return err
		})
	}()
	local.do(func() error {
		replies, err := New(longTimeouts).WhoHas(t.Context(), netip.MustParseAddr("10.9.0.50"))
		announced := map[string]bool{}
		for _, r := range replies {
			announced[r.HardwareAddr] = r.Announced
		}
		if len(announced) != 2 || announced[b.hw.String()] || !announced[c.hw.String()] {
			t.Errorf("WhoHas = %+v, %v; want b's reply and c's announcement", replies, err)
		}
		return nil
	})
	close(stop)
	<-ended
}

// testProxyARP checks that both hosts are reported when b owns the VIP and the neighbor entry points to c,
// which runs proxy ARP.
func testProxyARP(t *testing.T, local, b, c *host) {
	vip := netip.MustParseAddr("10.9.0.50")
	local.setNeighbor(netlink.NUD_PERMANENT, vip.String(), c.hw)
	c.do(func() error {
		return errors.Join(
			os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0),
			os.WriteFile("/proc/sys/net/ipv4/conf/eth0/proxy_arp_pvlan", []byte("1"), 0),
			// The delay is up to 1000s, so that c replies only to unicast requests.
			os.WriteFile("/proc/sys/net/ipv4/neigh/eth0/proxy_delay", []byte("100000"), 0),
		)
	})
	defer c.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/conf/eth0/proxy_arp_pvlan", []byte("0"), 0) })
	snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: vip}}}
	local.do(func() error {
		New(longTimeouts).Source(t.Context(), cluster.Subject{Addr: vip, VIP: true})(snap)
		return nil
	})
	if got := replyMACs(snap.VIPs[0].ARP); !slices.Equal(got, macs(b, c)) {
		t.Errorf("replies from %v; want %v", got, macs(b, c))
	}
}

// replyMACs returns the sorted MAC addresses of the replies.
func replyMACs(replies cluster.Fact[[]cluster.ARPReply]) (addrs []string) {
	for _, r := range replies.Value {
		addrs = append(addrs, r.HardwareAddr)
	}
	slices.Sort(addrs)
	return addrs
}

// testDuplicateNodeAddress checks a node address that two hosts claim, and that VIPs are skipped.
func testDuplicateNodeAddress(t *testing.T, local, b, c *host) {
	addr := netip.MustParseAddr("10.9.0.51")
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Addr: netip.MustParseAddr("10.9.0.2")}, {Addr: addr}}}
	local.do(func() error {
		New(longTimeouts).Nodes(t.Context(), cluster.Subject{Addr: addr})(snap)
		if New(longTimeouts).Nodes(t.Context(), cluster.Subject{Addr: addr, VIP: true}) != nil {
			t.Error("Nodes queried a VIP as if it were a node address")
		}
		return nil
	})
	if got := replyMACs(snap.Nodes[1].ARP); !slices.Equal(got, macs(b, c)) || snap.Nodes[0].ARP.Reason != cluster.NotAsked {
		t.Errorf("replies from %v, other node's ARP = %v; want %v and NotAsked", got, snap.Nodes[0].ARP, macs(b, c))
	}
}

// setNeighbor adds an entry to the host's neighbor table.
func (h *host) setNeighbor(state int, addr string, hw net.HardwareAddr) {
	h.t.Helper()
	h.do(func() error {
		l, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.NeighSet(&netlink.Neigh{LinkIndex: l.Attrs().Index, State: state, IP: net.ParseIP(addr), HardwareAddr: hw})
	})
}

func testNeighborTable(t *testing.T, local, b *host) {
	local.setNeighbor(netlink.NUD_PERMANENT, "10.9.0.60", unknownMAC)
	local.setNeighbor(netlink.NUD_STALE, "fd00:9::61", unknownMAC)
	local.setNeighbor(netlink.NUD_FAILED, "10.9.0.62", nil)
	for addr, want := range map[string]cluster.Neighbour{
		"10.9.0.60":        {HardwareAddr: unknownMAC.String(), State: "permanent", Link: "eth0"},
		"::ffff:10.9.0.60": {HardwareAddr: unknownMAC.String(), State: "permanent", Link: "eth0"},
		"fd00:9::61":       {HardwareAddr: unknownMAC.String(), State: "stale", Link: "eth0"},
		"10.9.0.62":        {State: "failed", Link: "eth0"},
		"10.9.0.63":        {Link: "eth0"},
	} {
		if got, err := local.lookupNeighbor(addr); err != nil || got != want {
			t.Errorf("Neighbour(%s) = %+v, %v; want %+v", addr, got, err, want)
		}
	}
	local.do(func() error { // sending a packet makes the kernel resolve the address
		conn, err := net.Dial("udp", "10.9.0.2:9")
		if err != nil {
			return err
		}
		_, err = conn.Write([]byte("?"))
		return errors.Join(err, conn.Close())
	})
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if n, err := local.lookupNeighbor("10.9.0.2"); err == nil && n.InUse() && n.HardwareAddr == b.hw.String() {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("Neighbour(10.9.0.2) = %+v, %v; want b's MAC address", n, err)
		}
	}
}

// testSource checks that only a VIP is probed, and that both VIPs and nodes get the neighbor entry.
func testSource(t *testing.T, local, b *host) {
	vip, node := netip.MustParseAddr("10.9.0.50"), netip.MustParseAddr("10.9.0.3")
	local.setNeighbor(netlink.NUD_PERMANENT, "10.9.0.50", unknownMAC)
	local.setNeighbor(netlink.NUD_PERMANENT, "10.9.0.3", unknownMAC)
	snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: vip}}, Nodes: []cluster.Node{{Addr: netip.MustParseAddr("10.9.0.2")}, {Addr: node}}}
	local.do(func() error {
		for _, subject := range []cluster.Subject{{Addr: vip, VIP: true}, {Addr: node}, {Addr: netip.MustParseAddr("10.9.0.51"), VIP: true}} {
			New(longTimeouts).Source(t.Context(), subject)(snap)
		}
		return nil
	})
	v, entry := snap.VIPs[0], cluster.Got(cluster.Neighbour{HardwareAddr: unknownMAC.String(), State: "permanent", Link: "eth0"})
	if len(v.ARP.Value) != 1 || v.ARP.Value[0].HardwareAddr != b.hw.String() || v.Neighbour != entry {
		t.Errorf("the VIP = %+v; want b's reply and the kernel's neighbor entry", v)
	}
	if snap.Nodes[1].Neighbour != entry || snap.Nodes[0].Neighbour.Reason != cluster.NotAsked {
		t.Errorf("nodes = %+v, %+v; want a neighbor entry for the second node only", snap.Nodes[0].Neighbour, snap.Nodes[1].Neighbour)
	}
}

// testNeighborChanges checks that Moves reports each change of the kernel's neighbor entry.
func testNeighborChanges(t *testing.T, local, b, c *host) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	seen := make(chan string)
	go local.do(func() error {
		err := New(Options{}).Moves(ctx, netip.MustParseAddr("10.9.0.64"), func(hw net.HardwareAddr) { seen <- hw.String() })
		if !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	})
	for _, h := range []*host{b, c} {
		local.setNeighbor(netlink.NUD_STALE, "10.9.0.64", h.hw)
		select {
		case got := <-seen:
			if got != h.hw.String() {
				t.Errorf("Moves reported %s; want %s", got, h.hw)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("Moves reported no change")
		}
	}
}

// fakePacketConn returns the pending frames and then times out.
type fakePacketConn struct {
	net.PacketConn
	pending [][]byte
}

func (f *fakePacketConn) ReadFrom(p []byte) (int, net.Addr, error) {
	if len(f.pending) == 0 {
		return 0, nil, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	}
	n := copy(p, f.pending[0])
	f.pending = f.pending[1:]
	return n, nil, nil
}

// testMalformedFrames checks that a malformed frame does not end the query.
func testMalformedFrames(t *testing.T, local *host) {
	head := []byte{255, 255, 255, 255, 255, 255, 2, 0, 0, 0, 0, 3}
	for name, frame := range map[string][]byte{
		"too short for Ethernet":           head,
		"too short for ARP":                append(head[:12:12], 8, 6, 0, 1),
		"addresses longer than the packet": append(head[:12:12], 8, 6, 0, 1, 8, 0, 255, 255, 0, 1, 2, 0, 0, 0, 0, 3),
		"a VLAN tag with an invalid ID":    append(head[:12:12], 0x81, 0, 0xff, 0xff, 8, 6, 0, 1),
	} {
		local.do(func() error {
			link, err := net.InterfaceByName("eth0")
			if err != nil {
				return err
			}
			client, err := arp.New(link, &fakePacketConn{pending: [][]byte{frame}})
			if err != nil {
				return err
			}
			s := &arpResolver{Client: client, addr: netip.MustParseAddr("10.9.0.50")}
			if hw, _, err := s.receive(); hw != nil || err != nil {
				t.Errorf("%s: receive = %v, %v; want nothing", name, hw, err)
			}
			if _, _, err := s.receive(); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: second receive = %v; want a timeout", name, err)
			}
			return nil
		})
	}
}
