package checks

import (
	"net/netip"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// All returns every check in the order in which they are shown. The last column is what must be known to judge a check.
// What it finds is in the file of its subject.
func All() []Check { //nolint:funlen // a table
	return []Check{
		{rules.NodesAnswer, Talos, "every control plane node is reachable",
			"an unreachable node may still own the VIP, and cannot take over the VIP", nil, nodesReport(itsAnswer)},
		{rules.NodesUp, Talos, "no control plane node is rebooting, upgrading, or waiting for time sync or the network",
			"the node cannot join the VIP election until it is up", nil, nodesReport(itsStage)},
		{rules.NodesReady, Talos, "every control plane node is running and ready",
			"the node cannot join the VIP election until its services are running", nil, nodesReport(itsStage)},
		{rules.VersionsAlike, Talos, "every control plane node runs the same Talos version",
			"a Talos upgrade is incomplete", nil, nodesReport(itsVersion)},
		{rules.Hostnames, Talos, "every control plane node has a unique hostname",
			"nodes with the same hostname evict each other from the VIP election", nil, nodesReport(itsHostname)},
		{rules.ClocksAgree, Talos, "the clocks of all control plane nodes are in sync",
			"etcd logs warnings above 1s of clock skew, and certificates and tokens are rejected above 1m", nil, knowsClocks},
		{rules.TimeServers, Talos, "every control plane node can reach a time server",
			"after a reboot, the node will not start etcd or the kubelet until its clock is synchronized", nil, nodesReport(itsTimeServer)},
		{rules.Endpoints, Talos, "every talosconfig endpoint is a control plane node, not the VIP",
			"talosctl cannot reach the cluster while the VIP is down", nil, knowsEndpoints},

		{rules.TalosconfigLasts, Talos, "the talosconfig does not expire within 30 days",
			"the nodes will reject talosctl and vipctl once the client certificate expires", nil, knowsCredentials},

		{rules.VIPConfigured, VIPs, "every control plane node has the same VIPs configured",
			"a node without the VIP in its configuration can never take over the VIP", nil, nodesReport(itsVIPs)},
		{rules.VIPSegment, VIPs, "the VIP is configured on a layer 2 network that all control plane nodes share",
			"gratuitous ARP does not cross routers, so the VIP becomes unreachable if it moves to another network", nil, ofVIP(nodesReport(itsSubnets))},
		{rules.VIPLink, VIPs, "the VIP interface is up on every control plane node",
			"the node cannot join the VIP election while the interface is down", nil, ofVIP(knowsSegment)},
		{rules.VIPCampaigns, VIPs, "every node with the VIP configured is in the election",
			"a node that is not in the election cannot take over the VIP", nil, ofVIP(nodesReport(itsVIPs, itsCampaigns, itsAddresses))},
		{rules.VIPRelease, VIPs, "no control plane node runs a Talos release with a known VIP bug",
			"a failover may take longer, or the owner may lose its gateway", nil, ofVIP(nodesReport(itsRelease))},
		{rules.VIPOneOwner, VIPs, "exactly one node owns the VIP",
			"clients cannot reach the VIP, or reach an unpredictable node", nil, ofVIP(needsNothing)},
		{rules.VIPSourcesAgree, VIPs, "all available sources report the same VIP owner",
			"some clients may connect to the wrong host", nil, ofVIP(knowsSources)},
		{rules.VIPAnswers, VIPs, "a kube-apiserver responds on the VIP with no sign of failure",
			"kubectl and all other clients that use the VIP fail", nil, ofVIP(directly(knowsAnswer))},
		{rules.VIPAnsweredByOwner, VIPs, "connections to the VIP reach the owner's kube-apiserver",
			"connections from this machine reach a host other than the VIP owner", nil, ofVIP(directly(knowsCertificate))},
		{rules.VIPUsed, VIPs, "the cluster endpoint is the VIP",
			"clients lose the Kubernetes API while the endpoint's node is down, even if the VIP fails over", nil, ofVIP(knowsUse)},
		{rules.VIPAgents, VIPs, "a working agent runs on every control plane node",
			"fast failover requires an agent on the etcd leader's node", nil, ofVIP(knowsAgents)},

		{rules.KubeletRuns, Kubernetes, "the kubelet is running on every control plane node",
			"a node without a kubelet cannot own the VIP, and Kubernetes marks the node NotReady", nil, nodesReport(itsKubelet)},
		{rules.APIServerReady, Kubernetes, "every control plane node runs a kube-apiserver with no sign of failure",
			"the Kubernetes API is down while the node owns the VIP, and Talos does not move the VIP away", nil, nodesReport(itsAPIServer)},
		{rules.CertificateHasVIP, Kubernetes, "the kube-apiserver certificate is valid for the VIP",
			"clients reject the certificate and cannot connect", nil, ofVIP(directly(knowsCertificate))},
		{rules.CertificateLasts, Kubernetes, "no serving certificate expires within a week",
			"clients will reject the expired certificate", nil, directly(nodesReport(itsCertificate))},
		{rules.KubeletNotOnVIP, Kubernetes, "no kubelet uses the VIP as its node IP",
			"the node loses its node IP when the VIP moves", nil, ofVIP(nodesReport(itsNodeIPs))},

		{rules.EtcdBootstrapped, Etcd, "etcd is bootstrapped",
			"Kubernetes and the VIP are unavailable until etcd is bootstrapped", nil, nodesReport(itsServices)},
		{rules.EtcdTakesArguments, Etcd, "all etcd arguments are valid in the current and the next etcd release",
			"etcd cannot start on the node", nil, nodesReport(itsEtcdConfig)},
		{rules.EtcdOldMembers, Etcd, "etcd has no stale members",
			"a stale member counts toward the quorum size but cannot vote", nil, ofMembers(needsNothing)},
		{rules.EtcdLearners, Etcd, "every etcd member is a voting member",
			"a learner does not count toward quorum", nil, ofMembers(needsNothing)},
		{rules.EtcdAlarms, Etcd, "etcd has no active alarms",
			"etcd grants no new leases, so the VIP can move only to a node that is already in the election", nil, knowsAlarms},
		{rules.EtcdMembersAgree, Etcd, "every node is an etcd member and reports the same member list",
			"a node that is not an etcd member cannot acquire the VIP", nil, ofMembers(nodesReport(itsMembers))},
		{rules.EtcdPlaces, Etcd, "every etcd peer URL uses an address of the member's node",
			"the other etcd members may be unable to reach the member", nil, ofMembers(nodesReport(itsAddresses))},
		{rules.EtcdPeers, Etcd, "all etcd members can reach each other",
			"a member that cannot reach the leader does not count toward quorum", nil, nodesReport(itsPeers)},
		{rules.EtcdVoters, Etcd, "every voting etcd member is healthy",
			"etcd's fault tolerance is reduced", nil, ofMembers(nodesReport(itsEtcd))},
		{rules.EtcdOdd, Etcd, "etcd has an odd number of voting members",
			"the extra member is one more node that can fail, and adds no fault tolerance", nil, ofMembers(needsNothing)},
		{rules.EtcdQuorum, Etcd, "etcd keeps quorum if any one node fails",
			"the VIP cannot fail over without etcd quorum", nil, ofMembers(knowsMajority)},
		{rules.EtcdOneLeader, Etcd, "all etcd members report the same leader and Raft term",
			"the VIP can move only while a quorum of members agrees on the leader", nil, nodesReport(itsEtcd)},
		{rules.EtcdNotOnVIP, Etcd, "etcd does not advertise the VIP",
			"etcd members lose contact with each other when the VIP moves", nil, ofVIP(nodesReport(itsAdvertised))},
	}
}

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
	itsAnswer   = factOf("reachability", func(n *cluster.Node) cluster.Fact[bool] { return n.Reachable })
	itsStage    = factOf("machine stage", func(n *cluster.Node) cluster.Fact[cluster.Stage] { return n.Stage })
	itsVersion  = factOf("Talos version", func(n *cluster.Node) cluster.Fact[cluster.Version] { return n.Version })
	itsHostname = factOf("hostname", func(n *cluster.Node) cluster.Fact[string] { return n.Hostname })
	itsServices = factOf("services", func(n *cluster.Node) cluster.Fact[[]cluster.Service] { return n.Services })
	itsKubelet  = fact{name: "kubelet status", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if n.Services.Known() && analysis.Service(n, "kubelet").State == "" {
			return cluster.Absent, "Talos reports no kubelet service"
		}
		return n.Services.Reason, n.Services.Why()
	}}
	itsSubnets = fact{name: "subnets", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if analysis.IsInCloud(n) {
			return cluster.Unsupported, "the " + n.Version.Value.Platform + " cloud API moves the VIP"
		}
		return n.Addresses.Reason, n.Addresses.Why()
	}}
	itsRelease = fact{name: "Talos release", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if _, ok := analysis.ParseRelease(n.Version.Value.Tag); n.Version.Known() && !ok {
			return cluster.Failed, n.Version.Value.Tag + " is not a recognized Talos release"
		}
		return n.Version.Reason, n.Version.Why()
	}}
	itsTimeServer = fact{name: "time sync status", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if !analysis.Silent(n) && n.Clock.Reason != cluster.NotAsked { // that none answers is a trouble of its own
			return cluster.Known, ""
		}
		return n.Clock.Reason, n.Clock.Why()
	}}
	itsAddresses  = factOf("addresses", func(n *cluster.Node) cluster.Fact[[]cluster.Address] { return n.Addresses })
	itsLinks      = factOf("interfaces", func(n *cluster.Node) cluster.Fact[[]cluster.Link] { return n.Links })
	itsCampaigns  = factOf("VIP election status", func(n *cluster.Node) cluster.Fact[[]string] { return n.Campaigns })
	itsMembers    = factOf("etcd member list", func(n *cluster.Node) cluster.Fact[[]cluster.Member] { return n.Members }).ofVotersOnly()
	itsEtcd       = factOf("etcd status", (*cluster.Node).LatestEtcd).ofVotersOnly()
	itsPeers      = factOf("etcd peer connections", func(n *cluster.Node) cluster.Fact[[]cluster.Connection] { return n.Peers })
	itsEtcdConfig = factOf("etcd configuration", func(n *cluster.Node) cluster.Fact[cluster.EtcdConfig] { return n.EtcdConfig })
	itsVIPs       = factOf("configured VIPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.VIPs })
	itsNodeIPs    = factOf("kubelet node IPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.NodeIPs })
	itsAdvertised = factOf("advertised etcd addresses", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.Advertise })
	itsAPIServer  = fact{name: "kube-apiserver pod status", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if server := n.APIServer.Value; server.Status == 200 || !analysis.Serves(server.Status) && server.Answered || n.StaticPod.Reason == cluster.Absent {
			return cluster.Known, ""
		}
		return n.StaticPod.Reason, n.StaticPod.Why()
	}}
	itsAgent       = factOf("agent status", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent })
	itsCertificate = fact{name: "serving certificate", reported: func(n *cluster.Node) (cluster.Reason, string) {
		switch {
		case analysis.IsClosed(n.APIServer, n.Reachable.Known()):
			return cluster.Unsupported, "the kube-apiserver port is unreachable from this machine"
		case n.APIServer.Known() && n.APIServer.Value.Certificate.Fingerprint == "":
			return cluster.Absent, "the kube-apiserver presented no certificate"
		}
		return n.APIServer.Reason, n.APIServer.Why()
	}}
)
