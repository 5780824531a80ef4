//go:build linux && (integration || slow || race)

package connreset

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestSYNACKResetsOnlyStaleConnections also sends packets to healthy connections, which the resetter would
// skip, because a client can connect at any time.
func TestSYNACKResetsOnlyStaleConnections(t *testing.T) {
	forEachFamily(t, func(t *testing.T, n *testNetwork) {
		healthy, stale := n.connect(40001, true), n.connect(40002, true)
		stale.dropServerEnd(t)
		sockets, err := kernel{}.serverSockets(n.vip)
		if err != nil || len(sockets) != 1 || sockets[0].remote != healthy.clientAddr() || !sockets[0].isEstablished {
			t.Errorf("serverSockets = %v, %v; want the healthy connection", sockets, err)
		}

		clients := []netip.AddrPort{healthy.clientAddr(), stale.clientAddr()}
		if sent, err := (kernel{}).sendSYNACKs(n.vip, clients); sent != len(clients) || err != nil {
			t.Fatalf("sendSYNACKs = %d, %v", sent, err)
		}
		if _, err := stale.client.Read([]byte{0}); !errors.Is(err, unix.ECONNRESET) {
			t.Fatalf("the stale connection returned %v; want a reset", err)
		}
		must(t, healthy.exchange())

		must(t, stale.client.Close())
		samePort := n.connect(40002, true)
		_, err = kernel{}.sendSYNACKs(n.vip, clients)
		must(t, errors.Join(err, samePort.exchange(), healthy.exchange()))
	})
}

func TestFormerOwnerClosesLocalClientsAndCannotSend(t *testing.T) {
	forEachFamily(t, func(t *testing.T, n *testNetwork) {
		local, remote := n.connect(40001, false), n.connect(40002, true)
		expectAddress := func(want bool) {
			if addresses, err := (kernel{}).addresses(); err != nil || addresses[n.vip.Addr()] != want {
				t.Errorf("addresses = %v, %v; want the VIP: %v", addresses, err, want)
			}
		}
		expectAddress(true)
		addr, err := netlink.ParseAddr(n.vipPrefix)
		must(t, err)
		must(t, netlink.AddrDel(findLink(t, "eth0"), addr))
		expectAddress(false)
		if sent, err := (kernel{}).sendSYNACKs(n.vip, []netip.AddrPort{remote.clientAddr()}); sent > 0 || err == nil {
			t.Errorf("sendSYNACKs without the address = %d, %v; want an error", sent, err)
		}

		sockets, err := kernel{}.localClientSockets(n.vip)
		if err != nil || len(sockets) != 1 || sockets[0].local != local.clientAddr() {
			t.Fatalf("localClientSockets = %v, %v; want the client on the node", sockets, err)
		}
		err = kernel{}.closeSocket(sockets[0])
		if errors.Is(err, unix.EOPNOTSUPP) {
			testenv.SkipUnavailable(t, fmt.Errorf("the kernel lacks CONFIG_INET_DIAG_DESTROY: %w", err))
		}
		must(t, err)
		if _, err := local.client.Read([]byte{0}); !errors.Is(err, unix.ECONNABORTED) {
			t.Errorf("the local connection returned %v; want it aborted", err)
		}
		must(t, kernel{}.closeSocket(sockets[0])) // already closed

		addAddress(t, "eth0", n.vipPrefix)
		must(t, remote.exchange())
	})
}
