package analysis

import (
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Nodes is a snapshot with what it shows of each node by itself, without etcd.
type Nodes struct {
	*cluster.Snapshot
	nodes []*cluster.Node
}

// HasAgent reports whether an agent is known to run on a node.
func HasAgent(n *cluster.Node) bool { return n.Agent.Value }

// HasAbleAgent reports whether that agent is also able to move the VIPs.
func HasAbleAgent(n *cluster.Node) bool { return HasAgent(n) && n.AgentTrouble == "" }

// LacksAgent is false for a node that has just booted, because its pods can still be starting.
func (s *Nodes) LacksAgent(n *cluster.Node) bool {
	return n.Agent.Known() && !n.Agent.Value && !s.HasBootedWithin(StartingLimit, n)
}

// NamesOf are the names of the nodes for which is returns true.
func (s *Nodes) NamesOf(is func(*cluster.Node) bool) (names []string) {
	for _, n := range s.nodes {
		if is(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// Count is the number of nodes for which is returns true.
func (s *Nodes) Count(is func(*cluster.Node) bool) (n int) {
	for _, node := range s.nodes {
		if is(node) {
			n++
		}
	}
	return n
}

// FetchesImages reports whether both etcd and the kubelet have been Preparing for long: the last thing before a kubelet
// starts is to pull its image (PreFunc in Talos's internal/app/machined/pkg/system/services/kubelet.go). If only etcd
// is, it waits for data.
func (s *Nodes) FetchesImages(n *cluster.Node) bool {
	kubelet := Service(n, "kubelet")
	isLate := !kubelet.Since.IsZero() && s.Ago(n, kubelet.Since) > StartingLimit
	return isLate && kubelet.State == "Preparing" && Service(n, "etcd").State == "Preparing"
}

// podReportDelay is how long after a start of the kubelet the state of its pods may be missing: Talos asks for it every
// 15 s (v1.13.9 internal/app/machined/pkg/controllers/k8s/kubelet_static_pod.go), and judges the node by it a little
// later.
const podReportDelay = 20 * time.Second

// IsRestarting reports whether the state of the node's kubelet is a new one.
func (s *Nodes) IsRestarting(n *cluster.Node) bool {
	since := Service(n, "kubelet").Since
	return !since.IsZero() && s.Ago(n, since) < podReportDelay
}

// Responds reports whether the Talos API of a node does.
func Responds(n *cluster.Node) bool { return n.Reachable.Known() }

// Names are those of all nodes.
func (s *Nodes) Names() []string { return s.NamesOf(func(*cluster.Node) bool { return true }) }

// StartingLimit is how long after a boot etcd can take to run. After that, something keeps it from starting.
const StartingLimit = 2 * time.Minute

// QuietAfterFailure is how long a node or its etcd should have run after it failed twice in a row.
const QuietAfterFailure = 10 * time.Minute

// LastEtcdExit is how long ago the etcd of a node exited by itself, if it had also done so shortly before; false if it has
// not.
func (s *Nodes) LastEtcdExit(n *cluster.Node) (ago time.Duration, again bool) {
	ends := Service(n, "etcd").EndedAt.List()
	if len(ends) < 2 {
		return 0, false
	}
	return s.Ago(n, ends[len(ends)-1]), s.Ago(n, ends[len(ends)-2]) < QuietAfterFailure
}
