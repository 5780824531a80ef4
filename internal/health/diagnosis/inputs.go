package diagnosis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Input is a fact without which a rule can miss a fault. Unlike a Requirement, a missing input is never a problem of the
// cluster and never blocks an action. It only keeps the check from passing.
type Input func(*Diagnosis) []Gap

// Gap is a fact that is missing on a node or a VIP.
type Gap struct {
	// Node is the name of a node, or the address of a VIP.
	Node   string
	Fact   string
	Reason cluster.Reason
	Detail string
}

// The inputs that several checks share.
var (
	Addresses  = FromEachNode("addresses", func(n *cluster.Node) cluster.Fact[[]cluster.Address] { return n.Addresses })
	Interfaces = FromEachNode("interfaces", func(n *cluster.Node) cluster.Fact[[]cluster.Link] { return n.Links })
	Services   = FromEachNode("services", func(n *cluster.Node) cluster.Fact[[]cluster.Service] { return n.Services })
	Stage      = FromEachNode("stage", func(n *cluster.Node) cluster.Fact[cluster.Stage] { return n.Stage })
	EtcdConfig = FromEachNode("etcd configuration", func(n *cluster.Node) cluster.Fact[cluster.EtcdConfig] { return n.EtcdConfig })

	EtcdPeers          = FromEachNode("etcd peer connections", func(n *cluster.Node) cluster.Fact[[]cluster.Connection] { return n.Peers })
	EtcdStatus         = FromEachEtcd("etcd status", (*cluster.Node).LatestEtcd)
	EtcdMembers        = FromAnyNode("etcd member list", memberList)
	EachEtcdMemberList = FromEachEtcd("etcd member list", memberList)

	Endpoint = FromAnyNode("cluster endpoint", func(n *cluster.Node) cluster.Fact[string] { return n.Endpoint })
	VIPProbe = FromEachVIP("kube-apiserver response", func(v *cluster.VIP) cluster.Fact[cluster.APIServer] { return v.APIServer })
)

// APIServerProbe is the response of each kube-apiserver, which does not depend on the node's Talos API.
func APIServerProbe(d *Diagnosis) (gaps []Gap) {
	for _, n := range d.Nodes.Each() {
		gaps = appendGap(gaps, n.Name, "kube-apiserver response", n.APIServer)
	}
	return gaps
}

// APIServerPod is the status of each kube-apiserver pod. That the kubelet reports no pod is an observation, unless the
// node is ready and the kubelet has had the time to report.
func APIServerPod(d *Diagnosis) []Gap {
	return FromEachNode("kube-apiserver pod status", func(n *cluster.Node) cluster.Fact[cluster.APIServerPod] {
		isExpected := n.Stage.Value.Ready && !d.Nodes.IsKubeletRestarting(n)
		if n.StaticPod.Reason == cluster.Absent && !isExpected {
			return cluster.Got(n.StaticPod.Value)
		}
		return n.StaticPod
	})(d)
}

func memberList(n *cluster.Node) cluster.Fact[[]cluster.Member] { return n.Members }

// FromEachNode returns an input that every reachable node reports. An unreachable node is a problem of its own.
func FromEachNode[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Input {
	return func(d *Diagnosis) (gaps []Gap) {
		for _, n := range d.Nodes.Each() {
			if analysis.TalosAPIResponds(n) {
				gaps = appendGap(gaps, n.Name, name, of(n))
			}
		}
		return gaps
	}
}

// FromEachEtcd is like FromEachNode, but omits the nodes whose services show that etcd is not running.
func FromEachEtcd[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Input {
	return FromEachNode(name, func(n *cluster.Node) cluster.Fact[T] {
		if analysis.IsServiceStopped(n, "etcd") || analysis.IsWorker(n) {
			return cluster.Got(of(n).Value)
		}
		return of(n)
	})
}

// FromAnyNode returns an input for which the report of one node is sufficient.
func FromAnyNode[T any](name string, of func(*cluster.Node) cluster.Fact[T]) Input {
	return FromEachNode(name, of).If(func(d *Diagnosis) bool {
		return !d.Nodes.Any(func(n *cluster.Node) bool { return of(n).Known() })
	})
}

// FromEachVIP returns an input that is probed on every VIP.
func FromEachVIP[T any](name string, of func(*cluster.VIP) cluster.Fact[T]) Input {
	return func(d *Diagnosis) (gaps []Gap) {
		for i := range d.Snapshot.VIPs {
			v := &d.Snapshot.VIPs[i]
			gaps = appendGap(gaps, v.Addr.String(), name, of(v))
		}
		return gaps
	}
}

// If returns an input that the rules need only if the condition holds.
func (input Input) If(isNeeded func(*Diagnosis) bool) Input {
	return func(d *Diagnosis) []Gap {
		if !isNeeded(d) {
			return nil
		}
		return input(d)
	}
}

// IfOnLink returns an input that only a machine on the nodes' network can collect, and only with CAP_NET_RAW. Most
// workstations never can, so the input counts as missing only if the attempt failed for another reason.
func (input Input) IfOnLink() Input {
	return func(d *Diagnosis) []Gap {
		return slices.DeleteFunc(input(d), func(gap Gap) bool {
			return gap.Reason == cluster.Unauthorized || gap.Reason == cluster.Unsupported
		})
	}
}

// Gaps returns the missing facts of the inputs.
func (d *Diagnosis) Gaps(inputs ...Input) (gaps []Gap) {
	for _, input := range inputs {
		gaps = append(gaps, input(d)...)
	}
	return gaps
}

// appendGap appends a gap if the fact is unknown. A fact that vipctl did not request is no gap, so that the snapshots of
// earlier releases keep their results.
func appendGap[T any](gaps []Gap, node, name string, fact cluster.Fact[T]) []Gap {
	if fact.Known() || fact.Reason == cluster.NotAsked {
		return gaps
	}
	return append(gaps, Gap{Node: node, Fact: name, Reason: fact.Reason, Detail: fact.Detail})
}

// Description returns the text that follows the name of the node.
func (g Gap) Description() string { return ": " + g.Fact + " unknown: " + g.Detail }
