package agent

import (
	"encoding/binary"
	"net/netip"
	"os"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/internal/testutil/netnstest"
)

func TestMain(m *testing.M) { os.Exit(netnstest.Main(m)) }

// The node has two interfaces in the same subnet. The test reads the ARP packets sent on each interface.
func TestAnnouncesOnBothInterfaces(t *testing.T) {
	netnstest.Enter(t)
	vip := netip.MustParseAddr("10.5.0.50")
	first := newLink(t, "eth0", "10.5.0.2/24", "10.5.0.50/32")
	second := newLink(t, "eth1", "10.5.0.202/24")
	if err := announceAddress(vip, 0); err != nil {
		t.Fatal(err)
	}
	if from, to := readARP(t, first); from != vip || to != netip.MustParseAddr("192.0.2.1") {
		t.Errorf("interface with the VIP: ARP request from %v for %v; want one from the VIP for 192.0.2.1", from, to)
	}
	if err := announceOnSiblingInterfaces(vip); err != nil {
		t.Fatal(err)
	}
	if from, to := readARP(t, second); from != vip || to != vip {
		t.Errorf("sibling interface: ARP request from %v for %v; want gratuitous ARP for the VIP", from, to)
	}
}

// A neighbor entry for the VIP suppresses the gratuitous ARP of announceOnSiblingInterfaces.
func TestGratuitousARPDespiteAStaleNeighborEntry(t *testing.T) {
	netnstest.Enter(t)
	vip := netip.MustParseAddr("10.5.0.50")
	first := newLink(t, "eth0", "10.5.0.2/24", "10.5.0.50/32")
	newLink(t, "eth1", "10.5.0.202/24")
	for _, name := range []string{"eth0", "eth1"} {
		link, err := netlink.LinkByName(name)
		if err != nil {
			t.Fatal(err)
		}
		entry := &netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_STALE, IP: vip.AsSlice(), HardwareAddr: []byte{2, 0, 0, 0, 0, 9}}
		if err := netlink.NeighAdd(entry); err != nil {
			t.Fatal(err)
		}
	}

	if (&Agent{}).tryGratuitousARP(vip) {
		t.Error("the agent used a raw socket without ResetConnections")
	}
	if !(&Agent{ResetConnections: true}).tryGratuitousARP(vip) {
		t.Fatal("the agent failed to send gratuitous ARP")
	}
	if from, to := readARP(t, first); from != vip || to != vip {
		t.Errorf("got an ARP request from %v for %v, want gratuitous ARP for the VIP", from, to)
	}
}

// newLink adds an interface with the given addresses and returns a socket that receives its outgoing ARP
// packets.
func newLink(t *testing.T, name string, addrs ...string) (socket int) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	link := netlink.NewVeth(attrs)
	link.PeerName = name + "-peer"
	must(netlink.LinkAdd(link))
	peer, err := netlink.LinkByName(link.PeerName)
	must(err)
	must(netlink.LinkSetUp(peer))
	must(netlink.LinkSetUp(link))
	for _, a := range addrs {
		addr, err := netlink.ParseAddr(a)
		must(err)
		must(netlink.AddrAdd(link, addr))
	}
	arp := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	socket, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, int(arp))
	must(err)
	t.Cleanup(func() { _ = unix.Close(socket) })
	must(unix.Bind(socket, &unix.SockaddrLinklayer{Protocol: arp, Ifindex: peer.Attrs().Index}))
	must(unix.SetsockoptTimeval(socket, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 10}))
	return socket
}

// readARP returns the sender and the target of the next ARP packet (RFC 826).
func readARP(t *testing.T, socket int) (from, to netip.Addr) {
	t.Helper()
	packet := make([]byte, 28)
	if n, _, err := unix.Recvfrom(socket, packet, 0); err != nil || n < len(packet) {
		t.Fatalf("received %d bytes of an ARP packet: %v", n, err)
	}
	return netip.AddrFrom4([4]byte(packet[14:18])), netip.AddrFrom4([4]byte(packet[24:28]))
}
