package observer

import (
	"context"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

// proxiedInterval is the minimum interval of probes through a proxy, each of which costs a kube-apiserver a TLS handshake.
const proxiedInterval = 50 * time.Millisecond

// ProxyTo returns the proxy through which the collections so far have reached an address, or nil for a direct path.
func (o *Observer) ProxyTo(at netip.AddrPort) probe.Dialer {
	if !o.Kube.IsProxied(at) {
		return nil
	}
	return o.Kube
}

// PortProber returns a prober for a TLS port of the cluster.
func (o *Observer) PortProber(at netip.AddrPort) probe.Prober {
	return probe.Port(at, o.ProxyTo(at))
}

// AdaptPacer lengthens the interval and the timeout of a PortProber as the path to a VIP requires. If the VIP is down, the
// nodes show the round trip.
func (o *Observer) AdaptPacer(ctx context.Context, pacer probe.Pacer, snap *cluster.Snapshot, vip netip.Addr) probe.Pacer {
	if o.Kube.IsProxied(o.Kube.At(vip)) {
		pacer = probe.Pacer{Interval: max(pacer.Interval, proxiedInterval), Timeout: max(pacer.Timeout, timeout.ProxiedConnect)}
	}
	addrs := ReachableAPIServers(snap)
	if v := snap.VIP(vip); v != nil && v.APIServer.Value.Certificate.Fingerprint != "" {
		addrs = []netip.Addr{vip}
	}
	if len(addrs) > 0 {
		pacer.Timeout = adaptTimeout(ctx, o.PortProber(o.Kube.At(addrs[0])), pacer.Timeout)
	}
	return pacer
}

// adaptTimeout returns the timeout that suits the fastest of a few probes, or minimum if all fail. The fastest probe is
// the least affected by the load on this machine.
func adaptTimeout(ctx context.Context, prober probe.Prober, minimum time.Duration) time.Duration {
	const attempts = 3
	ctx, cancel := context.WithTimeout(ctx, timeout.Request)
	defer cancel()
	adapted := outage.Unbounded
	for i := 0; i < attempts && adapted > minimum; i++ {
		sent := time.Now()
		if result, _ := prober.Probe(ctx); result == outage.OK {
			adapted = min(adapted, timeout.Adapt(minimum, time.Since(sent)))
		}
	}
	if adapted == outage.Unbounded {
		return minimum
	}
	return adapted
}
