package etcd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// MemberListsID is the ID of MemberListsCheck.
const MemberListsID = "etcd-members-agree"

// MemberListsCheck verifies that every node is an etcd member and reports the same member list.
var MemberListsCheck = diagnosis.Check{
	ID:       MemberListsID,
	Category: diagnosis.CategoryEtcd,
	Title:    "every node is an etcd member and reports the same member list",
	Impact:   "A node that is not an etcd member cannot acquire the VIP.",
	Evidence: []diagnosis.Evidence{
		diagnosis.Condition(requireMembers),
		diagnosis.Condition(requireFromVoters("etcd member list", func(n *cluster.Node) cluster.Fact[[]cluster.Member] { return n.Members })),
		diagnosis.EtcdStatus,
	},
	Rules: []diagnosis.Rule{checkNonMembers, checkMemberLists},
	Details: []string{
		"Do not bootstrap a node that cannot join etcd. That would create a second cluster.",
		"A removed member can rejoin only after its etcd data is wiped. Reset a node only if doctor recommends it " +
			"and the other members have quorum. If the nodes may have the data of different clusters, [compare their " +
			"data](recovery.md#choose-between-two-clusters) first. If the node has an `ETCD` partition, wipe that " +
			"partition. Otherwise, wipe `EPHEMERAL`, including container images and local pod data:",
		"```text\ntalosctl -n NODE -e NODE reset --system-labels-to-wipe EPHEMERAL --reboot --graceful=false\n```",
		"*Source:* [siderolabs/talos#9789](https://github.com/siderolabs/talos/issues/9789).",
	},
}

// The symptoms of a control plane node without an etcd member.
var (
	removed = diagnosis.Type{
		Check: MemberListsID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalEtcd, Needs: diagnosis.EtcdNeeds,
		Summary:  "{nodes} {was|were} removed from etcd",
		Evidence: "The removed member's data is still on disk.",
		Impact:   "etcd exits immediately on a node that has the data of a removed member.",
	}
	inOtherCluster = diagnosis.Type{
		Check: MemberListsID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalEtcd, Needs: diagnosis.EtcdNeeds,
		Summary:  "etcd on {nodes} has the data of another etcd cluster",
		Evidence: "The etcd cluster of {members} does not list {nodes}.",
	}
	joining = diagnosis.Type{
		Check: MemberListsID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.MemberNeeds | diagnosis.EtcdQuorum | diagnosis.LearnerSlot,
		Summary: "{nodes} {has|have} not joined etcd yet",
		Warning: "{nodes} {is|are} waiting to join etcd.",
		Wait:    diagnosis.Wait{Reason: "A node joins automatically, usually within three minutes.", Limit: analysis.JoiningLimit},
		Fix:     findMembers,
	}
	joinOverdue = diagnosis.Type{
		Check: MemberListsID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.FollowerNeeds | diagnosis.EtcdQuorum | diagnosis.LearnerSlot,
		Logs:             evidence.Etcd,
		Summary:          "{nodes} cannot join etcd",
		Evidence:         "{node} has been waiting for {waited}.",
		Warning:          "{nodes} cannot join etcd until this is fixed.",
		FixIfUnexplained: findMembers,
		Fix:              []string{"Do not bootstrap the node. That would create a second cluster."},
	}
	notMember = diagnosis.Type{
		Check: MemberListsID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.EtcdNeeds, Logs: evidence.Etcd,
		Summary: "{nodes} {is not an etcd member|are not etcd members}",
	}
)

var findMembers = []string{
	"A node finds the etcd members through discovery or the cluster endpoint. Check that it can reach them:",
	"$ talosctl -n {addresses} get members",
}

var memberListsDiffer = diagnosis.Type{
	Check: MemberListsID, Severity: diagnosis.Fail, Needs: diagnosis.QuorumNeeds,
	Summary:  "the nodes report different etcd member lists",
	Evidence: "Member {difference}.",
	Impact:   "The members can disagree on how many votes quorum requires.",
	Fix:      []string{"Compare the member lists:", "$ talosctl -n {cluster} etcd members"},
}

// checkNonMembers reports control plane nodes that have no etcd member. It skips unreachable nodes,
// which may have been decommissioned long ago.
func checkNonMembers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, o := range d.Etcd.NonMembers {
		if analysis.TalosAPIResponds(o.Node) {
			diagnoseNonMember(d, found, o)
		}
	}
}

// DescribeNonMember returns the reason why a control plane node has no etcd member, as one line.
func DescribeNonMember(d *diagnosis.Diagnosis, o analysis.NonMember) string {
	found := diagnosis.NewReport(d)
	diagnoseNonMember(d, found, o)
	return found.Symptoms[0].Describe()
}

func isNonMember(d *diagnosis.Diagnosis, name string) bool {
	return slices.ContainsFunc(d.Etcd.NonMembers, func(o analysis.NonMember) bool { return o.Node.Name == name })
}

// diagnoseNonMember advises wiping a node only if its data is proven to be obsolete.
func diagnoseNonMember(d *diagnosis.Diagnosis, found *diagnosis.Report, o analysis.NonMember) {
	n := o.Node
	shouldRejoin := remedy.OnlyIf("%s should be an etcd member again (if the node was retired, power it off instead)", n.Name)
	switch o.State {
	case analysis.Joining:
		diagnoseJoiningNode(d, found, o)
	case analysis.Removed:
		found.Add(&removed, n.Name).AddRejoin(shouldRejoin)
	case analysis.OwnCluster:
		var members []string
		for _, m := range d.Etcd.Members {
			members = append(members, m.Label())
		}
		found.Add(&inOtherCluster, n.Name).With("members", text.Without(members, n.Name)).AddDataComparison()
	case analysis.Copied:
		s := found.Add(&notMember, n.Name).With("original", d.Etcd.Member(o.Detail).Name())
		s.Evidence = "etcd on {nodes} uses the member ID of {original}."
		s.AddRejoin(remedy.OnlyIf("%s has a clone of the disk of %s", n.Name, d.Etcd.Member(o.Detail).Name()))
	case analysis.Left:
		s := found.Add(&notMember, n.Name)
		if !d.Nodes.Boots.IsInTransition(n) {
			s.Evidence, s.Logs = "{nodes} {has|have} left the etcd cluster.", nil
			if d.Etcd.IsComplete() {
				s.With("count", len(d.Etcd.Members)).Evidence += " The remaining {count} members are healthy."
				s.AddFix("If {nodes} {was|were} replaced, delete the {machine|machines}. etcd needs no further member.")
			}
			if len(d.Etcd.Members) == 1 {
				s.AddFix("If you are restoring a backup, complete the restore before you reboot {nodes}.")
			}
			s.AddReboot(shouldRejoin, "Reboot the node, which adds a member to etcd:")
		}
	default:
		s := found.Add(&notMember, n.Name)
		s.Error = lastError(n)
		if analysis.IsEtcdStopped(n) {
			s.Evidence, s.Steps = "etcd is not running on {nodes}.", d.WipePreparation(n)
			s.CheckForKill("etcd")
		}
		s.AddDataComparison()
	}
}

func diagnoseJoiningNode(d *diagnosis.Diagnosis, found *diagnosis.Report, o analysis.NonMember) {
	n, waited := o.Node, d.Nodes.JoinWaitTime(o)
	cause := analysis.EtcdFailureCause(n)
	hasBadCertificate := cause == analysis.BadCertificate || cause == analysis.UnknownAuthority
	hasKnownCause := hasBadCertificate || (waited > analysis.StartingLimit && diagnosis.HasFix(cause))
	hasStoppedTrying := analysis.Service(n, "etcd").State == cluster.ServiceFailed && analysis.MayAwaitEtcdCluster(n)
	if waited <= analysis.JoiningLimit && !hasKnownCause && !hasStoppedTrying {
		s := found.Add(&joining, n.Name)
		s.StartWaitAt(n, analysis.Service(n, "etcd").Since)
		if n.Stage.Value.Stage == cluster.StageBooting {
			s.Breaks = diagnosis.AllOfNode // the node's other services do not run until it has booted
		}
		return
	}
	s := found.Add(&joinOverdue, n.Name).With("waited", waited)
	s.Error, s.Cause = analysis.ShortenError(n.EtcdError.Value), cause
	switch {
	case hasBadCertificate:
		s.AddFix(useSameSecrets)
	case hasStoppedTrying:
		s.Evidence = "{node} has no etcd data, and Talos has stopped trying to join."
		s.AddReboot(remedy.ConfirmedBySnapshot(), "Reboot the node, so that Talos tries again:")
	case hasKnownCause:
		addRepair(d, s, n)
	}
}

// checkMemberLists reports differences between the member lists that the nodes return.
func checkMemberLists(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	var resurrected []analysis.Difference
	for _, difference := range analysis.MemberListDifferences(d.Snapshot) {
		involved := slices.Concat(difference.ListedBy, difference.MissingFrom)
		if slices.ContainsFunc(involved, func(name string) bool { return isNonMember(d, name) }) {
			continue // already reported with its cause
		}
		if d.Etcd.IsResurrected(difference.ID) {
			resurrected = append(resurrected, difference)
			continue
		}
		s := found.Add(&memberListsDiffer, difference.MissingFrom...).With("difference", DescribeMemberListDifference(difference))
		if d.Nodes.Any(d.Etcd.MayHaveForeignData) {
			s.AddDataComparison()
		}
	}
	if len(resurrected) > 0 {
		reportResurrectedMembers(d, found, resurrected)
	}
}

// reportResurrectedMembers reports the removed members that some nodes list again as one symptom.
func reportResurrectedMembers(d *diagnosis.Diagnosis, found *diagnosis.Report, differences []analysis.Difference) {
	s := found.Add(&memberListsDiffer)
	s.BlockReason = "etcd on {nodes} lists members that no node runs, so quorum may need more votes than are available"
	s.Breaks, s.Needs, s.Blocks, s.BlockedNodes = diagnosis.Votes, 0, diagnosis.AllActions, d.Nodes.Names()
	s.AddFix("Do not reboot or upgrade any node until all nodes list the same members. Back up etcd first:", diagnosis.BackUpEtcd)
	var descriptions []string
	var remove []remedy.Step
	for _, difference := range differences {
		s.Nodes = text.AppendUnique(s.Nodes, difference.ListedBy...)
		descriptions = append(descriptions, DescribeMemberListDifference(difference))
		remove = append(remove, remedy.Command("talosctl -n %s etcd remove-member %s", d.Nodes.Node(difference.ListedBy[0]).At(), difference.ID))
	}
	s.With("difference", strings.Join(descriptions, ". Member "))
	s.Steps = remedy.GuardDisruptiveSteps(remedy.OnlyIf("no machine runs such a member"), d.Etcd.Quorum.CurrentStatus(), remove...)
}

// DescribeMemberListDifference returns a clause that states how the nodes' etcd member lists differ.
func DescribeMemberListDifference(difference analysis.Difference) string {
	listed := "listed with " + difference.What
	switch difference.What {
	case analysis.Listed:
		listed = "listed"
	case analysis.ListedAsVoter, analysis.ListedAsLearner:
		listed = "listed as a " + difference.What
	}
	return fmt.Sprintf("%s is %s by %s, but not by %s",
		difference.Member, listed, text.List(difference.ListedBy), text.ListAlternatives(difference.MissingFrom))
}
