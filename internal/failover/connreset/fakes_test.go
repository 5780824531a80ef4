package connreset

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const thisNode, otherNode = "cp-1", "cp-2"

var (
	testVIP          = netip.MustParseAddrPort("10.5.0.50:6443")
	clientA, clientB = netip.MustParseAddrPort("10.5.0.90:40001"), netip.MustParseAddrPort("10.5.0.90:40002")
	errNoQuorum      = errors.New("no quorum")
)

// fakeNode implements network and store in memory, for use in a synctest bubble.
type fakeNode struct {
	changes chan struct{}

	mu           sync.Mutex
	hasAddress   bool
	owner        string
	etcdErr      error
	sockets      []socket
	localClients []socket
	stored       [][]byte // newest first
	expiries     map[int64]time.Time
	writes       int
	packets      []packet
	lines        []string
}

type packet struct {
	at       time.Time
	from, to netip.AddrPort
}

// withNode calls test with a running resetter on a node that does not own the VIP.
func withNode(t *testing.T, test func(t *testing.T, n *fakeNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNode{changes: make(chan struct{}, 1), owner: otherNode, expiries: map[int64]time.Time{}}
		r := resetter{network: n, store: n, Config: Config{
			VIPs:            func() []netip.AddrPort { return []netip.AddrPort{testVIP} },
			Hostname:        func() string { return thisNode },
			CanCloseSockets: true,
			Log: func(format string, args ...any) {
				n.mu.Lock()
				defer n.mu.Unlock()
				n.lines = append(n.lines, fmt.Sprintf(format, args...))
			},
		}}
		go r.run(t.Context(), n.changes)
		synctest.Wait()
		test(t, n)
	})
}

// step applies a change, lets d pass, and waits until the resetter is idle.
func (n *fakeNode) step(d time.Duration, change func()) {
	n.mu.Lock()
	change()
	n.mu.Unlock()
	n.changes <- struct{}{}
	time.Sleep(d)
	synctest.Wait()
}

func (n *fakeNode) acquire() { n.hasAddress, n.owner = true, thisNode }
func (n *fakeNode) release() { n.hasAddress, n.owner = false, otherNode }

func (n *fakeNode) connect(clients ...netip.AddrPort) {
	for _, client := range clients {
		n.sockets = append(n.sockets, socket{local: testVIP, remote: client, isEstablished: true})
	}
}

func (n *fakeNode) addRecord(clients ...netip.AddrPort) {
	n.stored = slices.Insert(n.stored, 0, encodeRecord(clients))
}

func (n *fakeNode) countPackets(to netip.AddrPort) (count int) {
	for _, p := range n.packets {
		if p.to == to {
			count++
		}
	}
	return count
}

func (n *fakeNode) countLines(text string) int {
	return strings.Count(strings.Join(n.lines, "\n"), text)
}

func (n *fakeNode) addresses() (map[netip.Addr]bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return map[netip.Addr]bool{testVIP.Addr(): n.hasAddress}, nil
}

func (n *fakeNode) serverSockets(netip.AddrPort) ([]socket, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.sockets), nil
}

func (n *fakeNode) localClientSockets(netip.AddrPort) ([]socket, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.localClients), nil
}

func (n *fakeNode) clientSockets(server netip.AddrPort) ([]socket, error) {
	return n.localClientSockets(server)
}

func (n *fakeNode) closeSocket(closed socket) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.localClients = slices.DeleteFunc(n.localClients, func(s socket) bool { return s == closed })
	return nil
}

func (n *fakeNode) sendSYNACKs(vip netip.AddrPort, clients []netip.AddrPort) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, client := range clients {
		n.packets = append(n.packets, packet{at: time.Now(), from: vip, to: client})
	}
	return len(clients), nil
}

func (n *fakeNode) electedOwner(context.Context, netip.Addr) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.owner, n.etcdErr
}

func (n *fakeNode) records(context.Context, netip.Addr) ([][]byte, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.stored[:min(len(n.stored), maxRecords)]), n.etcdErr
}

func (n *fakeNode) putRecord(_ context.Context, _ netip.Addr, lease int64, record []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.etcdErr != nil {
		return n.etcdErr
	}
	if time.Now().After(n.expiries[lease]) {
		return errors.New("lease not found")
	}
	n.stored = slices.Insert(n.stored, 0, record)
	n.writes++
	return nil
}

func (n *fakeNode) grantLease(context.Context) (int64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.etcdErr != nil {
		return 0, n.etcdErr
	}
	lease := int64(len(n.expiries) + 1)
	n.expiries[lease] = time.Now().Add(leaseTTL)
	return lease, nil
}

func (n *fakeNode) renewLease(_ context.Context, lease int64) (bool, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.etcdErr != nil || time.Now().After(n.expiries[lease]) {
		return false, n.etcdErr
	}
	n.expiries[lease] = time.Now().Add(leaseTTL)
	return true, nil
}
