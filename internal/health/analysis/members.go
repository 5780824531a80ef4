package analysis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// MemberState is the state of an etcd member, or of a control plane node that is not a member.
type MemberState string

// These are the possible values of [MemberState].
const (
	Healthy      MemberState = "healthy"
	Unknown      MemberState = "silent"       // the member's status is unknown
	NoNode       MemberState = "noNode"       // no known control plane node runs the member
	Stopped      MemberState = "stopped"      // the etcd service is not running, or is unhealthy
	Leaving      MemberState = "leaving"      // the node is about to go down
	NoLeader     MemberState = "noLeader"     // the member has no leader
	Slow         MemberState = "slow"         // the member responds much more slowly than the others
	Behind       MemberState = "behind"       // the member lags in applying its log, and rejects requests
	Faulty       MemberState = "faulty"       // the member reports an error
	Learning     MemberState = "learning"     // a learner that is catching up
	Stuck        MemberState = "stuck"        // a learner whose log does not advance
	NeverStarted MemberState = "neverStarted" // the member was added, but has never started
	Replaced     MemberState = "replaced"     // the member's node now runs a new member
)

// The states of a node that has no member in the list.
const (
	Removed    MemberState = "removed"    // the member was removed, but the etcd log shows that its data is still on disk
	OwnCluster MemberState = "ownCluster" // the node's etcd forms a separate cluster
	Copied     MemberState = "copied"     // the node's etcd reports the member ID of another node
	Joining    MemberState = "joining"    // the node is waiting to join
	Left       MemberState = "left"       // the node left the cluster deliberately
	Outside    MemberState = "outside"    // the reason is unknown
)

// Member is an etcd member together with its node.
type Member struct {
	cluster.Member
	Node  *cluster.Node // nil if no node in the snapshot matches
	State MemberState
	// Detail is the reason for State as Talos or etcd reports it: the service state, the machine stage, or
	// etcd's errors. For a replaced member, it is the ID of the new member.
	Detail string
	// ReplacedBy is the node that runs the member's replacement, or nil.
	ReplacedBy *cluster.Node
	// IsUnreliable is true if the member's vote cannot be counted on, even if it reports itself healthy. The
	// member is slow, follows a different leader than most members, cannot reach the leader, or lost its
	// leadership during collection; or its node loses packets or may be about to go down.
	IsUnreliable bool
}

// Name returns the name of the member's node, or the member ID if the node is unknown.
func (m *Member) Name() string {
	if m.Node != nil {
		return m.Node.Name
	}
	return m.ID
}

// Label returns the member's display name: its hostname, or its ID if it never started.
func (m *Member) Label() string { return cmp.Or(m.Hostname, m.ID) }

// Status returns the latest status that the member reported, or the zero value if there is none.
func (m *Member) Status() cluster.EtcdStatus {
	if m.Node == nil || m.State == Replaced {
		return cluster.EtcdStatus{}
	}
	return m.Node.LatestEtcd().Value
}

// IsHealthy reports whether the member participates in the cluster. A slow member counts as healthy.
func (m *Member) IsHealthy() bool { return m.State == Healthy || m.State == Slow }

// IsHealthKnown reports whether the snapshot shows if the member is healthy.
func (m *Member) IsHealthKnown() bool {
	return m.State != Unknown && m.State != NoNode && m.State != NeverStarted
}

// NonMember is a control plane node that is not in the etcd member list.
type NonMember struct {
	Node   *cluster.Node
	State  MemberState
	Detail string // the member ID that the node's etcd reports, if any
}

// applyLimit is the number of committed but unapplied entries above which a member rejects all requests
// (maxGapBetweenApplyAndCommitIndex in etcd v3.6.12 server/etcdserver/v3_server.go).
const applyLimit = 5000

// Thresholds for etcd response times. SlowResponseSeconds is the election timeout, after which the other
// members hold an election. A healthy member responds within FastResponseSeconds.
const (
	SlowResponseSeconds = 1.0
	FastResponseSeconds = 0.1
)

// shutdownStages are the machine stages that stop the node's etcd, temporarily or permanently.
var shutdownStages = []string{cluster.StageRebooting, cluster.StageShuttingDown, cluster.StageResetting, cluster.StageUpgrading}

// stateOf returns the state of a node's member, and the reason. The member's own status takes precedence over Talos's
// health check, which can keep a failed result for up to 43s (measured with Talos's own code).
func (s *Etcd) stateOf(n *cluster.Node) (MemberState, string) {
	status, hasStatus := n.LatestEtcd().Get()
	service := Service(n, "etcd")
	switch {
	case IsWorker(n):
		return Stopped, "the node is a worker"
	case IsEtcdStopped(n):
		return Stopped, service.State
	case slices.Contains(shutdownStages, n.Stage.Value.Stage): // etcd may still respond
		return Leaving, n.Stage.Value.Stage
	case hasStatus && status.Leader == "", s.IsWaitingForQuorum(n):
		return NoLeader, ""
	case s.isPresumedFollower(n):
		return Healthy, ""
	case !hasStatus && IsUnhealthy(service):
		return Stopped, "unhealthy"
	case IsUnreachable(n):
		return Unknown, ""
	case !hasStatus:
		return Unknown, n.LatestEtcd().Why()
	case len(status.Errors) > 0:
		return Faulty, strings.Join(status.Errors, ", ")
	case status.Index > status.AppliedIndex+applyLimit:
		return Behind, ""
	case s.SlowResponseTimeSeconds(n) > 0:
		return Slow, ""
	default:
		return Healthy, ""
	}
}

// IsWorker reports whether the node is configured as a worker. A former control plane node can still be an
// etcd member.
func IsWorker(n *cluster.Node) bool { return n.Type.Value == cluster.TypeWorker }

// IsEtcdStopped reports whether Talos does not run etcd on the node. Older snapshots of vipctl owner have the machine's
// stage but no services.
func IsEtcdStopped(n *cluster.Node) bool {
	switch isListed := Service(n, "etcd").State != ""; {
	case IsWorker(n), !isListed && n.LatestEtcd().Reason == cluster.Absent:
		return true
	case !isListed && n.LatestEtcd().Known(): // the etcd status is newer than the stage
		return false
	default:
		return IsServiceStopped(n, "etcd")
	}
}

// IsServiceStopped reports whether Talos does not run a service on the node.
func IsServiceStopped(n *cluster.Node, id string) bool {
	if state := Service(n, id).State; state != "" {
		return state != cluster.ServiceRunning
	}
	return hasUnmetCondition(n, id+" not running")
}

// MayRebootUnnoticed reports whether a node may be about to reboot unnoticed: its stage is unknown, or it is booting and the
// facts that predict a boot timeout are unknown.
func MayRebootUnnoticed(n *cluster.Node) bool {
	isBooting := n.Stage.Value.Stage == cluster.StageBooting
	return IsRequestFailure(n.Stage) || (isBooting && (IsRequestFailure(n.BootTime) || IsRequestFailure(n.Services)))
}

// isStatusForbidden reports whether the talosconfig's role may not read the etcd status and alarms on a node. That applies to
// os:reader before Talos v1.9.6, and in v1.10.0 (siderolabs/talos#10824).
func isStatusForbidden(n *cluster.Node) bool { return n.LatestEtcd().Reason == cluster.Unauthorized }

// isPresumedFollower reports whether the node's etcd has a leader although its status may not be read. The
// evidence is that it listed the members, which requires a leader and quorum (etcd v3.5.0
// server/etcdserver/api/v3rpc/member.go). The result is false if two members match the node, because either
// could have responded.
func (s *Etcd) isPresumedFollower(n *cluster.Node) bool {
	if !isStatusForbidden(n) || !n.Members.Known() || memberListKey(n.Members.Value) != memberListKey(s.listed) {
		return false
	}
	here := 0
	for i := range s.listed {
		if s.listedNodes[i] == n {
			here++
		}
	}
	return here == 1
}

func (s *Etcd) hasStartedEtcd(n *cluster.Node) bool {
	return n.LatestEtcd().Known() || s.IsWaitingForQuorum(n)
}

// IsWaitingForQuorum reports whether the node's etcd has started and is waiting for other members. Until it has quorum,
// etcd accepts connections but does not respond (etcd v3.6.12 server/embed/serve.go).
func (s *Etcd) IsWaitingForQuorum(n *cluster.Node) bool {
	service := Service(n, "etcd")
	// Talos reports no health until its first check has timed out.
	return service.State == cluster.ServiceRunning && !service.Healthy && !s.hasLeader && n.LatestEtcd().Reason == cluster.Silent
}

// CannotReachLeader reports whether the node's etcd has a leader that does not respond. The member list request then
// times out, and the node's kube-apiserver fails too. Either sign alone can have other causes.
func (s *Nodes) CannotReachLeader(n *cluster.Node) bool {
	status := n.LatestEtcd().Value
	return status.Leader != "" && status.Leader != status.MemberID && n.Members.Reason == cluster.Silent && isAPIServerFailing(n)
}

func isAPIServerFailing(n *cluster.Node) bool {
	return n.APIServer.Value.Status >= 500 || (n.StaticPod.Known() && !n.StaticPod.Value.Ready)
}

// IsHung reports whether a member is running but does not respond. A status request that timed out is not sufficient,
// because the node or the path to the node may be slow. Either the kube-apiserver on the node must be failing too, or
// only the etcd requests timed out.
func (m *Member) IsHung() bool {
	if m.State != Unknown {
		return false
	}
	n := m.Node
	if Service(n, "etcd").State != cluster.ServiceRunning || n.LatestEtcd().Reason != cluster.Silent {
		return false
	}
	if isAPIServerFailing(n) {
		return true
	}
	// The request for the connections has the same deadline as the etcd requests, but does not involve etcd.
	onlyEtcdTimedOut := n.Members.Reason == cluster.Silent && n.Peers.Known() && n.EtcdTook.Value >= SlowResponseSeconds
	return onlyEtcdTimedOut && !IsAPIServerReady(n.APIServer)
}

// SlowResponseTimeSeconds returns the response time of the node's etcd in seconds if it was slow, or else 0. To rule out the
// network, the other members or the node's time request must have been fast. One slow response in either snapshot is
// enough, because a disk can stall intermittently.
func (s *Etcd) SlowResponseTimeSeconds(n *cluster.Node) float64 {
	timedOut := n.Members.Reason == cluster.Silent || n.Alarms.Reason == cluster.Silent // both requests go through the leader
	waitsForLeader := timedOut && s.index.nodeWithMemberID(n.LatestEtcd().Value.Leader) == nil
	if waitsForLeader {
		return 0
	}
	for _, sample := range []*index{s.earlier, s.index} {
		if sample == nil {
			continue
		}
		then := sample.byName[n.Name]
		mayBeSlow := then != nil && then.EtcdTook.Value >= SlowResponseSeconds/2
		if mayBeSlow && isSlowerThanPeers(then, peerResponseTimes(sample.snapshot, n.Name)) {
			return then.EtcdTook.Value
		}
	}
	return 0
}

// MayHaveSlowDisk reports whether a running etcd took longer to respond than it does on a healthy disk.
func MayHaveSlowDisk(n *cluster.Node) bool {
	const slowSeconds = 0.3
	return n.EtcdTook.Value > slowSeconds && !IsEtcdStopped(n)
}

// isSlowerThanPeers reports whether the node's etcd responded slowly compared with the other members.
func isSlowerThanPeers(n *cluster.Node, others []float64) bool {
	if len(others) == 0 {
		return false
	}
	took, usual, slowest := n.EtcdTook.Value, others[(len(others)-1)/2], others[len(others)-1]
	clock, isClockKnown := n.Clock.Get()
	isNetworkFast := isClockKnown && clock.Error <= FastResponseSeconds
	isStalling := isNetworkFast && max(took, slowest) >= 2*SlowResponseSeconds // longer than on a busy machine
	isOutlier := took >= SlowResponseSeconds && usual <= FastResponseSeconds
	return isOutlier || (took >= SlowResponseSeconds/2 && isStalling)
}

// peerResponseTimes returns the sorted etcd response times of the other nodes, without the members that have no leader.
func peerResponseTimes(snapshot *cluster.Snapshot, but string) (others []float64) {
	for _, n := range snapshot.Each() {
		if took, ok := n.EtcdTook.Get(); ok && n.Name != but && n.LatestEtcd().Value.Leader != "" {
			others = append(others, took)
		}
	}
	slices.Sort(others)
	return others
}

// findMembers matches the listed members with their nodes and sorts them by hostname. Members without a
// hostname come last.
func (s *Etcd) findMembers() {
	for _, listed := range s.listed {
		s.listedNodes = append(s.listedNodes, s.nodeOf(listed))
	}
	for i, listed := range s.listed {
		m := &Member{Member: listed, Node: s.listedNodes[i]}
		m.ReplacedBy = s.nodeThatReplacedMember(listed)
		switch {
		case m.ReplacedBy != nil:
			m.State, m.Detail = Replaced, m.ReplacedBy.LatestEtcd().Value.MemberID
		case m.Hostname == "" && (m.Node == nil || s.LacksData(m.Node)): // etcd learns a member's name when the member starts
			m.State = NeverStarted
		case m.Node == nil:
			m.State = NoNode
		default:
			m.State, m.Detail = s.stateOf(m.Node)
			if m.Learner && m.State != Unknown && m.State != Stopped {
				m.State = Learning
				if s.isLogStuck(m.Node) {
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
	s.memberByID, s.memberByNode = map[string]*Member{}, map[*cluster.Node]*Member{}
	for _, m := range slices.Backward(s.Members) { // the first member wins
		s.memberByID[m.ID] = m
		if m.State != Replaced {
			s.memberByNode[m.Node] = m
		}
	}
	s.markLeaderAndUnreliableMembers()
}

// MembersOrNodes returns the members. If no node lists them, it returns a presumed member for each node.
func (s *Etcd) MembersOrNodes() []*Member {
	if len(s.Members) > 0 {
		return s.Members
	}
	return s.presumedMembers()
}

func (s *Etcd) presumeMembers() (list []*Member) {
	for _, n := range s.nodes {
		status := n.LatestEtcd().Value
		m := &Member{ID: status.MemberID, Hostname: n.Name, Learner: status.Learner, Node: n}
		m.State, m.Detail = s.stateOf(m.Node)
		list = append(list, m)
	}
	return list
}

// markLeaderAndUnreliableMembers sets the leader, and marks the members that report themselves healthy but are not reliable.
func (s *Etcd) markLeaderAndUnreliableMembers() {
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
		wasDeposed := s.Raft != nil && s.Raft.MaxElections() > 0 && m.ID == s.Raft.LeaderBefore
		hasUnreliableNode := m.Node != nil && (s.CannotReachLeader(m.Node) || s.Paths.HasPacketLoss(m.Node) || MayRebootUnnoticed(m.Node))
		m.IsUnreliable = m.State == Slow || followsFew || wasDeposed || hasUnreliableNode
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

// MayHaveRunningMember reports whether the node has an etcd member whose state is unknown and that may be running.
func (s *Etcd) MayHaveRunningMember(n *cluster.Node) bool {
	m := s.MemberOn(n)
	return m != nil && m.State == Unknown && !s.Liveness.IsDown(n)
}

// MemberOn returns the etcd member that the node runs, or nil if none is known.
func (s *Etcd) MemberOn(n *cluster.Node) *Member {
	return s.memberByNode[n]
}
