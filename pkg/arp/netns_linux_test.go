package arp

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/internal/testutil/netnstest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// TestMain runs the tests again in new user and network namespaces, so that
// they do not require root or change the host's network.
func TestMain(m *testing.M) { os.Exit(testenv.Run(func() int { return netnstest.RunAll(m) })) }

// host is a network namespace with an interface eth0.
type host struct {
	t  *testing.T
	ns netns.NsHandle
	hw net.HardwareAddr // of eth0
}

// newHost creates an empty network namespace, or reports why it cannot.
func newHost(t *testing.T) *host {
	t.Helper()
	h := &host{t: t}
	created := make(chan error)
	go func() { // the locked thread is discarded when the goroutine exits
		runtime.LockOSThread()
		var err error
		h.ns, err = netns.New()
		created <- err
	}()
	if err := <-created; err != nil {
		testenv.SkipUnavailable(t, fmt.Errorf("failed to create a network namespace: %w", err))
	}
	t.Cleanup(func() { _ = h.ns.Close() })
	return h
}

// do runs f in the namespace, on a thread that is discarded afterward. An
// error from f fails the test.
func (h *host) do(f func() error) {
	h.t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if err := netns.Set(h.ns); err != nil {
			done <- err
			return
		}
		done <- f()
	}()
	if err := <-done; err != nil {
		h.t.Error(err)
	}
}

// addAddresses assigns addresses to the host's interface.
func (h *host) addAddresses(link string, prefixes ...string) {
	h.t.Helper()
	h.do(func() error {
		l, err := netlink.LinkByName(link)
		if err != nil {
			return err
		}
		for _, p := range prefixes {
			a, err := netlink.ParseAddr(p)
			if err != nil {
				return err
			}
			if a.IP.To4() == nil {
				a.Flags = unix.IFA_F_NODAD // usable immediately, even if another host has the address
			}
			if err := netlink.AddrAdd(l, a); err != nil {
				return fmt.Errorf("adding %s: %w", p, err)
			}
		}
		return nil
	})
}

// newSegment creates n hosts on a bridge. The first host has 10.9.0.1/24 and
// fd00:9::1/64, and the other hosts have the following addresses.
func newSegment(t *testing.T, n int) []*host {
	t.Helper()
	sw := newHost(t)
	noSnooping := false
	bridge := &netlink.Bridge{Name: "br", MulticastSnooping: &noSnooping}
	sw.do(func() error { return errors.Join(netlink.LinkAdd(bridge), netlink.LinkSetUp(bridge)) })
	var hosts []*host
	for i := range n {
		h := newHost(t)
		h.connect(sw, bridge, "eth0", i)
		h.addAddresses("eth0", fmt.Sprintf("10.9.0.%d/24", i+1), fmt.Sprintf("fd00:9::%d/64", i+1))
		hosts = append(hosts, h)
	}
	return hosts
}

// connect attaches a new interface of the host to port i of the bridge, and waits until
// frames pass.
func (h *host) connect(sw *host, bridge netlink.Link, name string, i int) {
	h.t.Helper()
	port := fmt.Sprintf("port%d", i)
	sw.do(func() error {
		veth := &netlink.Veth{Name: port, MasterIndex: bridge.Attrs().Index, PeerName: name, PeerNamespace: netlink.NsFd(h.ns)}
		return errors.Join(netlink.LinkAdd(veth), netlink.LinkSetUp(veth))
	})
	h.do(func() error {
		l, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		h.hw = l.Attrs().HardwareAddr
		_ = os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/accept_dad", []byte("0"), 0) // duplicate address detection would take a second
		return netlink.LinkSetUp(l)
	})
	for _, end := range []struct {
		*host
		link string
	}{{sw, port}, {h, name}} {
		end.awaitOperState(end.link, netlink.OperUp)
	}
	h.awaitIPv6Address(name)
}

// awaitIPv6Address waits until the interface's link-local IPv6 address is no longer tentative.
func (h *host) awaitIPv6Address(link string) {
	h.t.Helper()
	h.do(func() error {
		l, err := netlink.LinkByName(link)
		for deadline := time.Now().Add(30 * time.Second); err == nil; time.Sleep(2 * time.Millisecond) {
			own, err := netlink.AddrList(l, netlink.FAMILY_V6)
			if err == nil && len(own) > 0 && own[0].Flags&unix.IFA_F_TENTATIVE == 0 {
				return nil
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("addresses of %s = %v, %v; want an address that is not tentative", link, own, err)
			}
		}
		return err
	})
}

func (h *host) awaitOperState(link string, state netlink.LinkOperState) {
	h.t.Helper()
	h.do(func() error {
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(2 * time.Millisecond) {
			l, err := netlink.LinkByName(link)
			if err == nil && l.Attrs().OperState == state {
				return nil
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("interface %s = %+v, %v; want state %v", link, l, err, state)
			}
		}
	})
}
