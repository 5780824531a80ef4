package observer

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// probeLogAge is how old a failed probe in an etcd log may be. etcd logs one every 5s, and a slow query takes longer.
	probeLogAge = 20 * time.Second
	// reconnectTime is how long the peers of a restarted member may log failed probes.
	reconnectTime = 30 * time.Second
	// probeCycle is longer than the interval at which etcd probes each peer with a new connection, which is 4s.
	probeCycle = 5 * time.Second
)

// findDroppedPeers fills in Node.DroppedPeers, and reports whether it found any. A single list of connections misses etcd's
// probes half of the time, so the connections are watched if the etcd log shows failed probes of a healthy peer.
func (o *Observer) findDroppedPeers(ctx context.Context, etcd *analysis.Etcd) bool {
	if !o.EtcdProbes || etcd.Count(etcd.HasHealthyMember) < len(etcd.Members) {
		return false
	}
	nodes := etcd.Each()
	dropped := make([][]netip.Addr, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if !etcd.HasHealthyMember(n) {
			continue
		}
		wg.Go(func() {
			events := n.Past.Value
			if n.Past.Reason == cluster.NotAsked {
				events = o.Talos.RecentEtcdEvents(ctx, *n)
			}
			if suspects := suspectPeers(etcd, n, events); len(suspects) > 0 {
				dropped[i] = o.Talos.AwaitDroppedConnections(ctx, *n, suspects, probeCycle)
			}
		})
	}
	wg.Wait()
	for i, n := range nodes {
		n.DroppedPeers = dropped[i]
	}
	return slices.ContainsFunc(dropped, func(addrs []netip.Addr) bool { return len(addrs) > 0 })
}

// suspectPeers returns the addresses of the members that a node has just failed to probe, unless their restart or the Talos
// firewall explains that.
func suspectPeers(etcd *analysis.Etcd, n *cluster.Node, events []cluster.Event) (addrs []netip.Addr) {
	for _, e := range events {
		m := etcd.Member(e.Of)
		if e.What != cluster.PeerLost || etcd.Clocks.Since(n, e.To) > probeLogAge || m == nil || m.Node == nil {
			continue
		}
		hasRestarted := etcd.Clocks.Since(m.Node, analysis.Service(m.Node, "etcd").Since) < reconnectTime
		if !hasRestarted && !etcd.Peers.Firewall.Drops(n, m.Node) {
			addrs = append(addrs, analysis.PeerAddr(m))
		}
	}
	return addrs
}
