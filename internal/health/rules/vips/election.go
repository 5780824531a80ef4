package vips

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ElectionID is the ID of ElectionCheck.
const ElectionID = "vip-campaigns"

// ElectionCheck verifies that every node with the VIP configured is in the election.
var ElectionCheck = diagnosis.Check{
	ID:       ElectionID,
	Category: diagnosis.CategoryVIP,
	Title:    "every node with the VIP configured is in the election",
	Impact:   "A node that is not in the election cannot take over the VIP.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		configuredVIPs.Required(),
		diagnosis.FromEachNode("VIP election status", func(n *cluster.Node) cluster.Fact[[]string] { return n.Campaigns }).Required(),
		diagnosis.Addresses.Required(),
	},
	Details: []string{
		"Configure the VIP on an interface that exists on the node, or select the interface with " +
			"`deviceSelector`. On Hetzner Cloud and Equinix Metal, also check the API token in the VIP " +
			"configuration, because Talos calls the cloud API before it acquires the VIP.",
		"The check only warns if a node is out of the election for a temporary reason, such as a boot, an etcd " +
			"alarm, or an unhealthy etcd member or kubelet. The node rejoins automatically afterward.",
		"*Evidence:* Talos adds a finalizer to the KubeletLifecycle resource for each interface that is in a VIP " +
			"election (`talosctl -n NODE get kubeletlifecycle -o yaml`). If it is missing, vipctl reads the node's log and, " +
			"with `os:admin`, the configured interface and the election in etcd. Without that evidence, the result is " +
			"unknown, and `doctor` and `status` exit with 7. *Source:* " +
			"[siderolabs/talos#8662](https://github.com/siderolabs/talos/issues/8662).",
	},
}

var (
	notInElection = diagnosis.Type{
		Check: ElectionID, Severity: diagnosis.Fail, Harm: diagnosis.Unintended,
		Breaks: diagnosis.Candidacy, Needs: diagnosis.Machine | diagnosis.LinkUp, Logs: evidence.VIP,
		Summary:  "{nodes} {is|are} not in the election for {vip}",
		Evidence: "The interfaces that are up on {node} are {links}.",
		FixIfUnexplained: []string{
			"Check that the VIP is configured on an interface that exists and is up:",
			listInterfaces,
		},
	}
	finalizerRemoved = diagnosis.Type{
		Check: ElectionID, Severity: diagnosis.Warn, IsLatent: true,
		Summary:  "a shutdown of {nodes} will not wait until {vip} is released",
		Evidence: "{node} is in the election, but has no VIP finalizer. Removing one of two VIPs from an interface deletes the finalizer that they share.",
		Impact:   "If the node owns the VIP at its next reboot, the failover can take as long as after a crash.",
		Fix:      []string{"A reboot restores the finalizer. Reboot one node at a time, and the owner last. Start with:", "$ vipctl roll {node}"},
	}
	electionUnconfirmed = diagnosis.Type{
		Check: ElectionID, Severity: diagnosis.Unknown, IsLatent: true, IsInconclusive: true,
		Summary: "cannot confirm that {nodes} {is|are} in the election for {vip}",
		Evidence: "{node} has no VIP finalizer, and its VIPs may have changed since it booted. " +
			"Either the VIP's interface does not exist, or the removal of another VIP has deleted the finalizer that they shared.",
		Fix: []string{
			"Run doctor with the os:admin role, or check that the VIP is configured on an interface that exists and is up:",
			listInterfaces,
			"If it is, a reboot restores the finalizer. Reboot one node at a time, and the owner last. Start with:",
			"? vipctl roll {node}",
		},
	}
	electionPending = diagnosis.Type{
		Check: ElectionID, Severity: diagnosis.Warn, Breaks: diagnosis.Candidacy, Needs: diagnosis.CandidateNeeds,
		Summary:  "{nodes} {is|are} temporarily out of the election for {vip}",
		Evidence: "{reason}",
		Fix:      []string{"Check the machine status for unmet conditions:", "$ talosctl -n {addresses} get machinestatus -o yaml"},
	}
)

// checkCandidate checks that a node is in the VIP election.
//
// The evidence is the finalizers that the node's VIP operators hold on its KubeletLifecycle. There is one per interface,
// not one per VIP (Talos v1.13.9 internal/app/machined/pkg/controllers/network/operator/vip.go).
func checkCandidate(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, addr netip.Addr) {
	if !n.VIPs.Known() || !n.Addresses.Known() { // without its addresses, the node may be the owner
		return
	}
	if _, isOwner := n.Holds(addr); isOwner {
		isLastToRepair := !d.Nodes.Any(func(other *cluster.Node) bool { return other.Name != n.Name && LacksFinalizer(d, other) })
		if LacksFinalizer(d, n) && isElected(n, addr) && isLastToRepair {
			found.Add(&finalizerRemoved, n.Name).On(addr).Fix = []string{
				"Move the VIP. The node gets a new finalizer when it rejoins the election:", "$ vipctl failover --vip {vip}",
			}
		}
		return
	}
	if !analysis.HasNoCampaigns(n) {
		if analysis.CampaignsOnlyForOtherVIPs(n, addr) {
			found.Add(&electionPending, n.Name).On(addr).With("reason", "The node is only in the election of another VIP.")
		} else if lacksInterface(n, addr) {
			reportNotInElection(d, found, n, addr)
		}
		return
	}
	if reason := WhyNotInElection(d, n); reason != "" {
		found.Add(&electionPending, n.Name).On(addr).With("reason", reason)
		return
	}
	switch campaignsWithoutFinalizer(d, n, addr) {
	case diagnosis.Pass:
		found.Add(&finalizerRemoved, n.Name).On(addr)
	case diagnosis.Unknown:
		found.Add(&electionUnconfirmed, n.Name).On(addr)
	default:
		reportNotInElection(d, found, n, addr)
	}
}

func reportNotInElection(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, addr netip.Addr) {
	var up []string
	for _, l := range n.Links.Value {
		if l.Type == "ether" && analysis.IsUp(l) {
			up = append(up, l.Name)
		}
	}
	s := found.Add(&notInElection, n.Name).On(addr).With("links", up)
	if len(up) == 0 {
		s.Evidence = ""
	}
	if configured := configuredLinks(n, addr); len(configured) > 0 && lacksInterface(n, addr) {
		s.With("configured", configured).Evidence = "On {node}, the VIP is configured on {configured}. " + s.Evidence
	}
	isCandidate := func(other *cluster.Node) bool { return len(other.Campaigns.Value) > 0 && !lacksInterface(other, addr) }
	if other := analysis.FindFirst(d.Nodes.Each(), isCandidate); other != nil {
		s.With("candidate", other.Name).With("used", other.Campaigns.Value).Evidence += " {candidate} is in the election on {used}."
	}
	if analysis.IsInCloud(n) {
		s.Evidence = "On this cloud, Talos calls the provider's API before it acquires the VIP."
		s.FixIfUnexplained = nil
		s.AddFix("Check the assignment of {vip} at the provider, and the API token in the VIP configuration.")
	}
}

// WhyNotInElection returns a sentence that states what keeps a node out of the VIP election, apart from its
// interface, or "" if nothing is known to. The VIP operator waits for etcd and the kubelet, and needs an etcd lease.
func WhyNotInElection(d *diagnosis.Diagnosis, n *cluster.Node) string {
	if alarms := d.Snapshot.Alarms(); len(alarms) > 0 {
		return fmt.Sprintf("etcd rejects new leases because of a %s alarm.", alarms[0].Alarm)
	}
	if stage := n.Stage.Value.Stage; stage != cluster.StageRunning && (n.Stage.Known() || analysis.IsRequestFailure(n.Stage)) {
		return fmt.Sprintf("The machine stage is %s.", cmp.Or(stage, "unknown"))
	}
	for _, id := range []string{"etcd", "kubelet"} {
		if analysis.IsServiceStopped(n, id) || analysis.IsUnhealthy(analysis.Service(n, id)) {
			return fmt.Sprintf("The %s service is stopped or unhealthy.", id)
		}
	}
	if n.StaticPod.Reason == cluster.Absent {
		return "The kubelet reports no kube-apiserver pod."
	}
	if status, ok := n.LatestEtcd().Get(); ok && status.Leader == "" {
		return "The local etcd member has no leader."
	}
	return ""
}
