package observer

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// ReadVIPLogs reads the VIP events of all reachable nodes and their agents in parallel. It returns one log for each node.
func (o *Observer) ReadVIPLogs(ctx context.Context, nodes []cluster.Node) []vip.Log {
	logs := make([]vip.Log, len(nodes))
	var reading sync.WaitGroup
	for i, n := range nodes {
		if !n.Reachable.Known() {
			logs[i] = vip.Log{Node: n.Name, Error: n.Reachable.Why()}
			continue
		}
		reading.Go(func() {
			logs[i] = o.Talos.VIPLog(ctx, n)
			if n.Agent.Value {
				logs[i].AgentMoves = o.readAgentMoves(ctx, n)
			}
		})
	}
	reading.Wait()
	return logs
}

// readAgentMoves returns the moves that a node's agent logged. An unreadable log is ignored, because the nodes' own logs
// still show the moves.
func (o *Observer) readAgentMoves(ctx context.Context, n cluster.Node) []vip.AgentMove {
	logged, _ := o.Talos.AgentMoves(ctx, n)
	var moves []vip.AgentMove
	for _, m := range logged {
		moves = append(moves, vip.AgentMove{At: m.At, VIP: m.VIP, From: m.From, To: m.To, Downtime: m.Gone, Reason: m.Reason})
	}
	return moves
}

// recordVIPHistory adds each VIP's moves and the start time of each node's log to the snapshot.
func (o *Observer) recordVIPHistory(ctx context.Context, assessment *checks.Assessment) {
	snap := assessment.Snapshot
	if len(snap.VIPs) == 0 {
		return
	}
	logs := o.ReadVIPLogs(ctx, snap.Nodes)
	for i, log := range logs {
		snap.Nodes[i].VIPLogSince = cluster.Got(log.Since)
		if log.Error != "" {
			snap.Nodes[i].VIPLogSince = cluster.Fact[time.Time]{Reason: cluster.Failed, Detail: log.Error}
		}
	}
	for i, v := range assessment.VIPs {
		snap.VIPs[i].Moved = recentMoves(v.Addr, logs, snap.TakenAt)
		for _, move := range vip.Moves(v.Addr, v.Owner, logs, time.Duration(o.Settings.LeaseTTL), snap.TakenAt) {
			snap.VIPs[i].History = append(snap.VIPs[i].History, cluster.VIPMove(move))
			if slices.ContainsFunc(snap.VIPs[i].Moved, move.At.Equal) && wasRequested(v.Addr, move, logs) {
				snap.VIPs[i].RequestedMoves = append(snap.VIPs[i].RequestedMoves, move.At)
			}
		}
	}
}

// wasRequested reports whether the lease of the running owner was revoked, and not by an agent.
func wasRequested(addr netip.Addr, move vip.Move, logs []vip.Log) (wasRevoked bool) {
	isNear := func(at time.Time) bool { return at.Sub(move.At).Abs() < 10*time.Second }
	for _, log := range logs {
		if slices.ContainsFunc(log.AgentMoves, func(m vip.AgentMove) bool { return m.VIP == addr && isNear(m.At) }) {
			return false
		}
		if log.Node == move.From {
			wasRevoked = slices.ContainsFunc(log.Turns, func(t vip.Turn) bool { return t.VIP == addr && t.Replaced && isNear(t.At) })
		}
	}
	return wasRevoked
}
