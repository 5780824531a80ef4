package diagnosis

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The statements that several facts confirm.
const (
	BootsWithConfiguration = "can boot with its current configuration"
	NoRebootIsPending      = "no other node is about to reboot"
	membersAgree           = "the etcd members agree and can reach each other"
)

// The facts that several checks share.
var (
	Addresses  = FromEachNode("addresses", addresses).ConfirmsBoot(BootsWithConfiguration)
	Interfaces = FromEachNode("interfaces", func(n *cluster.Node) cluster.Fact[[]cluster.Link] { return n.Links })
	Services   = FromEachNode("services", func(n *cluster.Node) cluster.Fact[[]cluster.Service] { return n.Services })
	Stage      = FromEachNode("machine stage", stage).Confirms(NoRebootIsPending)
	EtcdConfig = FromEachNode("etcd configuration", etcdConfig).ConfirmsBoot(BootsWithConfiguration)

	EtcdPeers          = FromEachNode("etcd peer connections", peers).Confirms(membersAgree)
	EtcdStatus         = FromEachEtcd("etcd status", (*cluster.Node).LatestEtcd).Confirms(membersAgree)
	EtcdMembers        = FromAnyNode("etcd member list", memberList)
	EachEtcdMemberList = FromEachEtcd("etcd member list", memberList).Confirms(membersAgree)

	Endpoint = FromAnyNode("cluster endpoint", func(n *cluster.Node) cluster.Fact[string] { return n.Endpoint })
	VIPProbe = FromEachVIP("kube-apiserver response", func(v *cluster.VIP) cluster.Fact[cluster.APIServer] { return v.APIServer })

	// APIServerProbe is the response of each kube-apiserver, which does not depend on the node's Talos API.
	APIServerProbe = Evidence{gaps: findProbeGaps}.Confirms("clients can reach the other kube-apiservers")
	// APIServerPod is the status of each kube-apiserver pod.
	APIServerPod = Evidence{gaps: findPodGaps}
)

// The conditions that several checks share.
var (
	// HasVIP skips a check if the cluster has no VIP.
	HasVIP = Condition(func(d *Diagnosis) Outcome {
		if len(d.VIPs) == 0 {
			return Skipped("no VIP found")
		}
		return Met
	})
	// IsNotProxied skips a check that relies on probes from this machine if the nodes are behind a proxy or tunnel,
	// because this machine is then on a different network.
	IsNotProxied = Condition(func(d *Diagnosis) Outcome {
		if analysis.IsTunneled(d.Snapshot) {
			return Skipped("the nodes are accessed through a proxy or tunnel")
		}
		return Met
	})
)

func addresses(n *cluster.Node) cluster.Fact[[]cluster.Address]   { return n.Addresses }
func stage(n *cluster.Node) cluster.Fact[cluster.Stage]           { return n.Stage }
func etcdConfig(n *cluster.Node) cluster.Fact[cluster.EtcdConfig] { return n.EtcdConfig }
func peers(n *cluster.Node) cluster.Fact[[]cluster.Connection]    { return n.Peers }
func memberList(n *cluster.Node) cluster.Fact[[]cluster.Member]   { return n.Members }

func findProbeGaps(d *Diagnosis) (gaps []Gap) {
	for _, n := range d.Nodes.Each() {
		gaps = appendGap(gaps, n.Name, "kube-apiserver response", n.APIServer)
	}
	return gaps
}

// findPodGaps counts a pod that the kubelet does not report as an observation, unless the node is ready and the kubelet
// has had the time to report.
func findPodGaps(d *Diagnosis) []Gap {
	return FromEachNode("kube-apiserver pod status", func(n *cluster.Node) cluster.Fact[cluster.APIServerPod] {
		isExpected := n.Stage.Value.Ready && !d.Nodes.IsKubeletRestarting(n)
		if n.StaticPod.Reason == cluster.Absent && !isExpected {
			return cluster.Got(n.StaticPod.Value)
		}
		return n.StaticPod
	}).Gaps(d)
}
