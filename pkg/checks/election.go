package checks

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Election is the state of a VIP election in etcd.
type Election struct {
	// Revision is the etcd revision of the newest response, from which Candidates is taken. It is 0 if no
	// member responded.
	Revision int64 `json:"revision"`
	// Asked lists the nodes whose etcd was queried.
	Asked []ElectionAsked `json:"asked"`
	// Candidates are in the order in which they would acquire the VIP.
	Candidates []Candidate `json:"candidates"`
	// Predicted is nil if there is no owner or no next candidate, or if etcd would lose quorum without the
	// owner.
	Predicted *CrashPrediction `json:"predicted,omitempty"`
	// Notes lists caveats about the prediction.
	Notes []string `json:"notes,omitempty"`
}

// ElectionAsked is the result of querying one node's etcd for the election. Error is set if the query failed.
type ElectionAsked struct {
	Node     string `json:"node"`
	Revision int64  `json:"revision,omitempty"`
	Error    string `json:"error,omitempty"`
}

// Candidate is a key in a VIP election.
type Candidate struct {
	Position int    `json:"position"` // starts at 1
	Hostname string `json:"hostname"`
	// Node is the name of the node with that hostname. It is "" unless exactly one node matches.
	Node string `json:"node"`
	// Role is "next" for the first live key of a node other than the owner.
	Role string `json:"role" jsonschema:"enum=owner,enum=next,enum=waiting"`
	// Lease is the lease ID in lower-case hexadecimal.
	Lease string `json:"lease"`
	// TTLSeconds is the full TTL of the lease, AgeSeconds the time since its last renewal, and
	// RemainingSeconds the time until it expires. etcd rounds down, so up to a second more may remain. All
	// three are nil if Error is set.
	TTLSeconds       *float64 `json:"ttlSeconds,omitempty"`
	AgeSeconds       *float64 `json:"ageSeconds,omitempty"`
	RemainingSeconds *float64 `json:"remainingSeconds,omitempty"`
	// Ghost is true for a stale key, with which no node campaigns. When a stale key reaches the head of the
	// queue, the VIP has no owner until the key's lease expires.
	Ghost       bool   `json:"ghost"`
	GhostReason string `json:"ghostReason,omitempty"`
	Error       string `json:"error,omitempty"`

	// Stale has the same value as Ghost.
	//
	// Deprecated: use Ghost.
	Stale bool `json:"-"`
	// StaleReason has the same value as GhostReason.
	//
	// Deprecated: use GhostReason.
	StaleReason string `json:"-"`
}

// The values of Candidate.Role.
const (
	roleOwner   = "owner"
	roleNext    = "next"
	roleWaiting = "waiting"
)

// CrashPrediction is the predicted downtime if the owner had crashed at the time of the query.
type CrashPrediction struct {
	// Follower applies if the owner is an etcd follower, and Leader if the owner is the etcd leader.
	Follower Prediction `json:"follower"`
	Leader   Prediction `json:"leader"`
	// OwnerIsEtcdLeader selects the prediction that applies now. It is nil if the owner's role is unknown.
	OwnerIsEtcdLeader *bool `json:"ownerIsEtcdLeader,omitempty"`
	// Now is the prediction that applies, or the span of both if the owner's role is unknown.
	Now Prediction `json:"now"`
}

// Prediction is the expected range of VIP downtime.
type Prediction struct {
	LowerSeconds float64 `json:"lowerSeconds"`
	UpperSeconds float64 `json:"upperSeconds"`
	// Basis explains the calculation.
	Basis string `json:"basis"`
}

// NewPrediction converts a vip.Prediction to seconds.
func NewPrediction(p vip.Prediction) Prediction {
	return Prediction{LowerSeconds: p.Lower.Seconds(), UpperSeconds: p.Upper.Seconds(), Basis: p.Basis}
}

// newElection builds the output form of a VIP election.
func newElection(a *Assessment, v *analysis.VIP, views []cluster.ElectionView) *Election {
	e := &Election{Asked: []ElectionAsked{}, Candidates: []Candidate{}}
	for _, view := range views {
		e.Asked = append(e.Asked, ElectionAsked{view.Node, view.Election.Value.Revision, view.Election.Why()})
		e.Revision = max(e.Revision, view.Election.Value.Revision)
	}
	next := v.NextOwnerIndex()
	for i, key := range v.Queue {
		candidate := newCandidate(key)
		candidate.Position, candidate.Role = i+1, roleWaiting
		switch i {
		case 0:
			candidate.Role = roleOwner
		case next:
			candidate.Role = roleNext
		}
		e.Candidates = append(e.Candidates, candidate)
	}
	if len(v.Queue) == 0 {
		return e
	}
	e.predict(a, next, a.TimingOf(v.Addr))
	for _, successor := range vips.PredictSuccession(a.diagnosis, v, v.Queue[0].Node).To {
		if next >= 0 && v.Queue[next].Node == successor.Node && successor.Serves == diagnosis.Fail {
			e.Notes = append(e.Notes, successor.Node+" is next, "+successor.Why)
		}
	}
	return e
}

func newCandidate(key analysis.Key) Candidate {
	isStale := key.StaleReason != ""
	candidate := Candidate{
		Hostname:    key.Hostname,
		Node:        key.Node,
		Lease:       key.Lease,
		Ghost:       isStale,
		GhostReason: key.StaleReason,
		Stale:       isStale,
		StaleReason: key.StaleReason,
	}
	ttl, left := key.TTL.Value, key.Remaining.Value
	if key.TTL.Known() && key.Remaining.Known() {
		candidate.TTLSeconds, candidate.RemainingSeconds, candidate.AgeSeconds = &ttl, &left, new(max(0, ttl-left))
	} else {
		candidate.Error = cmp.Or(key.TTL.Why(), key.Remaining.Why())
	}
	return candidate
}

// predict sets the predicted downtime for a crash of the owner, and adds notes on its caveats or on why there
// is no prediction. next is the queue index of the next owner, or -1 if there is none.
func (e *Election) predict(a *Assessment, next int, timing vip.Timing) {
	owner := e.Candidates[0]
	note := func(format string, args ...any) { e.Notes = append(e.Notes, fmt.Sprintf(format, args...)) }
	switch {
	case next < 0:
		note("%s is the only candidate, so a crash would leave the VIP down until another node joins the election", owner.Hostname)
		return
	case owner.Ghost:
		note("the first election key is stale, so %s will acquire the VIP only after the earlier leases expire", e.Candidates[next].Hostname)
		return
	case a.diagnosis.Etcd.Quorum.SurvivesWithout(owner.Node) == quorum.Lost:
		note("if %s crashes, etcd loses quorum and the VIP stays down until quorum is restored", owner.Hostname)
		return
	}
	for _, c := range []Candidate{owner, e.Candidates[next]} {
		if n := a.Snapshot.Node(c.Node); n != nil && !n.Reachable.Known() {
			note("%s is unreachable, so its lease may already be expiring", c.Hostname)
		}
	}
	ahead := e.Candidates[1:next]
	leads := a.diagnosis.Etcd.Leadership(owner.Node)
	e.Predicted = &CrashPrediction{
		Follower: owner.predictCrash(ahead, timing, vip.OwnerFollows), Leader: owner.predictCrash(ahead, timing, vip.OwnerLeads),
		Now: owner.predictCrash(ahead, timing, leads),
	}
	if leads != vip.LeadershipUnknown {
		e.Predicted.OwnerIsEtcdLeader = new(leads == vip.OwnerLeads)
	}
	if leads != vip.OwnerFollows && len(e.Candidates) > next+1 {
		note("If %s crashes while it is the etcd leader, the order can change, and a node other than %s may acquire the VIP.",
			owner.Hostname, e.Candidates[next].Hostname)
	}
}

// predictCrash predicts the downtime if the owner c crashed now. ahead holds the stale keys and the owner's
// other keys that precede the next candidate. A lease with an unknown remaining TTL is assumed to have its
// full TTL left.
func (c Candidate) predictCrash(ahead []Candidate, timing vip.Timing, leads vip.Leadership) Prediction {
	if c.RemainingSeconds == nil || c.TTLSeconds == nil {
		return NewPrediction(timing.Crash(leads))
	}
	timing.Lease = analysis.SecondsToDuration(*c.TTLSeconds)
	var staleLeases []time.Duration
	for _, s := range ahead {
		left := timing.Lease
		if s.RemainingSeconds != nil {
			left = analysis.SecondsToDuration(*s.RemainingSeconds)
		}
		staleLeases = append(staleLeases, left)
	}
	return NewPrediction(timing.CrashNow(analysis.SecondsToDuration(*c.RemainingSeconds), staleLeases, leads))
}
