package analysis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// MemberState is what a member of etcd is, or a control-plane node without one.
type MemberState string

// The states of a member.
const (
	Healthy      MemberState = "healthy"
	Unknown      MemberState = "silent"       // its status is not known
	NoNode       MemberState = "noNode"       // no control-plane node is known to run it
	Stopped      MemberState = "stopped"      // Talos does not have it running, or finds it unhealthy
	Leaving      MemberState = "leaving"      // its node is about to go down
	NoLeader     MemberState = "noLeader"     // it follows no leader
	Slow         MemberState = "slow"         // it answers much later than the others
	Behind       MemberState = "behind"       // it applies its log too late and refuses requests
	Faulty       MemberState = "faulty"       // it reports an error of its own
	Learning     MemberState = "learning"     // a learner that catches up
	Stuck        MemberState = "stuck"        // a learner whose log does not advance
	NeverStarted MemberState = "neverStarted" // it was added, but no node runs it
	Replaced     MemberState = "replaced"     // an old member of a node that has another one now
)

// The states of a node that has no member in the list.
const (
	Removed    MemberState = "removed"    // its member was removed, but its old data is still on the disk, as etcd's log proves
	OwnCluster MemberState = "ownCluster" // its etcd is a cluster of its own
	Copied     MemberState = "copied"     // its etcd says that it is another node's member
	Joining    MemberState = "joining"    // it waits to join
	Left       MemberState = "left"       // it left on purpose
	Outside    MemberState = "outside"    // no member is known there
)

// Member is a member of etcd, joined with its node.
type Member struct {
	cluster.Member
	Node  *cluster.Node // nil if no node of the snapshot fits
	State MemberState
	// Detail is the reason for the state, in the words of Talos or etcd: the state of the service, the stage of the
	// node, or etcd's errors; for a replaced member, the ID of the new one.
	Detail string
	// ReplacedBy is the node that has replaced it, nil if none has.
	ReplacedBy *cluster.Node
	// IsUnreliable means that the member calls itself healthy but cannot be relied on: it is slow, follows another leader than
	// most, was the leader until an election during the look, or its node loses packets or may be about to go down.
	IsUnreliable bool
}

// Name is the name of its node, or its ID if it has none.
func (m *Member) Name() string {
	if m.Node != nil {
		return m.Node.Name
	}
	return m.ID
}

// Label is what people call it: its host name, or its ID if it never started.
func (m *Member) Label() string { return cmp.Or(m.Hostname, m.ID) }

// Status is what the member last reported about itself, the zero value if nothing.
func (m *Member) Status() cluster.EtcdStatus {
	if m.Node == nil || m.State == Replaced {
		return cluster.EtcdStatus{}
	}
	return m.Node.LatestEtcd().Value
}

// IsHealthy reports whether the member takes part.
func (m *Member) IsHealthy() bool { return m.State == Healthy || m.State == Slow }

// IsKnown reports whether enough was seen to tell if the member takes part.
func (m *Member) IsKnown() bool {
	return m.State != Unknown && m.State != NoNode && m.State != NeverStarted
}

// NonMember is a control-plane node that has no member in the list.
type NonMember struct {
	Node   *cluster.Node
	State  MemberState
	Detail string // the ID that its etcd claims, "" if it claims none
}

// applyLimit is how many committed entries a member can be late in applying before it refuses all requests
// (maxGapBetweenApplyAndCommitIndex in etcd v3.6.12 server/etcdserver/v3_server.go).
const applyLimit = 5000

// When an answer of etcd is late, in seconds: after the election timeout the others hold an election without it. And how long a
// healthy member takes at most.
const (
	SlowResponseSeconds = 1.0
	FastResponseSeconds = 0.1
)

// goingDown are the stages of Talos after which a node's etcd is gone for a while, or for good.
var goingDown = []string{"rebooting", "shutting down", "resetting", "upgrading"}

// stateOf returns the state of a node's member, and the reason. The member's own status takes precedence over Talos's
// health check, which can keep a failed result for up to 43s (measured with Talos's own code).
func (s *Etcd) stateOf(n *cluster.Node) (MemberState, string) {
	said, answers := n.LatestEtcd().Get()
	service := Service(n, "etcd")
	switch {
	case IsWorker(n):
		return Stopped, "the node is a worker"
	case IsEtcdStopped(n):
		return Stopped, service.State
	case slices.Contains(goingDown, n.Stage.Value.Stage): // it may still answer
		return Leaving, n.Stage.Value.Stage
	case answers && said.Leader == "", s.IsWaitingForQuorum(n):
		return NoLeader, ""
	case s.listsAsFollower(n):
		return Healthy, ""
	case !answers && IsUnhealthy(service):
		return Stopped, "unhealthy"
	case IsUnreachable(n):
		return Unknown, ""
	case !answers:
		return Unknown, n.LatestEtcd().Why()
	case len(said.Errors) > 0:
		return Faulty, strings.Join(said.Errors, ", ")
	case said.Index > said.AppliedIndex+applyLimit:
		return Behind, ""
	case s.SlowResponseTime(n) > 0:
		return Slow, ""
	default:
		return Healthy, ""
	}
}

// IsWorker reports whether a node has the configuration of a worker. It can still be a member of etcd from before.
func IsWorker(n *cluster.Node) bool { return n.Type.Value == "worker" }

// IsEtcdStopped reports whether Talos does not run etcd on the node. Older snapshots of vipctl owner have the machine's
// stage but no services.
func IsEtcdStopped(n *cluster.Node) bool {
	switch isListed := Service(n, "etcd").State != ""; {
	case IsWorker(n), !isListed && n.LatestEtcd().Reason == cluster.Absent:
		return true
	case !isListed && n.LatestEtcd().Known(): // the stage is older
		return false
	default:
		return IsStopped(n, "etcd")
	}
}

// IsStopped reports whether Talos does not run a service on the node.
func IsStopped(n *cluster.Node, id string) bool {
	if state := Service(n, id).State; state != "" {
		return state != "Running"
	}
	return misses(n, id+" not running")
}

// misses reports whether one of the node's unmet readiness conditions contains the text.
func misses(n *cluster.Node, what string) bool {
	return slices.ContainsFunc(n.Stage.Value.Unmet, func(unmet string) bool { return strings.Contains(unmet, what) })
}

// MayGoDown reports whether a node may be about to reboot unnoticed: its stage is unknown, or it is booting and the
// facts that predict a boot timeout are unknown.
func MayGoDown(n *cluster.Node) bool {
	isBooting := n.Stage.Value.Stage == "booting"
	return IsRequestFailure(n.Stage) || isBooting && (IsRequestFailure(n.BootTime) || IsRequestFailure(n.Services))
}

// isHidden reports whether the talosconfig's role may not read the etcd status and alarms on a node. That applies to
// os:reader before Talos v1.9.6, and in v1.10.0 (siderolabs/talos#10824).
func isHidden(n *cluster.Node) bool { return n.LatestEtcd().Reason == cluster.Unauthorized }

// listsAsFollower reports whether a node's etcd follows a leader although its status is hidden: it has listed the
// members, which requires a leader and a majority (etcd v3.5.0 server/etcdserver/api/v3rpc/member.go). If two members
// may be on the node, that does not show which one it is.
func (s *Etcd) listsAsFollower(n *cluster.Node) bool {
	here := 0
	for _, m := range s.listed {
		if s.nodeOf(m) == n {
			here++
		}
	}
	return isHidden(n) && n.Members.Known() && here == 1 && sameMembers(n.Members.Value, s.listed)
}

func (s *Etcd) hasStartedEtcd(n *cluster.Node) bool {
	return n.LatestEtcd().Known() || s.IsWaitingForQuorum(n)
}

// IsWaitingForQuorum reports whether the node's etcd has started and is waiting for other members. Until it has quorum,
// etcd accepts connections but does not respond (etcd v3.6.12 server/embed/serve.go).
func (s *Etcd) IsWaitingForQuorum(n *cluster.Node) bool {
	service := Service(n, "etcd")
	return service.State == "Running" && IsUnhealthy(service) && !s.hasLeader() && n.LatestEtcd().Reason == cluster.Silent
}

// CannotReachLeader reports whether the node's etcd has a leader that does not respond. The member list request then
// times out, and the node's kube-apiserver fails too. Either sign alone can have other causes.
func (s *Nodes) CannotReachLeader(n *cluster.Node) bool {
	said := n.LatestEtcd().Value
	return said.Leader != "" && said.Leader != said.MemberID && n.Members.Reason == cluster.Silent && isAPIServerIll(n)
}

func isAPIServerIll(n *cluster.Node) bool {
	return n.APIServer.Value.Status >= 500 || n.StaticPod.Known() && !n.StaticPod.Value.Ready
}

// Hangs reports whether a member is running but does not respond. A status request that timed out is not sufficient,
// because the node or the path to the node may be slow. Either the kube-apiserver on the node must be failing too, or
// only the etcd requests timed out.
func (m *Member) Hangs() bool {
	if m.State != Unknown {
		return false
	}
	n := m.Node
	if Service(n, "etcd").State != "Running" || n.LatestEtcd().Reason != cluster.Silent {
		return false
	}
	if isAPIServerIll(n) {
		return true
	}
	// The request for the connections has the same deadline as the etcd requests, but does not involve etcd.
	onlyEtcdTimedOut := n.Members.Reason == cluster.Silent && n.Peers.Known() && n.EtcdTook.Value >= SlowResponseSeconds
	return onlyEtcdTimedOut && !IsServerReady(n.APIServer)
}

func (s *Nodes) hasLeader() bool {
	return slices.ContainsFunc(s.nodes, func(n *cluster.Node) bool { return n.LatestEtcd().Value.Leader != "" })
}

// SlowResponseTime returns the response time of the node's etcd in seconds if it was slow, or else 0. To rule out the
// network, the other members or the node's time request must have been fast. One slow response in either snapshot is
// enough, because a disk can stall intermittently.
func (s *Etcd) SlowResponseTime(n *cluster.Node) float64 {
	isUnanswered := n.Members.Reason == cluster.Silent || n.Alarms.Reason == cluster.Silent // either goes through the leader
	waitsForLeader := isUnanswered && s.nodeReporting(n.LatestEtcd().Value.Leader) == nil
	if waitsForLeader {
		return 0
	}
	for _, look := range []*cluster.Snapshot{s.Earlier, s.Snapshot} {
		if look == nil {
			continue
		}
		if then := look.Node(n.Name); then != nil && isLate(then, othersTook(look, n.Name)) {
			return then.EtcdTook.Value
		}
	}
	return 0
}

// isLate reports whether the node's etcd responded slowly compared with the other members.
func isLate(n *cluster.Node, others []float64) bool {
	if len(others) == 0 {
		return false
	}
	took, usual, slowest := n.EtcdTook.Value, others[(len(others)-1)/2], others[len(others)-1]
	clock, told := n.Clock.Get()
	isNetworkQuick := told && clock.Error <= FastResponseSeconds
	isStalling := isNetworkQuick && max(took, slowest) >= 2*SlowResponseSeconds // a busy machine does not take that long
	return took >= SlowResponseSeconds && usual <= FastResponseSeconds || took >= SlowResponseSeconds/2 && isStalling
}

// othersTook returns the sorted etcd response times of the other nodes, without the members that have no leader.
func othersTook(look *cluster.Snapshot, but string) (others []float64) {
	for _, n := range look.Each() {
		if took, ok := n.EtcdTook.Get(); ok && n.Name != but && n.LatestEtcd().Value.Leader != "" {
			others = append(others, took)
		}
	}
	slices.Sort(others)
	return others
}

// findMembers joins the members with their nodes, in the order of their host names; those without one come last.
func (s *Etcd) findMembers() {
	for _, listed := range s.listed {
		m := &Member{Member: listed, Node: s.nodeOf(listed)}
		m.ReplacedBy = s.replacedBy(listed)
		switch {
		case m.ReplacedBy != nil:
			m.State, m.Detail = Replaced, m.ReplacedBy.LatestEtcd().Value.MemberID
		case m.Node == nil && m.Hostname == "": // etcd learns a member's name when that starts
			m.State = NeverStarted
		case m.Node == nil:
			m.State = NoNode
		default:
			m.State, m.Detail = s.stateOf(m.Node)
			if m.Learner && m.State != Unknown && m.State != Stopped {
				m.State = Learning
				before, asked := s.etcdBefore(m.Node).Get()
				if asked && before.Index == m.Status().Index {
					m.State = Stuck
				}
			}
		}
		s.Members = append(s.Members, m)
	}
	slices.SortFunc(s.Members, func(a, b *Member) int {
		if (a.Hostname == "") != (b.Hostname == "") {
			return strings.Compare(b.Hostname, a.Hostname)
		}
		return cmp.Or(strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.ID, b.ID))
	})
	s.findLeaderAndUnreliable()
}

// MembersOrNodes returns the members. If no node lists them, it returns a presumed member for each node.
func (s *Etcd) MembersOrNodes() (list []*Member) {
	if len(s.Members) > 0 {
		return s.Members
	}
	for _, n := range s.nodes {
		said := n.LatestEtcd().Value
		m := &Member{Member: cluster.Member{ID: said.MemberID, Hostname: n.Name, Learner: said.Learner}, Node: n}
		m.State, m.Detail = s.stateOf(m.Node)
		list = append(list, m)
	}
	return list
}

// findLeaderAndUnreliable sets the leader, and marks the members that report themselves healthy but are not reliable.
func (s *Etcd) findLeaderAndUnreliable() {
	followers, all := map[string]int{}, 0
	for _, m := range s.Members {
		if leader := m.Status().Leader; leader != "" {
			followers[leader]++
			all++
		}
	}
	for _, m := range s.Members {
		leader := m.Status().Leader
		followsFew := leader != "" && !quorum.IsMajority(followers[leader], all)
		wasDeposed := s.Raft != nil && s.Raft.Elections() > 0 && m.ID == s.Raft.LeaderBefore
		m.IsUnreliable = m.State == Slow || followsFew || wasDeposed || m.Node != nil && (s.CannotReachLeader(m.Node) || s.Paths.HasPacketLoss(m.Node) || MayGoDown(m.Node))
		if len(followers) == 1 && followers[m.ID] > 0 {
			s.Leader = m
		}
	}
}

// HasHealthyMember reports whether the node runs a healthy etcd member.
func (s *Etcd) HasHealthyMember(n *cluster.Node) bool {
	m := s.MemberOn(n)
	return m != nil && m.IsHealthy()
}

// MayHaveMember reports whether a node may run a member of etcd whose state is unknown.
func (s *Etcd) MayHaveMember(n *cluster.Node) bool {
	m := s.MemberOn(n)
	return m != nil && m.State == Unknown && !s.Liveness.IsDown(n)
}

// MemberOn returns the etcd member that the node runs, or nil if none is known.
func (s *Etcd) MemberOn(n *cluster.Node) *Member {
	return First(s.Members, func(m *Member) bool { return m.Node == n && m.State != Replaced })
}
