package checks

import (
	"net/netip"

	"github.com/vipctl/vipctl/internal/diagnosis"
	"github.com/vipctl/vipctl/internal/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// All returns every check in the order in which they are shown. The last column is what must be known to judge a check.
// What it finds is in the file of its subject.
func All() []Check { //nolint:funlen // a table
	return []Check{
		{diagnosis.NodesAnswer, Talos, "every control-plane node responds",
			"it may have the VIP, and cannot take it over", nil, nodesReport(itsAnswer)},
		{diagnosis.NodesUp, Talos, "no control-plane node is rebooting, upgrading, or waiting for time or network",
			"a node that is not up does not campaign for the VIP", nil, nodesReport(itsStage)},
		{diagnosis.NodesReady, Talos, "every control-plane node is running and ready",
			"a node whose services do not run does not campaign for the VIP", nil, nodesReport(itsStage)},
		{diagnosis.VersionsAlike, Talos, "every control-plane node runs the same Talos version",
			"an upgrade is not finished", nil, nodesReport(itsVersion)},
		{diagnosis.Hostnames, Talos, "no two control-plane nodes share a host name",
			"nodes of one name evict each other from the VIP's election", nil, nodesReport(itsHostname)},
		{diagnosis.ClocksAgree, Talos, "the clocks of all control-plane nodes agree",
			"etcd warns beyond a second; beyond a minute certificates and tokens are refused", nil, knowsClocks},
		{diagnosis.TimeServers, Talos, "a time server answers every control-plane node",
			"a node that boots waits for one, and until then runs neither etcd nor the kubelet", nil, nodesReport(itsTimeServer)},
		{diagnosis.Endpoints, Talos, "every talosconfig endpoint is a control-plane node, and none is the VIP",
			"talosctl has no node to ask just when the VIP is gone", nil, knowsEndpoints},

		{diagnosis.TalosconfigLasts, Talos, "the talosconfig does not expire within 30 days",
			"after that talosctl and vipctl are refused", nil, knowsCredentials},

		{diagnosis.VIPConfigured, VIPs, "every control-plane node has the same VIPs configured",
			"a node without it never takes the VIP over", nil, nodesReport(itsVIPs)},
		{diagnosis.VIPSegment, VIPs, "the VIP and every control-plane node share one segment, and it is on that link",
			"gratuitous ARP does not cross a router: clients lose the VIP when it moves there", nil, ofVIP(nodesReport(itsSubnets))},
		{diagnosis.VIPLink, VIPs, "the link of the VIP is up on every control-plane node",
			"a node whose link is down does not campaign for the VIP", nil, ofVIP(knowsSegment)},
		{diagnosis.VIPCampaigns, VIPs, "every node that has the VIP configured campaigns for it",
			"a node that does not campaign does not take the VIP over", nil, ofVIP(nodesReport(itsVIPs, itsCampaigns, itsAddresses))},
		{diagnosis.VIPRelease, VIPs, "no control-plane node runs a Talos release with a known fault of its VIP",
			"a failover may take longer, or the owner may lose its gateway", nil, ofVIP(nodesReport(itsRelease))},
		{diagnosis.VIPOneOwner, VIPs, "exactly one node has the VIP",
			"clients reach no node, or any of several", nil, ofVIP(needsNothing)},
		{diagnosis.VIPSourcesAgree, VIPs, "every other source that could be asked names the same owner",
			"some clients may be sent elsewhere", nil, ofVIP(knowsSources)},
		{diagnosis.VIPAnswers, VIPs, "a kube-apiserver responds on the VIP with no sign of failure",
			"kubectl and everything else that uses the VIP fails", nil, ofVIP(directly(knowsAnswer))},
		{diagnosis.VIPAnsweredByOwner, VIPs, "the server that answers on the VIP is its owner's",
			"connections from here end at another machine", nil, ofVIP(directly(knowsCertificate))},
		{diagnosis.VIPUsed, VIPs, "the cluster's endpoint is the VIP",
			"while that node is down, its clients cannot reach Kubernetes, wherever the VIP is", nil, ofVIP(knowsUse)},
		{diagnosis.VIPAgents, VIPs, "an agent works on every control-plane node",
			"fast failover needs the agent on the node that leads etcd", nil, ofVIP(knowsAgents)},

		{diagnosis.KubeletRuns, Kubernetes, "the kubelet runs on every control-plane node",
			"a node without a kubelet cannot have the VIP, and Kubernetes calls it not ready", nil, nodesReport(itsKubelet)},
		{diagnosis.APIServerReady, Kubernetes, "every control plane node runs a kube-apiserver with no sign of failure",
			"if the VIP is there or moves there, nothing answers on it, and Talos leaves it there", nil, nodesReport(itsAPIServer)},
		{diagnosis.CertificateHasVIP, Kubernetes, "the certificate that answers on the VIP covers it",
			"clients refuse the connection", nil, ofVIP(directly(knowsCertificate))},
		{diagnosis.CertificateLasts, Kubernetes, "no serving certificate expires within a week",
			"clients will refuse the connection", nil, directly(nodesReport(itsCertificate))},
		{diagnosis.KubeletNotOnVIP, Kubernetes, "no kubelet uses the VIP as its node's address",
			"the node loses its address when the VIP moves", nil, ofVIP(nodesReport(itsNodeIPs))},

		{diagnosis.EtcdBootstrapped, Etcd, "etcd was bootstrapped",
			"there is no etcd, no Kubernetes and no VIP yet", nil, nodesReport(itsServices)},
		{diagnosis.EtcdTakesArguments, Etcd, "etcd takes all of its arguments, and its next release does too",
			"etcd does not start there", nil, nodesReport(itsEtcdConfig)},
		{diagnosis.EtcdOldMembers, Etcd, "no node has an old member in etcd",
			"it still counts as a voter, but cannot vote", nil, ofMembers(needsNothing)},
		{diagnosis.EtcdLearners, Etcd, "every member of etcd votes",
			"a learner does not vote", nil, ofMembers(needsNothing)},
		{diagnosis.EtcdAlarms, Etcd, "etcd has no alarm",
			"no lease is granted, so the VIP can hardly move", nil, knowsAlarms},
		{diagnosis.EtcdMembersAgree, Etcd, "every node is a member of etcd, and all list the same members",
			"a node without a member cannot win the VIP", nil, ofMembers(nodesReport(itsMembers))},
		{diagnosis.EtcdPlaces, Etcd, "etcd knows every member by an address of its node",
			"other members may not reach it", nil, ofMembers(nodesReport(itsAddresses))},
		{diagnosis.EtcdPeers, Etcd, "all members of etcd reach each other",
			"while one side leads, the other does not follow and does not count", nil, nodesReport(itsPeers)},
		{diagnosis.EtcdVoters, Etcd, "every voter of etcd is healthy",
			"etcd can tolerate fewer failures than it should", nil, ofMembers(nodesReport(itsEtcd))},
		{diagnosis.EtcdOdd, Etcd, "the number of voters is odd",
			"the last of an even number adds a node that can fail, but no tolerance", nil, ofMembers(needsNothing)},
		{diagnosis.EtcdQuorum, Etcd, "etcd keeps its majority if any one node fails",
			"without a majority no node can take the VIP over", nil, ofMembers(knowsMajority)},
		{diagnosis.EtcdOneLeader, Etcd, "every member follows one leader in one term",
			"the VIP can move only while a quorum follows one leader", nil, nodesReport(itsEtcd)},
		{diagnosis.EtcdNotOnVIP, Etcd, "etcd does not advertise the VIP",
			"members lose each other when the VIP moves", nil, ofVIP(nodesReport(itsAdvertised))},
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
	itsAnswer   = factOf("answer", func(n *cluster.Node) cluster.Fact[bool] { return n.Reachable })
	itsStage    = factOf("stage", func(n *cluster.Node) cluster.Fact[cluster.Stage] { return n.Stage })
	itsVersion  = factOf("version", func(n *cluster.Node) cluster.Fact[cluster.Version] { return n.Version })
	itsHostname = factOf("host name", func(n *cluster.Node) cluster.Fact[string] { return n.Hostname })
	itsServices = factOf("services", func(n *cluster.Node) cluster.Fact[[]cluster.Service] { return n.Services })
	itsKubelet  = fact{name: "kubelet", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if n.Services.Known() && evidence.Service(n, "kubelet").State == "" {
			return cluster.Absent, "Talos lists none"
		}
		return n.Services.Reason, n.Services.Why()
	}}
	itsSubnets = fact{name: "subnets", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if evidence.IsInCloud(n) {
			return cluster.Unsupported, "on " + n.Version.Value.Platform + " the cloud moves the VIP"
		}
		return n.Addresses.Reason, n.Addresses.Why()
	}}
	itsRelease = fact{name: "release", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if _, ok := evidence.ParseRelease(n.Version.Value.Tag); n.Version.Known() && !ok {
			return cluster.Failed, n.Version.Value.Tag + " is not a release of Talos"
		}
		return n.Version.Reason, n.Version.Why()
	}}
	itsTimeServer = fact{name: "time", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if !evidence.Silent(n) && n.Clock.Reason != cluster.NotAsked { // that none answers is a trouble of its own
			return cluster.Known, ""
		}
		return n.Clock.Reason, n.Clock.Why()
	}}
	itsAddresses  = factOf("addresses", func(n *cluster.Node) cluster.Fact[[]cluster.Address] { return n.Addresses })
	itsLinks      = factOf("links", func(n *cluster.Node) cluster.Fact[[]cluster.Link] { return n.Links })
	itsCampaigns  = factOf("campaigns", func(n *cluster.Node) cluster.Fact[[]string] { return n.Campaigns })
	itsMembers    = factOf("members of etcd", func(n *cluster.Node) cluster.Fact[[]cluster.Member] { return n.Members }).ofVotersOnly()
	itsEtcd       = factOf("status of etcd", (*cluster.Node).LatestEtcd).ofVotersOnly()
	itsPeers      = factOf("connections of etcd", func(n *cluster.Node) cluster.Fact[[]cluster.Connection] { return n.Peers })
	itsEtcdConfig = factOf("configuration of etcd", func(n *cluster.Node) cluster.Fact[cluster.EtcdConfig] { return n.EtcdConfig })
	itsVIPs       = factOf("configured VIPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.VIPs })
	itsNodeIPs    = factOf("kubelet's addresses", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.NodeIPs })
	itsAdvertised = factOf("advertised addresses", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.Advertise })
	itsAPIServer  = fact{name: "kube-apiserver's pod", reported: func(n *cluster.Node) (cluster.Reason, string) {
		if server := n.APIServer.Value; server.Status == 200 || !evidence.Serves(server.Status) && server.Answered || n.StaticPod.Reason == cluster.Absent {
			return cluster.Known, ""
		}
		return n.StaticPod.Reason, n.StaticPod.Why()
	}}
	itsAgent       = factOf("agent", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent })
	itsCertificate = fact{name: "serving certificate", reported: func(n *cluster.Node) (cluster.Reason, string) {
		switch {
		case evidence.IsClosed(n.APIServer, n.Reachable.Known()):
			return cluster.Unsupported, "its port accepts no connections from here"
		case n.APIServer.Known() && n.APIServer.Value.Certificate.Fingerprint == "":
			return cluster.Absent, "none was presented"
		}
		return n.APIServer.Reason, n.APIServer.Why()
	}}
)
