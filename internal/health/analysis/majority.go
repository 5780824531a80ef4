package analysis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// MissingNodes are those whose members do not take part, or not with all others.
func (s *Etcd) MissingNodes() (names []string) {
	isLost := s.HasMajority() == quorum.Lost
	for _, m := range s.OnNodes() {
		isOnlyLeaderless := isLost && m.State == NoLeader // as is every member then
		takesPart := m.IsWell() && !m.Learner && !m.Unsure
		if m.Node != nil && m.State != Replaced && !isOnlyLeaderless && !takesPart {
			names = append(names, m.Node.Name)
		}
	}
	for _, o := range s.Outsiders {
		names = append(names, o.Node.Name)
	}
	for _, cut := range s.Cut {
		names = text.Add(names, cut[0].Node.Name, cut[1].Node.Name)
	}
	return names
}

// IsOutForGood reports whether the etcd of a node can only join a majority, and not make one: it has no data, or was removed.
func (s *Etcd) IsOutForGood(n *cluster.Node) bool {
	return s.LacksData(n) || EtcdTrouble(n) == OldData
}

// LacksData reports whether the etcd of a node has no data, and so waits to join others.
func (s *Etcd) LacksData(n *cluster.Node) bool {
	service := Service(n, "etcd")
	hasWaited := service.State == "Preparing" && !service.Since.IsZero() && s.Ago(n, service.Since) > PreparingLimit
	foundNone := strings.Contains(service.Why, "failed to build initial etcd cluster") // argsForControlPlane in system/services/etcd.go
	return foundNone || hasWaited && !s.FetchesImages(n)
}

// Lacking is how many more members must run for a majority, 0 if enough run but do not reach each other.
func (s *Etcd) Lacking() int {
	run := 0
	for _, m := range s.voters() {
		if m.Node != nil && m.State != Replaced && s.hasStartedEtcd(m.Node) {
			run++
		}
	}
	return quorum.Shortfall(run, s.MemberCount())
}

// MemberCount is how many members of etcd vote. If no node lists them, each control-plane node counts as one.
func (s *Etcd) MemberCount() int {
	_, lost := s.SoughtInVain()
	return cmp.Or(len(s.Voters.Votes), len(s.voters())+len(lost))
}

// HealthyVoters returns the number of healthy voting members.
func (s *Etcd) HealthyVoters() int {
	healthy := 0
	for _, m := range s.Members {
		if !m.Learner && m.IsWell() {
			healthy++
		}
	}
	return healthy
}

// voters are the members on the nodes without learners, which do not vote.
func (s *Etcd) voters() []*Member {
	return slices.DeleteFunc(slices.Clone(s.OnNodes()), func(m *Member) bool { return m.Learner })
}

// Needed are the members without which there is no majority, and those for which that is unknown. A member that does not
// take part has no vote to lose.
func (s *Etcd) Needed() (needed, doubtful []string) {
	for _, m := range s.Members {
		votes, isVoter := s.Voters.Votes[m.ID]
		if !isVoter || votes == quorum.Lost || m.State == Replaced {
			continue
		}
		switch s.Without(m.ID) {
		case quorum.Lost:
			needed = append(needed, m.Label())
		case quorum.Pending:
			doubtful = append(doubtful, m.Label())
		}
	}
	return needed, doubtful
}

// PreparingLimit is how long an etcd that has data can be Preparing: Talos waits for its certificates, and pulls its
// image if the node does not have it (PreFunc in v1.14.1 internal/app/machined/pkg/system/services/etcd.go).
const PreparingLimit = 30 * time.Second

// JoiningLimit is how long a node may take to join etcd.
const JoiningLimit = 10 * time.Minute

// IsJoiningLate reports whether a node should have joined etcd long ago.
func (s *Etcd) IsJoiningLate() bool {
	return slices.ContainsFunc(s.Outsiders, func(o Outsider) bool { return s.WaitsToJoin(o) > JoiningLimit })
}

// WaitsToJoin is for how long a node has waited to join etcd, 0 if it does not or that is not known.
func (s *Nodes) WaitsToJoin(o Outsider) time.Duration {
	if since := Service(o.Node, "etcd").Since; o.State == Joining && !since.IsZero() {
		return s.Ago(o.Node, since)
	}
	return 0
}

// HasHealthyMember reports whether a node runs a member of etcd that takes part.
func (s *Etcd) HasHealthyMember(n *cluster.Node) bool {
	m := s.MemberOn(n)
	return m != nil && m.IsWell()
}

// MayHaveMember reports whether a node may run a member of etcd whose state is unknown.
func (s *Etcd) MayHaveMember(n *cluster.Node) bool {
	m := s.MemberOn(n)
	return m != nil && m.State == Unknown && !s.IsGone(n)
}

// MemberOn is the member of etcd that a node runs, nil if none is known.
func (s *Etcd) MemberOn(n *cluster.Node) *Member {
	return First(s.Members, func(m *Member) bool { return m.Node == n && m.State != Replaced })
}

// SoughtInVain are the addresses at which etcd looks for members in vain: of nodes that have moved, and of others.
func (s *Etcd) SoughtInVain() (moved, lost []string) {
	for _, n := range s.nodes {
		addrs, haveMoved := s.lostPeers(n)
		for _, addr := range addrs {
			if haveMoved {
				moved = text.Add(moved, addr.String())
			} else {
				lost = text.Add(lost, addr.String())
			}
		}
	}
	return moved, lost
}

// Copes says whether etcd keeps its majority while a node is down. If the node is already down, there is nothing to
// lose.
func (s *Etcd) Copes(n *cluster.Node) quorum.Answer {
	if s.IsGone(n) || StoppedEtcd(n) || Silent(n) && s.HasMajority() == quorum.Lost {
		return quorum.Won
	}
	return s.Without(n.Name)
}

// IsLocked reports whether the etcd of a node waits for its disk: its data is there, but Talos cannot unlock or mount it.
func IsLocked(n *cluster.Node) bool { return EtcdTrouble(n) == NoVolume }

// MostData is the node that has most of etcd's data, nil if none is known to have any: the one with the longest log, or else one
// whose etcd starts at all, or else one that has data.
func (s *Etcd) MostData() (best *cluster.Node) {
	var most uint64
	for _, n := range s.nodes {
		worth := uint64(0)
		switch {
		case IsLocked(n), s.LacksData(n):
		case s.hasStartedEtcd(n):
			worth = n.LatestEtcd().Value.Index + 2
		case n.Services.Known() && Service(n, "etcd").State != "Preparing":
			worth = 1
		}
		if worth > most {
			best, most = n, worth
		}
	}
	return best
}
