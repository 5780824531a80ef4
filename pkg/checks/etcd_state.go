package checks

import (
	"cmp"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdState is the state of the etcd cluster as the nodes report it.
type EtcdState struct {
	// Verdict is the overall state. "degraded" means that etcd has quorum, but something is wrong or unknown.
	// "noQuorum" means that too few voters are healthy even if all unreachable voters are, or that no
	// reachable member has a leader. "unknown" means that too few members could be queried.
	Verdict string `json:"verdict" jsonschema:"enum=healthy,enum=degraded,enum=noQuorum,enum=unknown"`
	// Reasons lists why etcd is not healthy.
	Reasons []string `json:"reasons"`
	// Notes lists information that does not affect the verdict.
	Notes []EtcdNote `json:"notes"`
	// Voters is the number of voting members, and Healthy the number of voters that are known to be healthy.
	Voters  int `json:"voters"`
	Healthy int `json:"healthy"`
	// Quorum is the number of votes that quorum requires. Tolerance is the number of healthy voters that can
	// fail now.
	Quorum    int `json:"quorum"`
	Tolerance int `json:"tolerance"`
	// Indispensable lists the voters without which etcd loses quorum, and Doubtful the voters without which
	// it may. Both are empty if etcd has no quorum.
	Indispensable []string `json:"indispensable"`
	Doubtful      []string `json:"doubtful"`
	// Leader is the leader's hostname. It is "" if no leader is known or the members disagree.
	Leader string `json:"leader"`
	// Members is sorted by hostname.
	Members []EtcdMember `json:"members"`
	// Outsiders lists the control plane nodes that are not etcd members.
	Outsiders []EtcdOutsider `json:"outsiders"`
	// Differences lists the disagreements between the member lists of the nodes.
	Differences []EtcdDifference `json:"differences"`
	// URLsOnVIP lists the member URLs that contain a VIP.
	URLsOnVIP []EtcdURL       `json:"urlsOnVIP"`
	Alarms    []cluster.Alarm `json:"alarms"`
	// Raft compares two status samples. It is nil if there was only one sample.
	Raft  *EtcdRaft  `json:"raft,omitempty"`
	Views []EtcdView `json:"views"`
	// Without is nil unless the caller sets it to a result of Assessment.Without.
	Without *EtcdLoss `json:"without,omitempty"`

	without func(...string) quorum.VoteResult
}

// The values of EtcdState.Verdict.
const (
	EtcdHealthy  = "healthy"
	EtcdDegraded = "degraded"
	EtcdNoQuorum = "noQuorum"
	EtcdUnknown  = "unknown"
)

// EtcdNote is an informational message about etcd.
type EtcdNote struct {
	// About is a machine-readable topic. Later releases may add topics.
	About   string `json:"about" jsonschema:"enum=evenVoters,enum=etcdVersions,enum=talosVersions,enum=fragmentation,enum=databaseSize,enum=behind,enum=leaderOwnsVIP,enum=elsewhere,enum=silentNodes,enum=alarmsNotListed,enum=readVia,enum=notAsked,enum=unstableLeader,enum=electionsNotChecked"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Quiet is true if the text output omits the note, because it shows the same information elsewhere.
	Quiet bool `json:"-"`
}

// EtcdView holds the member IDs that one node lists.
type EtcdView struct {
	Node    string   `json:"node"`
	Members []string `json:"members"`
	Error   string   `json:"error,omitempty"`
}

// EtcdMember is an etcd member together with its node.
type EtcdMember struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
	// Node is the name of the member's node, or "" if no node in the snapshot matches.
	Node string `json:"node,omitempty"`
	// Via is the endpoint through which the node was queried, and ViaReason is why it was not queried
	// directly.
	Via       string `json:"via,omitempty"`
	ViaReason string `json:"viaReason,omitempty"`
	Learner   bool   `json:"learner"`
	Leader    bool   `json:"leader"`
	// Health combines the member's latest status with the Talos health check of the etcd service.
	Health string `json:"health" jsonschema:"enum=healthy,enum=unhealthy,enum=unknown"`
	// State is the detailed state, which explains Health.
	State   MemberState `json:"state" jsonschema:"enum=healthy,enum=silent,enum=noNode,enum=stopped,enum=leaving,enum=noLeader,enum=slow,enum=behind,enum=faulty,enum=learning,enum=stuck,enum=neverStarted,enum=replaced"`
	Version string      `json:"version,omitempty"`
	// TalosVersion is the Talos version of the member's node.
	TalosVersion string   `json:"talosVersion,omitempty"`
	PeerURLs     []string `json:"peerURLs"`
	ClientURLs   []string `json:"clientURLs"`
	Term         uint64   `json:"term"`
	Index        uint64   `json:"index"`
	// Lag is the number of entries in the member's log that it has not applied yet.
	Lag uint64 `json:"lag"`
	// Behind is the number of entries by which the member's log trails the longest log. The members are not
	// queried at the same instant, so a small value is normal.
	Behind  uint64 `json:"behind"`
	DBSize  int64  `json:"dbSizeBytes"`
	DBInUse int64  `json:"dbInUseBytes"`
	// Fragmentation is the unused fraction of the database file, from 0 to 1.
	Fragmentation float64 `json:"fragmentation"`
	// Error explains why the member is unhealthy, or why its health is unknown.
	Error string `json:"error,omitempty"`
}

// The values of EtcdMember.Health.
const (
	MemberHealthy   = "healthy"
	MemberUnhealthy = "unhealthy"
	MemberUnknown   = "unknown"
)

// MemberState is the state of an etcd member, or of a control plane node that is not a member. The values
// follow the names of the constants, such as "noLeader" for StateNoLeader.
type MemberState string

// These are the possible values of [MemberState].
const (
	StateHealthy      = MemberState(analysis.Healthy)
	StateSilent       = MemberState(analysis.Unknown)      // the member's status is unknown
	StateNoNode       = MemberState(analysis.NoNode)       // no known control plane node runs the member
	StateStopped      = MemberState(analysis.Stopped)      // the etcd service is not running, or is unhealthy
	StateLeaving      = MemberState(analysis.Leaving)      // the node is about to go down
	StateNoLeader     = MemberState(analysis.NoLeader)     // the member has no leader
	StateSlow         = MemberState(analysis.Slow)         // the member responds much more slowly than the others
	StateBehind       = MemberState(analysis.Behind)       // the member lags in applying its log, and rejects requests
	StateFaulty       = MemberState(analysis.Faulty)       // the member reports an error
	StateLearning     = MemberState(analysis.Learning)     // a learner that is catching up
	StateStuck        = MemberState(analysis.Stuck)        // a learner whose log is not advancing
	StateNeverStarted = MemberState(analysis.NeverStarted) // the member was added, but has never started
	StateReplaced     = MemberState(analysis.Replaced)     // the member's node now runs a new member
)

// The states of a node without a listed member.
const (
	StateRemoved    = MemberState(analysis.Removed)    // the member was removed, but its data is still on disk
	StateOwnCluster = MemberState(analysis.OwnCluster) // the node's etcd forms a separate cluster
	StateCopied     = MemberState(analysis.Copied)     // the node's etcd reports the member ID of another node
	StateJoining    = MemberState(analysis.Joining)    // the node is waiting to join
	StateLeft       = MemberState(analysis.Left)       // the node left the cluster deliberately
	StateOutside    = MemberState(analysis.Outside)    // the reason is unknown
)

// EtcdOutsider is a control plane node that is not in the etcd member list.
type EtcdOutsider struct {
	Node string `json:"node"`
	// ID is the member ID that the node's etcd reports, if any.
	ID string `json:"id,omitempty"`
	// Via and ViaReason have the same meaning as in EtcdMember.
	Via       string `json:"via,omitempty"`
	ViaReason string `json:"viaReason,omitempty"`
	// Answers is false if the node is unreachable, in which case it may no longer exist.
	Answers bool `json:"answers"`
	// State explains why the node is not a member.
	State MemberState `json:"state" jsonschema:"enum=removed,enum=ownCluster,enum=copied,enum=joining,enum=left,enum=outside"`
	Error string      `json:"error"`
}

// EtcdDifference is a disagreement between the member lists of the nodes.
type EtcdDifference struct {
	Member string `json:"member"`
	ID     string `json:"id"`
	// What is "listed" if some nodes do not list the member at all. Otherwise it names the attribute that
	// differs, such as "learner" or "peer URL https://192.0.2.1:2380".
	What        string   `json:"what"`
	ListedBy    []string `json:"listedBy"`
	MissingFrom []string `json:"missingFrom"`
}

// String describes the difference in a sentence.
func (d EtcdDifference) String() string {
	return etcd.DescribeMemberListDifference(analysis.Difference(d))
}

// EtcdURL is a peer or client URL of an etcd member.
type EtcdURL struct {
	Member string `json:"member"`
	ID     string `json:"id"`
	URL    string `json:"url"`
}

// EtcdRaft compares two samples of the members' status.
type EtcdRaft struct {
	// Seconds is the time between the samples.
	Seconds float64 `json:"seconds"`
	// TermBefore and TermAfter are the highest term in each sample. An increase indicates a leader election.
	TermBefore uint64 `json:"termBefore"`
	TermAfter  uint64 `json:"termAfter"`
	// LeaderBefore and LeaderAfter are member IDs, "" if none is known or the members disagree.
	LeaderBefore string `json:"leaderBefore"`
	LeaderAfter  string `json:"leaderAfter"`
	// EntriesPerSecond is the growth rate of the longest log.
	EntriesPerSecond float64 `json:"entriesPerSecond"`
}

// EtcdLoss is the predicted effect of losing some nodes.
type EtcdLoss struct {
	// Nodes lists the lost nodes by name. A member without a known node is listed by its ID.
	Nodes []string `json:"nodes"`
	// Quorum is Pass if etcd would keep quorum, Fail if it would not, and otherwise Unknown.
	Quorum Status `json:"quorum" jsonschema:"enum=pass,enum=fail,enum=unknown"`
	// Healthy is the number of remaining voters that are known to be healthy, and Silent the number whose
	// state is unknown. Needed is the number of votes that quorum requires.
	Healthy int `json:"healthy"`
	Silent  int `json:"silent"`
	Needed  int `json:"needed"`
	// Tolerance is the number of additional healthy voters that could fail.
	Tolerance int `json:"tolerance"`
	// Already is true if etcd has no quorum even with the nodes.
	Already bool `json:"already,omitempty"`
	// Leader is true if the lost nodes include the etcd leader.
	Leader bool `json:"leader"`
	// VIPs lists the VIPs that would lose their owner.
	VIPs []LostVIP `json:"vips"`
}

// LostVIP is a VIP that would lose its owner.
type LostVIP struct {
	VIP   string `json:"vip"`
	Owner string `json:"owner"`
	// Predicted is the downtime if the owner crashed. It is nil unless etcd is known to keep quorum, which
	// the election of a new owner requires.
	Predicted *Prediction `json:"predicted,omitempty"`
	// Doubt explains why the VIP may not serve clients after the failover. It is "" if no problem is
	// expected.
	Doubt string `json:"doubt,omitempty"`
}

// Label returns the member's display name: its hostname, or its ID if it never started.
func (m EtcdMember) Label() string { return cmp.Or(m.Hostname, m.ID) }
