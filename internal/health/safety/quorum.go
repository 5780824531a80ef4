package safety

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/util/text"
)

// totalOutage is the impact of an action that takes down a member without which etcd has no quorum.
const totalOutage = "The VIP and the Kubernetes API would be down until the node is back"

// checkEtcd returns the reasons why etcd cannot lose the node's member.
func (p *Policy) checkEtcd(action Action, node string) []Blocker {
	removal := p.checkRemoval(action, node)
	if p.etcd.Quorum.CurrentStatus() != quorum.Lost {
		return append(removal, p.checkQuorum(action, node)...)
	}
	reason := "etcd has no quorum: " + etcd.QuorumLossEvidence(p.diagnosis)
	if action.Name == Reset.Name {
		reason += ". Recovery may require the etcd data on " + node
	}
	return append([]Blocker{certainBlocker(BlockerQuorum, "%s", reason)}, removal...)
}

// checkQuorum blocks an action after which etcd would have no quorum, or might have none.
func (p *Policy) checkQuorum(action Action, node string) []Blocker {
	voters, nodes := p.etcd.Quorum.Voters, len(p.snapshot.Nodes)
	size := len(voters.Votes)
	mayBeMember := func(o analysis.NonMember) bool { return o.State != analysis.Joining && o.State != analysis.Left }
	isJoining := func(o analysis.NonMember) bool { return o.State == analysis.Joining }
	switch {
	case size == 0:
		return []Blocker{uncertainBlocker(BlockerQuorum, "the etcd member list is unavailable")}
	case size == 1 && slices.ContainsFunc(p.etcd.NonMembers, mayBeMember):
		return []Blocker{uncertainBlocker(BlockerQuorum, "only 1 of %d nodes is known to be an etcd member", nodes)}
	case size == 1 && isHealthyVoter(p.etcd, node):
		return onlyVoterBlockers(action, node, nodes)
	}

	needs := fmt.Sprintf("Quorum requires %d of %d members", voters.QuorumSize(), size)
	isHealthyPair := size == 2 && nodes == 2 && voters.SurvivesWithout() == quorum.Won
	after := quorumAfterAction(p.etcd, node, action)
	switch unreliable := votersWithUnknownHealth(p.etcd, node); {
	case after == quorum.Won && size == 2 && isHealthyVoter(p.etcd, node) && slices.ContainsFunc(p.etcd.NonMembers, isJoining):
		return []Blocker{certainBlocker(BlockerQuorum, "etcd would have one member left, while another node is still waiting to join")}
	case after == quorum.Won:
		return nil
	case after == quorum.Lost && isHealthyPair:
		b := certainBlocker(BlockerQuorum, "etcd needs both members for quorum. %s. Add a third control plane node to avoid this outage", totalOutage)
		b.isPermanent = true
		return []Blocker{b}
	case after == quorum.Lost:
		sentences := slices.Concat([]string{"etcd would lose quorum without " + node}, describeMissingMembers(p.etcd, node), []string{needs})
		return []Blocker{certainBlocker(BlockerQuorum, "%s", strings.Join(sentences, ". "))}
	case len(unreliable) > 0:
		return []Blocker{
			uncertainBlocker(BlockerQuorum, "etcd may lose quorum without %s. etcd on %s may be unreliable. %s", node, text.List(unreliable), needs),
		}
	default:
		return []Blocker{uncertainBlocker(BlockerQuorum, "etcd may lose quorum without %s. vipctl cannot verify that %s can reach each other. %s",
			node, text.List(unverifiedPeers(p.etcd, node)), needs)}
	}
}

// onlyVoterBlockers blocks an action on the only voting etcd member.
func onlyVoterBlockers(action Action, node string, nodes int) []Blocker {
	b := Blocker{ID: BlockerQuorum, Certain: true, isPermanent: nodes == 1}
	switch {
	case action.Leaves:
		b.Reason = node + " has the only copy of the etcd data. All Kubernetes state would be lost"
	case nodes > 1:
		b.Reason = node + " is the only voting etcd member. " + totalOutage
	default:
		b.Reason = node + " is the only control plane node. " + totalOutage
	}
	return []Blocker{b}
}

// checkEnoughVotersForDrill blocks a drill if etcd has too few voting members to tolerate a failure.
func checkEnoughVotersForDrill(etcd *analysis.Etcd) []Blocker {
	voters := len(etcd.Quorum.Voters.Votes)
	if voters == 0 || voters >= quorum.MinVoters {
		return nil
	}
	b := certainBlocker(BlockerQuorum, "etcd has %s, but a drill requires at least %d", text.Count(voters, "voting member", "voting members"), quorum.MinVoters)
	return []Blocker{b.WithFix("add control plane nodes until etcd has three members, the minimum to tolerate a failure")}
}

// checkFailoverQuorum blocks a failover unless etcd has quorum, which the election of the next owner requires.
func (p *Policy) checkFailoverQuorum(addr netip.Addr) []Blocker {
	if p.etcd.Quorum.CurrentStatus() == quorum.Lost {
		return []Blocker{certainBlocker(BlockerQuorum, "no node can acquire %s because etcd has no quorum", addr).WithFix(p.runDoctor())}
	}
	if !quorum.IsMajority(p.etcd.Quorum.HealthyVoterCount(), len(p.etcd.Quorum.Voters.Votes)) {
		return []Blocker{uncertainBlocker(BlockerQuorum, "cannot verify etcd quorum, which is required to move %s", addr).WithFix(p.runDoctor())}
	}
	return nil
}

func isHealthyVoter(etcd *analysis.Etcd, node string) bool {
	return slices.ContainsFunc(etcd.Members, func(m *analysis.Member) bool {
		return m.Name() == node && !m.Learner && m.IsHealthy()
	})
}

// quorumAfterAction reports whether etcd has quorum after the action. Removing a member also requires quorum beforehand.
func quorumAfterAction(etcd *analysis.Etcd, name string, action Action) quorum.VoteResult {
	if !action.Leaves {
		return etcd.Quorum.SurvivesWithout(name)
	}
	if rest := etcd.Quorum.VotersAfterRemoval(name).SurvivesWithout(); rest != quorum.Won {
		return rest
	}
	return etcd.Quorum.Voters.SurvivesWithout()
}

// votersWithUnknownHealth returns the voting members whose health is unknown, except the member on the given node.
func votersWithUnknownHealth(etcd *analysis.Etcd, except string) (labels []string) {
	for _, m := range etcd.Members {
		if votes, isVoter := etcd.Quorum.Voters.Votes[m.ID]; isVoter && votes == quorum.Pending && m.Name() != except && m.ID != except {
			labels = append(labels, m.Label())
		}
	}
	return labels
}

// unverifiedPeers returns the members whose connectivity is unknown, except the member on the given node.
func unverifiedPeers(etcd *analysis.Etcd, except string) (labels []string) {
	for _, pair := range etcd.Peers.Unverified {
		if pair[0].Name() != except && pair[1].Name() != except {
			labels = append(labels, pair[0].Label(), pair[1].Label())
		}
	}
	return text.AppendUnique(nil, labels...)
}

// describeMissingMembers lists the failures that etcd already has, except a failure of the given node.
func describeMissingMembers(etcd *analysis.Etcd, except string) (failures []string) {
	var unhealthy, unreachable []string
	for _, m := range etcd.Members {
		switch {
		case m.Learner, m.Name() == except, m.ID == except, m.IsHealthy():
		case m.State == analysis.Leaving:
			failures = append(failures, m.Label()+" is "+m.Detail)
		case m.IsHealthKnown():
			unhealthy = append(unhealthy, m.Label())
		default:
			unreachable = append(unreachable, m.Label())
		}
	}
	if len(unreachable) > 0 {
		failures = append(failures, text.List(unreachable)+text.SingularOrPlural(unreachable, " is", " are")+" unreachable")
	}
	if len(unhealthy) > 0 {
		failures = append(failures, "etcd on "+text.List(unhealthy)+" is unhealthy")
	}
	for _, gap := range etcd.Peers.Partitions() {
		failures = append(failures, gap.String())
	}
	return failures
}
