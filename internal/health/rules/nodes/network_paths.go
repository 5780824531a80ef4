package nodes

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Faults on the network path to a node that responds at least some of the time.
var (
	packetLoss = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.Network | diagnosis.TalosAPI, Logs: evidence.Network,
		Summary:  "{hosts} {is|are} losing packets",
		Evidence: "Connections from {clients} stall.",
		Impact:   "Requests to {nodes} are slow and fail intermittently.",
		Fix: []string{
			"Check the NIC and {uplink} of {nodes}. The kernel log shows whether the interface goes down:",
			"$ talosctl -n {addresses} dmesg",
		},
	}
	largePacketLoss = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.Network | diagnosis.TalosAPI,
		Summary:  "large packets to {hosts} are being dropped",
		Evidence: "Ports 50000 and {port} accept connections, but only a few bytes get through.",
		Impact:   "Requests to {nodes} time out.",
		Fix: []string{
			"Compare the interface MTU of {nodes} with the MTU of the {uplink}, any tunnel and the other nodes.",
			"Test the path. If the ping fails, 1500-byte packets are being dropped:",
			"$ ping -M do -s 1472 {each}",
		},
	}
	droppedConnections = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.Network | diagnosis.TalosAPI, Logs: evidence.Network,
		Summary:          "{hosts} {is|are} dropping new connections",
		Evidence:         "{lost} of {tried} connections from this machine to {node} failed, and every port is affected.",
		Impact:           "Established connections keep working, but new connections succeed only intermittently.",
		FixIfUnexplained: []string{"Check the {uplink} and any firewall in front of {nodes}."},
		Fix: []string{
			"If the conntrack table is full, find the source of the connections, and raise net.netfilter.nf_conntrack_max in {sysctlSetting}.",
		},
	}
	reachedIndirectly = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Note,
		Summary:  "{nodes} {is|are} only reachable through {via}",
		Evidence: "The direct connection from this machine failed: {error}.",
	}
	// High latency supersedes packet loss, because it also leaves data unacknowledged.
	highLatency = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Warn, IsLatent: true, Breaks: diagnosis.Network, Needs: diagnosis.Machine,
		Supersedes: []*diagnosis.Type{&packetLoss},
		Summary:    "latency to {nodes} is high",
		Evidence:   "Connections from this machine take up to {slowest}, more than four times as long as to the other nodes.",
		Impact:     "Requests through {nodes} are slow and can delay etcd. etcd members should be within a few milliseconds of each other.",
		Fix: []string{
			"Check the load and the {uplink} of {nodes}:",
			"$ talosctl -n {addresses} dashboard",
		},
	}
	requestsTimeOut = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Warn,
		Breaks: diagnosis.TalosAPI, Needs: diagnosis.Machine | diagnosis.Network,
		Summary:  "some Talos API requests to {nodes} timed out",
		Evidence: "The Talos API on {node} responds, but the requests for {requests} timed out.",
		Impact:   "The checks that need this data are inconclusive.",
		Fix: []string{
			"Run {vipctl doctor} again. If requests still time out, check the CPU, memory and disk load:",
			"$ talosctl -n {addresses} dashboard",
		},
	}
	overloaded = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Warn,
		Breaks: diagnosis.TalosAPI, Needs: diagnosis.Machine | diagnosis.Network,
		Supersedes: []*diagnosis.Type{&requestsTimeOut},
		Summary:    "this machine or the nodes are overloaded",
		Evidence:   "Requests to the Kubernetes API timed out, and so did several requests to the Talos API on {nodes}.",
		Impact:     "The state of the Kubernetes API is unknown.",
		Fix: []string{
			"Check the load of this machine, or run vipctl on another one:",
			"$ vipctl selftest",
			"If requests still time out, check the CPU, memory and disk load of the nodes:",
			"$ talosctl -n {addresses} dashboard",
		},
	}
)

func checkPathToNode(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	stallsLocally, peers := d.Nodes.Paths.HasPacketLoss(n), d.Etcd.Peers.StalledPeers(n)
	switch {
	case stallsLocally && analysis.DropsNewConnections(n):
		lost, tried := analysis.CountFailedConnections(n)
		found.Add(&droppedConnections, n.Name).With("lost", lost).With("tried", tried)
	case len(peers) > 0 && (stallsLocally || d.Nodes.Paths.IsSlow(n)):
		s := found.Add(&packetLoss, n.Name).With("clients", append([]string{"this machine"}, peers...))
		s.Affected = slices.Concat(peers, nodesWithSlowEtcd(d))
	case stallsLocally, analysis.LosesPackets(n):
		peers = d.Etcd.Peers.PeersAwaitingAcksOnlyFrom(n)
		s := found.Add(&packetLoss, n.Name).With("clients", append([]string{"this machine"}, peers...))
		if stallsLocally && len(peers) == 0 {
			s.Severity = diagnosis.Warn
		}
	case n.Via == "" || d.Snapshot.Forwarded:
	case analysis.RejectsClientCertificate(n):
		reportPartlyRejectedTalosconfig(d, found, n)
	default:
		s := found.Add(&reachedIndirectly, n.Name).With("via", n.Via).With("error", n.ViaReason)
		if analysis.IsTunneled(d.Snapshot) {
			s.Impact = "Through this tunnel, vipctl cannot check whether the VIP and the kube-apiservers respond."
		}
	}
}

// checkLatency reports slow network paths and Talos API requests that time out.
func checkLatency(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Nodes.IsOverloaded() {
		found.Add(&overloaded, d.Nodes.NamesMatching(analysis.TalosAPIResponds)...)
	}
	for _, n := range d.Nodes.Each() {
		if requests := analysis.TimedOutRequests(n); analysis.TalosAPIResponds(n) && len(requests) > 1 {
			found.Add(&requestsTimeOut, n.Name).With("requests", requests)
		}
		if !d.Nodes.Paths.HasHighLatency(n) {
			continue
		}
		slowest := analysis.SecondsToDuration(analysis.MaxConnectSeconds(n)).Round(100 * time.Millisecond)
		s := found.Add(&highLatency, n.Name).With("slowest", text.Seconds(slowest))
		if s.Affected = nodesWithSlowEtcd(d); len(s.Affected) > 0 {
			s.Severity, s.IsLatent = diagnosis.Fail, false
		}
	}
}

// nodesWithSlowEtcd returns the nodes whose etcd member responded slowly. A member waits for the
// leader and the leader waits for its followers, so the cause can be on any node.
func nodesWithSlowEtcd(d *diagnosis.Diagnosis) []string {
	return d.Nodes.NamesMatching(func(n *cluster.Node) bool { return d.Etcd.SlowResponseTimeSeconds(n) > 0 })
}
