package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
)

// checkEtcd returns the reasons why etcd cannot lose the node's member.
func (a *Assessment) checkEtcd(action Action, node string) []Blocker {
	removal := a.checkRemoval(action, node)
	if a.diagnosis.Etcd.HasMajority() != quorum.Lost {
		return append(removal, a.checkQuorum(action, node)...)
	}
	lost := "etcd has no quorum"
	if action.Name == "reset" {
		lost += ", and recovery may require this node's data"
	}
	return append([]Blocker{certain(BlockerQuorum, "%s: %s", lost, a.diagnosis.WhyNoMajority())}, removal...)
}

// checkRemoval blocks the removal of an etcd member that is still running.
func (a *Assessment) checkRemoval(action Action, node string) []Blocker {
	if action.Name != "remove" {
		return nil
	}
	n := a.Snapshot.Node(node)
	switch {
	case a.isHealthyVoter(node):
		return []Blocker{certain(action.Name, "%s is a healthy etcd member and would crash-loop if removed; use talosctl reset, which leaves etcd first", node)}
	case n != nil && a.diagnosis.Etcd.Runs(n):
		return []Blocker{certain(action.Name, "%s is still running although its Talos API is unreachable, so its etcd would crash-loop if removed", node)}
	case n != nil && a.diagnosis.Etcd.MayHaveMember(n):
		return []Blocker{uncertain(action.Name, "etcd may still be running on %s, and would crash-loop if removed", node)}
	}
	return nil
}

// checkQuorum blocks an action after which etcd would have no quorum, or might have none.
func (a *Assessment) checkQuorum(action Action, node string) []Blocker {
	voters, nodes := a.diagnosis.Etcd.Voters, len(a.Snapshot.Nodes)
	size := len(voters.Votes)
	mayBeMember := func(o analysis.Outsider) bool { return o.State != analysis.Joining && o.State != analysis.Left }
	switch {
	case size == 0:
		return []Blocker{uncertain(BlockerQuorum, "the etcd member list is unavailable")}
	case size == 1 && slices.ContainsFunc(a.diagnosis.Etcd.Outsiders, mayBeMember):
		return []Blocker{uncertain(BlockerQuorum, "only 1 of %d nodes is known to be an etcd member", nodes)}
	case size == 1 && a.isHealthyVoter(node):
		return []Blocker{onlyVoterBlocker(action, nodes)}
	}

	needs := fmt.Sprintf("etcd needs %d of %d members for quorum", voters.Majority(), size)
	isHealthyPair := size == 2 && nodes == 2 && voters.Without() == quorum.Won
	after := a.survives(node, action)
	switch doubtful := a.doubtful(node); {
	case after == quorum.Won:
		return nil
	case after == quorum.Lost && isHealthyPair:
		b := certain(BlockerQuorum, "etcd needs both members for quorum, so %s; add a third control plane node to avoid this", totalOutage)
		b.permanent = true
		return []Blocker{b}
	case after == quorum.Lost:
		return []Blocker{certain(BlockerQuorum, "%s", strings.Join(append(a.missingMembers(node), needs), ", and "))}
	case len(doubtful) > 0:
		return []Blocker{uncertain(BlockerQuorum, "etcd on %s may be unreliable, and %s", text.List(doubtful), needs)}
	default:
		return []Blocker{uncertain(BlockerQuorum, "cannot verify that %s can reach each other, and %s", text.List(a.unseen(node)), needs)}
	}
}

const totalOutage = "the VIP and the Kubernetes API would be down until the node is back"

// onlyVoterBlocker returns the blocker for an action on the only voting etcd member.
func onlyVoterBlocker(action Action, nodes int) Blocker {
	b := Blocker{ID: BlockerQuorum, Certain: true, permanent: nodes == 1}
	switch {
	case action.Leaves:
		b.Reason = "no other node has a copy of the etcd data, so all Kubernetes state would be lost"
	case nodes > 1:
		b.Reason = "this is the only voting etcd member, so " + totalOutage
	default:
		b.Reason = "this is the only control plane node, so " + totalOutage
	}
	return b
}

func (a *Assessment) isHealthyVoter(node string) bool {
	return slices.ContainsFunc(a.diagnosis.Etcd.Members, func(m *analysis.Member) bool {
		return m.Name() == node && !m.Learner && m.IsWell()
	})
}

// survives says whether etcd has a majority after the action. Removing a member also requires one.
func (a *Assessment) survives(name string, action Action) quorum.Answer {
	if !action.Leaves {
		return a.diagnosis.Etcd.Without(name)
	}
	if rest := a.diagnosis.Etcd.Removed(name).Without(); rest != quorum.Won {
		return rest
	}
	return a.diagnosis.Etcd.Voters.Without()
}

// doubtful are the members of etcd that may or may not be healthy, without that node's.
func (a *Assessment) doubtful(but string) (labels []string) {
	for _, m := range a.diagnosis.Etcd.Members {
		if votes, isVoter := a.diagnosis.Etcd.Voters.Votes[m.ID]; isVoter && votes == quorum.Pending && m.Name() != but && m.ID != but {
			labels = append(labels, m.Label())
		}
	}
	return labels
}

// unseen are the members of etcd that may or may not reach each other, without that node's.
func (a *Assessment) unseen(but string) (labels []string) {
	for _, pair := range a.diagnosis.Etcd.Unseen {
		if pair[0].Name() != but && pair[1].Name() != but {
			labels = text.Add(labels, pair[0].Label(), pair[1].Label())
		}
	}
	return labels
}

// missingMembers say which members etcd already has to do without.
func (a *Assessment) missingMembers(but string) (words []string) {
	var ill, silent []string
	for _, m := range a.diagnosis.Etcd.Members {
		switch {
		case m.Learner, m.Name() == but, m.ID == but, m.IsWell():
		case m.State == analysis.Leaving:
			words = append(words, m.Label()+" is "+m.Detail)
		case m.IsKnown():
			ill = append(ill, m.Label())
		default:
			silent = append(silent, m.Label())
		}
	}
	if len(silent) > 0 {
		words = append(words, text.List(silent)+text.Verb(silent, " is", " are")+" unreachable")
	}
	if len(ill) > 0 {
		words = append(words, "etcd on "+text.List(ill)+" is unhealthy")
	}
	for _, gap := range a.diagnosis.Etcd.Gaps() {
		words = append(words, gap.String())
	}
	return words
}
