package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Etcd is what a snapshot shows of the nodes and of etcd. It never changes once it is made.
type Etcd struct {
	*Nodes
	Members   []*Member // in the order of their host names
	Outsiders []Outsider
	Leader    *Member       // nil if none is known, or the members do not agree
	Cut       [][2]*Member  // pairs that cannot reach each other
	Unseen    [][2]*Member  // pairs for which that is unknown
	ShutOut   []Gap         // the nodes in Here cannot open connections to the etcd of the one in There
	Raft      *Raft         // nil if the members were asked once
	Voters    quorum.Voters // by their IDs
	listed    []cluster.Member
}

// Of finds the state that a snapshot shows.
func Of(s *cluster.Snapshot) *Etcd {
	state := &Etcd{Nodes: &Nodes{s, s.Each()}}
	state.listed = memberList(state.nodes)
	state.compareSamples()
	state.findMembers()
	state.findOutsiders()
	state.findCut()
	state.Voters = state.count(quorum.Lost)
	return state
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

func (s *Etcd) isCutFromLeader(m *Member) bool {
	return slices.ContainsFunc(s.Cut, func(cut [2]*Member) bool { return cut == [2]*Member{m, s.Leader} || cut == [2]*Member{s.Leader, m} })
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

// Runs reports whether a node runs although its Talos API does not answer: its kube-apiserver answers, or other members
// of etcd are connected with its own. If all its ports accept connections but say nothing, that may be the kernel of a
// node that hangs.
func (s *Etcd) Runs(n *cluster.Node) bool {
	switch {
	case !Silent(n):
		return false
	case KubeAPI(n.APIServer) >= Packet:
		return true
	case TalosAPI(n) == Port && KubeAPI(n.APIServer) == Port && !s.endsConnections(n):
		return false
	case !s.hasLeader():
		return s.mayFollow(n)
	case TalosAPI(n) == Nothing: // connections that others have open may be left from before
		return s.confirms(n)
	default:
		return s.Connected(n) == quorum.Won
	}
}

// MayJustHaveGone reports whether a node seems to run although nothing responds there. A second look shows whether its
// connections were only left over.
func (s *Etcd) MayJustHaveGone(n *cluster.Node) bool {
	return s.Earlier == nil && Silent(n) && TalosAPI(n) == Nothing && KubeAPI(n.APIServer) < Packet && s.confirms(n)
}

// IsGone reports whether a node does not answer and other members of etcd try in vain to reach its own. The network may have
// split if one that runs did not report its connections, or any if the machine accepts connections from here; but the leader
// knows.
func (s *Etcd) IsGone(n *cluster.Node) bool {
	mayReach := func(other *cluster.Node) bool {
		mayRun := TalosAPI(n) > Nothing || Responds(other) || s.Runs(other)
		return other != n && !other.Peers.Known() && !StoppedEtcd(other) && mayRun
	}
	isLeaderHeard := s.Leader != nil && s.Leader.Node != nil && s.Leader.Node.Peers.Known()
	return Silent(n) && s.Connected(n) == quorum.Lost && !s.Runs(n) && (isLeaderHeard || s.Count(mayReach) == 0)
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

// mayFollow reports whether a node that does not respond may follow a leader although no other node does: it confirms what the
// others send when they look for one.
func (s *Nodes) mayFollow(n *cluster.Node) bool {
	hangs := func(c cluster.Connection) bool { return isOpening(c) || isStalled(c) }
	return Silent(n) && slices.ContainsFunc(s.nodes, func(other *cluster.Node) bool {
		return len(connectionsOf(other, n, isConfirmedNow)) > 0 && len(connectionsOf(other, n, hangs)) == 0
	})
}
