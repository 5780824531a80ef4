package followup

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// nodeLog is a log of a node, as cluster.LogLine.Of names it.
type nodeLog struct {
	node *cluster.Node
	of   string
}

// logsOf are those that could say more about what is wrong: of what has ended, and of the kernel. If several nodes have the same
// trouble, one of them is enough. In a healthy cluster there are none.
func logsOf(d *rules.Diagnosis) (worth []nodeLog) {
	for _, n := range d.Snapshot.Each() {
		if !analysis.Responds(n) || d.IsInTransition(n) {
			continue
		}
		for _, of := range slices.Concat(endedServices(n), endedContainers(d, n), stillRunning(d, n)) {
			isRead := func(n *cluster.Node) bool {
				return slices.ContainsFunc(n.Logs, func(l cluster.LogLine) bool { return l.Of == of })
			}
			if d.Nodes.Count(isRead) == 0 && !slices.ContainsFunc(worth, func(l nodeLog) bool { return l.of == of }) {
				worth = append(worth, nodeLog{n, of})
			}
		}
	}
	return worth
}

// endedServices are the services of a node that have ended without saying why. Etcd's log has been read by then.
func endedServices(n *cluster.Node) (logs []string) {
	for _, s := range analysis.FailingServices(n) {
		isExplained := strings.Contains(s.Why, "last log") && analysis.ServiceFailureCause(s) != analysis.UsageOnly
		if s.ID != "etcd" && analysis.HasStarted(n, s.ID) && !isExplained && analysis.AwaitedService(s) == "" {
			logs = append(logs, s.ID)
		}
	}
	return logs
}

// endedContainers are the parts of Kubernetes's control plane that do not stay up on a node.
func endedContainers(d *rules.Diagnosis, n *cluster.Node) (logs []string) {
	for _, container := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		isUnmet := func(unmet string) bool {
			return strings.HasPrefix(unmet, "staticPods") && strings.Contains(unmet, container)
		}
		isServerEnding := container == "kube-apiserver" && n.StaticPod.Value.Ended.Reason == "Error" && d.ServerOf(n).Serves == rules.Fail
		if isServerEnding || slices.ContainsFunc(n.Stage.Value.Unmet, isUnmet) {
			logs = append(logs, container)
		}
	}
	return logs
}

// stillRunning are etcd, if it can say how long it waits for its disk or since when it misses others, and the kernel, if the machine
// itself may be the trouble.
func stillRunning(d *rules.Diagnosis, n *cluster.Node) (logs []string) {
	isLostMember := func(n *cluster.Node) bool { return analysis.IsUnreachable(n) && d.Etcd.MemberOn(n) != nil }
	if isSlow := n.EtcdTook.Value > slowEtcd; !analysis.IsEtcdStopped(n) && (isSlow || d.Nodes.Count(isLostMember) > 0) {
		logs = append(logs, "etcd")
	}
	lost, _ := analysis.FailedConnections(n)
	_, left := d.Nodes.Boots.BlockingServices(n)
	held := analysis.FailingServices(n)
	mayBeDisk := func(s cluster.Service) bool {
		return analysis.ServiceFailureCause(s) == analysis.DiskError || (s.ID == "etcd" && analysis.HasExitedUnexpectedly(s))
	}
	if left > 0 || lost >= analysis.PacketLossThreshold || len(held) > 1 || slices.ContainsFunc(held, mayBeDisk) {
		logs = append(logs, cluster.KernelLog)
	}
	return logs
}

// slowEtcd is more than an etcd with a good disk takes to answer, in seconds.
const slowEtcd = 0.3

// doubtsPaths reports whether the connections to the nodes should be repeated: one was slow or came to nothing though the node runs,
// and a single connection can fail by chance.
func doubtsPaths(d *rules.Diagnosis) bool {
	isDoubtful := func(n *cluster.Node) bool {
		isVague := slices.Contains([]cluster.Reason{cluster.NoConnection, cluster.Silent}, n.Reachable.Reason)
		server := analysis.KubeAPILayer(n.APIServer)
		isHalfDead := analysis.Responds(n) && (server == analysis.NoResponse || server == analysis.PortOpen)
		return n.Via != "" || isVague && d.Etcd.Liveness.IsRunningButUnreachable(n) || isHalfDead || d.Nodes.Paths.IsSlow(n) || d.Nodes.Paths.IsSlowest(n) || d.Etcd.SlowResponseTime(n) > 0
	}
	loses := func(v analysis.VIP) bool { // a VIP that no node has loses every connection
		server := d.Snapshot.VIP(v.Addr).APIServer.Value
		return server.Lost > 0 && (server.Lost < server.Tried || v.SoleOwner() != "")
	}
	isRepeated := func(n *cluster.Node) bool { return n.Tries != nil }
	return !d.Snapshot.Forwarded && d.Nodes.Count(isRepeated) == 0 && (d.Nodes.Count(isDoubtful) > 0 || slices.ContainsFunc(d.VIPs, loses))
}

// lately is how recent a move of a VIP must be to ask for those before it.
const lately = 10 * time.Minute

// movedLately reports whether a VIP has come to its owner a short while ago although that had been up before: there may have been
// more moves.
func movedLately(d *rules.Diagnosis) bool {
	return slices.ContainsFunc(d.VIPs, func(v analysis.VIP) bool {
		owner := d.Snapshot.Node(v.SoleOwner())
		if owner == nil || d.Snapshot.VIP(v.Addr).Moved != nil {
			return false
		}
		return slices.ContainsFunc(owner.Addresses.Value, func(own cluster.Address) bool {
			return own.Prefix.Addr() == v.Addr && !own.Since.IsZero() && d.Nodes.Clocks.Since(owner, own.Since) < lately && !d.Nodes.Boots.HasBootedWithin(lately, owner)
		})
	})
}
