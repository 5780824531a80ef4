package analysis

import (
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
