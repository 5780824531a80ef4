package analysis

import (
	"cmp"
	"slices"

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

// Copes says whether etcd keeps its majority while a node is down. If the node is already down, there is nothing to
// lose.
func (s *Etcd) Copes(n *cluster.Node) quorum.Answer {
	if s.IsGone(n) || StoppedEtcd(n) || Silent(n) && s.HasMajority() == quorum.Lost {
		return quorum.Won
	}
	return s.Without(n.Name)
}

// count says whether each voter takes part. ofGone is the vote of a node that is gone, whatever its member was.
func (s *Etcd) count(ofGone quorum.Answer) quorum.Voters {
	v := quorum.Voters{Votes: map[string]quorum.Answer{}, Cut: map[[2]string]bool{}, Unseen: map[[2]string]bool{}}
	for _, m := range s.Members {
		switch {
		case m.Learner:
		case m.Node != nil && s.IsGone(m.Node):
			v.Votes[m.ID] = ofGone
		case m.State == NoLeader && s.isCutFromLeader(m): // it may follow another one
			v.Votes[m.ID] = quorum.Pending
		case !m.IsWell() && m.IsKnown():
			v.Votes[m.ID] = quorum.Lost
		case m.IsWell() && !m.Unsure:
			v.Votes[m.ID] = quorum.Won
		default:
			v.Votes[m.ID] = quorum.Pending
		}
	}
	for _, cut := range s.Cut {
		v.Cut[quorum.Pair(cut[0].ID, cut[1].ID)] = true
	}
	for _, unseen := range s.Unseen {
		v.Unseen[quorum.Pair(unseen[0].ID, unseen[1].ID)] = true
	}
	return v
}

// HasMajority says whether etcd has a majority now. What a member reports of its leader counts more than which nodes
// seem to be gone: if none follows a leader, there is no majority, however healthy the members are. But a kube-apiserver
// is only ready if its etcd has a majority, so a ready one on a node that does not respond shows that there is one among
// those nodes.
func (s *Etcd) HasMajority() quorum.Answer {
	isServed := func(n *cluster.Node) bool { return Silent(n) && n.APIServer.Value.Status == 200 }
	noneRuns := len(s.nodes) > 0 && AllNodes(s.Snapshot) && s.Count(StoppedEtcd) == len(s.nodes)
	if !s.hasLeader() && !slices.ContainsFunc(s.nodes, isServed) && (slices.ContainsFunc(s.nodes, s.hasStartedEtcd) || noneRuns) {
		if quorum.IsMajority(s.Count(s.mayFollow), s.MemberCount()) { // a leader that the others do not know
			return quorum.Pending
		}
		return quorum.Lost
	}
	hasListed := func(n *cluster.Node) bool { return n.Members.Known() && n.LatestEtcd().Value.Leader != "" } // that takes a majority
	voters := s.count(quorum.Pending)
	voters.Unseen = nil // members that follow a leader reach it
	if answer := voters.Without(); answer != quorum.Lost || !slices.ContainsFunc(s.nodes, hasListed) {
		return answer
	}
	voters.Cut = nil // members that lose many packets do reach each other now and then
	return voters.Without()
}

// Without says whether etcd keeps a majority without those nodes (by name) or members (by ID).
func (s *Etcd) Without(names ...string) quorum.Answer { return s.Voters.Without(s.idsOf(names)...) }

// Left counts the members that can follow one leader without those: how many certainly can, and how many at most.
func (s *Etcd) Left(names ...string) (certain, most int) { return s.Voters.Left(s.idsOf(names)...) }

// Removed are the voters once those have left etcd for good.
func (s *Etcd) Removed(names ...string) quorum.Voters { return s.Voters.Removed(s.idsOf(names)...) }

func (s *Etcd) idsOf(names []string) (ids []string) {
	for _, m := range s.Members {
		if slices.Contains(names, m.ID) || slices.Contains(names, m.Name()) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
