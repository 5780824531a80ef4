package etcd

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// StaleMembersID is the ID of StaleMembersCheck.
const StaleMembersID = "etcd-old-members"

// StaleMembersCheck verifies that etcd has no stale members.
var StaleMembersCheck = diagnosis.Check{
	ID:       StaleMembersID,
	Category: diagnosis.CategoryEtcd,
	Title:    "etcd has no stale members",
	Impact:   "A stale member counts toward the quorum size but cannot vote.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireMembers), diagnosis.EtcdStatus, diagnosis.Services, dataOfWaitingNodes},
	Rules:    []diagnosis.Rule{checkMembers},
	Details: []string{
		"A node that is reinstalled with a different address or name leaves a stale member behind. A three-node " +
			"cluster then has four members and cannot tolerate a failure.",
		"*Source:* [siderolabs/talos#9145](https://github.com/siderolabs/talos/issues/9145).",
	},
}

// LearnersID is the ID of LearnersCheck.
const LearnersID = "etcd-learners"

// LearnersCheck verifies that every etcd member is a voting member.
var LearnersCheck = diagnosis.Check{
	ID:       LearnersID,
	Category: diagnosis.CategoryEtcd,
	Title:    "every etcd member is a voting member",
	Impact:   "A learner does not count toward quorum.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireMembers), diagnosis.EtcdStatus, diagnosis.Services},
	Details: []string{
		"A new member is a learner until it has caught up with the leader, which usually takes less than three " +
			"minutes. Until then, no other node can join, because etcd allows only one learner at a time.",
		"Through 1.14, Talos tries to promote a learner for ten minutes, and not after a reboot. A learner that remains after that must " +
			"be removed and wiped, so that its node joins again. Later releases keep trying, and report the error.",
		"*Source:* [siderolabs/talos#13710](https://github.com/siderolabs/talos/issues/13710).",
	},
}

var (
	staleMember = diagnosis.Type{
		Check: StaleMembersID, Severity: diagnosis.Fail, Breaks: diagnosis.Votes,
		Summary:  "etcd member {member} at {peerAddress} is stale",
		Evidence: "Its node, {successor}, is now member {successorID}.",
	}
	neverStarted = diagnosis.Type{
		Check: LearnersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.Votes | diagnosis.LearnerSlot, Blocks: diagnosis.OnlyReset,
		Summary:     "etcd member {member} was added but never started",
		Impact:      "No other node can join etcd, which allows only one learner at a time.",
		BlockReason: onlyOneLearner,
	}
	stillLearning = diagnosis.Type{
		Check: LearnersID, Severity: diagnosis.Warn, CausesFailures: true,
		Breaks: diagnosis.LocalEtcd | diagnosis.LearnerSlot, Needs: diagnosis.FollowerNeeds, Blocks: diagnosis.OnlyReset,
		Summary:     "etcd member {member} is still a learner",
		Impact:      "The learner cannot vote, and no other node can join etcd until it is promoted.",
		BlockReason: onlyOneLearner,
		Wait:        diagnosis.Wait{Reason: "Talos promotes a learner automatically, unless its node has rebooted since it joined.", Limit: analysis.PromotionLimit},
	}
	abandonedLearner = diagnosis.Type{
		Check: LearnersID, Severity: diagnosis.Warn, CausesFailures: true,
		Breaks: diagnosis.LocalEtcd | diagnosis.LearnerSlot, Needs: diagnosis.FollowerNeeds, Blocks: diagnosis.OnlyReset,
		Summary:     "Talos will not promote etcd learner {member}",
		Evidence:    "etcd has run as a learner for {elapsed}. Talos tries to promote a learner for ten minutes, and not after a reboot.",
		Impact:      "The learner cannot vote, and no other node can join etcd.",
		BlockReason: onlyOneLearner,
	}
	stuckLearner = diagnosis.Type{
		Check: LearnersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd | diagnosis.LearnerSlot, Needs: diagnosis.FollowerNeeds, Blocks: diagnosis.OnlyReset,
		Logs:             evidence.Etcd,
		Summary:          "etcd learner {member} is not catching up",
		Evidence:         "Its Raft log is not advancing.",
		Impact:           "No other node can join etcd until the learner is promoted.",
		BlockReason:      onlyOneLearner,
		FixIfUnexplained: []string{checkPeerNetwork},
	}
)

const onlyOneLearner = "etcd allows only one learner, so the node could not rejoin until {member} is promoted or removed"

func requireMembers(d *diagnosis.Diagnosis) diagnosis.Outcome {
	switch {
	case len(d.Etcd.Members) > 0:
		return diagnosis.Met
	case !d.Nodes.WasEtcdQueried():
		return diagnosis.Skipped(notCollected)
	default:
		return diagnosis.Missing("the etcd member list is unavailable")
	}
}

const notCollected = "etcd data was not collected"

// requireFromVoters requires a fact from the nodes of the voting members, or from all nodes if the members are unknown.
func requireFromVoters[T any](name string, of func(*cluster.Node) cluster.Fact[T]) func(*diagnosis.Diagnosis) diagnosis.Outcome {
	return func(d *diagnosis.Diagnosis) diagnosis.Outcome {
		return diagnosis.RequireFact(d.Nodes.Each(), name, func(n *cluster.Node) cluster.Fact[T] {
			if m := d.Etcd.MemberOn(n); len(d.Etcd.Members) > 0 && (m == nil || m.Learner) {
				return cluster.Got(of(n).Value)
			}
			return of(n)
		})
	}
}

// checkMembers reports one symptom for each member with a known problem. It also covers members that are known only from
// their own node, because no node returned a member list.
func checkMembers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, m := range d.Etcd.MembersOrNodes() {
		diagnoseMember(d, found, m)
	}
}

// DescribeMember returns the problem of an etcd member as one line, or "" if it has no known problem.
func DescribeMember(d *diagnosis.Diagnosis, m *analysis.Member) string {
	found := diagnosis.NewReport(d)
	if diagnoseMember(d, found, m); len(found.Symptoms) == 0 {
		return ""
	}
	return found.Symptoms[0].Describe()
}

func diagnoseMember(d *diagnosis.Diagnosis, found *diagnosis.Report, m *analysis.Member) {
	switch {
	case m.State == analysis.Replaced:
		peerAddress := "an unknown address"
		if addr := analysis.PeerAddr(m); addr.IsValid() {
			peerAddress = addr.String()
		}
		s := found.Add(&staleMember).With("member", m.Label()).With("peerAddress", peerAddress).
			With("successor", m.ReplacedBy.Name).With("successorID", m.Detail)
		s.Variant = m.ID
		s.AddMemberRemoval(m, remedy.ConfirmedBySnapshot())
	case m.State == analysis.NeverStarted:
		s := addLearnerSymptom(d, found, &neverStarted, m)
		if m.Node != nil {
			s.Breaks, s.Logs = s.Breaks|diagnosis.LocalEtcd, evidence.Etcd
			s.Evidence = "The member has the peer URL of {nodes}, which is waiting to join etcd."
		}
		s.AddMemberRemoval(m, remedy.OnlyIf("the member has still not started after a minute"))
	case m.State == analysis.Learning, m.State == analysis.Stuck, m.State == analysis.Unknown && m.Learner:
		diagnoseLearner(d, found, m)
	default:
		diagnoseVoter(d, found, m)
	}
}

// diagnoseLearner reports a learner that may be running. It advises a wipe only if Talos has stopped trying to promote
// it, and the learner itself shows that it has caught up. Any other learner would fail in the same way after joining again.
func diagnoseLearner(d *diagnosis.Diagnosis, found *diagnosis.Report, m *analysis.Member) {
	var age time.Duration
	since := analysis.Service(m.Node, "etcd").Since
	if !since.IsZero() {
		age = d.Nodes.Clocks.Since(m.Node, since)
	}
	isOverdue, hasLimit := age >= analysis.PromotionLimit, analysis.HasPromotionLimit(m.Node)
	var s *diagnosis.Symptom
	switch {
	case m.State == analysis.Stuck:
		s = addLearnerSymptom(d, found, &stuckLearner, m)
		for _, o := range d.Etcd.NonMembers {
			if o.State == analysis.Joining {
				s.Affected = append(s.Affected, o.Node.Name)
			}
		}
	case m.State == analysis.Learning && !m.Status().Learner: // the member list may predate the promotion
		addLearnerSymptom(d, found, &stillLearning, m).AddFix(diagnosis.CheckAgain)
		return
	case isOverdue && hasLimit && d.Etcd.HasCaughtUp(m):
		addLearnerSymptom(d, found, &abandonedLearner, m).With("elapsed", age).AddRejoin(remedy.ConfirmedBySnapshot())
		return
	default:
		s = addLearnerSymptom(d, found, &stillLearning, m)
		s.Wait.Elapsed, s.Fix = age, []string{diagnosis.CheckAgain}
		if isOverdue || since.IsZero() {
			s.Logs, s.Fix, s.FixIfUnexplained = evidence.Etcd, nil, []string{checkPeerNetwork}
		}
		if m.State == analysis.Unknown {
			s.Severity, s.Needs = diagnosis.Fail, s.Needs|diagnosis.TalosAPI
		}
	}
	if isOverdue && hasLimit {
		s.AddFix("Talos has stopped trying to promote the learner. After the fix, get the steps that let the node join again:", diagnosis.CheckAgain)
	}
	if failure := m.Node.EtcdMembership.Value.Error; failure != "" {
		s.With("failure", analysis.ShortenError(failure)).Evidence += ` The last attempt to promote the learner failed with "{failure}".`
	}
	if analysis.RestartsEtcdOnChange(m.Node) {
		s.Evidence += " Talos keeps trying to promote the learner."
	}
}

// addLearnerSymptom adds the symptom of a learner, which blocks a reset of every other node.
func addLearnerSymptom(d *diagnosis.Diagnosis, found *diagnosis.Report, t *diagnosis.Type, m *analysis.Member) *diagnosis.Symptom {
	s := found.Add(t).With("member", m.Label())
	if m.Node != nil {
		s.Nodes = []string{m.Node.Name}
		if !analysis.HasPromotionLimit(m.Node) {
			s.Wait.Reason = "Talos promotes a learner automatically."
		}
	}
	s.BlockedNodes = slices.DeleteFunc(d.Nodes.Names(), func(name string) bool { return name == m.Name() })
	return s
}
