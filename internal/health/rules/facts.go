package rules

import (
	"net/netip"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// fact is a piece of information that a check requires from every node.
type fact struct {
	name string
	// votersOnly is true if only the nodes of voting etcd members must report the fact.
	votersOnly bool
	// status returns Known if the node reported the fact. Otherwise it returns the reason and its
	// description.
	status func(*cluster.Node) (cluster.Reason, string)
}

func newFact[T any](name string, of func(*cluster.Node) cluster.Fact[T]) fact {
	return fact{name: name, status: func(n *cluster.Node) (cluster.Reason, string) { f := of(n); return f.Reason, f.Why() }}
}

func (f fact) isKnown(n *cluster.Node) bool {
	reason, _ := f.status(n)
	return reason == cluster.Known
}

func (f fact) forVotersOnly() fact { f.votersOnly = true; return f }

// The facts that checks can require.
var (
	nodeReachability = newFact("reachability", func(n *cluster.Node) cluster.Fact[bool] { return n.Reachable })
	nodeStage        = newFact("machine stage", func(n *cluster.Node) cluster.Fact[cluster.Stage] { return n.Stage })
	nodeVersion      = newFact("Talos version", func(n *cluster.Node) cluster.Fact[cluster.Version] { return n.Version })
	nodeHostname     = newFact("hostname", func(n *cluster.Node) cluster.Fact[string] { return n.Hostname })
	nodeServices     = newFact("services", func(n *cluster.Node) cluster.Fact[[]cluster.Service] { return n.Services })
	nodeKubelet      = fact{name: "kubelet status", status: func(n *cluster.Node) (cluster.Reason, string) {
		if n.Services.Known() && analysis.Service(n, "kubelet").State == "" {
			return cluster.Absent, "Talos reports no kubelet service"
		}
		return n.Services.Reason, n.Services.Why()
	}}
	nodeSubnets = fact{name: "subnets", status: func(n *cluster.Node) (cluster.Reason, string) {
		if analysis.IsInCloud(n) {
			return cluster.Unsupported, "the " + n.Version.Value.Platform + " cloud API moves the VIP"
		}
		return n.Addresses.Reason, n.Addresses.Why()
	}}
	nodeRelease = fact{name: "Talos release", status: func(n *cluster.Node) (cluster.Reason, string) {
		if _, ok := analysis.ParseRelease(n.Version.Value.Tag); n.Version.Known() && !ok {
			return cluster.Failed, n.Version.Value.Tag + " is not a recognized Talos release"
		}
		return n.Version.Reason, n.Version.Why()
	}}
	nodeTimeSync = fact{name: "time sync status", status: func(n *cluster.Node) (cluster.Reason, string) {
		if !analysis.IsUnreachable(n) && n.Clock.Reason != cluster.NotAsked { // an unreachable time server is a symptom, not a missing fact
			return cluster.Known, ""
		}
		return n.Clock.Reason, n.Clock.Why()
	}}
	nodeAddresses     = newFact("addresses", func(n *cluster.Node) cluster.Fact[[]cluster.Address] { return n.Addresses })
	nodeInterfaces    = newFact("interfaces", func(n *cluster.Node) cluster.Fact[[]cluster.Link] { return n.Links })
	nodeElections     = newFact("VIP election status", func(n *cluster.Node) cluster.Fact[[]string] { return n.Campaigns })
	nodeEtcdMembers   = newFact("etcd member list", func(n *cluster.Node) cluster.Fact[[]cluster.Member] { return n.Members }).forVotersOnly()
	nodeEtcdStatus    = newFact("etcd status", (*cluster.Node).LatestEtcd).forVotersOnly()
	nodeEtcdPeers     = newFact("etcd peer connections", func(n *cluster.Node) cluster.Fact[[]cluster.Connection] { return n.Peers })
	nodeEtcdConfig    = newFact("etcd configuration", func(n *cluster.Node) cluster.Fact[cluster.EtcdConfig] { return n.EtcdConfig })
	nodeVIPs          = newFact("configured VIPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.VIPs })
	nodeKubeletIPs    = newFact("kubelet node IPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.NodeIPs })
	nodeEtcdAddresses = newFact("advertised etcd addresses", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.Advertise })
	nodeAPIServerPod  = fact{name: "kube-apiserver pod status", status: func(n *cluster.Node) (cluster.Reason, string) {
		// A ready or failing response makes the pod status unnecessary.
		server := n.APIServer.Value
		isFailing := server.Answered && !analysis.IsServingStatus(server.Status)
		if server.Status == 200 || isFailing || n.StaticPod.Reason == cluster.Absent {
			return cluster.Known, ""
		}
		return n.StaticPod.Reason, n.StaticPod.Why()
	}}
	nodeAgent       = newFact("agent status", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent })
	nodeCertificate = fact{name: "serving certificate", status: func(n *cluster.Node) (cluster.Reason, string) {
		switch {
		case analysis.IsPortBlocked(n.APIServer, n.Reachable.Known()):
			return cluster.Unsupported, "the kube-apiserver port is unreachable from this machine"
		case n.APIServer.Known() && n.APIServer.Value.Certificate.Fingerprint == "":
			return cluster.Absent, "the kube-apiserver presented no certificate"
		}
		return n.APIServer.Reason, n.APIServer.Why()
	}}
)
