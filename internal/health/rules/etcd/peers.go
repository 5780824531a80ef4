package etcd

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// PeersID is the ID of PeersCheck.
const PeersID = "etcd-peers-connected"

// PeersCheck verifies that all etcd members can reach each other.
var PeersCheck = diagnosis.Check{
	ID:       PeersID,
	Category: diagnosis.CategoryEtcd,
	Title:    "all etcd members can reach each other",
	Impact:   "A member that cannot reach the leader does not count toward quorum.",
	Evidence: []diagnosis.Evidence{
		diagnosis.EtcdPeers.Required(),
		diagnosis.Addresses,
		diagnosis.EtcdStatus,
		diagnosis.EtcdMembers,
		firewallRules,
	},
	Rules: []diagnosis.Rule{checkFirewall, checkPeerConnections, checkDialedAddresses},
	Details: []string{
		"Port 2380 must be open in both directions between the nodes, and the network must carry full-size packets " +
			"(MTU).",
		"A new firewall rule can spare established connections, so that etcd works until a member restarts. vipctl evaluates the " +
			"rules of the Talos ingress firewall. It detects any other firewall once etcd's probes of its peers fail.",
		"The check is skipped if your role or the Talos version does not allow vipctl to list a node's " +
			"connections. If a node is unreachable or the request fails, the result is unknown.",
		"In a three-member cluster, two followers that cannot reach each other both report that they are healthy " +
			"while they can reach the leader. If the leader then fails, etcd loses quorum and the VIP goes down. " +
			"*Evidence:* connections to port 2380 (`talosctl -n NODE netstat`) that get no response or keep " +
			"retransmitting.",
	},
}

// peerConnectionNeeds are the components that a connection between two members depends on.
const peerConnectionNeeds = diagnosis.Machine | diagnosis.Network | diagnosis.LargePackets | diagnosis.PeerAddress

var (
	partitioned = diagnosis.Type{
		Check: PeersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.PeerLinks, Needs: peerConnectionNeeds, MayBlock: diagnosis.WithBoot, Logs: evidence.Network,
		Summary:     "etcd members {partition}",
		BlockReason: "etcd may be unable to reconnect to its peers after a boot, because {partition} on port 2380",
		Evidence:    "Connections to port 2380 get no response.",
		Fix:         []string{checkPeerNetwork},
	}
	allPartitioned = diagnosis.Type{
		Check: PeersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.PeerLinks, Needs: peerConnectionNeeds, Logs: evidence.Network,
		Summary:  "no etcd member can reach another on port 2380",
		Evidence: "The nodes are reachable from this machine.",
		Fix: []string{
			"Check what all nodes share: firewall rules, host policies of the CNI plugin, the MTU and their network:",
			"$ talosctl -n {cluster} get nftableschains -o yaml",
		},
	}
	inboundBlocked = diagnosis.Type{
		Check: PeersID, Severity: diagnosis.Warn, Needs: peerConnectionNeeds,
		Summary:  "etcd on {clients} cannot connect to {nodes}",
		Evidence: "Connections in the opposite direction succeed.",
		Impact:   "etcd depends entirely on the outbound connections from {nodes}.",
		Fix: []string{
			"Allow port 2380 on {nodes} from the other control plane nodes. Compare the nodes' firewall rules:",
			"$ talosctl -n {cluster} get nftableschains -o yaml",
		},
	}
	newConnectionsDropped = diagnosis.Type{
		Check: PeersID, Severity: diagnosis.Fail, Needs: peerConnectionNeeds, MayBlock: diagnosis.WithBoot,
		Supersedes: []*diagnosis.Type{&inboundBlocked},
		Summary:    "new connections to port 2380 on {nodes} get no response",
		Evidence:   "The etcd members still have their established connections.",
		Impact:     "A member that restarts may be unable to rejoin etcd. Do not reboot {blocked}.",
		Fix:        inboundBlocked.Fix,
	}
	renumberedPeers = diagnosis.Type{
		Check: PeersID, Severity: diagnosis.Fail, Breaks: diagnosis.Votes | diagnosis.PeerAddress, Needs: diagnosis.VPNAddress,
		Summary:  "etcd is dialing peer addresses that no node has",
		Evidence: "etcd dials {outdated}.",
		Impact:   "The etcd members cannot reach each other.",
		Fix: []string{
			"Restore these addresses. If a VPN provides them, repair the VPN. If DHCP assigns them, reserve them.",
			"If the addresses cannot return, set {etcdSubnetsSetting} to the nodes' subnet{andNoVIP}. Then restore etcd.",
		},
	}
)

const checkPeerNetwork = "Check that port 2380 is open in both directions between the nodes, and that the network carries full-size packets (MTU)."

// checkPeerConnections reports members that cannot reach each other in one or both directions.
func checkPeerConnections(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, gap := range d.Etcd.Peers.Filtered {
		found.Add(&inboundBlocked, gap.There...).With("clients", gap.Here)
	}
	checkDroppedConnections(d, found)
	isUnexplained := func(p [2]*analysis.Member) bool { return !isSeparatedByFirewall(d, p) }
	if !slices.ContainsFunc(d.Etcd.Peers.Partitioned, isUnexplained) {
		return
	}
	count := len(d.Snapshot.Nodes)
	if pairs := count * (count - 1) / 2; count > 2 && len(d.Etcd.Peers.Partitioned) == pairs {
		found.Add(&allPartitioned, d.Nodes.Names()...)
		return
	}
	for _, gap := range d.Etcd.Peers.Partitions() {
		s := found.Add(&partitioned, slices.Concat(gap.Here, gap.There)...).With("partition", gap.String())
		s.BlockedNodes = slices.DeleteFunc(s.BlockedNodes, func(name string) bool { return !mayFailToReconnect(d, d.Nodes.Node(name)) })
		if len(gap.Here) == 1 && len(gap.There) > 1 {
			s.Summary = "etcd member {partition}"
			s.Fix = []string{
				"Check the firewall, host and {uplink} of {node}. Port 2380 must be open in both directions, and carry full-size packets (MTU).",
			}
		}
	}
}

// mayFailToReconnect reports whether a reboot can take a partitioned member out of etcd. A reboot cannot make an unhealthy member
// worse, and corrects a wrong peer address.
func mayFailToReconnect(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	return d.Etcd.HasHealthyMember(n) && !analysis.UnassignedPeerAddress(d.Snapshot, d.Etcd.MemberOn(n), n).IsValid()
}

// checkDroppedConnections reports the nodes that accept no new peer connection. Their clients may be behind the same firewall,
// because etcd dials the leader far more often than a follower.
func checkDroppedConnections(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	servers, clients := d.Etcd.Peers.DroppedConnections()
	isOneWay := len(servers) == 1 && len(d.Etcd.Peers.Filtered) > 0
	if len(servers) == 0 || isOneWay {
		return
	}
	s := found.Add(&newConnectionsDropped, servers...)
	s.Affected, s.BlockedNodes = clients, text.AppendUnique(s.BlockedNodes, clients...)
	s.With("blocked", slices.Sorted(slices.Values(s.BlockedNodes)))
	if len(servers) == 1 { // the node may still be able to dial its peers
		s.Severity = diagnosis.Warn
	}
}

// checkDialedAddresses reports the outdated addresses that etcd dials. It applies only if no node returned a member list,
// so that the addresses cannot be matched to members.
func checkDialedAddresses(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if outdated, _ := d.Etcd.Peers.UnreachableAddresses(); len(d.Etcd.Members) == 0 && len(outdated) > 0 {
		found.Add(&renumberedPeers).With("outdated", outdated).Affected = d.Nodes.Names()
	}
}
