package kube

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// connections is how many connections are opened to an address at once, each from a different source port. A path
// that drops half of all source ports, such as a bond with one broken leg, goes unnoticed once in 250 times.
const connections = 8

// Ephemeral ports on Linux range from 32768 to 60999. Each connection uses its own part of that range, because the
// kernel would choose adjacent ports, which could all take the same path.
const (
	firstPort     = 32768
	portsPerRange = (61000 - firstPort) / connections
)

// dialFromSourcePortRange connects from a random source port in the given part of the ephemeral range.
func dialFromSourcePortRange(ctx context.Context, at netip.AddrPort, part int) (net.Conn, error) {
	port := firstPort + part*portsPerRange + rand.IntN(portsPerRange) // any port will do
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: port}}
	return dialer.DialContext(ctx, "tcp", at.String())
}

// isConnectionLost reports whether a dial error means that the connection did not reach the host.
func isConnectionLost(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return true
	}
	return neterror.Is(err, syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.EHOSTDOWN, syscall.ENETUNREACH)
}

// countDial adds the result of one dial to tries. A dial that failed on this machine, for example because its
// source port was in use, is no evidence about the path. Counting that dial would make an unreachable host
// appear to lose only some connections.
func countDial(tries *cluster.Tries, err error) {
	switch {
	case err == nil, neterror.Is(err, syscall.ECONNREFUSED, syscall.ECONNRESET): // the host responded
		tries.Tried++
	case isConnectionLost(err):
		tries.Tried++
		tries.Lost++
	}
}

// countLostConnections opens several connections at once, and counts the connections that do not reach the host.
func countLostConnections(ctx context.Context, at netip.AddrPort) (tries cluster.Tries) {
	results := make(chan error, connections)
	for part := range connections {
		go func() {
			conn, err := dialFromSourcePortRange(ctx, at, part)
			if err == nil {
				_ = conn.Close()
			}
			if errors.Is(err, context.Canceled) {
				err = context.Cause(ctx) // a collection that times out cancels its probes
			}
			results <- err
		}()
	}
	for range connections {
		countDial(&tries, <-results)
	}
	return tries
}

// Try opens several connections to a server in parallel from different source ports, and counts those that
// are lost or stall. Each connection continues until the server's certificate arrives, which is the first
// large packet. Try needs no credentials.
func (c *Client) Try(ctx context.Context, at netip.AddrPort) cluster.Tries {
	ctx, cancel := stall.WithTimeout(ctx, timeout.Handshake)
	defer cancel()
	var (
		tries = cluster.Tries{Port: at.Port()}
		lock  sync.Mutex
		wg    sync.WaitGroup
	)
	for i := range connections {
		wg.Go(func() {
			watch := stall.NewStopwatch()
			defer watch.Stop()
			received, err := fetchCertificate(ctx, at, i)
			took := watch.Elapsed().Seconds()
			lock.Lock()
			defer lock.Unlock()
			countDial(&tries, err)
			switch {
			case received:
				tries.Slowest = max(tries.Slowest, took)
				if tries.Quickest == 0 || took < tries.Quickest {
					tries.Quickest = took
				}
			case err == nil:
				tries.Stalled++
			}
		})
	}
	wg.Wait()
	return tries
}

// fetchCertificate connects as dialFromSourcePortRange does, and reports whether the server then sent its
// certificate.
func fetchCertificate(ctx context.Context, at netip.AddrPort, part int) (received bool, err error) {
	conn, err := dialFromSourcePortRange(ctx, at, part)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	_ = tls.Client(conn, &tls.Config{
		InsecureSkipVerify: true, // only the certificate's size matters
		MinVersion:         tls.VersionTLS12,
		VerifyConnection:   func(tls.ConnectionState) error { received = true; return nil },
	}).HandshakeContext(ctx) // the server may reject a client without a certificate
	return received, nil
}

// TryAll calls Try for the Talos API and the kube-apiserver of every node, and stores the results in the
// snapshot. It skips the nodes behind a proxy, which hides lost packets.
func (c *Client) TryAll(ctx context.Context, snap *cluster.Snapshot) {
	var wg sync.WaitGroup
	for _, n := range snap.Each() {
		if !n.Addr.IsValid() || c.IsProxied(c.At(n.Addr)) {
			continue
		}
		n.Tries = make([]cluster.Tries, 2)
		for i, port := range []uint16{c.talosPort, cluster.APIServerPort(snap.Nodes, n.Addr)} {
			wg.Go(func() { n.Tries[i] = c.Try(ctx, netip.AddrPortFrom(n.Addr, port)) })
		}
	}
	wg.Wait()
}
