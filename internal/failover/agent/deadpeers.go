package agent

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"time"
)

// deadPeerThreshold is how long a node must be unresponsive before the connections to its kube-apiserver are closed. It exceeds
// failureThreshold, because a false alarm costs every client a new connection, and possibly a relist.
const deadPeerThreshold = time.Second

// peerTLSConfig returns the TLS configuration for a node's etcd member. Each handshake updates the node's addresses, all of
// which Talos lists in the member's certificate. KubePrism can connect to any of them.
func (a *Agent) peerTLSConfig(n *node) *tls.Config {
	config := a.currentTLSConfig().Clone()
	if a.deadEndpoints == nil {
		return config
	}
	config.VerifyConnection = func(server tls.ConnectionState) error {
		a.mu.Lock()
		defer a.mu.Unlock()
		n.setAddresses(server.PeerCertificates[0].IPAddresses)
		return nil
	}
	return config
}

func (n *node) setAddresses(ips []net.IP) {
	n.endpoints = nil
	for _, ip := range ips {
		if addr, _ := netip.AddrFromSlice(ip); ip.IsGlobalUnicast() {
			n.endpoints = append(n.endpoints, &host{addr: netip.AddrPortFrom(addr.Unmap(), 0)})
		}
	}
}

// peerEndpoints returns the kube-apiserver port at each address of a node, except at the VIPs. It returns nil for this node.
func (a *Agent) peerEndpoints(n *node) (endpoints []*host) {
	for _, h := range n.endpoints {
		if n.member.ID != a.leadership.Member && a.vips[h.addr.Addr()] == nil {
			h.addr = netip.AddrPortFrom(h.addr.Addr(), a.apiServerPort())
			endpoints = append(endpoints, h)
		}
	}
	return endpoints
}

// probePeerEndpoints probes the kube-apiserver ports of the other nodes, and reports whether a port has recently stopped
// responding. Unlike etcd, kube-apiserver does not log these probes.
func (a *Agent) probePeerEndpoints(ctx context.Context, now time.Duration) (isSuspect bool) {
	for _, n := range a.nodes {
		for _, h := range a.peerEndpoints(n) {
			interval := standbyInterval
			if h.lastSuccess == 0 { // a firewall closes the port, or the address is not routable
				interval = readinessInterval
			} else if h.isUnresponsive() && now-h.pendingSince < urgentPeriod {
				interval, isSuspect = leaderInterval, true
			}
			if h.isProbeDue(now, interval) {
				a.startProbe(ctx, h)
			}
		}
	}
	return isSuspect
}

// findDeadEndpoints returns the kube-apiserver ports of the nodes that do not respond at all, although a third node responds.
// A refused connection is a response, because a stopping kube-apiserver still serves its watches. After longOutage, KubePrism
// no longer selects the node.
func (a *Agent) findDeadEndpoints(now time.Duration) (dead []netip.AddrPort) {
	for _, n := range a.nodes {
		if a.probeHistory(&n.host).FailingFor() < deadPeerThreshold || n.isInLongOutage(now) {
			continue
		}
		for _, h := range a.peerEndpoints(n) {
			if h.lastSuccess > 0 && h.isUnresponsive() && h.lastProbe-h.pendingSince >= deadPeerThreshold/2 {
				dead = append(dead, h.addr)
			}
		}
	}
	return dead
}

// reportDeadEndpoints passes the dead endpoints to package connreset, unless that package is still busy.
func (a *Agent) reportDeadEndpoints(now time.Duration) {
	if dead := a.findDeadEndpoints(now); len(dead) > 0 {
		select {
		case a.deadEndpoints <- dead:
		default:
		}
	}
}
