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

// patient waits long enough for a machine with busy CPUs.
var patient = Options{Silence: 3 * time.Second, Linger: 200 * time.Millisecond}

// elsewhere is a MAC address that no host on the segment has.
var elsewhere = net.HardwareAddr{2, 0, 0, 0, 0, 99}

// whoHas calls WhoHas on the host, and sorts the MAC addresses.
func (h *host) whoHas(opts Options, addr string) (hws []string, err error) {
	h.t.Helper()
	h.do(func() error {
		var replies []cluster.ARPReply
		replies, err = New(opts).WhoHas(h.t.Context(), netip.MustParseAddr(addr))
		for _, r := range replies {
			if r.AfterSeconds <= 0 || r.AfterSeconds > 4 {
				h.t.Errorf("%s answered after %v s; want a time within the window", r.HardwareAddr, r.AfterSeconds)
			}
			hws = append(hws, r.HardwareAddr)
		}
		return nil
	})
	slices.Sort(hws)
	return hws, err
}

func (h *host) neighbour(addr string) (n cluster.Neighbour, err error) {
	h.t.Helper()
	h.do(func() error {
		n, err = New(Options{}).Neighbour(netip.MustParseAddr(addr))
		return nil
	})
	return n, err
}

func macs(hosts ...*host) []string {
	var hws []string
	for _, h := range hosts {
		hws = append(hws, h.hw.String())
	}
	slices.Sort(hws)
	return hws
}

func TestSegment(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	hosts := newSegment(t, 3)
	us, b, c := hosts[0], hosts[1], hosts[2]
	b.carry("eth0", "10.9.0.50/32", "fd00:9::50/128")
	for _, h := range []*host{b, c} {
		h.carry("eth0", "10.9.0.51/32", "fd00:9::51/128")
	}
	us.carry("eth0", "10.9.0.53/32", "fd00:9::53/128")
	t.Run("who has an address", func(t *testing.T) {
		for _, tt := range []struct {
			opts Options
			addr string
			want []string
		}{
			{patient, "10.9.0.50", macs(b)},
			{patient, "fd00:9::50", macs(b)},
			{patient, "::ffff:10.9.0.50", macs(b)},
			{patient, "10.9.0.51", macs(b, c)},
			{patient, "fd00:9::51", macs(b, c)},
			{Options{}, "10.9.0.52", nil},
			{Options{}, "fd00:9::52", nil},
		} {
			if got, err := us.whoHas(tt.opts, tt.addr); err != nil || !slices.Equal(got, tt.want) {
				t.Errorf("WhoHas(%s) = %v, %v; want %v", tt.addr, got, err, tt.want)
			}
		}
	})
	t.Run("whom it does not ask", func(t *testing.T) {
		for addr, want := range map[string]string{
			"10.9.0.53": "10.9.0.53 is assigned to this host's interface eth0", "fd00:9::53": "fd00:9::53 is assigned to this host's interface eth0",
			"10.5.0.50": "10.5.0.50 is not on a network directly attached to this host", "fd05::50": "fd05::50 is not on a network directly attached to this host",
		} {
			_, asking := us.whoHas(Options{}, addr)
			_, reading := us.neighbour(addr)
			for _, err := range []error{asking, reading} {
				if missing, ok := errors.AsType[*cluster.MissingError](err); !ok || missing.Reason != cluster.Unsupported || missing.Detail != want {
					t.Errorf("asking for %s = %v; want %q", addr, err, want)
				}
			}
		}
	})
	t.Run("which link", func(t *testing.T) { whichLink(t, us, b) })
	t.Run("without the right", func(t *testing.T) { withoutTheRight(t, us) })
	t.Run("an announcement", func(t *testing.T) { announcement(t, us, b, c) })
	t.Run("a node that answers for others", func(t *testing.T) { proxy(t, us, b, c) })
	t.Run("a node's address", func(t *testing.T) { nodes(t, us, b, c) })
	t.Run("the neighbour table", func(t *testing.T) { neighbours(t, us, b) })
	t.Run("where it moves", func(t *testing.T) { moves(t, us, b, c) })
	t.Run("a source", func(t *testing.T) { source(t, us, b) })
	t.Run("a broken frame", func(t *testing.T) { broken(t, us) })
	t.Run("an interruption", func(t *testing.T) {
		us.do(func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if got, err := New(Options{Silence: time.Hour}).WhoHas(ctx, netip.MustParseAddr("10.9.0.52")); err != nil || got == nil || len(got) > 0 {
				t.Errorf("WhoHas = %v, %v; want that nobody answered until then", got, err)
			}
			return nil
		})
	})
}

// whichLink checks that the most specific subnet is chosen, ignoring interfaces that are down or have no MAC
// address.
func whichLink(t *testing.T, us, b *host) {
	us.do(func() error {
		wide := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "wide"}, PeerName: "end"}
		down := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "down"}, PeerName: "down-end"}
		lo, err := netlink.LinkByName("lo")
		return errors.Join(err, netlink.LinkAdd(wide), netlink.LinkSetUp(wide), netlink.LinkAdd(down), netlink.LinkSetUp(lo))
	})
	us.carry("wide", "10.9.9.9/16")
	us.carry("down", "10.9.0.200/28")
	us.carry("lo", "10.9.0.40/27")
	for addr, want := range map[string]string{"10.9.0.2": "eth0", "10.9.0.201": "eth0", "10.9.0.50": "eth0", "10.9.1.1": "wide"} {
		us.do(func() error {
			if got, err := findInterface(netip.MustParseAddr(addr)); err != nil || got.Name != want {
				t.Errorf("linkTo(%s) = %+v, %v; want %s", addr, got, err, want)
			}
			return nil
		})
	}
	if got, err := us.whoHas(patient, "10.9.0.50"); err != nil || !slices.Equal(got, macs(b)) {
		t.Errorf("WhoHas beside other links = %v, %v; want %v", got, err, macs(b))
	}
}

// withoutTheRight calls WhoHas on a thread without CAP_NET_RAW.
func withoutTheRight(t *testing.T, us *host) {
	us.do(func() error {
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
			if missing, ok := errors.AsType[*cluster.MissingError](err); !ok || missing.Reason != cluster.Unauthorized || !strings.Contains(missing.Detail, "CAP_NET_RAW") {
				t.Errorf("WhoHas(%s) without CAP_NET_RAW = %v; want that it is needed", addr, err)
			}
			if n, err := New(Options{}).Neighbour(netip.MustParseAddr(addr)); err != nil || n.Link != "eth0" {
				t.Errorf("Neighbour(%s) without CAP_NET_RAW = %v, %v; want eth0's entry", addr, n, err)
			}
		}
		return nil
	})
}

// announcement: b replies, and c announces that it has acquired the address.
func announcement(t *testing.T, us, b, c *host) {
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
			told, err := arp.NewPacket(arp.OperationRequest, c.hw, vip, net.HardwareAddr{0, 0, 0, 0, 0, 0}, vip)
			for err == nil {
				select {
				case <-stop:
					return nil
				case <-time.After(5 * time.Millisecond):
					err = conn.WriteTo(told, net.HardwareAddr{255, 255, 255, 255, 255, 255})
				}
			}
			return err
		})
	}()
	us.do(func() error {
		replies, err := New(patient).WhoHas(t.Context(), netip.MustParseAddr("10.9.0.50"))
		announced := map[string]bool{}
		for _, r := range replies {
			announced[r.HardwareAddr] = r.Announced
		}
		if len(announced) != 2 || announced[b.hw.String()] || !announced[c.hw.String()] {
			t.Errorf("WhoHas = %+v, %v; want b's answer, and what c announced", replies, err)
		}
		return nil
	})
	close(stop)
	<-ended
}

// proxy: b owns the VIP, and the neighbor entry points to c, which runs proxy ARP.
func proxy(t *testing.T, us, b, c *host) {
	vip := netip.MustParseAddr("10.9.0.50")
	us.remember(netlink.NUD_PERMANENT, vip.String(), c.hw)
	c.do(func() error {
		return errors.Join(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0), os.WriteFile("/proc/sys/net/ipv4/conf/eth0/proxy_arp_pvlan", []byte("1"), 0),
			os.WriteFile("/proc/sys/net/ipv4/neigh/eth0/proxy_delay", []byte("100000"), 0)) // up to 1000s, so that c replies only to unicast requests
	})
	defer c.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/conf/eth0/proxy_arp_pvlan", []byte("0"), 0) })
	snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: vip}}}
	us.do(func() error {
		New(patient).Source(t.Context(), cluster.Subject{Addr: vip, VIP: true})(snap)
		return nil
	})
	if got := answering(snap.VIPs[0].ARP); !slices.Equal(got, macs(b, c)) {
		t.Errorf("%v answer; want %v", got, macs(b, c))
	}
}

// answering returns the sorted MAC addresses of the replies.
func answering(replies cluster.Fact[[]cluster.ARPReply]) (hws []string) {
	for _, r := range replies.Value {
		hws = append(hws, r.HardwareAddr)
	}
	slices.Sort(hws)
	return hws
}

// nodes checks a node address that two hosts claim, and that VIPs are skipped.
func nodes(t *testing.T, us, b, c *host) {
	addr := netip.MustParseAddr("10.9.0.51")
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Addr: netip.MustParseAddr("10.9.0.2")}, {Addr: addr}}}
	us.do(func() error {
		New(patient).Nodes(t.Context(), cluster.Subject{Addr: addr})(snap)
		if New(patient).Nodes(t.Context(), cluster.Subject{Addr: addr, VIP: true}) != nil {
			t.Error("a VIP is asked for as if it were a node's address")
		}
		return nil
	})
	if got := answering(snap.Nodes[1].ARP); !slices.Equal(got, macs(b, c)) || snap.Nodes[0].ARP.Reason != cluster.NotAsked {
		t.Errorf("%v answer, and for the other node %v; want %v, and no question", got, snap.Nodes[0].ARP, macs(b, c))
	}
}

// remember adds an entry to the host's neighbor table.
func (h *host) remember(state int, addr string, hw net.HardwareAddr) {
	h.t.Helper()
	h.do(func() error {
		l, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.NeighSet(&netlink.Neigh{LinkIndex: l.Attrs().Index, State: state, IP: net.ParseIP(addr), HardwareAddr: hw})
	})
}

func neighbours(t *testing.T, us, b *host) {
	us.remember(netlink.NUD_PERMANENT, "10.9.0.60", elsewhere)
	us.remember(netlink.NUD_STALE, "fd00:9::61", elsewhere)
	us.remember(netlink.NUD_FAILED, "10.9.0.62", nil)
	for addr, want := range map[string]cluster.Neighbour{
		"10.9.0.60":        {HardwareAddr: elsewhere.String(), State: "permanent", Link: "eth0"},
		"::ffff:10.9.0.60": {HardwareAddr: elsewhere.String(), State: "permanent", Link: "eth0"},
		"fd00:9::61":       {HardwareAddr: elsewhere.String(), State: "stale", Link: "eth0"},
		"10.9.0.62":        {State: "failed", Link: "eth0"},
		"10.9.0.63":        {Link: "eth0"},
	} {
		if got, err := us.neighbour(addr); err != nil || got != want {
			t.Errorf("Neighbour(%s) = %+v, %v; want %+v", addr, got, err, want)
		}
	}
	us.do(func() error { // sending a packet makes the kernel resolve the address
		conn, err := net.Dial("udp", "10.9.0.2:9")
		if err != nil {
			return err
		}
		_, err = conn.Write([]byte("?"))
		return errors.Join(err, conn.Close())
	})
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if n, err := us.neighbour("10.9.0.2"); err == nil && n.InUse() && n.HardwareAddr == b.hw.String() {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("Neighbour(10.9.0.2) = %+v, %v; want b's", n, err)
		}
	}
}

// source checks that only a VIP is probed, and that both VIPs and nodes get the neighbor entry.
func source(t *testing.T, us, b *host) {
	vip, node := netip.MustParseAddr("10.9.0.50"), netip.MustParseAddr("10.9.0.3")
	us.remember(netlink.NUD_PERMANENT, "10.9.0.50", elsewhere)
	us.remember(netlink.NUD_PERMANENT, "10.9.0.3", elsewhere)
	snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: vip}}, Nodes: []cluster.Node{{Addr: netip.MustParseAddr("10.9.0.2")}, {Addr: node}}}
	us.do(func() error {
		for _, about := range []cluster.Subject{{Addr: vip, VIP: true}, {Addr: node}, {Addr: netip.MustParseAddr("10.9.0.51"), VIP: true}} {
			New(patient).Source(t.Context(), about)(snap)
		}
		return nil
	})
	v, entry := snap.VIPs[0], cluster.Got(cluster.Neighbour{HardwareAddr: elsewhere.String(), State: "permanent", Link: "eth0"})
	if len(v.ARP.Value) != 1 || v.ARP.Value[0].HardwareAddr != b.hw.String() || v.Neighbour != entry {
		t.Errorf("the VIP = %+v; want b's answer, and the kernel's entry", v)
	}
	if snap.Nodes[1].Neighbour != entry || snap.Nodes[0].Neighbour.Reason != cluster.NotAsked {
		t.Errorf("nodes = %+v, %+v; want the kernel's entry of the second only", snap.Nodes[0].Neighbour, snap.Nodes[1].Neighbour)
	}
}

// moves: the kernel's entry follows an announcement.
func moves(t *testing.T, us, b, c *host) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	seen := make(chan string)
	go us.do(func() error {
		err := New(Options{}).Moves(ctx, netip.MustParseAddr("10.9.0.64"), func(hw net.HardwareAddr) { seen <- hw.String() })
		if !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	})
	for _, h := range []*host{b, c} {
		us.remember(netlink.NUD_STALE, "10.9.0.64", h.hw)
		select {
		case got := <-seen:
			if got != h.hw.String() {
				t.Errorf("frames go to %s; want %s", got, h.hw)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("no move is seen")
		}
	}
}

// frames is a socket that receives these frames.
type frames struct {
	net.PacketConn
	left [][]byte
}

func (f *frames) ReadFrom(p []byte) (int, net.Addr, error) {
	if len(f.left) == 0 {
		return 0, nil, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	}
	n := copy(p, f.left[0])
	f.left = f.left[1:]
	return n, nil, nil
}

// broken checks that a malformed frame does not end the query.
func broken(t *testing.T, us *host) {
	head := []byte{255, 255, 255, 255, 255, 255, 2, 0, 0, 0, 0, 3}
	for name, frame := range map[string][]byte{
		"too short for Ethernet":           head,
		"too short for ARP":                append(head[:12:12], 8, 6, 0, 1),
		"addresses longer than the packet": append(head[:12:12], 8, 6, 0, 1, 8, 0, 255, 255, 0, 1, 2, 0, 0, 0, 0, 3),
		"a VLAN tag with an invalid ID":    append(head[:12:12], 0x81, 0, 0xff, 0xff, 8, 6, 0, 1),
	} {
		us.do(func() error {
			link, err := net.InterfaceByName("eth0")
			if err != nil {
				return err
			}
			client, err := arp.New(link, &frames{left: [][]byte{frame}})
			if err != nil {
				return err
			}
			s := &arpResolver{Client: client, addr: netip.MustParseAddr("10.9.0.50")}
			if hw, _, err := s.receive(); hw != nil || err != nil {
				t.Errorf("%s: receive = %v, %v; want nothing", name, hw, err)
			}
			if _, _, err := s.receive(); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: afterwards receive = %v; want that the time is over", name, err)
			}
			return nil
		})
	}
}
