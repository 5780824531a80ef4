package analysis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Quorum determines which etcd members can vote, and whether etcd has quorum now and without certain nodes.
type Quorum struct {
	// Voters are the voting members, by ID.
	Voters quorum.Voters

	etcd    *Etcd
	current func() quorum.VoteResult
}

// MissingNodes returns the nodes that do not contribute to quorum reliably, or cannot reach all other members.
func (q *Quorum) MissingNodes() (names []string) {
	isLost := q.CurrentStatus() == quorum.Lost
	for _, m := range q.etcd.MembersOrNodes() {
		isOnlyLeaderless := isLost && (m.State == NoLeader || m.Status().Learner) // without quorum, no member has a leader
		takesPart := m.IsHealthy() && !m.Learner && !m.IsUnreliable
		if m.Node != nil && m.State != Replaced && !isOnlyLeaderless && !takesPart {
			names = append(names, m.Node.Name)
		}
	}
	for _, o := range q.etcd.NonMembers {
		names = append(names, o.Node.Name)
	}
	var partitioned []string
	for _, cut := range q.etcd.Peers.Partitioned {
		partitioned = append(partitioned, cut[0].Node.Name, cut[1].Node.Name)
	}
	return text.AppendUnique(names, partitioned...)
}

// Shortfall returns how many more members must be running for quorum. It is 0 if enough members are running, even if
// they cannot reach each other.
func (q *Quorum) Shortfall() int {
	run := 0
	for _, m := range q.votingMembers() {
		if m.Node != nil && m.State != Replaced && q.etcd.hasStartedEtcd(m.Node) {
			run++
		}
	}
	return quorum.Shortfall(run, q.VoterCount())
}

// RecoveryOptions returns the nodes of the voting members that are down or shutting down, and how many of them must
// run for quorum.
func (q *Quorum) RecoveryOptions() (nodes []string, needed int) {
	running := 0
	for _, m := range q.votingMembers() {
		switch {
		case m.Node == nil, m.State == Replaced:
		case m.State != Leaving && q.etcd.hasStartedEtcd(m.Node):
			running++
		case m.Node.Stage.Value.Stage == cluster.StageResetting, IsInMaintenanceMode(m.Node), HasUnusableData(m.Node):
		case !q.etcd.MustRejoin(m.Node):
			nodes = append(nodes, m.Node.Name)
		}
	}
	return nodes, quorum.Shortfall(running, q.VoterCount())
}

// VoterCount returns the number of voting members. If no node lists the members, each control plane node counts as one.
func (q *Quorum) VoterCount() int {
	_, lost := q.etcd.Peers.UnreachableAddresses()
	return cmp.Or(len(q.Voters.Votes), len(q.votingMembers())+len(lost))
}

// HealthyVoterCount returns the number of healthy voting members.
func (q *Quorum) HealthyVoterCount() int {
	healthy := 0
	for _, m := range q.etcd.Members {
		if !m.Learner && m.IsHealthy() {
			healthy++
		}
	}
	return healthy
}

// votingMembers returns the members that are not learners.
func (q *Quorum) votingMembers() []*Member {
	return slices.DeleteFunc(slices.Clone(q.etcd.MembersOrNodes()), func(m *Member) bool { return m.Learner })
}

// CriticalMembers returns the members without which etcd loses quorum, and the members without which it may lose
// quorum. A member that cannot vote is in neither list.
func (q *Quorum) CriticalMembers() (needed, possiblyNeeded []string) {
	for _, m := range q.etcd.Members {
		votes, isVoter := q.Voters.Votes[m.ID]
		if !isVoter || votes == quorum.Lost || m.State == Replaced {
			continue
		}
		switch q.SurvivesWithout(m.ID) {
		case quorum.Lost:
			needed = append(needed, m.Label())
		case quorum.Won:
		case quorum.Pending:
			possiblyNeeded = append(possiblyNeeded, m.Label())
		}
	}
	return needed, possiblyNeeded
}

// ToleratesLossOf reports whether etcd keeps quorum while the node is down. Taking down a node that is already down is always
// tolerated.
func (q *Quorum) ToleratesLossOf(n *cluster.Node) quorum.VoteResult {
	if q.etcd.Liveness.IsDown(n) || IsEtcdStopped(n) || (IsUnreachable(n) && q.CurrentStatus() == quorum.Lost) {
		return quorum.Won
	}
	return q.SurvivesWithout(n.Name)
}

// NodesNeededWithout returns the nodes that etcd would need for quorum if the named nodes went down.
func (q *Quorum) NodesNeededWithout(names ...string) []string {
	return q.etcd.NamesMatching(func(n *cluster.Node) bool {
		others := text.Without(names, n.Name)
		return len(others) > 0 && q.SurvivesWithout(append(others, n.Name)...) != quorum.Won
	})
}

// buildVoters returns whether each voting member can vote. A member on a node that is down gets the vote ofDown,
// regardless of its state.
func (q *Quorum) buildVoters(ofDown quorum.VoteResult) quorum.Voters {
	v := quorum.Voters{Votes: map[string]quorum.VoteResult{}, Partitioned: map[[2]string]bool{}, Unverified: map[[2]string]bool{}}
	for _, m := range q.etcd.Members {
		switch {
		case m.Learner:
		case m.Node != nil && q.etcd.Liveness.IsDown(m.Node):
			v.Votes[m.ID] = ofDown
		case m.State == NoLeader && q.etcd.Peers.isPartitionedFromLeader(m): // the member may follow another leader
			v.Votes[m.ID] = quorum.Pending
		case !m.IsHealthy() && m.IsHealthKnown():
			v.Votes[m.ID] = quorum.Lost
		case m.IsHealthy() && !m.IsUnreliable:
			v.Votes[m.ID] = quorum.Won
		default:
			v.Votes[m.ID] = quorum.Pending
		}
	}
	for _, cut := range q.etcd.Peers.Partitioned {
		v.Partitioned[quorum.PairKey(cut[0].ID, cut[1].ID)] = true
	}
	for _, unseen := range q.etcd.Peers.Unverified {
		v.Unverified[quorum.PairKey(unseen[0].ID, unseen[1].ID)] = true
	}
	return v
}

// CurrentStatus reports whether etcd has quorum now. The leaders that members report take precedence over node liveness: if
// no member follows a leader, there is no quorum, however healthy the members are. The exception is a ready
// kube-apiserver on an unreachable node. Readiness requires quorum, so the unreachable nodes must have quorum among
// themselves.
func (q *Quorum) CurrentStatus() quorum.VoteResult { return q.current() }

func (q *Quorum) computeCurrentStatus() quorum.VoteResult {
	etcd := q.etcd
	isServed := func(n *cluster.Node) bool { return IsUnreachable(n) && IsAPIServerReady(n.APIServer) }
	hasLeader := etcd.hasLeader || slices.ContainsFunc(etcd.nodes, isServed)
	anyStarted := slices.ContainsFunc(etcd.nodes, etcd.hasStartedEtcd)
	allStopped := len(etcd.nodes) > 0 && HasAllControlPlaneNodes(etcd.Snapshot) && etcd.Count(IsEtcdStopped) == len(etcd.nodes)
	if !hasLeader && (anyStarted || allStopped) {
		if quorum.IsMajority(etcd.Count(etcd.Peers.mayFollowLeader), q.VoterCount()) {
			return quorum.Pending // the unreachable nodes may have elected a leader
		}
		return quorum.Lost
	}

	// Listing the members requires quorum.
	hasListed := func(n *cluster.Node) bool { return n.Members.Known() && n.LatestEtcd().Value.Leader != "" }
	voters := q.buildVoters(quorum.Pending)
	voters.Unverified = nil // a member that follows a leader can reach that leader
	if answer := voters.SurvivesWithout(); answer != quorum.Lost || !slices.ContainsFunc(etcd.nodes, hasListed) {
		return answer
	}
	voters.Partitioned = nil // members that lose many packets still reach each other intermittently
	return voters.SurvivesWithout()
}

// SurvivesWithout reports whether etcd keeps quorum without the given nodes (by name) or members (by ID).
func (q *Quorum) SurvivesWithout(names ...string) quorum.VoteResult {
	return q.Voters.SurvivesWithout(q.memberIDs(names)...)
}

// VotesWithout returns the minimum and maximum number of members that can follow one leader if the given nodes
// or members are down.
func (q *Quorum) VotesWithout(names ...string) (certain, most int) {
	return q.Voters.VotesWithout(q.memberIDs(names)...)
}

// VotersAfterRemoval returns the voters that remain after the given nodes or members have left etcd permanently.
func (q *Quorum) VotersAfterRemoval(names ...string) quorum.Voters {
	return q.Voters.AfterRemoval(q.memberIDs(names)...)
}

// memberIDs converts node names and member IDs to member IDs.
func (q *Quorum) memberIDs(names []string) (ids []string) {
	for _, m := range q.etcd.Members {
		if slices.Contains(names, m.ID) || slices.Contains(names, m.Name()) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
