package connreset

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/internal/testutil/netnstest"
)

func TestMain(m *testing.M) { os.Exit(netnstest.Main(m)) }

// testNetwork is a node with a VIP, connected to a client host. The test's goroutine runs on the node.
type testNetwork struct {
	t                *testing.T
	vip              netip.AddrPort
	vipPrefix        string
	node, clientHost netns.NsHandle
	listener         net.Listener
}

// connection holds both ends of a TCP connection.
type connection struct{ client, server *net.TCPConn }

func forEachFamily(t *testing.T, test func(*testing.T, *testNetwork)) {
	t.Helper()
	for _, tt := range []struct{ name, listen, vip, client string }{
		{name: "IPv4", listen: "tcp4", vip: "10.5.0.50/24", client: "10.5.0.90/24"},
		{name: "IPv4 on an IPv6 socket", listen: "tcp", vip: "10.5.0.50/24", client: "10.5.0.90/24"},
		{name: "IPv6", listen: "tcp", vip: "fd10:5::50/64", client: "fd10:5::90/64"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			netnstest.Enter(t)
			clientHost, err := netns.Get()
			must(t, err)
			node, err := netns.New()
			must(t, err)
			defer func() { _, _ = clientHost.Close(), node.Close() }()
			n := &testNetwork{t: t, vipPrefix: tt.vip, node: node, clientHost: clientHost}
			n.vip = netip.AddrPortFrom(netip.MustParsePrefix(tt.vip).Addr(), 6443)
			veth := netlink.NewVeth(netlink.NewLinkAttrs())
			veth.Name, veth.PeerName, veth.PeerNamespace = "eth0", "eth1", netlink.NsFd(clientHost)
			must(t, netlink.LinkAdd(veth))
			must(t, netlink.LinkSetUp(findLink(t, "lo")))
			n.onClientHost(func() { addAddress(t, "eth1", tt.client) })
			addAddress(t, "eth0", tt.vip)
			n.listener, err = net.Listen(tt.listen, ":6443")
			must(t, err)
			defer func() { _ = n.listener.Close() }()
			test(t, n)
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *testNetwork) onClientHost(do func()) {
	must(n.t, netns.Set(n.clientHost))
	do()
	must(n.t, netns.Set(n.node))
}

func findLink(t *testing.T, name string) netlink.Link {
	t.Helper()
	link, err := netlink.LinkByName(name)
	must(t, err)
	return link
}

// addAddress adds an address without duplicate address detection, and brings up the interface.
func addAddress(t *testing.T, name, prefix string) {
	t.Helper()
	addr, err := netlink.ParseAddr(prefix)
	must(t, err)
	addr.Flags = unix.IFA_F_NODAD
	must(t, errors.Join(netlink.AddrAdd(findLink(t, name), addr), netlink.LinkSetUp(findLink(t, name))))
	// The kernel adds the local route of an IPv6 address asynchronously. Until then, a connection to the
	// address leaves through the interface and fails.
	for deadline := time.Now().Add(30 * time.Second); !isLocal(addr.IP); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s has no local route", prefix)
		}
	}
}

func isLocal(ip net.IP) bool {
	routes, err := netlink.RouteGet(ip)
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// connect connects to the VIP from the given port, on the client host or on the node itself.
func (n *testNetwork) connect(port int, isRemote bool) (c connection) {
	n.t.Helper()
	dial := func() {
		var err error
		c.client, err = net.DialTCP("tcp", &net.TCPAddr{Port: port}, net.TCPAddrFromAddrPort(n.vip))
		must(n.t, err)
	}
	if isRemote {
		n.onClientHost(dial)
	} else {
		dial()
	}
	server, err := n.listener.Accept()
	must(n.t, err)
	c.server = server.(*net.TCPConn)
	n.t.Cleanup(func() { _, _ = c.client.Close(), c.server.Close() })
	deadline := time.Now().Add(30 * time.Second)
	must(n.t, errors.Join(c.client.SetDeadline(deadline), c.server.SetDeadline(deadline), c.client.SetKeepAlive(false)))
	return c
}

func (c connection) clientAddr() netip.AddrPort {
	addr := c.client.LocalAddr().(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
}

// dropServerEnd discards the server's socket without notifying the client, like a VIP move.
func (c connection) dropServerEnd(t *testing.T) {
	t.Helper()
	raw, err := c.server.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1) }))
	must(t, errors.Join(err, c.server.Close()))
}

// exchange sends a byte in each direction.
func (c connection) exchange() error {
	buffer := []byte{0}
	for _, ends := range [][2]net.Conn{{c.client, c.server}, {c.server, c.client}} {
		if _, err := ends[0].Write(buffer); err != nil {
			return err
		}
		if _, err := ends[1].Read(buffer); err != nil {
			return err
		}
	}
	return nil
}

// TestRunWithoutCapability passes no etcd connection, so any use of etcd would panic.
func TestRunWithoutCapability(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so that the thread exits without capabilities
	var none [2]unix.CapUserData
	must(t, unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]))
	var lines []string
	Run(t.Context(), Config{Log: func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }})
	if len(lines) != 1 || !slices.Contains(strings.Fields(lines[0]), "NET_RAW") {
		t.Errorf("log: %q; want one line that names NET_RAW", lines)
	}
}

func TestClientSocketsOmitsOwnSockets(t *testing.T) {
	forEachFamily(t, func(t *testing.T, n *testNetwork) {
		n.connect(0, false)
		foreign := n.connect(0, false)
		file, err := foreign.client.File()
		must(t, err)
		other := exec.CommandContext(t.Context(), "cat")
		other.Stdin = file
		must(t, errors.Join(other.Start(), file.Close(), foreign.client.Close()))
		t.Cleanup(func() { _ = other.Wait() })

		sockets, err := kernel{}.clientSockets(n.vip)
		if err != nil || len(sockets) != 1 || sockets[0].local != foreign.clientAddr() {
			t.Errorf("clientSockets = %v, %v; want only the socket of the other process", sockets, err)
		}
		if sockets, err := (kernel{}).clientSockets(netip.AddrPortFrom(n.vip.Addr().Next(), n.vip.Port())); err != nil || len(sockets) > 0 {
			t.Errorf("clientSockets of another server = %v, %v; want none", sockets, err)
		}
	})
}
