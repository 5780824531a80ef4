package watch

import (
	"context"
	"net/netip"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

// proxy returns the proxy through which the last poll reached an address, or nil for a direct path.
func (w *Watch) proxy(at netip.AddrPort) probe.Dialer {
	if proxyTo := w.proxyTo.Load(); proxyTo != nil {
		return (*proxyTo)(at)
	}
	return nil
}

// whyUntestable returns why this machine cannot test a VIP, or "" if it can. A proxy needs no route to the VIP.
func (w *Watch) whyUntestable(addr netip.Addr) string {
	if w.proxy(netip.AddrPortFrom(addr, cluster.APIServerPort(w.tracker.lastPoll.Snapshot.Nodes, addr))) != nil {
		return ""
	}
	return whyUntestable(addr)
}

// portProber probes a port over the path of the last poll.
type portProber struct {
	*Watch
	at netip.AddrPort
}

// Probe implements probe.Prober.
func (p portProber) Probe(ctx context.Context) (outage.Result, string) {
	return probe.Port(p.at, p.proxy(p.at)).Probe(ctx)
}
