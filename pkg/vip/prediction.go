package vip

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Prediction is the expected range of VIP downtime. It excludes the time that clients take to detect the
// move.
type Prediction struct {
	Lower, Upper time.Duration
	// Basis explains the calculation, in lower case and without a final period.
	Basis string
}

// Leadership is the etcd role of the VIP owner. The zero value means that the role is unknown.
type Leadership int

// The etcd roles of a VIP owner.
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

// Timing holds the settings that determine the failover time. A zero duration selects the Talos default:
// DefaultLease, Heartbeat or ElectionTimeout.
type Timing struct {
	// Lease is the TTL of the owner's lease.
	Lease time.Duration
	// Heartbeat and Election are etcd's --heartbeat-interval and --election-timeout.
	Heartbeat, Election time.Duration
	// Untold is true if a move of the VIP is not announced to its neighbors. Talos announces only IPv4
	// addresses.
	Untold bool
	// Agents is true if every control plane node runs a vipctl agent that can move the VIPs. If the owner
	// crashes, the agent on the etcd leader's node revokes the owner's lease.
	Agents bool
}

// withNeighborDelay extends a prediction to the time that neighbors need to discover an unannounced move.
// That time runs concurrently with the outage.
func (t Timing) withNeighborDelay(p Prediction) Prediction {
	if t.Untold && p.Upper < NeighbourMemory {
		p.Upper = NeighbourMemory
		p.Basis += "; Talos does not notify neighbors when an IPv6 VIP moves"
	}
	return p
}

// withDefaultsAndMinLease returns the settings with defaults applied. It raises the lease to etcd's minimum
// of 1.5 election timeouts, rounded up to whole seconds (MinLeaseTTL in server/etcdserver/server.go).
func (t Timing) withDefaultsAndMinLease() Timing {
	t.Lease, t.Heartbeat, t.Election = cmp.Or(t.Lease, DefaultLease), cmp.Or(t.Heartbeat, Heartbeat), cmp.Or(t.Election, ElectionTimeout)
	shortest := (t.Election*3/2 + time.Second - 1).Truncate(time.Second)
	t.Lease = max(t.Lease, shortest)
	return t
}

// Handover predicts the downtime if the owner resigns, as in a graceful reboot, a shutdown or a kubelet
// restart. etcd notifies the next candidate immediately, regardless of the lease. Measured with Talos's own
// operator: 10-16ms.
func (t Timing) Handover() Prediction {
	return t.withNeighborDelay(Prediction{
		Upper: time.Second,
		Basis: fmt.Sprintf("the VIP owner releases the VIP without waiting for its %s etcd lease to expire", text.Seconds(t.withDefaultsAndMinLease().Lease)),
	})
}

// Crash predicts the downtime if the owner fails without resigning, as in a power or network failure.
//
// If another member is the etcd leader, failover waits for the lease to expire. The last renewal was at most
// a third of the TTL plus KeepAliveLook ago, and the leader detects the expiry within LeaseScan.
//
// If the owner was the etcd leader, a new leader must be elected first. The new leader resets every lease and
// adds an election timeout (Promote in server/lease/lessor.go). A follower waits one to two election timeouts
// after the last heartbeat. It counts in heartbeat ticks, so the wait after the crash can be up to two
// heartbeats shorter. If two voters remain, a split vote can repeat the wait. Measured: 62.1-62.5s with a 60s
// lease, and 7.3s and 7.9s with a 5s lease.
//
// The prediction excludes further leader changes, each of which restarts the wait, and candidates that are
// down themselves.
func (t Timing) Crash(owner Leadership) Prediction {
	if t.Agents {
		return t.withNeighborDelay(t.predictCrashWithAgents(owner))
	}
	lease := t.withDefaultsAndMinLease().Lease
	follower := Prediction{
		Lower: max(0, lease-lease/KeepAlivesPerLease-KeepAliveLook),
		Upper: lease + LeaseScan,
		Basis: fmt.Sprintf("failover waits for the VIP owner's etcd lease to expire (TTL %s, renewed every %s)",
			text.Seconds(lease), text.Seconds(lease/KeepAlivesPerLease)),
	}
	return t.withNeighborDelay(selectPrediction(owner, follower, t.predictLeaderCrash(),
		fmt.Sprintf("failover waits for the %s etcd lease to expire, and takes longer if the VIP owner is also the etcd leader", text.Seconds(lease))))
}

// CrashNow predicts the downtime if the owner crashes at the time of a lease query. remaining is the TTL that
// etcd reported. etcd rounds down to seconds (LeaseTimeToLive in server/etcdserver/v3_server.go), so up to
// TTLGrain more may be left. staleLeases holds the remaining TTLs of the stale keys ahead of the next live
// candidate, which wins once all those keys are deleted (waitDeletes in client/v3/concurrency/key.go). The
// leases expire concurrently, so the longest counts.
//
// If another member is the etcd leader, the leader detects the expiry within LeaseScan. If the owner is the
// leader, the remaining TTLs do not matter, because every lease is reset as in Crash.
//
// If the crash comes after the query, the prediction is too long by that delay, or too short by up to a third
// of the TTL if the lease was renewed in between. If the lease of a stale key is still being renewed, the VIP
// stays down until the renewals stop.
func (t Timing) CrashNow(remaining time.Duration, staleLeases []time.Duration, owner Leadership) Prediction {
	if t.Agents { // agents revoke the leases
		return t.Crash(owner)
	}
	lease := t.withDefaultsAndMinLease().Lease
	last := max(0, remaining)
	for _, ttl := range staleLeases {
		last = max(last, ttl)
	}
	behind := ""
	if len(staleLeases) > 0 {
		behind = fmt.Sprintf("; failover also waits for %s in the VIP election to expire (longer if a stale key's etcd lease is still being renewed)",
			text.Count(len(staleLeases), "stale key", "stale keys"))
	}
	follower := Prediction{
		Lower: last,
		Upper: last + TTLGrain + LeaseScan,
		Basis: fmt.Sprintf("the VIP owner's etcd lease expires in %s (TTL %s)", text.Seconds(max(0, remaining)), text.Seconds(lease)) + behind,
	}
	leader := t.predictLeaderCrash()
	leader.Basis += behind
	return t.withNeighborDelay(selectPrediction(owner, follower, leader,
		fmt.Sprintf("the VIP owner's etcd lease expires in %s, or restarts at %s if the VIP owner is also the etcd leader",
			text.Seconds(max(0, remaining)), text.Seconds(lease))+behind))
}

// predictCrashWithAgents predicts the downtime if an agent revokes the owner's lease. If the owner was the etcd
// leader, a new leader must be elected first (see Crash).
func (t Timing) predictCrashWithAgents(owner Leadership) Prediction {
	t = t.withDefaultsAndMinLease()
	const basis = "an agent revokes the VIP owner's etcd lease"
	follower := Prediction{Upper: AgentMoves, Basis: basis}
	leader := Prediction{
		Lower: t.Election - 2*t.Heartbeat,
		Upper: 2*(2*t.Election) + AgentMoves,
		Basis: "the VIP owner is also the etcd leader, and an agent can revoke the etcd lease only after a new leader is elected",
	}
	return selectPrediction(owner, follower, leader, basis+", which takes longer if the VIP owner is also the etcd leader")
}

// predictLeaderCrash predicts the downtime if the crashed owner was the etcd leader.
func (t Timing) predictLeaderCrash() Prediction {
	t = t.withDefaultsAndMinLease()
	renewed := t.Lease + t.Election
	return Prediction{
		Lower: renewed + t.Election - 2*t.Heartbeat,
		Upper: renewed + 2*(2*t.Election) + LeaseScan,
		Basis: fmt.Sprintf("the VIP owner is also the etcd leader, and a new leader resets the %s etcd lease", text.Seconds(t.Lease)),
	}
}

// selectPrediction returns the prediction for the owner's etcd role. If the role is unknown, the result spans
// both predictions.
func selectPrediction(owner Leadership, follower, leader Prediction, unknown string) Prediction {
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

// Force predicts the downtime of a forced reboot. A forced reboot skips the steps in which the owner resigns,
// although the owner may still resign in time. The downtime therefore ranges from zero to that of a crash,
// counted from the time at which etcd stops. Until then, for up to ForceStop, the lease is still renewed.
// Measured with a 5s lease: 0.01s and 10.9s.
func (t Timing) Force() Prediction {
	then := fmt.Sprintf("the %s etcd lease expires", text.Seconds(t.withDefaultsAndMinLease().Lease))
	if t.Agents {
		then = "an agent revokes the etcd lease"
	}
	return Prediction{
		Upper: ForceStop + t.Crash(LeadershipUnknown).Upper,
		Basis: fmt.Sprintf("a forced reboot may not release the VIP. In that case, etcd takes up to %[2]s to stop, and then %[1]s",
			then, text.Seconds(ForceStop)),
	}
}
