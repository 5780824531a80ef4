package checks

import (
	"cmp"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdState is etcd as the nodes show it.
type EtcdState struct {
	// Verdict: degraded means that there is a quorum but something is wrong or unknown; noQuorum that too few voters are
	// healthy, whatever the silent ones are, or that none of those that answer follows a leader; unknown that too few
	// could be asked.
	Verdict string `json:"verdict" jsonschema:"enum=healthy,enum=degraded,enum=noQuorum,enum=unknown"`
	// Reasons are why it is not healthy.
	Reasons []string `json:"reasons"`
	// Notes are things to know or fix that do not affect its health.
	Notes []EtcdNote `json:"notes"`
	// Voters are the voting members, Healthy those known to be healthy.
	Voters  int `json:"voters"`
	Healthy int `json:"healthy"`
	// Quorum is the majority of Voters, Tolerance how many of the healthy voters can be lost now.
	Quorum    int `json:"quorum"`
	Tolerance int `json:"tolerance"`
	// Indispensable are the voters that must not be lost now, Doubtful those for which that is unknown. Both are empty
	// if there is no quorum.
	Indispensable []string `json:"indispensable"`
	Doubtful      []string `json:"doubtful"`
	// Leader is its host name, "" if none is known or the members disagree.
	Leader string `json:"leader"`
	// Members are in the order of their host names.
	Members []EtcdMember `json:"members"`
	// Outsiders are the control-plane nodes without a listed member.
	Outsiders []EtcdOutsider `json:"outsiders"`
	// Differences are what the nodes list differently.
	Differences []EtcdDifference `json:"differences"`
	// URLsOnVIP are the URLs of members that contain a VIP.
	URLsOnVIP []EtcdURL       `json:"urlsOnVIP"`
	Alarms    []cluster.Alarm `json:"alarms"`
	// Raft is what two samples of the members' status show; missing if there was only one.
	Raft  *EtcdRaft  `json:"raft,omitempty"`
	Views []EtcdView `json:"views"`
	// Without is missing if it was not asked for.
	Without *EtcdLoss `json:"without,omitempty"`

	without func(...string) quorum.VoteResult
}

// The verdicts on etcd as a whole.
const (
	EtcdHealthy  = "healthy"
	EtcdDegraded = "degraded"
	EtcdNoQuorum = "noQuorum"
	EtcdUnknown  = "unknown"
)

// EtcdNote is something to know of etcd.
type EtcdNote struct {
	// About is a word for programs; further ones may be added.
	About   string `json:"about" jsonschema:"enum=evenVoters,enum=etcdVersions,enum=talosVersions,enum=fragmentation,enum=databaseSize,enum=behind,enum=leaderOwnsVIP,enum=elsewhere,enum=silentNodes,enum=alarmsNotListed,enum=readVia,enum=notAsked"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Quiet means that people see the same elsewhere.
	Quiet bool `json:"-"`
}

// EtcdView is the list of members as one node has it, as IDs.
type EtcdView struct {
	Node    string   `json:"node"`
	Members []string `json:"members"`
	Error   string   `json:"error,omitempty"`
}

// EtcdMember is one member of etcd, joined with its node.
type EtcdMember struct {
	ID       string `json:"id"`
	Hostname string `json:"hostname"`
	// Node is the name of its node, "" if no node of the snapshot fits.
	Node string `json:"node,omitempty"`
	// Via is the endpoint through which its node was read, and ViaReason why it was not read directly.
	Via       string `json:"via,omitempty"`
	ViaReason string `json:"viaReason,omitempty"`
	Learner   bool   `json:"learner"`
	Leader    bool   `json:"leader"`
	// Health is the latest report of the member, and of Talos's check of its service.
	Health string `json:"health" jsonschema:"enum=healthy,enum=unhealthy,enum=unknown"`
	// State says what keeps it from being healthy.
	State   MemberState `json:"state" jsonschema:"enum=healthy,enum=silent,enum=noNode,enum=stopped,enum=leaving,enum=noLeader,enum=slow,enum=behind,enum=faulty,enum=learning,enum=stuck,enum=neverStarted,enum=replaced"`
	Version string      `json:"version,omitempty"`
	// TalosVersion is that of its node.
	TalosVersion string   `json:"talosVersion,omitempty"`
	PeerURLs     []string `json:"peerURLs"`
	ClientURLs   []string `json:"clientURLs"`
	Term         uint64   `json:"term"`
	Index        uint64   `json:"index"`
	// Lag is how many entries of its own log it has not applied yet.
	Lag uint64 `json:"lag"`
	// Behind is how many entries its log is shorter than the longest one. The members are not asked at the same instant,
	// so a few mean nothing.
	Behind  uint64 `json:"behind"`
	DBSize  int64  `json:"dbSizeBytes"`
	DBInUse int64  `json:"dbInUseBytes"`
	// Fragmentation is the unused share of the database's file, from 0 to 1.
	Fragmentation float64 `json:"fragmentation"`
	// Error says why it is not healthy, or not known to be.
	Error string `json:"error,omitempty"`
}

// The healths of a member.
const (
	MemberHealthy   = "healthy"
	MemberUnhealthy = "unhealthy"
	MemberUnknown   = "unknown"
)

// MemberState is what a member of etcd is, or a control-plane node without one.
type MemberState string

// The states of a member.
const (
	StateHealthy      = MemberState(analysis.Healthy)
	StateSilent       = MemberState(analysis.Unknown)      // its status is not known
	StateNoNode       = MemberState(analysis.NoNode)       // no control-plane node is known to run it
	StateStopped      = MemberState(analysis.Stopped)      // Talos does not have it running, or finds it unhealthy
	StateLeaving      = MemberState(analysis.Leaving)      // its node is about to go down
	StateNoLeader     = MemberState(analysis.NoLeader)     // it follows no leader
	StateSlow         = MemberState(analysis.Slow)         // it answers much later than the others and cannot be relied on
	StateBehind       = MemberState(analysis.Behind)       // it applies its log too late and refuses requests
	StateFaulty       = MemberState(analysis.Faulty)       // it reports an error of its own
	StateLearning     = MemberState(analysis.Learning)     // a learner that is catching up
	StateStuck        = MemberState(analysis.Stuck)        // a learner whose log is not advancing
	StateNeverStarted = MemberState(analysis.NeverStarted) // it was added, but no node runs it
	StateReplaced     = MemberState(analysis.Replaced)     // an old member of a node that has another one now
)

// The states of a node without a listed member.
const (
	StateRemoved    = MemberState(analysis.Removed)    // its member was removed, but its data is still on the disk
	StateOwnCluster = MemberState(analysis.OwnCluster) // its etcd is a cluster of its own
	StateCopied     = MemberState(analysis.Copied)     // its etcd says that it is another node's member
	StateJoining    = MemberState(analysis.Joining)    // it waits to join
	StateLeft       = MemberState(analysis.Left)       // it left on purpose
	StateOutside    = MemberState(analysis.Outside)    // no member is known there
)

// EtcdOutsider is a control-plane node without a listed member.
type EtcdOutsider struct {
	Node string `json:"node"`
	// ID is the member that its etcd says it is.
	ID string `json:"id,omitempty"`
	// Via and ViaReason are as those of a member.
	Via       string `json:"via,omitempty"`
	ViaReason string `json:"viaReason,omitempty"`
	// Answers is false if the node does not respond, so it may be long gone.
	Answers bool `json:"answers"`
	// State says why there is no member.
	State MemberState `json:"state" jsonschema:"enum=removed,enum=ownCluster,enum=copied,enum=joining,enum=left,enum=outside"`
	Error string      `json:"error"`
}

// EtcdDifference is something that the nodes list differently.
type EtcdDifference struct {
	Member string `json:"member"`
	ID     string `json:"id"`
	// What is "listed" if some do not list the member at all, otherwise what differs, such as "learner" or "peer URL
	// https://192.0.2.1:2380".
	What        string   `json:"what"`
	ListedBy    []string `json:"listedBy"`
	MissingFrom []string `json:"missingFrom"`
}

// String says it in a sentence.
func (d EtcdDifference) String() string { return rules.DescribeDifference(analysis.Difference(d)) }

// EtcdURL is a URL of a member.
type EtcdURL struct {
	Member string `json:"member"`
	ID     string `json:"id"`
	URL    string `json:"url"`
}

// EtcdRaft compares two samples of the members' status.
type EtcdRaft struct {
	// Seconds is the time between the samples.
	Seconds float64 `json:"seconds"`
	// TermBefore and TermAfter are the highest term of each sample: if it grows, there was an election.
	TermBefore uint64 `json:"termBefore"`
	TermAfter  uint64 `json:"termAfter"`
	// LeaderBefore and LeaderAfter are member IDs, "" if none is known or the members disagree.
	LeaderBefore string `json:"leaderBefore"`
	LeaderAfter  string `json:"leaderAfter"`
	// EntriesPerSecond is how fast the longest log grew.
	EntriesPerSecond float64 `json:"entriesPerSecond"`
}

// EtcdLoss says what would happen if some nodes were gone.
type EtcdLoss struct {
	// Nodes are the names of those nodes; a member without a known node is named by its ID.
	Nodes []string `json:"nodes"`
	// Quorum is pass if there would still be one, fail if not.
	Quorum Status `json:"quorum" jsonschema:"enum=pass,enum=fail,enum=unknown"`
	// Healthy are the voters left that are known to be healthy, Silent those left that
	// could not be asked, and Needed make a quorum.
	Healthy int `json:"healthy"`
	Silent  int `json:"silent"`
	Needed  int `json:"needed"`
	// Tolerance is how many of the healthy voters could be lost after that.
	Tolerance int `json:"tolerance"`
	// Already means that there is no quorum now, with or without them.
	Already bool `json:"already,omitempty"`
	// Leader says that the leader would be gone too.
	Leader bool `json:"leader"`
	// VIPs are those whose owner would be gone.
	VIPs []LostVIP `json:"vips"`
}

// LostVIP is a VIP whose owner would be gone.
type LostVIP struct {
	VIP   string `json:"vip"`
	Owner string `json:"owner"`
	// Predicted is how long the VIP would be gone if the owner crashed, missing if there would be no quorum to elect
	// another one or that is unknown.
	Predicted *Prediction `json:"predicted,omitempty"`
	// Doubt is why clients may not be served after that, "" if there is no reason for doubt.
	Doubt string `json:"doubt,omitempty"`
}

// Label is what to call the member: its host name, or its ID if it never started.
func (m EtcdMember) Label() string { return cmp.Or(m.Hostname, m.ID) }
