// Package followup asks what could say more about what is wrong, once a look at a cluster has found something: the logs of what has
// ended, the connections that failed or were slow, and the past moves of a VIP. A healthy cluster is asked nothing.
package followup

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/logline"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// maxKernelMessageAge is the age beyond which a kernel message is not evidence for a current failure.
const maxKernelMessageAge = time.Hour

// inquiry is one closer look at a cluster.
type inquiry struct {
	snap    *cluster.Snapshot
	nodes   *talos.Client
	servers *kube.Client
	writing sync.Mutex // held while an answer is written into the snapshot
}

// Collect adds follow-up data about the problems in a snapshot, and reports whether it made any query. It can take a few seconds.
func Collect(ctx context.Context, snap *cluster.Snapshot, nodes *talos.Client, servers *kube.Client) (asked bool) {
	q := &inquiry{snap: snap, nodes: nodes, servers: servers}
	for range 2 { // what the first answers show can call for another log
		asks := q.asks(ctx)
		if len(asks) == 0 {
			break
		}
		var wg sync.WaitGroup
		for _, ask := range asks {
			wg.Go(ask)
		}
		wg.Wait()
		asked = true
	}
	return asked
}

// asks are the questions that what is known by now leads to. They can be asked side by side.
func (q *inquiry) asks(ctx context.Context) (asks []func()) {
	d := rules.Diagnose(q.snap)
	if doubtsPaths(d) {
		asks = append(asks, func() { q.servers.TryAll(ctx, q.snap) })
	}
	if movedLately(d) {
		nodes := slices.Clone(q.snap.Nodes) // the other questions write into theirs
		asks = append(asks, func() { q.readMoves(ctx, nodes) })
	}
	for _, log := range logsOf(d) {
		at := *log.node
		asks = append(asks, func() { q.readLog(ctx, log, at) })
	}
	return asks
}

// readLog notes the line of a log that says why something has ended. Talos 1.12 and later tells that of its services itself, in the
// same words.
func (q *inquiry) readLog(ctx context.Context, log nodeLog, at cluster.Node) {
	words, _ := q.nodes.Log(ctx, at, log.of) // without it, doctor says what is known already
	q.writing.Lock()
	defer q.writing.Unlock()
	line := cluster.LogLine{Of: log.of}
	switch log.of {
	case cluster.KernelLog:
		nodeTime := q.snap.TakenAt.Add(analysis.Seconds(analysis.ClockOf(&at).Ahead))
		line.Line, line.Times = logline.KernelFault(words, nodeTime.Add(-maxKernelMessageAge))
	case "etcd": // it runs, or its log would have been read before
		line.Line = logline.DescribeSlowDisk(words)
		q.noteSilence(at, words)
	default:
		line.Line, _ = logline.ExitReason(words)
	}
	log.node.Logs = append(log.node.Logs, line) // also if it says nothing, so that it is not read again
	i := slices.IndexFunc(log.node.Services.Value, func(s cluster.Service) bool { return s.ID == log.of })
	if i >= 0 && line.Line != "" {
		log.node.Services.Value[i].Why += ` (last log "` + line.Line + `")`
	}
}

// noteSilence notes since when etcd on a node has missed the members on silent nodes.
func (q *inquiry) noteSilence(at cluster.Node, etcdLog string) {
	etcd := analysis.Of(q.snap)
	for _, m := range at.Members.Value {
		if n := etcd.Member(m.ID); n != nil && n.Node != nil && analysis.IsUnreachable(n.Node) {
			q.snap.Node(n.Node.Name).SilentSince = logline.PeerLostSince(etcdLog, m.ID)
		}
	}
}

// readMoves records when each VIP moved within the last hour.
func (q *inquiry) readMoves(ctx context.Context, nodes []cluster.Node) {
	logs := make([]vip.Log, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { logs[i] = q.nodes.VIPLog(ctx, n) })
	}
	wg.Wait()
	q.writing.Lock()
	defer q.writing.Unlock()
	for i, v := range q.snap.VIPs {
		q.snap.VIPs[i].Moved = recentMoves(v.Addr, logs, q.snap.TakenAt)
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
