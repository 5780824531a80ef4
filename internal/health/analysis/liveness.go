package analysis

import (
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Liveness determines whether a node with an unreachable Talos API is down, or only unreachable from this machine.
type Liveness struct {
	etcd *Etcd
	// unreported lists the nodes that did not report their connections, unless their etcd is stopped.
	unreported []*cluster.Node
	// runningUnreported returns the nodes in unreported that are known to be running.
	runningUnreported func() []*cluster.Node
}

func newLiveness(etcd *Etcd) *Liveness {
	l := &Liveness{etcd: etcd}
	l.unreported = etcd.filter(func(n *cluster.Node) bool { return !n.Peers.Known() && !IsEtcdStopped(n) })
	l.runningUnreported = sync.OnceValue(func() []*cluster.Node {
		return slices.DeleteFunc(slices.Clone(l.unreported), func(n *cluster.Node) bool {
			return !TalosAPIResponds(n) && !l.IsRunningButUnreachable(n)
		})
	})
	return l
}

// IsRunningButUnreachable reports whether a node is running although its Talos API is unreachable: its
// kube-apiserver responds, or other etcd members are connected to its member. Ports that accept connections
// without responding prove nothing, because the kernel of a hung node does the same.
func (l *Liveness) IsRunningButUnreachable(n *cluster.Node) bool {
	switch {
	case !IsUnreachable(n):
		return false
	case KubeAPILayerReached(n.APIServer) >= CertificateReceived:
		return true
	case TalosAPILayerReached(n) == PortOpen && KubeAPILayerReached(n.APIServer) == PortOpen && !l.etcd.Peers.hasClosedPeerConnections(n):
		return false
	case !l.etcd.hasLeader:
		return l.etcd.Peers.mayFollowLeader(n)
	case TalosAPILayerReached(n) == NoResponse: // the open connections of other members may be stale
		return l.etcd.Peers.acknowledgesLeader(n)
	default:
		return l.etcd.Peers.ArePeersConnectedTo(n) == quorum.Won
	}
}

// MayRunEtcd reports whether an unreachable node responds in some way, so that its etcd member may be running or about to start.
func (l *Liveness) MayRunEtcd(n *cluster.Node) bool {
	if !IsUnreachable(n) || IsInMaintenanceMode(n) {
		return false
	}
	return l.IsRunningButUnreachable(n) || TalosAPILayerReached(n) > NoResponse
}

// MayHaveJustFailed reports whether the only sign that a node is running is its open connections with the etcd leader.
// A second snapshot shows whether those connections are stale.
func (l *Liveness) MayHaveJustFailed(n *cluster.Node) bool {
	isUnresponsive := IsUnreachable(n) && TalosAPILayerReached(n) == NoResponse && KubeAPILayerReached(n.APIServer) < CertificateReceived
	return l.etcd.Earlier == nil && isUnresponsive && l.etcd.Peers.acknowledgesLeader(n)
}

// IsDown reports whether the node is known to be down, as opposed to unreachable from this machine only. All of the
// following must hold:
//
//   - Its Talos API is unreachable.
//   - No etcd member that reported its connections is connected to the node's member.
//   - Nothing else shows that the node is running (see IsRunningButUnreachable).
//   - A network partition is ruled out.
//
// In a partition, the node could still be connected to a member that did not report its connections. That is ruled out
// if the leader reported its connections, or if every member that may be running did. If the node's address still
// refuses or accepts connections from this machine, every member that is not known to be stopped may be running.
func (l *Liveness) IsDown(n *cluster.Node) bool {
	if !IsUnreachable(n) || l.etcd.Peers.ArePeersConnectedTo(n) != quorum.Lost || l.IsRunningButUnreachable(n) {
		return false
	}
	if leader := l.etcd.Leader; leader != nil && leader.Node != nil && leader.Node.Peers.Known() {
		return true
	}
	if TalosAPILayerReached(n) > NoResponse {
		return !hasNodeOtherThan(l.unreported, n)
	}
	return !hasNodeOtherThan(l.runningUnreported(), n)
}

// IsClusterUnreachable reports whether no node responded at all. Nodes rarely fail together, so the likely cause is
// this machine's connection.
func (l *Liveness) IsClusterUnreachable() bool {
	isReached := func(n *cluster.Node) bool {
		return (TalosAPILayerReached(n) != NoResponse && TalosAPILayerReached(n) != PortOpen) || l.IsRunningButUnreachable(n)
	}
	return len(l.etcd.nodes) > 1 && !l.etcd.Any(isReached)
}

// PossibleOwners returns the nodes that may still own an unreachable VIP: they appear to be running, but are
// unreachable from this machine too.
func (l *Liveness) PossibleOwners(v *VIP) (names []string) {
	for _, name := range v.Silent {
		n := l.etcd.Node(name)
		if n == nil || n.Reachable.Reason == cluster.Maintenance {
			continue
		}
		if l.IsRunningButUnreachable(n) || TalosAPILayerReached(n) == PortOpen {
			names = append(names, name)
		}
	}
	return names
}
