package vips

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// OwnerID is the ID of OwnerCheck.
const OwnerID = "vip-one-owner"

// OwnerCheck verifies that exactly one node owns the VIP.
var OwnerCheck = diagnosis.Check{
	ID:       OwnerID,
	Category: diagnosis.CategoryVIP,
	Title:    "exactly one node owns the VIP",
	Impact:   "Clients cannot reach the VIP, or reach an unpredictable node.",
	Evidence: []diagnosis.Evidence{diagnosis.HasVIP, diagnosis.FromAnyNode("etcd status", (*cluster.Node).LatestEtcd)},
	Rules:    []diagnosis.Rule{checkOwners, checkFlapping},
	Details: []string{
		"If the VIP has no owner or several owners, vipctl queries the nodes again 2s later, because a graceful " +
			"handover takes up to a second.",
		"If two nodes own the VIP, one of them usually has a leftover address, has the VIP as a static address, " +
			"runs a separate etcd cluster, or has the other node's hostname. A VIP without an owner is usually the " +
			"consequence of another problem.",
		"The check warns if the VIP keeps moving without a reboot or a requested failover. It also warns " +
			"if a node's addresses cannot be read, because that node could be a second owner.",
	},
}

var (
	multipleOwners = diagnosis.Type{
		Check: OwnerID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPOwner, Harm: diagnosis.Unintended,
		Summary: "{vip} has multiple owners ({owners})",
		Loss:    "Clients of {vip} reach an unpredictable node.",
	}
	noOwner = diagnosis.Type{
		Check: OwnerID, Severity: diagnosis.Fail, Breaks: diagnosis.VIPOwner, Needs: diagnosis.OwnerNeeds, Logs: evidence.VIP, Harm: diagnosis.Unintended,
		Summary:          "no node owns {vip}",
		Wait:             diagnosis.Wait{Reason: "The etcd lease of the last owner may have to expire first."},
		FixIfUnexplained: showElection,
	}
	ownerUnknown = diagnosis.Type{
		Check: OwnerID, Severity: diagnosis.Unknown,
		Breaks: diagnosis.VIPOwner, Needs: diagnosis.OwnerNeeds | diagnosis.TalosAPI,
		Summary:  "the owner of {vip} is {verdict}",
		Evidence: "{reason}",
	}
	possibleSecondOwner = diagnosis.Type{
		Check: OwnerID, Severity: diagnosis.Warn, Needs: diagnosis.Machine | diagnosis.TalosAPI,
		Summary:  "{nodes} may also own {vip}",
		Evidence: "{owner} owns the VIP, but the addresses of {nodes} could not be read.",
		Impact:   "If two nodes own the VIP, clients may reach either node.",
		Fix:      []string{"Check the addresses of {nodes}:", "$ talosctl -n {addresses} get addresses"},
	}
	cannotRenewLease = diagnosis.Type{
		Check: OwnerID, Severity: diagnosis.Warn, Needs: diagnosis.EtcdQuorum,
		Summary:  "{nodes} will release {vip} within {lease}",
		Evidence: "The VIP owner cannot renew its etcd lease, because etcd has no quorum.",
		Warning:  "{nodes} will release {vip} within {lease}.",
		Fix:      showMembers,
	}
	flapping = diagnosis.Type{
		Check: OwnerID, Severity: diagnosis.Warn,
		Needs:    diagnosis.Machine | diagnosis.EtcdQuorum | diagnosis.Leases | diagnosis.LocalEtcd | diagnosis.PeerLinks | diagnosis.Readiness,
		Logs:     evidence.VIP,
		Summary:  "{vip} keeps moving",
		Evidence: "It has moved {frequency}.",
		Impact:   "Clients lose their connections each time the VIP moves.",
		Fix:      []string{"Check why the VIP moved:", "$ vipctl owner --history"},
	}
)

var (
	showMembers  = []string{"Check the etcd members:", "$ vipctl etcd"}
	showElection = []string{"Check which node etcd elected:", "$ vipctl owner --election"}
)

// apiDownLoss is the loss of a VIP that no kube-apiserver serves.
const apiDownLoss = "The Kubernetes API is down for all clients of {vip}."

func checkOwners(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for i := range d.VIPs {
		v := &d.VIPs[i]
		var s *diagnosis.Symptom
		switch {
		case len(v.Owners) == 1:
			if len(v.Silent) > 0 {
				found.Add(&possibleSecondOwner, v.Silent...).On(v.Addr).With("owner", v.Owners)
			}
			continue
		case v.Ownership == vip.SplitBrain:
			s = reportMultipleOwners(d, found, v)
		case v.Ownership == vip.Unowned:
			s = reportMissingOwner(d, found, v)
		default:
			s = found.Add(&ownerUnknown, possibleOwners(v)...).On(v.Addr).With("verdict", v.Ownership).With("reason", asSentence(d, v.Reason))
			if d.Etcd.IsOnlyMemberStarting() { // unreachable nodes outside etcd are not the cause
				s.Needs = diagnosis.EtcdQuorum
			}
			if v.Ownership == vip.Disputed {
				s.Severity, s.Breaks, s.Needs = diagnosis.Fail, 0, diagnosis.VIPOwner|diagnosis.VIPARP
			}
			describeOutage(d, s, v)
		}
		for _, finding := range v.Findings {
			if finding.Kind != vip.NoOwner && !s.Is(&multipleOwners) {
				s.Steps = append(s.Steps, SymptomOfFinding(d, v, finding).AsProblem().FixSteps()...)
			}
		}
	}
}

func reportMissingOwner(d *diagnosis.Diagnosis, found *diagnosis.Report, v *analysis.VIP) *diagnosis.Symptom {
	nonCandidates := d.Nodes.NamesMatching(func(n *cluster.Node) bool {
		return slices.Contains(n.VIPs.Value, v.Addr) && analysis.HasNoCampaigns(n)
	})
	s := found.Add(&noOwner, nonCandidates...).On(v.Addr)
	s.Wait.Limit = leaseExpiry(d)
	describeOutage(d, s, v)
	return s
}

// describeOutage sets the loss of a VIP without a known owner, unless the VIP is reachable or nothing shows an outage.
func describeOutage(d *diagnosis.Diagnosis, s *diagnosis.Symptom, v *analysis.VIP) {
	isHostResponding := v.Reachable != nil && *v.Reachable // the outage then has another cause than the missing owner
	if v.API.State() != analysis.APIFailing || isHostResponding || d.Etcd.Liveness.IsClusterUnreachable() {
		return
	}
	s.Loss = apiDownLoss
	if d.Etcd.Quorum.CurrentStatus() == quorum.Lost {
		return
	}
	if running := d.Etcd.Liveness.PossibleOwners(v); len(running) > 0 {
		s.With("running", text.ListAlternatives(running)).Loss = "{vip} is unreachable from this machine, but {running} may own the VIP."
		return
	}
	// Only the lease of an owner that is still unreachable is known to be about to expire.
	if served, _ := PredictSuccession(d, v, v.LastOwner).Verdict(); served == diagnosis.Pass && len(v.Silent) > 0 {
		s.With("within", text.Seconds(d.Nodes.TimingOf(v.Addr).Crash(vip.LeadershipUnknown).Upper.Truncate(time.Second)))
		s.Loss = strings.TrimSuffix(apiDownLoss, ".") + " (failover: up to {within})."
	}
}

// possibleOwners returns the VIP owner or, if no node reports owning the VIP, the nodes that did not report.
func possibleOwners(v *analysis.VIP) []string {
	if len(v.Owners) > 0 {
		return v.SoleOwnerAsList()
	}
	return text.Without(v.Silent, analysis.Others)
}

func reportMultipleOwners(d *diagnosis.Diagnosis, found *diagnosis.Report, v *analysis.VIP) *diagnosis.Symptom {
	s := found.Add(&multipleOwners, WrongOwners(d, v)...).On(v.Addr).With("owners", v.Owners)
	// The election can have two winners if an owner runs its own etcd cluster, or if two nodes have the same hostname.
	s.Needs = diagnosis.UniqueHostnames
	if ownerInSeparateCluster(d, v) != "" {
		s.Needs |= diagnosis.LocalEtcd
	}
	switch wrong := wrongOwnerFinding(v); {
	case wrong != nil:
		s.With("wrong", wrong.Node).AddFix("{wrong} should not own the VIP.")
		s.Steps = SymptomOfFinding(d, v, *wrong).AsProblem().FixSteps()
	case len(d.Snapshot.VIP(v.Addr).Elections) > 0: // the election was read, but is inconclusive
		s.AddFix("The node that acquired {vip} last should keep it. To see the moves:", "$ vipctl owner --history",
			"A reboot of the other owner removes the address. First check that it is safe:", "$ vipctl can-i reboot")
	default:
		if v.Ownership == vip.Disputed { // both owners were only observed once
			s.Wait = diagnosis.Wait{Reason: "This may be a handover in progress.", Limit: 2 * time.Second}
		}
		s.AddFix("Only the elected node should own the VIP. Check which node etcd elected:", "$ vipctl owner --election")
	}
	return s
}

// WrongOwners returns the owners that should not have the VIP, or all owners if that cannot be determined.
func WrongOwners(d *diagnosis.Diagnosis, v *analysis.VIP) []string {
	if owner := ownerInSeparateCluster(d, v); owner != "" {
		return []string{owner}
	}
	if wrong := wrongOwnerFinding(v); wrong != nil {
		return []string{wrong.Node}
	}
	return v.Owners
}

// wrongOwnerFinding returns the finding that names a node which should not own the VIP, or nil if there is none.
func wrongOwnerFinding(v *analysis.VIP) *vip.Finding {
	for i, finding := range v.Findings {
		if slices.Contains([]vip.Trouble{vip.LeftoverAddress, vip.StaticAddress, vip.OwnerWithoutKey}, finding.Kind) {
			return &v.Findings[i]
		}
	}
	return nil
}

// ownerInSeparateCluster returns a VIP owner that runs its own etcd cluster, or "" if there is none.
func ownerInSeparateCluster(d *diagnosis.Diagnosis, v *analysis.VIP) string {
	for _, o := range d.Etcd.NonMembers {
		if o.State == analysis.OwnCluster && slices.Contains(v.Owners, o.Node.Name) {
			return o.Node.Name
		}
	}
	return ""
}

// leaseExpiry returns the longest time until a lease that is no longer renewed expires.
func leaseExpiry(d *diagnosis.Diagnosis) time.Duration {
	timing := d.Nodes.Timing()
	timing.Agents = false // the agents have evidently not revoked the lease
	return timing.Crash(vip.LeadershipUnknown).Upper
}

// formatLease returns the TTL of the VIP lease for use in a message.
func formatLease(d *diagnosis.Diagnosis) string {
	return text.Seconds(cmp.Or(d.Nodes.Timing().Lease, vip.DefaultLease))
}

// checkFlapping counts the moves since the last maintenance. Talos reports only the last restart of each component, so an
// earlier move may have been planned too. The checks of the nodes report repeated crashes.
func checkFlapping(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for i, v := range d.Snapshot.VIPs {
		mayBePlanned := func(at time.Time) bool {
			wasRestarted := func(n *cluster.Node) bool { return at.Sub(analysis.LastPlannedRestart(n)) < time.Minute }
			return slices.ContainsFunc(v.RequestedMoves, at.Equal) || d.Nodes.Any(wasRestarted)
		}
		if moves := d.RecurrenceOf(slices.DeleteFunc(slices.Clone(v.Moved), mayBePlanned)); moves.IsOngoing(d.Snapshot.TakenAt) {
			found.AddRecurring(&flapping, moves, d.VIPs[i].SoleOwnerAsList()...).On(v.Addr)
		}
	}
}
