package etcd

import (
	"fmt"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// LeaderID is the ID of LeaderCheck.
const LeaderID = "etcd-one-leader"

// LeaderCheck verifies that all etcd members report the same leader and Raft term.
var LeaderCheck = diagnosis.Check{
	ID:       LeaderID,
	Category: diagnosis.CategoryEtcd,
	Title:    "all etcd members report the same leader and Raft term",
	Impact:   "The VIP can fail over only while a quorum of etcd members agrees on the leader.",
	Evidence: []diagnosis.Evidence{
		diagnosis.Condition(requireStatus),
		diagnosis.Addresses,
		diagnosis.Interfaces,
		diagnosis.EachEtcdMemberList,
		diagnosis.APIServerPod.If(hasRepeatedConnections),
		pastEvents,
	},
	Rules: []diagnosis.Rule{checkLeaderAgreement, checkElections, checkPastElections},
	Details: []string{
		"The check also warns about [recurring](#recurring-faults) leader elections, and about a member that keeps losing " +
			"contact. Leadership transfers do not count, and neither does the loss of a leader that restarted, as in a reboot or a drill.",
	},
}

var (
	leaderless = diagnosis.Type{
		Check: LeaderID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.FollowerNeeds | diagnosis.Hardware, Logs: evidence.Etcd,
		Summary:          "etcd on {nodes} has no leader",
		Impact:           "{nodes} cannot obtain an etcd lease, and therefore cannot acquire the VIP.",
		Wait:             waitForElection,
		FixIfUnexplained: []string{checkPeerNetwork},
	}
	leaderUnreachable = diagnosis.Type{
		Check: LeaderID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.FollowerNeeds | diagnosis.Hardware, Logs: evidence.Etcd,
		Summary: "etcd on {nodes} gets no response from the leader",
		Impact:  "The member rejects requests, so the kube-apiserver on the same node fails too.",
		Wait:    waitForElection,
		Fix:     []string{checkPeerNetwork},
	}
	severalLeaders = diagnosis.Type{
		Check: LeaderID, Severity: diagnosis.Fail, Needs: diagnosis.QuorumNeeds, Logs: evidence.Etcd,
		Summary:  "the etcd members disagree on the leader or the Raft term",
		Evidence: "The reported leaders are {leaders}.",
		Wait:     waitForElection,
		Fix:      []string{checkPeerNetwork},
	}
	elections = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.Votes, Needs: diagnosis.MemberNeeds | diagnosis.LocalEtcd | diagnosis.Hardware, Logs: evidence.Etcd,
		Summary: "etcd held {count} during the check",
		Impact:  "Each election takes at least a second and resets the TTL of every etcd lease.",
	}
	frequentElections = diagnosis.Type{
		Check: LeaderID, Severity: diagnosis.Note,
		Summary: "etcd has held many leader elections since the bootstrap (Raft term {term})",
	}
)

// waitForElection allows for a few split votes, each of which takes up to twice the election timeout.
var waitForElection = diagnosis.Wait{Reason: "A leader election may be in progress.", Limit: 10 * time.Second}

func reportLeaderlessMember(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	s := found.Add(&leaderless, n.Name)
	if d.Etcd.Quorum.CurrentStatus() == quorum.Lost { // then no member has a leader
		s.Breaks, s.Needs = 0, s.Needs|diagnosis.EtcdQuorum
	}
}

// checkLeaderAgreement reports members that follow different leaders or are in different Raft terms.
func checkLeaderAgreement(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	leaders := d.Nodes.FormatGroupedBy(func(n *cluster.Node) string {
		status := n.LatestEtcd().Value
		if status.Leader == "" || isNonMember(d, n.Name) {
			return ""
		}
		if m := d.Etcd.Member(status.Leader); m != nil {
			status.Leader = m.Label()
		}
		return fmt.Sprintf("%s (term %d)", status.Leader, status.Term)
	})
	if len(leaders) < 2 {
		return
	}
	s := found.Add(&severalLeaders, nodesInOldTerm(d)...).With("leaders", strings.Join(leaders, "; "))
	if len(s.Nodes) > 0 {
		s.Breaks, s.Needs = diagnosis.LocalEtcd, s.Needs|diagnosis.FollowerNeeds
		s.Impact = "etcd has quorum, but requests through {nodes} may fail until the {member catches|members catch} up."
	}
}

// nodesInOldTerm returns the nodes whose etcd member follows the leader of an older term. The result is empty unless a
// quorum follows the leader of the latest term.
func nodesInOldTerm(d *diagnosis.Diagnosis) (names []string) {
	var latest uint64
	for _, m := range d.Etcd.Members {
		latest = max(latest, m.Status().Term)
	}
	votes := 0
	for _, m := range d.Etcd.Members {
		switch status := m.Status(); {
		case status.Leader == "":
		case status.Term < latest:
			names = append(names, m.Name())
		case !m.Learner:
			votes++
		}
	}
	if votes < d.Etcd.Quorum.Voters.QuorumSize() {
		return nil
	}
	return names
}

// checkElections reports leader elections between two samples.
func checkElections(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	raft := d.Etcd.Raft
	if raft == nil || raft.MaxElections() <= 0 {
		return
	}
	s := found.Add(&elections).With("count", text.Count(raft.MaxElections(), "leader election", "leader elections"))
	if previous := d.Etcd.Member(raft.LeaderBefore); previous != nil && previous.Node != nil && raft.LeaderBefore != raft.LeaderAfter {
		s.Nodes, s.Evidence = []string{previous.Name()}, "{nodes} is no longer the leader."
	}
}

// checkPastElections reports the most specific description of the past: an unstable leader, a member that keeps losing
// contact, other disruptions, or a Raft term that reboots do not explain.
func checkPastElections(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	const highTerm = 100
	episodes := groupEventsIntoEpisodes(d)
	if reportUnstableLeader(d, found, episodes) || reportLostContact(d, found, episodes) || reportDisruptions(d, found, episodes) {
		return
	}
	if leader := d.Etcd.Leader; leader != nil && leader.Status().Term > highTerm {
		found.Add(&frequentElections).With("term", leader.Status().Term)
	}
}

// adviseOnTunnel adds the evidence and the fix for an etcd that runs over a VPN. It reports whether etcd does.
func adviseOnTunnel(d *diagnosis.Diagnosis, s *diagnosis.Symptom) bool {
	m := analysis.FindFirst(d.Etcd.Members, func(m *analysis.Member) bool {
		return m.Node != nil && analysis.TunnelOf(m.Node, analysis.PeerAddr(m)) != ""
	})
	if m == nil {
		return false
	}
	s.With("tunnel", analysis.TunnelOf(m.Node, analysis.PeerAddr(m))).Evidence += " The members connect through the VPN interface {tunnel}."
	s.AddFix("Check the latency of the VPN. If the nodes share a LAN, set {etcdSubnetsSetting} to its subnet{andNoVIP}:",
		diagnosis.EditAllConfigs)
	s.AddFixIfEtcdNeedsReboot(rebootToApplySettings)
	return true
}

// hasRepeatedConnections reports whether some connection was slow or failed. The pod status then helps to tell packet loss
// from a failed member.
func hasRepeatedConnections(d *diagnosis.Diagnosis) bool {
	return d.Nodes.Any(func(n *cluster.Node) bool { return len(n.Tries) > 0 })
}
