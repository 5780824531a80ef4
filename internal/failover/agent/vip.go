package agent

import (
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// vip is a VIP, and what is known of it.
type vip struct {
	host
	keeper failover.Keeper
	queue  []cluster.Candidate
	seenAt time.Duration // when a node last campaigned for it
	// wonAt is when its owner won the election, last the one before, and newest the newest key at that moment. A node with a newer
	// one has joined since.
	wonAt    time.Duration
	last     cluster.Candidate
	newest   int64
	joinedAt time.Duration // when the last owner joined again, 0 if it has not
	reason   string        // why it is not moved although it does not answer
	revoked  string        // the last lease that this agent revoked
	moving   *move
}

// move is a move that has begun.
type move struct {
	failover.Step
	since, began time.Duration // when the VIP fell silent, and when the lease was revoked
	answered     time.Duration // when it answered again, 0 if it has not yet
}

// owner is the host name of the node that is first in the election, "" if that is unknown.
func (v *vip) owner() string {
	if len(v.queue) == 0 {
		return ""
	}
	return v.queue[0].Hostname
}

// isOn reports whether a node is first in the election.
func (v *vip) isOn(name string) bool { return name != "" && v.owner() == name }

// links is on how many links a node campaigns: several if a deviceSelector matches them.
func (v *vip) links(name string) (count int) {
	for _, c := range v.queue {
		if c.Hostname == name {
			count++
		}
	}
	return count
}

// follow takes in the election.
func (v *vip) follow(queue []cluster.Candidate, now time.Duration) {
	v.seenAt = now
	if v.owner() != queue[0].Hostname { // its other links do not count
		if v.wonAt, v.joinedAt, v.newest = now, 0, 0; len(v.queue) > 0 {
			v.last = v.queue[0]
		}
		for _, c := range queue {
			v.newest = max(v.newest, c.CreateRevision)
		}
	}
	v.queue = queue
	if v.joinedAt == 0 && v.joined(v.last.Hostname) != nil {
		v.joinedAt = now
	}
}

// joined returns the key of a node that has joined the election since the VIP was won, nil if it has not. It does so only once it
// has removed the address.
func (v *vip) joined(name string) *cluster.Candidate {
	for i, c := range v.queue {
		if c.Hostname == name && !v.isOn(name) && c.CreateRevision > v.newest {
			return &v.queue[i]
		}
	}
	return nil
}

// saysOf is what the election says of a node: that it does not have the VIP, if it has joined again.
func (v *vip) saysOf(name string, now time.Duration) (r failover.Report) {
	if key := v.joined(name); key != nil {
		r.At = now
		if hasBooted := analysis.IsFromEarlierEtcd(v.last.Lease, key.Lease, time.Now()); !hasBooted {
			r.Uptime = now
		}
	}
	return r
}

// leave notes that the VIP leaves its owner because of a step, unless that was about another node's lease.
func (v *vip) leave(step failover.Step, now time.Duration) {
	if v.moving != nil || step.Lease != v.queue[0].Lease {
		return
	}
	v.moving = &move{Step: step, since: now, began: now}
	if v.isSilent() {
		v.moving.since = v.since
	}
}

// reportMove reports a move once the VIP answers on its new owner.
func (a *Agent) reportMove(v *vip) {
	m := v.moving
	if m == nil {
		return
	}
	if m.answered == 0 && v.answered > m.began {
		m.answered = v.answered
	}
	switch {
	case m.answered == 0 || len(v.queue) == 0:
	case v.isOn(m.Host) && v.answered-m.began > longTrouble: // it won again with its next lease, as after a boot
		v.moving = nil
	case !v.isOn(m.Host):
		v.moving = nil
		a.Moved(agentlog.Move{
			At: time.Now(), VIP: v.at.Addr(), From: m.Host, To: v.queue[0].Hostname, Gone: m.answered - m.since, Reason: m.Reason,
		})
	}
}
