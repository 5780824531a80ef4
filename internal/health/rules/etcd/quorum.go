package etcd

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// OddVotersID is the ID of OddVotersCheck.
const OddVotersID = "etcd-voters-odd"

// OddVotersCheck verifies that etcd has an odd number of voting members.
var OddVotersCheck = diagnosis.Check{
	ID:       OddVotersID,
	Category: diagnosis.CategoryEtcd,
	Title:    "etcd has an odd number of voting members",
	Impact:   "The extra member is one more node that can fail, and it adds no fault tolerance.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireMembers)},
	Rules:    []diagnosis.Rule{checkVoterCount},
	Details: []string{
		"Four members tolerate one failure, the same as three. Two members tolerate none. A single-node cluster " +
			"passes this check. An even number is not reported while etcd has a learner or a stale member, or while " +
			"a control plane node is not a member, because the number is likely to change.",
	},
}

// QuorumID is the ID of QuorumCheck.
const QuorumID = "etcd-quorum"

// QuorumCheck verifies that etcd keeps quorum if any one node fails.
var QuorumCheck = diagnosis.Check{
	ID:       QuorumID,
	Category: diagnosis.CategoryEtcd,
	Title:    "etcd keeps quorum if any one node fails",
	Impact:   "The VIP cannot fail over without etcd quorum.",
	Evidence: []diagnosis.Evidence{
		diagnosis.Condition(requireMembers),
		diagnosis.Condition(requireSeveralVoters),
		diagnosis.Addresses,
		diagnosis.EtcdPeers,
		diagnosis.Stage,
	},
	Rules: []diagnosis.Rule{checkMissingAfterRestore, checkQuorum},
	Details: []string{
		"A member counts toward quorum only if it can reach the leader. The check is skipped for a single-node " +
			"cluster.",
		"`vipctl etcd --without NODE` shows the effect of losing a node. \"etcd may lose quorum\" means that " +
			"vipctl cannot confirm that enough other members can vote. For example, a member may be unreachable, " +
			"respond slowly, lose packets, follow a different leader, or have just lost the leadership.",
		"Without quorum, etcd accepts no writes, and no node can join or leave. Bring back the missing members if you can. " +
			"If they are lost, `vipctl etcd backup` saves the remaining data, and prints the steps of a [restore](recovery.md).",
	},
}

var (
	quorumLost = diagnosis.Type{
		Check: QuorumID, Severity: diagnosis.Fail,
		Breaks: diagnosis.EtcdQuorum, Needs: diagnosis.QuorumNeeds, Logs: evidence.Etcd,
		Summary:  "etcd has lost quorum",
		Evidence: "{evidence}",
		Loss:     "etcd has no quorum, so Kubernetes cannot read or write its data.",
	}
	quorumAtRisk = diagnosis.Type{
		Check: QuorumID, Severity: diagnosis.Fail, Needs: diagnosis.QuorumNeeds, Blocks: diagnosis.AllActions,
		Summary:     "etcd {would} lose quorum without {members}",
		Evidence:    "{voters}",
		Warning:     "Do not reboot {members} now: etcd {would} lose quorum.",
		BlockReason: "etcd {would} lose quorum ({voters})",
		Fix:         []string{"Recover any member that is unavailable, or cannot reach the others. To compare the members, run:", "$ talosctl -n {cluster} etcd status"},
	}
	singleNode = diagnosis.Type{
		Check: QuorumID, Severity: diagnosis.Note,
		Summary: "the cluster has a single control plane node",
		Impact:  "The VIP and the Kubernetes API are unavailable whenever this node is down.",
	}
	evenVoters = diagnosis.Type{
		Check: OddVotersID, Severity: diagnosis.Warn,
		Summary:  "etcd has an even number of voting members",
		Evidence: "With {voters} members, its fault tolerance is {tolerance}, the same as with one member fewer.",
		Fix:      []string{"Use three or five control plane nodes."},
	}
)

// requireSeveralVoters skips the check for a single-node cluster, and if etcd was not queried.
func requireSeveralVoters(d *diagnosis.Diagnosis) diagnosis.Outcome {
	if len(d.Etcd.Quorum.Voters.Votes) == 1 && len(d.Snapshot.Nodes) == 1 {
		return diagnosis.Skipped("the cluster has only one control plane node")
	}
	if !d.Nodes.WasEtcdQueried() {
		return diagnosis.Skipped(notCollected)
	}
	return diagnosis.Met
}

// checkVoterCount reports an even number of voters, unless a membership change is pending.
func checkVoterCount(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	isTransient := func(m *analysis.Member) bool { return m.Learner || m.State == analysis.Replaced }
	voters := len(d.Etcd.Quorum.Voters.Votes)
	if !quorum.HasRedundantVoter(voters) || len(d.Etcd.NonMembers) > 0 || slices.ContainsFunc(d.Etcd.Members, isTransient) {
		return
	}
	s := found.Add(&evenVoters).With("voters", voters).With("tolerance", quorum.FaultTolerance(voters, voters))
	if voters == 2 {
		s.AlsoFails, s.Supersedes = QuorumID, []*diagnosis.Type{&quorumAtRisk}
		s.Impact = "Quorum requires both members. The VIP and the Kubernetes API are unavailable whenever either node is down."
	}
}

// checkQuorum reports that etcd has lost quorum, or the members that it needs to keep quorum.
func checkQuorum(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Etcd.Quorum.CurrentStatus() == quorum.Lost {
		reportLostQuorum(d, found)
		return
	}
	voters := len(d.Etcd.Quorum.Voters.Votes)
	if !d.Nodes.WasEtcdQueried() || voters == 0 {
		return
	}
	if voters == 1 && len(d.Snapshot.Nodes) == 1 {
		found.Add(&singleNode)
		return
	}
	required, possiblyRequired := d.Etcd.Quorum.CriticalMembers()
	if voters == 1 {
		possiblyRequired = nil
		if mayHaveAnotherCluster(d) {
			required, possiblyRequired = nil, required
		}
	}
	if len(required) > 0 {
		if s := addQuorumRisk(d, found, required).With("would", "would"); isQuorumRiskReportedElsewhere(d) {
			s.Severity = diagnosis.Unknown
		}
	}
	if len(possiblyRequired) > 0 {
		s := addQuorumRisk(d, found, possiblyRequired).With("would", "may")
		s.Severity, s.Needs, s.Blocks, s.MayBlock = diagnosis.Unknown, s.Needs|diagnosis.TalosAPI, nil, diagnosis.AllActions
		s.Nodes = text.AppendUnique(s.Nodes, nodesWithUnknownPeers(d.Etcd)...)
	}
}

// addQuorumRisk adds the symptom that etcd needs the members with the given labels.
func addQuorumRisk(d *diagnosis.Diagnosis, found *diagnosis.Report, labels []string) *diagnosis.Symptom {
	s := found.Add(&quorumAtRisk, d.Etcd.Quorum.MissingNodes()...).With("members", text.ListAlternatives(labels)).With("voters", describeHealthyVoters(d))
	s.BlockedNodes = nil
	for _, m := range d.Etcd.Members {
		if m.State != analysis.Replaced && slices.Contains(labels, m.Label()) {
			s.BlockedNodes = append(s.BlockedNodes, m.Name())
		}
	}
	return s
}

// mayHaveAnotherCluster reports whether several nodes outside the member list are unreachable. Those nodes may
// run the real etcd cluster, while the only listed member has formed a cluster of its own.
func mayHaveAnotherCluster(d *diagnosis.Diagnosis) bool {
	return d.Nodes.Count(func(n *cluster.Node) bool { return !n.Reachable.Known() && isNonMember(d, n.Name) }) > 1
}

// isQuorumRiskReportedElsewhere reports whether etcd has no fault tolerance because a member is
// unreachable or the cluster is too small. Other checks report both.
func isQuorumRiskReportedElsewhere(d *diagnosis.Diagnosis) bool {
	isUnreachable := func(m *analysis.Member) bool { return m.State == analysis.Unknown }
	if slices.ContainsFunc(d.Etcd.Members, isUnreachable) {
		return true
	}
	isUnhealthyVoter := func(m *analysis.Member) bool { return m.IsHealthKnown() && !m.IsHealthy() && !m.Learner }
	return len(d.Etcd.Quorum.Voters.Votes) < quorum.MinVoters && !slices.ContainsFunc(d.Etcd.Members, isUnhealthyVoter)
}

// nodesWithUnknownPeers returns the nodes that did not report the connections that would show
// whether two members can reach each other.
func nodesWithUnknownPeers(etcd *analysis.Etcd) []string {
	return etcd.NamesMatching(func(n *cluster.Node) bool {
		includesNode := func(pair [2]*analysis.Member) bool { return pair[0].Node == n || pair[1].Node == n }
		return !n.Peers.Known() && slices.ContainsFunc(etcd.Peers.Unverified, includesNode)
	})
}

// QuorumLossEvidence returns a clause that states how the snapshot shows that etcd has lost quorum.
func QuorumLossEvidence(d *diagnosis.Diagnosis) string {
	if d.Etcd.Quorum.SurvivesWithout() == quorum.Lost {
		return describeHealthyVoters(d)
	}
	leaderless := d.Nodes.NamesMatching(func(n *cluster.Node) bool {
		status, known := n.LatestEtcd().Get()
		return (known && status.Leader == "") || status.Learner || d.Etcd.IsWaitingForQuorum(n)
	})
	if len(leaderless) == 0 {
		return "etcd is not running on any node"
	}
	return text.List(leaderless) + text.SingularOrPlural(leaderless, " has", " have") + " no leader"
}

func describeHealthyVoters(d *diagnosis.Diagnosis) string {
	healthy, _ := d.Etcd.Quorum.VotesWithout()
	voters := d.Etcd.Quorum.Voters
	return fmt.Sprintf("%d/%d members are known to be available, and quorum requires %d", healthy, len(voters.Votes), voters.QuorumSize())
}

func reportLostQuorum(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	missing := d.Etcd.Quorum.MissingNodes()
	recoverable := slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return d.Etcd.MustRejoin(d.Nodes.Node(name)) })
	s := found.Add(&quorumLost, missing...).With("evidence", QuorumLossEvidence(d)).With("recoverable", recoverable)
	if d.Etcd.IsOnlyMemberStarting() {
		s.Summary, s.Loss = "etcd is still starting", "Kubernetes is unavailable while etcd is starting."
		waitForStart(d, s, "Talos starts the other components once etcd is healthy.")
		return
	}
	if d.Nodes.HasEtcdNeverRun() {
		s.Summary, s.Loss = notStarted.Summary, "Kubernetes is unavailable until etcd starts."
		if d.Nodes.Any(func(n *cluster.Node) bool { return n.EtcdDatabase.Value }) {
			s.Fallback = lastResort(d, s)
		}
		return
	}
	if empty := d.Nodes.NamesMatching(d.Etcd.LacksData); len(empty) > 0 {
		s.With("empty", empty).Evidence += ". There is no etcd data on {empty}, and no node can join without quorum."
		s.Logs, s.Fix = nil, []string{"Do not bootstrap {empty}. That would create a second cluster."}
	}
	stillVotes := func(m *analysis.Member) bool { return m.State == analysis.Leaving && m.Status().Leader != "" }
	if slices.ContainsFunc(d.Etcd.Members, stillVotes) {
		s.Summary, s.Loss = "etcd is about to lose quorum", "etcd is about to lose quorum, which Kubernetes needs to read and write its data."
	}
	for _, n := range d.Nodes.Each() {
		if d.Etcd.IsWaitingForQuorum(n) { // the first error only, because the others may be its consequences
			s.Error = cmp.Or(s.Error, analysis.ShortenError(n.EtcdError.Value))
		}
	}
	switch {
	case d.Nodes.Any(func(n *cluster.Node) bool { return analysis.EtcdFailureCause(n) == analysis.UnknownAuthority }):
		s.AddFix(useSameSecrets)
	case len(recoverable) > 0:
		s.AddFix("Bring etcd back up on {recoverable}.")
	case len(missing) == 0:
		waitForStart(d, s, "The members may have just started.")
		s.FixIfUnexplained = []string{checkPeerNetwork}
	}
	if d.Nodes.Any(analysis.IsUnreachable) && d.Nodes.Any(d.Etcd.IsWaitingForQuorum) {
		s.Fallback = s.ExpandSteps("After a power cut, start the other nodes. etcd resumes with its data within two minutes of their boot, " +
			"and needs no reboot or bootstrap.")
	}
	s.Fallback = slices.Concat(s.Fallback, recoveryOptions(d), lastResort(d, s))
}

// waitForStart advises to wait until the etcd member that started last has had time to find a leader.
func waitForStart(d *diagnosis.Diagnosis, s *diagnosis.Symptom, reason string) {
	startOf := func(n *cluster.Node) time.Time { return analysis.Service(n, "etcd").Since }
	last := slices.MaxFunc(d.Nodes.Each(), func(a, b *cluster.Node) int { return startOf(a).Compare(startOf(b)) })
	s.Wait = diagnosis.Wait{Reason: reason, Limit: time.Minute}
	s.StartWaitAt(last, startOf(last))
}

// recoveryOptions returns a step that states how many members restore quorum, unless all that are down are needed.
func recoveryOptions(d *diagnosis.Diagnosis) []remedy.Step {
	nodes, needed := d.Etcd.Quorum.RecoveryOptions()
	if needed == 0 || needed >= len(nodes) {
		return nil
	}
	choice := "either " + text.ListAlternatives(nodes)
	if needed > 1 {
		if !slices.ContainsFunc(d.Nodes.FilterByNames(nodes), analysis.IsUnreachable) { // the nodes are starting, or share one fault
			return nil
		}
		choice = fmt.Sprintf("any %d of %s", needed, text.List(nodes))
	}
	return []remedy.Step{remedy.Instruction("Recovering " + choice + " restores etcd quorum and the VIP.")}
}
