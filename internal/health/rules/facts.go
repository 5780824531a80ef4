package rules

import (
	"net/netip"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// fact is something that must be known of each node to judge a check.
type fact struct {
	name string
	// ofVoters means that only the nodes of etcd's voters must report it.
	ofVoters bool
	// reported returns Known if the node has reported it, else the reason why not, also in words.
	reported func(*cluster.Node) (cluster.Reason, string)
}

func factOf[T any](name string, of func(*cluster.Node) cluster.Fact[T]) fact {
	return fact{name: name, reported: func(n *cluster.Node) (cluster.Reason, string) { f := of(n); return f.Reason, f.Why() }}
}

func (f fact) isKnown(n *cluster.Node) bool {
	reason, _ := f.reported(n)
	return reason == cluster.Known
}

func (f fact) ofVotersOnly() fact { f.ofVoters = true; return f }

// The facts of a node.
var (
	nodeReachability = factOf("reachability", func(n *cluster.Node) cluster.Fact[bool] { return n.Reachable })
	nodeStage        = factOf("machine stage", func(n *cluster.Node) cluster.Fact[cluster.Stage] { return n.Stage })
	nodeVersion      = factOf("Talos version", func(n *cluster.Node) cluster.Fact[cluster.Version] { return n.Version })
	nodeHostname     = factOf("hostname", func(n *cluster.Node) cluster.Fact[string] { return n.Hostname })
	nodeServices     = factOf("services", func(n *cluster.Node) cluster.Fact[[]cluster.Service] { return n.Services })
	nodeKubelet      = fact{name: "kubelet status", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if n.Services.Known() && analysis.Service(n, "kubelet").State == "" {
			return cluster.Absent, "Talos reports no kubelet service"
		}
		return n.Services.Reason, n.Services.Why()
	}}
	nodeSubnets = fact{name: "subnets", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if analysis.IsInCloud(n) {
			return cluster.Unsupported, "the " + n.Version.Value.Platform + " cloud API moves the VIP"
		}
		return n.Addresses.Reason, n.Addresses.Why()
	}}
	nodeRelease = fact{name: "Talos release", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if _, ok := analysis.ParseRelease(n.Version.Value.Tag); n.Version.Known() && !ok {
			return cluster.Failed, n.Version.Value.Tag + " is not a recognized Talos release"
		}
		return n.Version.Reason, n.Version.Why()
	}}
	nodeTimeSync = fact{name: "time sync status", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if !analysis.IsUnreachable(n) && n.Clock.Reason != cluster.NotAsked { // that none answers is a trouble of its own
			return cluster.Known, ""
		}
		return n.Clock.Reason, n.Clock.Why()
	}}
	nodeAddresses     = factOf("addresses", func(n *cluster.Node) cluster.Fact[[]cluster.Address] { return n.Addresses })
	nodeInterfaces    = factOf("interfaces", func(n *cluster.Node) cluster.Fact[[]cluster.Link] { return n.Links })
	nodeElections     = factOf("VIP election status", func(n *cluster.Node) cluster.Fact[[]string] { return n.Campaigns })
	nodeEtcdMembers   = factOf("etcd member list", func(n *cluster.Node) cluster.Fact[[]cluster.Member] { return n.Members }).ofVotersOnly()
	nodeEtcdStatus    = factOf("etcd status", (*cluster.Node).LatestEtcd).ofVotersOnly()
	nodeEtcdPeers     = factOf("etcd peer connections", func(n *cluster.Node) cluster.Fact[[]cluster.Connection] { return n.Peers })
	nodeEtcdConfig    = factOf("etcd configuration", func(n *cluster.Node) cluster.Fact[cluster.EtcdConfig] { return n.EtcdConfig })
	nodeVIPs          = factOf("configured VIPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.VIPs })
	nodeKubeletIPs    = factOf("kubelet node IPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.NodeIPs })
	nodeEtcdAddresses = factOf("advertised etcd addresses", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.Advertise })
	nodeAPIServerPod  = fact{name: "kube-apiserver pod status", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if server := n.APIServer.Value; server.Status == 200 || !analysis.IsServingStatus(server.Status) && server.Answered || n.StaticPod.Reason == cluster.Absent {
			return cluster.Known, ""
		}
		return n.StaticPod.Reason, n.StaticPod.Why()
	}}
	nodeAgent       = factOf("agent status", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent })
	nodeCertificate = fact{name: "serving certificate", reported: func(n *cluster.Node) (cluster.Reason, string) {
		switch {
		case analysis.IsPortBlocked(n.APIServer, n.Reachable.Known()):
			return cluster.Unsupported, "the kube-apiserver port is unreachable from this machine"
		case n.APIServer.Known() && n.APIServer.Value.Certificate.Fingerprint == "":
			return cluster.Absent, "the kube-apiserver presented no certificate"
		}
		return n.APIServer.Reason, n.APIServer.Why()
	}}
)
