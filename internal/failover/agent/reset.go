package agent

import (
	"context"
	"net/netip"

	"github.com/vipctl/vipctl/internal/failover/connreset"
)

// resetStaleConnections runs package connreset until ctx is canceled. It uses a separate etcd connection, so
// that a revocation never waits behind a client list.
func (a *Agent) resetStaleConnections(ctx context.Context) {
	conn := dialEtcd(ctx, netip.AddrFrom4([4]byte{127, 0, 0, 1}), a.currentTLSConfig, dialLocal)
	defer func() { _ = conn.Close() }()
	connreset.Run(ctx, connreset.Config{
		Etcd:            conn,
		VIPs:            a.apiEndpoints,
		Hostname:        a.ownHostname,
		CanCloseSockets: a.canReset,
		DeadEndpoints:   a.deadEndpoints,
		Log:             a.Log,
	})
}

// apiEndpoints returns the VIPs with the port of the Kubernetes API.
func (a *Agent) apiEndpoints() []netip.AddrPort {
	a.mu.Lock()
	defer a.mu.Unlock()
	endpoints := make([]netip.AddrPort, 0, len(a.vips))
	for addr := range a.vips {
		endpoints = append(endpoints, netip.AddrPortFrom(addr, a.apiServerPort()))
	}
	return endpoints
}

// ownHostname returns the name under which this node campaigns, or "" if the name is not known yet.
func (a *Agent) ownHostname() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if own := a.nodes[a.leadership.Member]; own != nil {
		return own.observed.Name
	}
	return ""
}
