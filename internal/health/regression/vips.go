package regression

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	vipLost = diagnosis.Type{
		Check: vips.ConfiguredID, Severity: diagnosis.Fail, Harm: diagnosis.Unintended,
		Summary: "{vip} is no longer configured on {nodes}",
	}
	vipIsNodeAddress = diagnosis.Type{
		Check: vips.SourcesID, Severity: diagnosis.Fail, Harm: diagnosis.Unintended,
		Summary: "the new VIP {vip} is the address of {nodes}",
	}
	vipWasAssigned = diagnosis.Type{
		Check: vips.SourcesID, Severity: diagnosis.Fail, Harm: diagnosis.PossiblyIntended,
		Summary:  "{nodes} already had {vip} before it became a VIP",
		Evidence: "If a program such as kube-vip still manages the address, it will have two owners after a failover.",
	}
	notInElection = diagnosis.Type{
		Check: vips.ElectionID, Severity: diagnosis.Fail, Harm: diagnosis.Unintended, Needs: diagnosis.Machine | diagnosis.LinkUp,
		Summary:  "{nodes} {is|are} not in the election for {vip}",
		Evidence: missingFinalizerEvidence,
		Fix:      checkInterface,
	}
	electionUnconfirmed = diagnosis.Type{
		Check: vips.ElectionID, Severity: diagnosis.Unknown, Harm: diagnosis.PossiblyIntended,
		Summary:  "cannot confirm that {nodes} {is|are} in the election for {vip}",
		Evidence: missingFinalizerEvidence + " The removal of another VIP can have deleted it.",
		Fix:      checkInterface,
	}
	vipStoppedResponding = diagnosis.Type{
		Check: vips.ResponseID, Severity: diagnosis.Fail, Harm: diagnosis.Unintended, Needs: diagnosis.ResponseNeeds,
		Summary:  "{vip} no longer responds",
		Evidence: "Its owner {nodes} is running, but the request failed: {error}.",
		Fix:      []string{"Unless the roll has changed network or firewall settings, check the path to the VIP:", "$ vipctl doctor"},
	}
)

const missingFinalizerEvidence = "Talos shows no VIP finalizer after the change."

var checkInterface = []string{"A VIP requires an interface that exists and is up."}

// LostVIPs returns the VIPs that are no longer configured on at least one node.
func LostVIPs(before, after *cluster.Snapshot) (lost []netip.Addr) {
	for _, v := range before.VIPs {
		if slices.ContainsFunc(after.Each(), func(n *cluster.Node) bool { return hasLostVIP(before, n, v.Addr) }) {
			lost = append(lost, v.Addr)
		}
	}
	return lost
}

func hasLostVIP(before *cluster.Snapshot, n *cluster.Node, addr netip.Addr) bool {
	was := analysis.FindSameNode(before, n)
	return was != nil && slices.Contains(was.VIPs.Value, addr) && lacksVIP(n, addr)
}

func lacksVIP(n *cluster.Node, addr netip.Addr) bool {
	return n.VIPs.Known() && !slices.Contains(n.VIPs.Value, addr)
}

// checkLostVIPs reports the loss of a VIP, which is usually due to a forgotten patch.
func (c Comparison) checkLostVIPs(found *diagnosis.Report) {
	for _, addr := range LostVIPs(c.Before.Snapshot, c.After.Snapshot) {
		if slices.Contains(c.RemovedVIPs, addr) {
			continue
		}
		nodes := c.After.Nodes.NamesMatching(func(n *cluster.Node) bool { return hasLostVIP(c.Before.Snapshot, n, addr) })
		s := found.Add(&vipLost, nodes...).On(addr)
		if slices.Contains(c.RequiredVIPs, addr) {
			s.Steps = []remedy.Step{
				remedy.Instruction("To remove the VIP on purpose, first move its clients to another address, and then run:"),
				remedy.Command("vipctl roll --continue").WithArgs(c.ResumeArgs).WithArgs([]string{"--accept", vips.ConfiguredID}),
			}
		} else {
			s.Harm = diagnosis.PossiblyIntended
			s.Fix = []string{
				"This is expected if you are replacing or removing the VIP. To confirm that in advance, add --accept " + vips.ConfiguredID + ".",
			}
		}
	}
}

// checkAddedVIPs reports a new VIP whose address was in use. While both uses are on one node, a snapshot shows no conflict.
func (c Comparison) checkAddedVIPs(found *diagnosis.Report) {
	for _, v := range c.After.VIPs {
		if !c.isAdded(v.Addr) {
			continue
		}
		for _, was := range c.Before.Nodes.Each() {
			n := analysis.FindSameNode(c.After.Snapshot, was)
			switch {
			case !analysis.HasAddress(was, v.Addr), n != nil && !analysis.HasAddress(n, v.Addr):
			case was.Addr == v.Addr:
				found.Add(&vipIsNodeAddress, was.Name).On(v.Addr)
			default:
				found.Add(&vipWasAssigned, was.Name).On(v.Addr)
			}
		}
	}
}

// checkElections decides the missing finalizers that a single snapshot cannot explain. Only the removal of another VIP deletes
// the finalizer of a node that is in the election.
func (c Comparison) checkElections(found *diagnosis.Report) {
	for _, v := range c.After.VIPs {
		var absent, unconfirmed []string
		for _, n := range c.After.Nodes.Each() {
			was := c.earlierStateOf(n)
			isNew := lacksVIP(was, v.Addr) || len(was.Campaigns.Value) > 0
			if !isNew || !vips.IsCandidacyUnconfirmed(c.After, n, v.Addr) {
				continue
			}
			if slices.ContainsFunc(was.VIPs.Value, func(addr netip.Addr) bool { return lacksVIP(n, addr) }) {
				unconfirmed = append(unconfirmed, n.Name)
			} else {
				absent = append(absent, n.Name)
			}
		}
		if len(absent) > 0 {
			found.Add(&notInElection, absent...).On(v.Addr)
		}
		if len(unconfirmed) > 0 {
			found.Add(&electionUnconfirmed, unconfirmed...).On(v.Addr)
		}
	}
}

// checkVIPResponses reports a VIP that has become unreachable, although its owner's kube-apiserver has not failed.
func (c Comparison) checkVIPResponses(found *diagnosis.Report) {
	for _, v := range c.After.VIPs {
		owner := c.After.Nodes.Node(v.SoleOwner())
		hasStopped := c.Before.VIP(v.Addr).API.IsMeasurable && v.API.Cause == analysis.APINoResponse
		if hasStopped && owner != nil && !c.After.Nodes.APIServers.HasFailed(owner) {
			found.Add(&vipStoppedResponding, owner.Name).On(v.Addr).With("error", v.API.Reason)
		}
	}
}

// isAdded reports whether the change has introduced the VIP to the cluster.
func (c Comparison) isAdded(addr netip.Addr) bool {
	wasAbsent := c.Before.Nodes.Any(func(n *cluster.Node) bool { return lacksVIP(n, addr) }) && len(nodesWithVIP(c.Before, addr)) == 0
	return wasAbsent && len(nodesWithVIP(c.After, addr)) > 0
}

func nodesWithVIP(d *diagnosis.Diagnosis, addr netip.Addr) []string {
	return d.Nodes.NamesMatching(func(n *cluster.Node) bool { return slices.Contains(n.VIPs.Value, addr) })
}
