package observer

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// collectFollowUp reads the logs of failing nodes and repeats failed or slow connections, which can take a few seconds.
// It reports whether it made any query. A healthy cluster needs no queries.
func collectFollowUp(ctx context.Context, snap *cluster.Snapshot, nodes *talos.Client, servers *kube.Client) (queried bool) {
	d := rules.Diagnose(snap)
	retriesConnections := shouldRetryConnections(d)
	readsLogs := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return shouldReadLogs(d, n) })
	recordLostPeers(d)

	// Only TryAll writes to the snapshot until all queries have finished.
	digests := make([][]cluster.LogDigest, len(snap.Nodes))
	var wg sync.WaitGroup
	for i, n := range slices.Clone(snap.Nodes) {
		if slices.Contains(readsLogs, n.Name) {
			wg.Go(func() { digests[i] = nodes.ReadLogs(ctx, n) })
		}
	}
	if retriesConnections {
		servers.TryAll(ctx, snap)
	}
	wg.Wait()

	for i, read := range digests {
		if read != nil {
			snap.Nodes[i].Digests = read
		}
	}
	logline.DropNoise(snap)
	recordExplanatoryLines(snap)
	return retriesConnections || len(readsLogs) > 0
}

// recordLostPeers records since when the other etcd members have been unable to reach each unreachable node.
func recordLostPeers(d *diagnosis.Diagnosis) {
	for _, observer := range d.Nodes.Each() {
		for _, e := range observer.Past.Value {
			m := d.Etcd.Member(e.Of)
			isOngoing := e.What == cluster.PeerLost && d.Nodes.Clocks.Since(observer, e.To) < time.Minute
			if isOngoing && m != nil && m.Node != nil && analysis.IsUnreachable(m.Node) {
				m.Node.SilentSince = e.From
			}
		}
	}
}

// recordExplanatoryLines copies the first fatal error of each digest to Node.Logs, for the programs that read that field.
func recordExplanatoryLines(snap *cluster.Snapshot) {
	for _, n := range snap.Each() {
		for _, digest := range n.Digests {
			i := slices.IndexFunc(digest.Groups, func(g cluster.LogGroup) bool { return g.Level == cluster.LogFatal || logline.IsDiskError(g.Line) })
			if i >= 0 && digest.Log != "etcd" { // Node.EtcdError has the error of etcd
				n.Logs = append(n.Logs, cluster.LogLine{Of: digest.Log, Line: digest.Groups[i].Line, Times: digest.Groups[i].Count})
			}
		}
	}
}

// recentMoves returns when a node logged that it acquired the VIP in the hour before now. A change between two links of
// the owner is not a move. The result is never nil, which would mean that the logs were not read.
func recentMoves(addr netip.Addr, logs []vip.Log, now time.Time) []time.Time {
	times := []time.Time{}
	for _, m := range vip.Moves(addr, "", logs, 0, now) {
		if m.To != "" && now.Sub(m.At) < time.Hour {
			times = append(times, m.At)
		}
	}
	return times
}
