package agent

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/vipctl/vipctl/internal/testutil/netnstest"
)

// Only etcd peer connections are closed. Client connections and connections to other hosts stay open.
func TestCloseConnections(t *testing.T) {
	netnstest.Enter(t)
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		t.Fatal(err)
	}
	const local, peer, nonMember = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	for _, c := range []struct{ from, to, port string }{
		{local, peer, "2380"}, {peer, local, "2380"}, {local, peer, "2379"}, {local, nonMember, "2380"},
	} {
		l, err := net.Listen("tcp", net.JoinHostPort(c.to, c.port))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(c.from)}}
		conn, err := dialer.DialContext(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = accepted.Close() }()
	}
	closed, err := closeConnections(map[netip.Addr]bool{netip.MustParseAddr(local): false, netip.MustParseAddr(peer): true})
	if closed != 2 || err != nil {
		t.Errorf("closed %d connections, %v; want the two with the peer at port 2380", closed, err)
	}
}
