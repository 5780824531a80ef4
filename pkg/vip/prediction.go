package vip

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Prediction is how long the VIP is expected to be gone, without the time that clients take to learn of the move.
type Prediction struct {
	Lower, Upper time.Duration
	// Basis says what it was calculated from: lower case, no full stop.
	Basis string
}

// Leadership says whether the VIP's owner is also the etcd leader. The zero value means that it is unknown.
type Leadership int

// The kinds of leadership.
const (
	LeadershipUnknown Leadership = iota
	OwnerFollows                 // another member is the etcd leader
	OwnerLeads                   // the owner is the etcd leader
)

// String returns unknown, follower or leader.
func (l Leadership) String() string {
	switch l {
	case OwnerFollows:
		return "follower"
	case OwnerLeads:
		return "leader"
	default:
		return "unknown"
	}
}

// Timing has the settings that determine how long a failover takes. A value of 0 means Talos's own: DefaultLease,
// Heartbeat and ElectionTimeout.
type Timing struct {
	// Lease is the time to live of the owner's lease.
	Lease time.Duration
	// Heartbeat and Election are etcd's --heartbeat-interval and --election-timeout.
	Heartbeat, Election time.Duration
	// Untold means that neighbours are not told when the VIP moves: Talos announces only IPv4 addresses.
	Untold bool
	// Agents means that a vipctl agent on every control-plane node is able to move the VIPs. If the owner crashes, the agent
	// beside etcd's leader revokes its lease.
	Agents bool
}

// untilNoticed takes into account how long neighbours need to find the new owner by themselves. That time runs in
// parallel with the outage.
func (t Timing) untilNoticed(p Prediction) Prediction {
	if t.Untold && p.Upper < NeighbourMemory {
		p.Upper = NeighbourMemory
		p.Basis += "; Talos does not notify neighbors when an IPv6 VIP moves"
	}
	return p
}

// effective are the settings that apply: etcd grants no lease shorter than one and a half election timeouts, in whole
// seconds (MinLeaseTTL in server/etcdserver/server.go).
func (t Timing) effective() Timing {
	t.Lease, t.Heartbeat, t.Election = cmp.Or(t.Lease, DefaultLease), cmp.Or(t.Heartbeat, Heartbeat), cmp.Or(t.Election, ElectionTimeout)
	shortest := (t.Election*3/2 + time.Second - 1).Truncate(time.Second)
	t.Lease = max(t.Lease, shortest)
	return t
}

// Handover is for an owner that resigns: on a graceful reboot or shutdown, or when its kubelet restarts. etcd tells the
// next candidate at once, whatever the lease. Measured with Talos's own operator: 10 to 16 ms.
func (t Timing) Handover() Prediction {
	return t.untilNoticed(Prediction{
		Upper: time.Second,
		Basis: fmt.Sprintf("the VIP owner releases the VIP without waiting for its %s etcd lease to expire", text.Seconds(t.effective().Lease)),
	})
}

// Crash is for an owner that disappears without resigning: a power cut, or its network is cut.
//
// If another member leads etcd, the lease expires. It was last renewed at most a third of its time plus KeepAliveLook
// ago, and the leader notices the end within LeaseScan.
//
// If the owner led etcd, a new leader must be elected first. It restarts every lease and adds an election timeout
// (Promote in server/lease/lessor.go). A follower waits for one to two election timeouts after the last heartbeat,
// counted in ticks of a heartbeat, which is up to two heartbeats less when counted from the crash. If two voters are
// left, their votes can split, and they wait once more. Measured with a lease of 60 s: 62.1 to 62.5 s; with one of 5 s:
// 7.3 and 7.9 s.
//
// Not included: further changes of the leader, each of which restarts the wait, and candidates in the queue that are
// gone themselves.
func (t Timing) Crash(owner Leadership) Prediction {
	if t.Agents {
		return t.untilNoticed(t.revoked(owner))
	}
	lease := t.effective().Lease
	follower := Prediction{
		Lower: max(0, lease-lease/KeepAlivesPerLease-KeepAliveLook),
		Upper: lease + LeaseScan,
		Basis: fmt.Sprintf("failover waits for the VIP owner's etcd lease to expire (TTL %s, renewed every %s)", text.Seconds(lease), text.Seconds(lease/KeepAlivesPerLease)),
	}
	return t.untilNoticed(either(owner, follower, t.rearmed(),
		fmt.Sprintf("failover waits for the %s etcd lease to expire, and takes longer if the VIP owner is also the etcd leader", text.Seconds(lease))))
}

// CrashNow is for an owner that disappears at the moment when etcd was asked how much of its lease is left: remaining,
// in whole seconds and rounded down (LeaseTimeToLive in server/etcdserver/v3_server.go), so up to TTLGrain more is left.
// ghosts is what is left of the leases of keys ahead of the next live candidate with which no node campaigns: that
// candidate gets the VIP when all of them are gone (waitDeletes in client/v3/concurrency/key.go). They run in parallel,
// so the longest counts.
//
// If another member leads etcd, the rest of the lease expires, and the leader notices within LeaseScan. If the owner
// leads etcd, the rest does not matter: every lease restarts, as in Crash.
//
// If the crash comes later than the question, the prediction is too long by the time between them or, if the lease was
// renewed meanwhile, too short by up to a third of the lease. If something still renews the lease of a ghost, the VIP is
// gone until that stops.
func (t Timing) CrashNow(remaining time.Duration, ghosts []time.Duration, owner Leadership) Prediction {
	if t.Agents { // these leases do not matter
		return t.Crash(owner)
	}
	lease := t.effective().Lease
	last := max(0, remaining)
	for _, ghost := range ghosts {
		last = max(last, ghost)
	}
	behind := ""
	if len(ghosts) > 0 {
		behind = fmt.Sprintf("; failover also waits for %s in the VIP election to expire (longer if a stale key's etcd lease is still being renewed)",
			text.Count(len(ghosts), "stale key", "stale keys"))
	}
	follower := Prediction{
		Lower: last,
		Upper: last + TTLGrain + LeaseScan,
		Basis: fmt.Sprintf("the VIP owner's etcd lease expires in %s (TTL %s)", text.Seconds(max(0, remaining)), text.Seconds(lease)) + behind,
	}
	leader := t.rearmed()
	leader.Basis += behind
	return t.untilNoticed(either(owner, follower, leader,
		fmt.Sprintf("the VIP owner's etcd lease expires in %s, or restarts at %s if the VIP owner is also the etcd leader", text.Seconds(max(0, remaining)), text.Seconds(lease))+behind))
}

// revoked is for an owner whose lease an agent revokes. If it led etcd, a new leader must be elected first: see Crash.
func (t Timing) revoked(owner Leadership) Prediction {
	t = t.effective()
	const basis = "an agent revokes the VIP owner's etcd lease"
	follower := Prediction{Upper: AgentMoves, Basis: basis}
	leader := Prediction{
		Lower: t.Election - 2*t.Heartbeat,
		Upper: 2*(2*t.Election) + AgentMoves,
		Basis: "the VIP owner is also the etcd leader, and an agent can revoke the etcd lease only after a new leader is elected",
	}
	return either(owner, follower, leader, basis+", which takes longer if the VIP owner is also the etcd leader")
}

// rearmed is for an owner that leads etcd.
func (t Timing) rearmed() Prediction {
	t = t.effective()
	renewed := t.Lease + t.Election
	return Prediction{
		Lower: renewed + t.Election - 2*t.Heartbeat,
		Upper: renewed + 2*(2*t.Election) + LeaseScan,
		Basis: fmt.Sprintf("the VIP owner is also the etcd leader, and a new leader resets the %s etcd lease", text.Seconds(t.Lease)),
	}
}

// either chooses between the predictions for an owner that follows in etcd and one that leads. If that is unknown, it
// spans both.
func either(owner Leadership, follower, leader Prediction, unknown string) Prediction {
	switch owner {
	case OwnerFollows:
		return follower
	case OwnerLeads:
		return leader
	default:
		return Prediction{
			Lower: min(follower.Lower, leader.Lower),
			Upper: max(follower.Upper, leader.Upper),
			Basis: unknown,
		}
	}
}

// Force is for a forced reboot. It skips the steps in which the owner resigns, but the owner may still get to it, so the
// VIP is gone for anything from no time to that of a crash, counted from the end of etcd. Until then, for up to
// ForceStop, etcd keeps renewing the lease. Measured with a lease of 5 s: 0.01 and 10.9 s.
func (t Timing) Force() Prediction {
	then := fmt.Sprintf("the %s etcd lease expires", text.Seconds(t.effective().Lease))
	if t.Agents {
		then = "an agent revokes the etcd lease"
	}
	return Prediction{
		Upper: ForceStop + t.Crash(LeadershipUnknown).Upper,
		Basis: fmt.Sprintf("a forced reboot may not release the VIP. In that case, etcd takes up to %[2]s to stop, and then %[1]s", then, text.Seconds(ForceStop)),
	}
}
