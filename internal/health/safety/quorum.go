package safety

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
)

// totalOutage is the impact of an action that takes down a member without which etcd has no quorum.
const totalOutage = "the VIP and the Kubernetes API would be down until the node is back"

// checkEtcd returns the reasons why etcd cannot lose the node's member.
func (p *Policy) checkEtcd(action Action, node string) []Blocker {
	removal := p.checkRemoval(action, node)
	if p.etcd.HasMajority() != quorum.Lost {
		return append(removal, p.checkQuorum(action, node)...)
	}
	lost := "etcd has no quorum"
	if action.Name == Reset.Name {
		lost += ", and recovery may require this node's data"
	}
	return append([]Blocker{certain(BlockerQuorum, "%s: %s", lost, p.diagnosis.WhyNoMajority())}, removal...)
}

// checkQuorum blocks an action after which etcd would have no quorum, or might have none.
func (p *Policy) checkQuorum(action Action, node string) []Blocker {
	voters, nodes := p.etcd.Voters, len(p.snapshot.Nodes)
	size := len(voters.Votes)
	mayBeMember := func(o analysis.Outsider) bool { return o.State != analysis.Joining && o.State != analysis.Left }
	switch {
	case size == 0:
		return []Blocker{uncertain(BlockerQuorum, "the etcd member list is unavailable")}
	case size == 1 && slices.ContainsFunc(p.etcd.Outsiders, mayBeMember):
		return []Blocker{uncertain(BlockerQuorum, "only 1 of %d nodes is known to be an etcd member", nodes)}
	case size == 1 && p.isHealthyVoter(node):
		return checkOnlyVoter(action, nodes)
	}

	needs := fmt.Sprintf("etcd needs %d of %d members for quorum", voters.Majority(), size)
	isHealthyPair := size == 2 && nodes == 2 && voters.Without() == quorum.Won
	after := p.quorumAfter(node, action)
	switch unreliable := p.unreliableMembers(node); {
	case after == quorum.Won:
		return nil
	case after == quorum.Lost && isHealthyPair:
		b := certain(BlockerQuorum, "etcd needs both members for quorum, so %s; add a third control plane node to avoid this", totalOutage)
		b.Permanent = true
		return []Blocker{b}
	case after == quorum.Lost:
		return []Blocker{certain(BlockerQuorum, "%s", strings.Join(append(p.describeMissingMembers(node), needs), ", and "))}
	case len(unreliable) > 0:
		return []Blocker{uncertain(BlockerQuorum, "etcd on %s may be unreliable, and %s", text.List(unreliable), needs)}
	default:
		return []Blocker{uncertain(BlockerQuorum, "cannot verify that %s can reach each other, and %s", text.List(p.unverifiedPeers(node)), needs)}
	}
}

// checkOnlyVoter blocks an action on the only voting etcd member.
func checkOnlyVoter(action Action, nodes int) []Blocker {
	b := Blocker{ID: BlockerQuorum, Certain: true, Permanent: nodes == 1}
	switch {
	case action.Leaves:
		b.Reason = "no other node has a copy of the etcd data, so all Kubernetes state would be lost"
	case nodes > 1:
		b.Reason = "this is the only voting etcd member, so " + totalOutage
	default:
		b.Reason = "this is the only control plane node, so " + totalOutage
	}
	return []Blocker{b}
}

// checkDrillSize blocks a drill or roll if etcd has too few voting members to tolerate a failure.
func (p *Policy) checkDrillSize() []Blocker {
	voters := len(p.etcd.Voters.Votes)
	if voters == 0 || voters >= quorum.MinVoters {
		return nil
	}
	b := certain(BlockerQuorum, "etcd has %s, but a drill requires at least %d", text.Count(voters, "voting member", "voting members"), quorum.MinVoters)
	return []Blocker{b.withFix("add control plane nodes: etcd needs three members to tolerate a failure")}
}

// checkFailoverQuorum blocks a failover unless etcd has quorum, which the election of the next owner requires.
func (p *Policy) checkFailoverQuorum(addr netip.Addr) []Blocker {
	if p.etcd.HasMajority() == quorum.Lost {
		return []Blocker{certain(BlockerQuorum, "etcd has no quorum, so no node can acquire %s", addr).withFix("vipctl etcd")}
	}
	if !quorum.IsMajority(p.etcd.HealthyVoters(), len(p.etcd.Voters.Votes)) {
		return []Blocker{uncertain(BlockerQuorum, "cannot verify etcd quorum, which is required to move %s", addr).withFix("vipctl etcd")}
	}
	return nil
}

func (p *Policy) isHealthyVoter(node string) bool {
	return slices.ContainsFunc(p.etcd.Members, func(m *analysis.Member) bool {
		return m.Name() == node && !m.Learner && m.IsWell()
	})
}

// quorumAfter reports whether etcd has quorum after the action. Removing a member also requires quorum beforehand.
func (p *Policy) quorumAfter(name string, action Action) quorum.Answer {
	if !action.Leaves {
		return p.etcd.Without(name)
	}
	if rest := p.etcd.Removed(name).Without(); rest != quorum.Won {
		return rest
	}
	return p.etcd.Voters.Without()
}

// unreliableMembers returns the voting members whose health is unknown, except the member on the given node.
func (p *Policy) unreliableMembers(except string) (labels []string) {
	for _, m := range p.etcd.Members {
		if votes, isVoter := p.etcd.Voters.Votes[m.ID]; isVoter && votes == quorum.Pending && m.Name() != except && m.ID != except {
			labels = append(labels, m.Label())
		}
	}
	return labels
}

// unverifiedPeers returns the members whose connectivity is unknown, except the member on the given node.
func (p *Policy) unverifiedPeers(except string) (labels []string) {
	for _, pair := range p.etcd.Unseen {
		if pair[0].Name() != except && pair[1].Name() != except {
			labels = text.Add(labels, pair[0].Label(), pair[1].Label())
		}
	}
	return labels
}

// describeMissingMembers lists the failures that etcd already has, except a failure of the given node.
func (p *Policy) describeMissingMembers(except string) (failures []string) {
	var unhealthy, unreachable []string
	for _, m := range p.etcd.Members {
		switch {
		case m.Learner, m.Name() == except, m.ID == except, m.IsWell():
		case m.State == analysis.Leaving:
			failures = append(failures, m.Label()+" is "+m.Detail)
		case m.IsKnown():
			unhealthy = append(unhealthy, m.Label())
		default:
			unreachable = append(unreachable, m.Label())
		}
	}
	if len(unreachable) > 0 {
		failures = append(failures, text.List(unreachable)+text.Verb(unreachable, " is", " are")+" unreachable")
	}
	if len(unhealthy) > 0 {
		failures = append(failures, "etcd on "+text.List(unhealthy)+" is unhealthy")
	}
	for _, gap := range p.etcd.Gaps() {
		failures = append(failures, gap.String())
	}
	return failures
}
