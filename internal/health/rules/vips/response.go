package vips

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// ResponseID is the ID of ResponseCheck.
const ResponseID = "vip-answers"

// ResponseCheck verifies that a kube-apiserver responds on the VIP with no sign of failure.
var ResponseCheck = diagnosis.Check{
	ID:       ResponseID,
	Category: diagnosis.CategoryVIP,
	Title:    "a kube-apiserver responds on the VIP with no sign of failure",
	Impact:   "kubectl and all other clients that use the VIP fail.",
	Evidence: []diagnosis.Evidence{diagnosis.HasVIP, diagnosis.Condition(requireResponse), diagnosis.VIPProbe},
	Rules:    []diagnosis.Rule{checkResponses},
	Details: []string{
		"If the VIP has an owner but is unreachable, check the router's ARP entry, any firewall, and port security " +
			"on the switch or hypervisor.",
		"vipctl requests `/readyz` on the VIP. HTTP 401 and 403 count as responses, but do not [prove " +
			"readiness](#apiserver-ready). After either, the result is therefore unknown if the VIP owner's etcd " +
			"member is failing.",
		"The check is skipped if the API is [not observable](reference.md#sources-of-the-owner). It fails if the kube-apiserver port " +
			"is blocked on the VIP owner and open on other nodes.",
	},
}

// ResponderID is the ID of ResponderCheck.
const ResponderID = "vip-answered-by-owner"

// ResponderCheck verifies that connections to the VIP reach the owner's kube-apiserver.
var ResponderCheck = diagnosis.Check{
	ID:       ResponderID,
	Category: diagnosis.CategoryVIP,
	Title:    "connections to the VIP reach the owner's kube-apiserver",
	Impact:   "Connections from this machine reach a host other than the VIP owner.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.IsNotProxied,
		diagnosis.Condition(kubernetes.RequireVIPCertificate),
		diagnosis.APIServerProbe,
	},
	Rules: []diagnosis.Rule{checkResponders},
	Details: []string{
		"vipctl identifies the responding node by the certificate that is served on the VIP.",
	},
}

var (
	notServing = diagnosis.Type{
		Check: ResponseID, Severity: diagnosis.Fail, Needs: diagnosis.ResponseNeeds,
		Summary:  "{server} is not serving the Kubernetes API",
		Evidence: "{evidence}",
		Loss:     apiDownLoss,
	}
	mayNotBeReady = diagnosis.Type{
		Check: ResponseID, Severity: diagnosis.Unknown, Needs: diagnosis.ResponseNeeds | diagnosis.TalosAPI,
		Summary:  "the kube-apiserver on {vip} may not be ready",
		Evidence: "The etcd member on the VIP owner {nodes} is down, has no leader or timed out.",
		Loss:     "Requests to {vip} may fail, because {nodes} owns the VIP.",
		Fix:      showMembers,
	}
	unreachable = diagnosis.Type{
		Check: ResponseID, Severity: diagnosis.Fail, Needs: diagnosis.ResponseNeeds, Harm: diagnosis.Harmless,
		Summary:  "{server} is unreachable",
		Evidence: "The request failed: {error}.",
		Fix:      []string{"To rule out a local network problem, run this on another machine:", "$ vipctl owner"},
	}
	routedElsewhere = diagnosis.Type{
		Check: ResponseID, Severity: diagnosis.Fail, Needs: diagnosis.Machine | diagnosis.VIPOwner, Harm: diagnosis.Harmless,
		Summary:  "this machine routes {vip} to the wrong interface",
		Evidence: "The route to the VIP uses {vipLink}, but the nodes are on {nodesLink}. Another local network overlaps the VIP.",
		Impact:   "kubectl fails on this machine. Other machines are not affected.",
		Fix: []string{
			"Check the route to the VIP:",
			"$ ip route get {vip}",
			"Remove the network on {vipLink} (for example, a Docker network), or move it to another subnet.",
		},
	}
	losesConnections = diagnosis.Type{
		Check: ResponseID, Severity: diagnosis.Fail, Needs: diagnosis.ResponseNeeds,
		Summary:  "some connections to {server} fail",
		Evidence: "{lost} of {tried} connections were lost.",
		Loss:     "Clients of {vip} fail intermittently.",
		Fix: []string{
			"Check each firewall, including the hypervisor's, and each bond or trunk member on the path to the VIP owner.",
			"To rule out a local network problem, run this on another machine:",
			"$ vipctl doctor",
		},
	}
	wrongResponder = diagnosis.Type{
		Check: ResponderID, Severity: diagnosis.Fail, Needs: diagnosis.VIPOwner | diagnosis.VIPARP,
		Summary:  "{responder} responds on {vip} instead of the VIP owner",
		Evidence: "The certificate served on the VIP does not belong to the owner.",
		Fix:      showNeighbor,
	}
)

// requireResponse requires that this machine has a path to each VIP, and has probed each VIP.
func requireResponse(d *diagnosis.Diagnosis) diagnosis.Outcome {
	for _, v := range d.VIPs {
		if v.API.LacksPath() || v.API.Cause == analysis.APINotProbed || v.API.Cause == analysis.APIOverloaded {
			return diagnosis.NotChecked("response at the VIP", v.Addr.String()+": "+v.API.Reason)
		}
	}
	return diagnosis.Met
}

// checkResponses checks the kube-apiserver response on each VIP. Other rules check the owner's own address.
func checkResponses(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for i := range d.VIPs {
		v := &d.VIPs[i]
		s := diagnoseResponse(d, found, v)
		if s == nil {
			continue
		}
		owner := d.Nodes.Node(v.SoleOwner())
		if d.Nodes.APIServers.HasFailed(owner) && !d.Nodes.IsCompletingStart(owner) {
			s.Fallback = handoverSteps(d, s, v)
		}
		addWorkaround(s, d.WorkingServer(v.Addr))
	}
}

// diagnoseResponse reports and returns what is wrong with the response on a VIP, or nil if nothing is known to be.
func diagnoseResponse(d *diagnosis.Diagnosis, found *diagnosis.Report, v *analysis.VIP) *diagnosis.Symptom {
	server, owner := d.Snapshot.VIP(v.Addr).APIServer.Value, d.Nodes.Node(v.SoleOwner())
	addNotServing := func(evidence string) *diagnosis.Symptom {
		return found.Add(&notServing, v.SoleOwnerAsList()...).On(v.Addr).With("evidence", evidence)
	}
	switch v.API.Cause {
	case analysis.APIResponded, analysis.APINotProbed, analysis.APITunneled, analysis.APIOtherNetwork, analysis.APIOverloaded:
	case analysis.APIPortBlocked:
		if owner != nil && owner.APIServer.Value.Answered {
			s := found.Add(&unreachable).On(v.Addr)
			s.Severity, s.Evidence = diagnosis.Note, "The Talos API responds on {vip}, so a firewall blocks port {port} from this machine."
			return s
		}
	case analysis.APIEtcdFailing:
		return found.Add(&mayNotBeReady, owner.Name).On(v.Addr)
	case analysis.APILosesRequests:
		return found.Add(&losesConnections, possibleOwners(v)...).On(v.Addr).With("lost", server.Lost).With("tried", server.Tried)
	case analysis.APINoResponse:
		if d.Nodes.APIServers.State(owner) == analysis.ServerDown {
			return addNotServing("The request failed: " + server.Error)
		}
		return reportUnreachableVIP(d, found, v)
	case analysis.APIExpired:
		return addNotServing("Its certificate has expired.")
	case analysis.APINotReady:
		return addNotServing(fmt.Sprintf("/readyz returned HTTP %d.", server.Status))
	case analysis.APIOwnerFailed:
		s := addNotServing("The kube-apiserver on the VIP owner has failed.")
		if server.Answered { // a pod whose probes are rejected serves until the kubelet kills it
			s.Loss = "Requests to {vip} can fail, because its owner's kube-apiserver is not ready."
		}
		return s
	case analysis.APIUnowned:
		return addNotServing("No node owns the VIP.")
	}
	return nil
}

// reportUnreachableVIP reports a VIP that does not respond, although its owner's kube-apiserver is not known to be down.
func reportUnreachableVIP(d *diagnosis.Diagnosis, found *diagnosis.Report, v *analysis.VIP) *diagnosis.Symptom {
	facts, owner := d.Snapshot.VIP(v.Addr), d.Nodes.Node(v.SoleOwner())
	neighbor, nodesLink := facts.Neighbour.Value, localLinkToNodes(d, facts)
	if !neighbor.InUse() && nodesLink != "" && nodesLink != neighbor.Link {
		return found.Add(&routedElsewhere).On(v.Addr).With("vipLink", neighbor.Link).With("nodesLink", nodesLink)
	}
	server := facts.APIServer.Value
	s := found.Add(&unreachable, possibleOwners(v)...).On(v.Addr).With("error", cmp.Or(server.Error, "no response"))
	if d.Etcd.Liveness.IsClusterUnreachable() || d.Nodes.Any(func(n *cluster.Node) bool { return mayBeBlockedOnlyFromHere(d, n) }) {
		s.Severity = diagnosis.Unknown
	}
	if owner == nil { // the symptom of a VIP without an owner describes the outage
		return s
	}
	s.Loss = "kubectl on this machine cannot reach {vip}, and other clients may also fail."
	adviseOnPathToOwner(d, s, v)
	return s
}

// adviseOnPathToOwner adds the steps for the kind of network that is between this machine and an unreachable VIP.
func adviseOnPathToOwner(d *diagnosis.Diagnosis, s *diagnosis.Symptom, v *analysis.VIP) {
	facts, owner := d.Snapshot.VIP(v.Addr), d.Nodes.Node(v.SoleOwner())
	server := facts.APIServer.Value
	vipLink, _ := owner.Holds(v.Addr)
	nodeLink, _ := owner.Holds(owner.Addr)
	switch cloud := analysis.CloudIgnoringGratuitousARP(owner); {
	case cloud != "":
		s.With("cloud", cloud).Evidence += " The {cloud} network ignores gratuitous ARP and only delivers packets to addresses that it assigned."
		s.Fix = []string{"Use the {cloud} load balancer as the cluster endpoint, and remove {vip} from the machine configuration of each node."}
	case owner.Version.Value.Platform == "openstack":
		s.AddFix("OpenStack drops packets from unknown addresses. Allow {vip} on the port of each control plane node:",
			"$ openstack port set --allowed-address ip-address={vip} PORT")
	case server.Reason == cluster.Silent && server.Tried > 0: // older snapshots also report Silent if no connection was established
		s.AddFix("The VIP accepts connections, but no response arrives. " +
			"Check for an MTU mismatch, and for a firewall that drops replies on an asymmetric route.")
	case analysis.IsInCloud(owner):
		s.AddFix("Check the assignment of {vip} at the provider.")
	case analysis.TunnelOf(owner, owner.Addr) != "":
		s.AddFix("This machine reaches {nodes} through a VPN. Check that the VPN also routes {vip}.")
	case nodeLink != "" && vipLink != nodeLink && len(facts.ARP.Value) == 0:
		s.With("vipLink", vipLink).With("nodeLink", nodeLink).Evidence += " {nodes} responds on {nodeLink}, but the VIP is on {vipLink}."
		s.AddFix("Check that the switch port or bridge of {nodes} carries the VLAN or network of {vipLink}.")
		if facts.ARP.Known() { // this machine is on the VIP's network, so a missing route is not the cause
			s.Fallback = handoverSteps(d, s, v)
		}
	default:
		if !facts.ARP.Known() { // this machine may be behind a router
			s.AddFix("Check whether the router's ARP entry for {vip} points to {nodes}.")
		}
		s.AddFix("Check whether a firewall between this machine and the nodes blocks {vip}.",
			"If the switch or hypervisor enforces port security, allow {nodes} to use {vip} as a source address.")
	}
}

// localLinkToNodes returns the interface through which this machine reaches the nodes in the VIP's
// subnet. It returns "" if there are several, or if this machine has no neighbor entry for the VIP.
func localLinkToNodes(d *diagnosis.Diagnosis, facts *cluster.VIP) string {
	var links []string
	for _, n := range d.Nodes.Each() {
		if subnet, _ := analysis.SegmentOf(n, facts.Addr); n.Neighbour.Value.InUse() && subnet.Contains(n.Addr) {
			links = text.AppendUnique(links, n.Neighbour.Value.Link)
		}
	}
	if len(links) != 1 || facts.Neighbour.Value.Link == "" {
		return ""
	}
	return links[0]
}

// mayBeBlockedOnlyFromHere reports whether a node's kube-apiserver port may be closed only to this machine.
func mayBeBlockedOnlyFromHere(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	state := d.Nodes.APIServers.State(n)
	if state == analysis.ServerHidden {
		return analysis.KubeAPILayerReached(n.APIServer) != analysis.HostReached
	}
	return analysis.IsAPIServerBlocked(n) && state != analysis.ServerPortFiltered
}

// checkResponders checks that the certificate served on each VIP belongs to the VIP owner.
func checkResponders(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, v := range d.VIPs {
		for _, source := range v.Observations {
			switch {
			case source.Source != vip.Certificate || source.Silence != "":
			case source.Stranger != "":
				found.Add(&wrongResponder).On(v.Addr).With("responder", "an unknown host")
			case len(v.Owners) > 0 && !slices.Contains(v.Owners, source.Owner):
				found.Add(&wrongResponder, v.Owners...).On(v.Addr).With("responder", source.Owner)
			}
		}
	}
}

// addWorkaround adds the steps that point kubectl at a working server, unless the server is "".
func addWorkaround(s *diagnosis.Symptom, server string) {
	if s.With("working", server); server != "" {
		s.Fallback = append(s.Fallback,
			s.ExpandSteps("Until this is fixed, point kubectl at a working address:", "$ kubectl --server https://{working} get nodes")...)
	}
}
