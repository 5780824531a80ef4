package analysis

import (
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Nodes is the part of a snapshot's analysis that does not depend on the etcd member list.
type Nodes struct {
	*cluster.Snapshot

	Clocks          *Clocks
	Boots           *Boots
	APIServers      *APIServers
	ClientEndpoints *ClientEndpoints
	Paths           *NetworkPaths

	nodes     []*cluster.Node
	index     *index
	earlier   *index // nil if there is no earlier snapshot
	hasLeader bool   // a node reports an etcd leader

	byEtcdFailure func() map[FailureCause][]*cluster.Node
}

func newNodes(snapshot *cluster.Snapshot) *Nodes {
	s := &Nodes{Snapshot: snapshot, index: newIndex(snapshot), earlier: newIndex(snapshot.Earlier)}
	s.nodes = s.index.nodes
	s.hasLeader = s.Any(s.followsLeader)
	s.byEtcdFailure = sync.OnceValue(func() map[FailureCause][]*cluster.Node {
		byCause := map[FailureCause][]*cluster.Node{}
		for _, n := range s.nodes {
			cause := EtcdFailureCause(n)
			byCause[cause] = append(byCause[cause], n)
		}
		return byCause
	})
	s.Clocks = newClocks(s)
	s.Boots = &Boots{cluster: s}
	s.APIServers = newAPIServers(s)
	s.ClientEndpoints = &ClientEndpoints{cluster: s}
	s.Paths = &NetworkPaths{cluster: s}
	return s
}

// FormatGroupedBy groups the nodes by a value, and formats each group as "v1.13.9 on cp-1 and cp-2". Nodes with an empty
// value are omitted.
func (s *Nodes) FormatGroupedBy(valueOf func(*cluster.Node) string) (groups []string) {
	nodesByValue := map[string][]string{}
	for _, n := range s.nodes {
		if value := valueOf(n); value != "" {
			nodesByValue[value] = append(nodesByValue[value], n.Name)
		}
	}
	for value, names := range nodesByValue {
		groups = append(groups, value+" on "+text.List(names))
	}
	slices.Sort(groups)
	return groups
}

// HasAgent reports whether an agent is known to run on a node.
func HasAgent(n *cluster.Node) bool { return n.Agent.Value }

// HasWorkingAgent reports whether an agent runs on the node and is able to move the VIPs.
func HasWorkingAgent(n *cluster.Node) bool { return HasAgent(n) && n.AgentTrouble == "" }

// Within MoveWindow, fast failover moves a VIP away from a node's failing kube-apiserver at most MaxMoves times.
const (
	MoveWindow = 10 * time.Minute
	MaxMoves   = 3
)

// LacksAgent reports whether no agent runs on the node. It is false for a node that has just booted, because its pods
// may still be starting.
func (s *Nodes) LacksAgent(n *cluster.Node) bool {
	return n.Agent.Known() && !n.Agent.Value && !s.Boots.HasBootedWithin(StartingLimit, n)
}

// NamesMatching returns the names of the nodes that match the predicate.
func (s *Nodes) NamesMatching(is func(*cluster.Node) bool) (names []string) {
	for _, n := range s.nodes {
		if is(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// Count returns the number of nodes that match the predicate.
func (s *Nodes) Count(is func(*cluster.Node) bool) (n int) {
	for _, node := range s.nodes {
		if is(node) {
			n++
		}
	}
	return n
}

// IsPullingImages reports whether both etcd and the kubelet have been Preparing for a long time. The last step before
// the kubelet starts is to pull its image (PreFunc in Talos's internal/app/machined/pkg/system/services/kubelet.go). If
// only etcd is Preparing, it is waiting for data.
func (s *Nodes) IsPullingImages(n *cluster.Node) bool {
	kubelet := Service(n, "kubelet")
	isLate := !kubelet.Since.IsZero() && s.Clocks.Since(n, kubelet.Since) > StartingLimit
	isPullingEtcd := Service(n, "etcd").State == cluster.ServicePreparing && !n.EtcdMembership.Value.LacksData()
	return isLate && kubelet.State == cluster.ServicePreparing && isPullingEtcd
}

// podReportDelay is how long pod status may be missing after the kubelet starts. Talos polls the status every
// 15s (v1.13.9 internal/app/machined/pkg/controllers/k8s/kubelet_static_pod.go), and updates the node's
// readiness shortly afterward.
const podReportDelay = 20 * time.Second

// IsKubeletRestarting reports whether the kubelet changed state so recently that its pod status may be missing.
func (s *Nodes) IsKubeletRestarting(n *cluster.Node) bool {
	since := Service(n, "kubelet").Since
	return !since.IsZero() && s.Clocks.Since(n, since) < podReportDelay
}

// TalosAPIResponds reports whether the node's Talos API responded.
func TalosAPIResponds(n *cluster.Node) bool { return n.Reachable.Known() }

// Names returns the names of all nodes.
func (s *Nodes) Names() []string { return s.NamesMatching(func(*cluster.Node) bool { return true }) }

// StartingLimit is how long etcd may take to start after a boot. A longer delay indicates a problem.
const StartingLimit = 2 * time.Minute

// CrashLoopWindow is how long a node or its etcd must run after two consecutive failures to count as stable
// again.
const CrashLoopWindow = 10 * time.Minute

// LastEtcdExit returns the time since the node's etcd last exited unexpectedly, and whether it also exited shortly
// before that.
func (s *Nodes) LastEtcdExit(n *cluster.Node) (ago time.Duration, again bool) {
	ends := Service(n, "etcd").EndedAt.List()
	if len(ends) < 2 {
		return 0, false
	}
	return s.Clocks.Since(n, ends[len(ends)-1]), s.Clocks.Since(n, ends[len(ends)-2]) < CrashLoopWindow
}
