// Package nodes holds the checks of the machines and of Talos: reachability, boot stage, readiness, resources, clocks and
// the talosconfig.
package nodes

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ReachableID is the ID of ReachableCheck.
const ReachableID = "nodes-answer"

// ReachableCheck verifies that every control plane node is reachable.
var ReachableCheck = diagnosis.Check{
	ID:       ReachableID,
	Category: diagnosis.CategoryNodes,
	Title:    "every control plane node is reachable",
	Impact:   "vipctl cannot verify the state of an unreachable node, which may still own the VIP.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("reachability", func(n *cluster.Node) cluster.Fact[bool] { return n.Reachable }).Required(),
		diagnosis.Addresses,
		diagnosis.Interfaces,
		diagnosis.EtcdPeers,
		diagnosis.FromEachNode("ARP replies", func(n *cluster.Node) cluster.Fact[[]cluster.ARPReply] { return n.ARP }).IfOnLink(),
	},
	Rules: []diagnosis.Rule{checkReachability, checkAddressConflicts, checkLatency},
	Details: []string{
		"If a node is unreachable only from this machine, vipctl queries it through another node and reports a note.",
		"Packet loss is reported only if connections fail or stall. TCP retransmissions can hide moderate loss. " +
			"The check also reports high latency, and another device that uses a node's IP address.",
		"A node in maintenance mode rejoins etcd automatically once its machine configuration is applied, " +
			"provided that the other members have quorum.",
		"If only the Talos API has exited, the node's pods keep running, and the node keeps any VIP that it " +
			"owns. Power-cycle such a node only if its console is frozen too. To restart the node gracefully " +
			"instead, check that `vipctl can-i reboot NODE` returns yes. Then shut the node down with its BMC or a " +
			"short press of the power button, and power it on again.",
	},
}

var (
	clusterUnreachable = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary:  "no control plane node is reachable from this machine",
		Evidence: "Talos API requests fail: {error}. {arp}",
		Impact:   "The state of the cluster is unknown.",
	}
	nodeUnreachable = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary:  "{hosts} {is|are} unreachable",
		Evidence: "The Talos API request to {node} failed: {error}.",
	}
	inMaintenanceMode = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary: "{hosts} {is|are} in maintenance mode",
		Impact:  "A node without a machine configuration runs neither etcd nor Kubernetes.",
		Fix:     []string{"Check that the disk is present, then apply the configuration:", applyConfig},
	}
	foreignCA = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary:  "{hosts} {has a certificate|have certificates} from a different CA",
		Evidence: "Likely cause: {the node is|the nodes are} in maintenance mode, or {was|were} installed with different cluster secrets.",
		Impact:   "{nodes} {is an etcd member, but is|are etcd members, but are} not participating in etcd.",
		Fix: []string{
			"Apply the machine configuration:",
			applyConfig,
			"If a node rejects the request, it has different secrets. Generate its configuration from this cluster's secrets " +
				"(talosctl gen config --with-secrets), boot the node from the installation media, and apply the configuration again.",
			"Do not bootstrap {nodes}. Bootstrapping would create a second cluster with the same VIP.",
		},
	}
	talosPortBlocked = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.TalosAPI,
		Summary:  "port 50000 on {hosts} is unreachable from this machine",
		Evidence: runningNodeEvidence,
		Impact:   talosAPIOutageImpact,
		Fix:      []string{"Check what drops connections to port 50000 of {addresses}, on the node or on the path from this machine."},
	}
	talosAPIDown = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.TalosAPI,
		Summary:  "the Talos API on {hosts} is not responding",
		Evidence: runningNodeEvidence,
		Impact:   talosAPIOutageImpact,
		Wait:     diagnosis.Wait{Reason: "Talos restarts a failed API.", Limit: time.Minute},
		Fix:      []string{"Check the console of {nodes}."},
	}
)

const (
	applyConfig          = "$ talosctl apply-config --insecure -n {each} -f FILE"
	mayApplyConfig       = "? talosctl apply-config --insecure -n {each} -f FILE"
	runningNodeEvidence  = "{node} is running, because its {service} responds."
	talosAPIOutageImpact = "talosctl cannot reach {nodes}, and the health of {its etcd member|their etcd members} is unknown."
)

var checkOmni = []string{
	"Check in Omni whether {nodes} {is|are} connected.",
	"A node can keep running without its Omni connection. Check its status in Kubernetes:",
	"$ kubectl get nodes",
}

const passNodeAddress = "Pass the address of a control plane node with --endpoints."

var possibleVIPFix = []string{
	"If {address} is the VIP, it is down whenever etcd is. " + passNodeAddress,
	"Otherwise, check the power and network of {nodes}, then its console.",
}

var testMTU = []string{
	"Test whether 1500-byte packets get through:",
	"$ ping -M do -s 1472 {address}",
	"If the ping fails, large packets are being dropped. Compare the MTU of the interfaces and tunnels on the path.",
}

// droppedHandshakeFix covers firewalls that drop a TLS ClientHello of two packets, which Go sends since version 1.24.
var droppedHandshakeFix = slices.Concat(testMTU, []string{
	"If the ping succeeds, a firewall may drop TLS handshakes with a post-quantum key. Retry with GODEBUG=tlsmlkem=0, which also works for kubectl.",
	"If that helps, repair the firewall. Otherwise, try from another network, and then check the console.",
})

// fixByReason holds the steps for the reason why the Talos API request failed.
var fixByReason = map[cluster.Reason][]string{
	cluster.NoConnection: {"Check the power and network of {nodes}, then {its console|their consoles}."},
	cluster.Refused: {
		"If connections are still refused in a minute, check the console of {nodes}.",
		"If the console shows that Talos cannot unlock the disk, as after a firmware update, do not reset {nodes}. The data is still on the disk.",
	},
	cluster.Silent: slices.Concat(testMTU, []string{"If the ping succeeds, {nodes} {is|are} hung. Check the console."}),
	cluster.Failed: {
		"Check what is listening on port 50000 of {addresses}. Another host may have the address, or a proxy may be intercepting the connection.",
	},
	cluster.WrongName: {"Pass a name from the node's certificate to --endpoints, or add {addresses} to machine.certSANs."},
	cluster.WrongCertificate: {
		"Use the talosconfig of the cluster that the node belongs to.",
		"If the node has lost its machine configuration, apply the configuration again:",
		mayApplyConfig,
	},
}

// checkReachability reports nodes that are unreachable or lose packets. How far a request got shows where the fault is.
func checkReachability(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Etcd.Liveness.IsClusterUnreachable() {
		reportUnreachableCluster(d, found)
		return
	}
	for _, n := range d.Nodes.Each() {
		switch twin := nodeWithSameMAC(d, n); {
		case isReplacedMemberAddress(d, n):
		case !analysis.IsUnreachable(n), analysis.LosesPackets(n):
			checkPathToNode(d, found, n)
		case twin != nil:
			found.Add(&duplicateMAC, n.Name).With("twin", twin.Name).With("mac", n.Neighbour.Value.HardwareAddr)
		case d.Etcd.Liveness.IsRunningButUnreachable(n):
			reportRunningNode(d, found, n)
		case n.Reachable.Reason == cluster.WrongCertificate && d.Etcd.MemberOn(n) != nil:
			found.Add(&foreignCA, n.Name)
		default:
			reportUnreachableNode(d, found, n)
		}
	}
}

// isReplacedMemberAddress reports whether the node is only the address of an etcd member that has been replaced.
func isReplacedMemberAddress(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	isAtNode := func(peerURL string) bool { return analysis.AddrFromURL(peerURL) == n.Addr }
	return analysis.IsUnreachable(n) && slices.ContainsFunc(d.Etcd.Members, func(m *analysis.Member) bool {
		return m.State == analysis.Replaced && slices.ContainsFunc(m.PeerURLs, isAtNode)
	})
}

// reportUnreachableCluster reports that no node responded. On the nodes' network segment, ARP shows whether they are up.
func reportUnreachableCluster(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	nodes := d.Nodes.Each()
	s := found.Add(&clusterUnreachable, d.Nodes.Names()...).With("error", nodes[0].Reachable.Why()).With("arp", "")
	probed := d.Nodes.Count(func(n *cluster.Node) bool { return n.ARP.Known() })
	const checkMacOS = "On macOS, allow this terminal under System Settings > Privacy & Security > Local Network."
	switch macs := len(countARPRepliesByMAC(nodes, nil)); {
	case d.Snapshot.Forwarded:
		s.Fix = checkOmni
	case nodes[0].Addr.IsLoopback():
		s.AddFix("Check the tunnel or port forwarding that listens on {address}.")
	case nodes[0].Reachable.Reason == cluster.Silent:
		s.With("arp", "Nodes rarely hang together, so the path from this machine probably drops the TLS handshake.").Fix = droppedHandshakeFix
	case macs >= len(nodes):
		s.With("arp", "The nodes reply to ARP, so they have power and network.")
		s.AddFix("Check this machine's firewall and its route to the nodes:", "$ ip route get {address}", checkMacOS,
			"If the nodes are also unreachable from other machines, check a node's console.")
	case macs == 0 && probed == len(nodes):
		s.With("arp", "No node replies to ARP.")
		s.AddFix("Check from another machine or at a console whether the nodes have power.",
			"If the nodes are running, check the cable, VLAN and switch between this machine and the nodes.")
	default:
		s.AddFix("Check this machine's connection to the node network, including any VPN.", checkMacOS,
			"Verify that the talosconfig selects the right cluster:", "$ talosctl config info",
			"If the nodes are also unreachable from other machines, check their power.")
	}
	if d.Nodes.Count(func(n *cluster.Node) bool { return mayBeVIP(d, n) }) == len(nodes) {
		s.Fix = slices.Concat([]string{"If these addresses are VIPs, they are down whenever etcd is. " + passNodeAddress}, s.Fix)
	}
}

// reportRunningNode reports a node that is running although its Talos API is unreachable.
func reportRunningNode(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	reason, reached, server := n.Reachable.Reason, analysis.TalosAPILayerReached(n), analysis.KubeAPILayerReached(n.APIServer)
	service := "etcd"
	if server >= analysis.CertificateReceived {
		service = "kube-apiserver"
	}
	switch {
	case reason == cluster.WrongCertificate && !d.Nodes.Any(analysis.TalosAPIResponds):
		reportRejectedTalosconfig(d, found, n)
	case reached == analysis.NoResponse:
		found.Add(&talosPortBlocked, n.Name).With("service", service)
	case reached == analysis.PortOpen && server == analysis.PortOpen:
		// The loss also explains the nodes that cannot reach their etcd leader.
		found.Add(&largePacketLoss, n.Name).Affected = d.Nodes.NamesMatching(func(other *cluster.Node) bool {
			return d.Nodes.CannotReachLeader(other) && d.Etcd.Member(other.LatestEtcd().Value.Leader) == nil
		})
	case reason == cluster.Refused, reason == cluster.Silent:
		s := found.Add(&talosAPIDown, n.Name).With("service", service)
		powerCycle := s.ExpandSteps("Power-cycle {node}.")
		s.Steps = remedy.GuardDisruptiveSteps(remedy.OnlyIf("the console is frozen too"), d.Etcd.Quorum.SurvivesWithout(n.Name), powerCycle...)
	default:
		reportUnreachableNode(d, found, n)
	}
}

// reportUnreachableNode reports a node that shows no sign of running, or whose error explains why it is unreachable.
func reportUnreachableNode(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	reason, member := n.Reachable.Reason, d.Etcd.MemberOn(n)
	if reason == cluster.Maintenance {
		s := found.Add(&inMaintenanceMode, n.Name)
		if member != nil {
			s.AddMemberRemoval(member, remedy.OnlyIf("%s rejoins under a new hostname", n.Name))
		}
		if !d.Nodes.Any(analysis.TalosAPIResponds) {
			s.AddFix("Then run {vipctl doctor} again, because etcd may need to be bootstrapped or restored.")
		}
		return
	}
	s := found.Add(&nodeUnreachable, n.Name).With("error", n.Reachable.Why())
	s.Variant, s.Fix = string(reason), fixByReason[reason]
	switch reason {
	case cluster.Refused:
		s.MayBlock = diagnosis.OnlyReset
		s.BlockReason = "the node's data may be intact on a disk that Talos cannot unlock, so check its console first"
		if d.Etcd.MayBeRetired(n) {
			adviseOnOfflineNode(d, s, n)
		}
	case cluster.Expired:
		s.Fix = wrongClockFix(d)
	case cluster.NoConnection:
		adviseOnOfflineNode(d, s, n)
		if len(d.Snapshot.Nodes) == 1 && mayBeVIP(d, n) {
			s.Evidence += " It is the only endpoint, so it may be the VIP instead of a node."
			s.Impact, s.Fix = "The state of the cluster is unknown.", possibleVIPFix
		}
	default:
	}
	if reason == cluster.Silent && len(d.Snapshot.Nodes) == 1 { // no other node shows that the path works
		s.Fix = droppedHandshakeFix
	}
	if d.Snapshot.Forwarded {
		s.Fix = checkOmni
	}
}

// mayBeVIP reports whether an unreachable node is known only as the address of a Talos endpoint, and there are too few such
// addresses for a control plane. A cluster can have a VIP for each IP family.
func mayBeVIP(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	isOnlyAnAddress := n.Name == n.Addr.String() && !n.Addr.IsLoopback()
	isAnyResponding := d.Nodes.Any(func(other *cluster.Node) bool { return other.Reachable.Reason != cluster.NoConnection })
	return isOnlyAnAddress && !isAnyResponding && len(d.Snapshot.Nodes) < quorum.MinVoters && !d.Snapshot.Forwarded
}

// adviseOnOfflineNode adds the steps for a node that may have a new address, be retired, or keep other nodes out of etcd.
func adviseOnOfflineNode(d *diagnosis.Diagnosis, s *diagnosis.Symptom, n *cluster.Node) {
	if alternate, source := d.Nodes.Paths.AlternateAddress(n); source != "" {
		s.With("alternate", alternate).With("source", source)
		s.Fix = append([]string{
			"{source} also lists {node} at {alternate}. If the node responds there, its address has changed, as without a DHCP reservation:",
			"$ talosctl -n {alternate} version",
		}, s.Fix...)
	}
	member := d.Etcd.MemberOn(n)
	if member == nil {
		if len(d.Etcd.Members) > 0 {
			s.Summary = "{hosts} {is unreachable and not an etcd member|are unreachable and not etcd members}"
			s.Fix = retirementFix(d, n)
		}
		if d.Etcd.IsComplete() {
			s.Severity, s.Impact = diagnosis.Warn, "etcd is healthy without {nodes}, and only an etcd member can acquire the VIP."
		}
		return
	}
	if d.Etcd.HasWaitingNode() {
		s.Breaks |= diagnosis.LearnerSlot
		s.Evidence += " etcd admits no new member while a voting member is unreachable."
	}
	offline := d.Nodes.Count(func(n *cluster.Node) bool { return n.Reachable.Reason == cluster.NoConnection })
	if d.Etcd.HasWaitingNode() || offline > 1 {
		s.AddMemberRemoval(member, remedy.OnlyIf("%s is permanently lost, because etcd rejects the data of a removed member", n.Name))
	}
}

// retirementFix returns the steps for an unreachable node that is not an etcd member.
func retirementFix(d *diagnosis.Diagnosis, n *cluster.Node) []string {
	steps := []string{
		"If {nodes} {was|were} retired, this clears within 30 minutes. Delete {it|each} from Kubernetes, unless you already have:",
		"? kubectl delete node {node}",
	}
	if slices.ContainsFunc(d.Snapshot.Endpoints, func(e cluster.Endpoint) bool { return slices.Contains(e.Addresses, n.Addr) }) {
		steps = append(steps, "Then remove {addresses} from the talosconfig.")
	}
	if len(d.Etcd.MissingAfterRestore()) > 0 {
		steps = slices.Insert(steps, 0, "If you have restored etcd, keep {nodes} off until you reinstall {it|them}.")
	}
	return append(steps, "Otherwise, check the power and network of {nodes}.")
}
