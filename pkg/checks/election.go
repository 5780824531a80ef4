package checks

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Election is the election of a VIP, as etcd has it.
type Election struct {
	// Revision is etcd's in the newest answer, from which the candidates are. It is 0 if there was no answer.
	Revision int64 `json:"revision"`
	// Asked are the nodes whose etcd was asked.
	Asked []ElectionAsked `json:"asked"`
	// Candidates are in the order in which they get the VIP.
	Candidates []Candidate `json:"candidates"`
	// Predicted is missing if there is no owner, if no candidate is next, or if etcd would have no quorum without the
	// owner.
	Predicted *CrashPrediction `json:"predicted,omitempty"`
	// Notes say what could make the prediction wrong.
	Notes []string `json:"notes,omitempty"`
}

// ElectionAsked is a node whose etcd was asked. If there is an error, it gave no answer.
type ElectionAsked struct {
	Node     string `json:"node"`
	Revision int64  `json:"revision,omitempty"`
	Error    string `json:"error,omitempty"`
}

// Candidate is a key in the queue.
type Candidate struct {
	Position int    `json:"position"` // from 1 on
	Hostname string `json:"hostname"`
	// Node is the node with that host name, "" if there is none or more than one.
	Node string `json:"node"`
	// Role is next for the first key behind the owner's that is not a ghost and is another node's.
	Role string `json:"role" jsonschema:"enum=owner,enum=next,enum=waiting"`
	// Lease is in lower-case hexadecimal.
	Lease string `json:"lease"`
	// TTLSeconds is the entire time of the lease, AgeSeconds how long ago it was last renewed, and RemainingSeconds what
	// is left. etcd counts in whole seconds, so up to a second more is left. They are missing if there is an Error.
	TTLSeconds       *float64 `json:"ttlSeconds,omitempty"`
	AgeSeconds       *float64 `json:"ageSeconds,omitempty"`
	RemainingSeconds *float64 `json:"remainingSeconds,omitempty"`
	// Ghost means that no node campaigns with this key. When its turn comes, the VIP has no owner until the lease has
	// expired.
	Ghost       bool   `json:"ghost"`
	GhostReason string `json:"ghostReason,omitempty"`
	Error       string `json:"error,omitempty"`

	// Stale is Ghost.
	//
	// Deprecated: see Ghost.
	Stale bool `json:"-"`
	// StaleReason is GhostReason.
	//
	// Deprecated: see GhostReason.
	StaleReason string `json:"-"`
}

// The roles in a queue.
const (
	roleOwner   = "owner"
	roleNext    = "next"
	roleWaiting = "waiting"
)

// CrashPrediction is for how long the VIP would be gone if its owner crashed at the
// moment of the answer.
type CrashPrediction struct {
	// Follower is for an owner that follows in etcd, Leader for one that leads.
	Follower Prediction `json:"follower"`
	Leader   Prediction `json:"leader"`
	// OwnerIsEtcdLeader says which of them applies now; missing if unknown.
	OwnerIsEtcdLeader *bool `json:"ownerIsEtcdLeader,omitempty"`
	// Now is the one that applies, or the range of both if that is unknown.
	Now Prediction `json:"now"`
}

// Prediction is how long the VIP should be gone.
type Prediction struct {
	LowerSeconds float64 `json:"lowerSeconds"`
	UpperSeconds float64 `json:"upperSeconds"`
	// Basis says what it was calculated from.
	Basis string `json:"basis"`
}

// NewPrediction is the same in seconds.
func NewPrediction(p vip.Prediction) Prediction {
	return Prediction{LowerSeconds: p.Lower.Seconds(), UpperSeconds: p.Upper.Seconds(), Basis: p.Basis}
}

// newElection writes a VIP's queue in etcd as its document has it.
func newElection(a *Assessment, v *analysis.VIP, asked []cluster.ElectionView) *Election {
	e := &Election{Asked: []ElectionAsked{}, Candidates: []Candidate{}}
	for _, view := range asked {
		e.Asked = append(e.Asked, ElectionAsked{view.Node, view.Election.Value.Revision, view.Election.Why()})
		e.Revision = max(e.Revision, view.Election.Value.Revision)
	}
	next := v.Next()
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
	for _, successor := range a.diagnosis.MoveOf(v, v.Queue[0].Node).To {
		if next >= 0 && v.Queue[next].Node == successor.Node && successor.Serves == rules.Fail {
			e.Notes = append(e.Notes, successor.Node+" is next, "+successor.Why)
		}
	}
	return e
}

func newCandidate(key analysis.Key) Candidate {
	candidate := Candidate{Hostname: key.Hostname, Node: key.Node, Lease: key.Lease, Ghost: key.StaleReason != "", GhostReason: key.StaleReason, Stale: key.StaleReason != "", StaleReason: key.StaleReason}
	ttl, left := key.TTL.Value, key.Remaining.Value
	if key.TTL.Known() && key.Remaining.Known() {
		candidate.TTLSeconds, candidate.RemainingSeconds, candidate.AgeSeconds = &ttl, &left, new(max(0, ttl-left))
	} else {
		candidate.Error = cmp.Or(key.TTL.Why(), key.Remaining.Why())
	}
	return candidate
}

// predict says how long the VIP would be gone if the owner crashed now or why that is unknown, and what could make it
// wrong. next is the place of the next owner in the queue, -1 if there is none.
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
	case a.diagnosis.Etcd.Quorum.Without(owner.Node) == quorum.Lost:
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
		Follower: owner.crash(ahead, timing, vip.OwnerFollows), Leader: owner.crash(ahead, timing, vip.OwnerLeads),
		Now: owner.crash(ahead, timing, leads),
	}
	if leads != vip.LeadershipUnknown {
		e.Predicted.OwnerIsEtcdLeader = new(leads == vip.OwnerLeads)
	}
	if leads != vip.OwnerFollows && len(e.Candidates) > next+1 {
		note("if %s is the etcd leader, a node other than %s may acquire the VIP, because a leader election can reorder the candidates", owner.Hostname, e.Candidates[next].Hostname)
	}
}

// crash predicts a crash of the owner now; ahead are ghost keys and other keys of the owner before the next candidate. If
// etcd did not report what is left of a lease, it may be all of it.
func (c Candidate) crash(ahead []Candidate, timing vip.Timing, leads vip.Leadership) Prediction {
	if c.RemainingSeconds == nil || c.TTLSeconds == nil {
		return NewPrediction(timing.Crash(leads))
	}
	timing.Lease = analysis.Seconds(*c.TTLSeconds)
	var ghosts []time.Duration
	for _, s := range ahead {
		left := timing.Lease
		if s.RemainingSeconds != nil {
			left = analysis.Seconds(*s.RemainingSeconds)
		}
		ghosts = append(ghosts, left)
	}
	return NewPrediction(timing.CrashNow(analysis.Seconds(*c.RemainingSeconds), ghosts, leads))
}
