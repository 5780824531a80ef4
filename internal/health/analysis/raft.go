package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Raft is the comparison of two status samples of the etcd members.
type Raft struct {
	Samples
	Stalled []string // nodes whose log is behind and not advancing
	Lagging []string // nodes whose log is behind but advancing
}

// Samples holds the values of the two status samples.
type Samples struct {
	Seconds                   float64 // the time between the samples
	TermBefore, TermAfter     uint64  // the highest term in each sample
	LeaderBefore, LeaderAfter string  // member IDs, "" if none is known or the members do not agree
	EntriesPerSecond          float64 // the growth rate of the longest log
}

// MaxElections returns an upper bound for the number of leader elections between the samples. Each election
// starts a new term.
func (s Samples) MaxElections() int {
	return int(s.TermAfter - min(s.TermBefore, s.TermAfter)) // the number of elections is small
}

// earlierEtcdStatus returns the earlier sample of the node's etcd status, if the node was queried twice.
func (s *Nodes) earlierEtcdStatus(n *cluster.Node) cluster.Fact[cluster.EtcdStatus] {
	if n.EtcdLater.Reason != cluster.NotAsked {
		return n.Etcd
	}
	if s.Earlier != nil {
		if was := s.earlier.byName[n.Name]; was != nil {
			return was.LatestEtcd()
		}
	}
	return cluster.Fact[cluster.EtcdStatus]{}
}

// compareSamples sets Raft from the nodes that returned both samples, and leaves it nil if no node did. It
// ignores a node whose etcd belongs to another cluster, which has its own terms and log.
func (s *Etcd) compareSamples() {
	r := Raft{Seconds: s.EtcdLaterAfter}
	if s.EtcdLaterAfter == 0 && s.Earlier != nil {
		r.Seconds = s.TakenAt.Sub(s.Earlier.TakenAt).Seconds()
	}
	var longest, then uint64
	var leadersBefore, leadersAfter []string
	var both []*cluster.Node
	isListed := memberIDSet(s.listed)
	for _, n := range s.nodes {
		before, knownBefore := s.earlierEtcdStatus(n).Get()
		after, knownAfter := n.LatestEtcd().Get()
		isForeign := len(s.listed) > 0 && !isListed[after.MemberID]
		if !knownBefore || !knownAfter || isForeign {
			continue
		}
		both = append(both, n)
		r.TermBefore, r.TermAfter = max(r.TermBefore, before.Term), max(r.TermAfter, after.Term)
		longest, then = max(longest, after.Index), max(then, before.Index)
		leadersBefore, leadersAfter = text.AppendUnique(leadersBefore, before.Leader), text.AppendUnique(leadersAfter, after.Leader)
	}
	if len(both) == 0 {
		return
	}
	if len(leadersBefore) == 1 {
		r.LeaderBefore = leadersBefore[0]
	}
	if len(leadersAfter) == 1 {
		r.LeaderAfter = leadersAfter[0]
	}
	if r.Seconds > 0 {
		r.EntriesPerSecond = float64(longest-min(longest, then)) / r.Seconds
	}
	for _, n := range both {
		switch after := n.LatestEtcd().Value.Index; {
		case after >= then:
		case after == s.earlierEtcdStatus(n).Value.Index:
			r.Stalled = append(r.Stalled, n.Name)
		default:
			r.Lagging = append(r.Lagging, n.Name)
		}
	}
	s.Raft = &r
}

// Member returns the listed member with the given ID, or nil.
func (s *Etcd) Member(id string) *Member {
	return s.memberByID[id]
}

// FindFirst returns the first element that matches the predicate, or nil.
func FindFirst[T any](list []*T, is func(*T) bool) *T {
	if i := slices.IndexFunc(list, is); i >= 0 {
		return list[i]
	}
	return nil
}
