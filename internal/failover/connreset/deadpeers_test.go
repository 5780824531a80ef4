package connreset

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
)

// unsupportedKernel cannot close sockets.
type unsupportedKernel struct{ *fakeNode }

func (unsupportedKernel) closeSocket(socket) error { return errors.ErrUnsupported }

func TestDeadConnectionsAreLoggedOnce(t *testing.T) {
	for _, isSupported := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n := &fakeNode{localClients: []socket{{inode: 1, isEstablished: true}, {inode: 2}}}
			dead, lines := make(chan []netip.AddrPort), 0
			r := resetter{DeadEndpoints: dead, Log: func(string, ...any) { lines++ }, network: n}
			if !isSupported {
				r.network = unsupportedKernel{n}
			}
			go r.closeDeadConnections(t.Context())
			for range 3 {
				dead <- []netip.AddrPort{netip.MustParseAddrPort("10.5.0.2:6443")}
			}
			synctest.Wait()
			if isClosed := len(n.localClients) == 0; isClosed != isSupported || lines != 1 {
				t.Errorf("kernel support %t: %d sockets left, %d log lines; want one line", isSupported, len(n.localClients), lines)
			}
		})
	}
}
