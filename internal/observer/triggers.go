package observer

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// shouldReadLogs reports whether the logs of a node have not been read, and could explain a failure.
func shouldReadLogs(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	wereRead := slices.ContainsFunc(n.Digests, func(digest cluster.LogDigest) bool { return digest.Log == cluster.KernelLog })
	if wereRead || !analysis.TalosAPIResponds(n) || d.Nodes.Boots.IsInTransition(n) {
		return false
	}
	isFailing := len(analysis.FailingServices(n)) > 0 || d.Nodes.APIServers.HasFailed(n)
	return isFailing || !nodes.IsReady(d, n) || analysis.MayHaveSlowDisk(n)
}

// shouldRetryConnections reports whether a connection was slow, or failed although the node is running. Such
// connections are repeated, because a single attempt can fail by chance.
func shouldRetryConnections(d *diagnosis.Diagnosis) bool {
	isSuspect := func(n *cluster.Node) bool {
		timedOut := slices.Contains([]cluster.Reason{cluster.NoConnection, cluster.Silent}, n.Reachable.Reason)
		server := analysis.KubeAPILayerReached(n.APIServer)
		onlyTalosResponds := analysis.TalosAPIResponds(n) && (server == analysis.NoResponse || server == analysis.PortOpen)
		if n.Via != "" || (timedOut && d.Etcd.Liveness.IsRunningButUnreachable(n)) || onlyTalosResponds {
			return true
		}
		return d.Nodes.Paths.IsSlow(n) || d.Nodes.Paths.IsLatencyOutlier(n) || d.Etcd.SlowResponseTimeSeconds(n) > 0
	}
	losesConnections := func(v analysis.VIP) bool { // total loss is expected for a VIP without an owner
		server := d.Snapshot.VIP(v.Addr).APIServer.Value
		return server.Lost > 0 && (server.Lost < server.Tried || v.SoleOwner() != "")
	}
	isRepeated := func(n *cluster.Node) bool { return n.Tries != nil }
	if d.Snapshot.Forwarded || d.Nodes.Any(isRepeated) {
		return false
	}
	return d.Nodes.Any(isSuspect) || slices.ContainsFunc(d.VIPs, losesConnections)
}

// recentMoveWindow is the maximum age of a VIP move that triggers a query for earlier moves.
const recentMoveWindow = 10 * time.Minute

// hasRecentMove reports whether a node acquired a VIP recently without having just booted. The VIP may then
// be flapping. Agents can reach their limit of moves right after a boot too.
func hasRecentMove(d *diagnosis.Diagnosis) bool {
	return slices.ContainsFunc(d.VIPs, func(v analysis.VIP) bool {
		owner := d.Snapshot.Node(v.SoleOwner())
		if owner == nil || d.Snapshot.VIP(v.Addr).Moved != nil {
			return false
		}
		if d.Nodes.Boots.HasBootedWithin(recentMoveWindow, owner) && !analysis.HasAgent(owner) {
			return false
		}
		return slices.ContainsFunc(owner.Addresses.Value, func(own cluster.Address) bool {
			return own.Prefix.Addr() == v.Addr && !own.Since.IsZero() && d.Nodes.Clocks.Since(owner, own.Since) < recentMoveWindow
		})
	})
}
