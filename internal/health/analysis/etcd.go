package analysis

import (
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Etcd is the analysis of the nodes and their etcd members. It is immutable.
type Etcd struct {
	*Nodes
	Members    []*Member // sorted by hostname
	NonMembers []NonMember
	Leader     *Member // nil if no leader is known, or the members disagree
	Raft       *Raft   // nil if the members were queried only once

	Peers    *PeerConnections
	Liveness *Liveness
	Quorum   *Quorum

	listed          []cluster.Member
	listedNodes     []*cluster.Node // the node of each listed member, or nil
	memberByID      map[string]*Member
	memberByNode    map[*cluster.Node]*Member
	presumedMembers func() []*Member
}

// Analyze derives the state of the nodes, the etcd members, their peer connections, and the quorum from a
// snapshot.
func Analyze(s *cluster.Snapshot) *Etcd {
	state := &Etcd{Nodes: newNodes(s)}
	state.Peers = newPeerConnections(state)
	state.Liveness = newLiveness(state)
	state.Quorum = &Quorum{etcd: state}
	state.Quorum.current = sync.OnceValue(state.Quorum.computeCurrentStatus)
	state.presumedMembers = sync.OnceValue(state.presumeMembers)

	// Each step depends on the results of the previous steps.
	state.listed = memberList(state.nodes)
	state.compareSamples()
	state.findMembers()
	state.findNonMembers()
	state.Peers.findPartitions()
	state.Quorum.Voters = state.Quorum.buildVoters(quorum.Lost)
	return state
}

// ConsolidatedAlarms returns etcd's alarms. If a quorum of members is reported as corrupt, any member
// could be the corrupt one, so those alarms become a single alarm without a member.
func (s *Etcd) ConsolidatedAlarms() []cluster.Alarm {
	alarms := s.Alarms()
	others := slices.DeleteFunc(slices.Clone(alarms), IsCorruptAlarm)
	if corrupt := len(alarms) - len(others); corrupt < max(2, s.Quorum.Voters.QuorumSize()) {
		return alarms
	}
	return append(others, cluster.Alarm{Alarm: cluster.AlarmCorrupt})
}
