package agent

import (
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// vip is the observed state of a VIP.
type vip struct {
	host
	keeper failover.Keeper
	queue  []cluster.Candidate
	seenAt time.Duration // when the election last had a candidate
	// wonAt is when the current owner won the election, and previous is the owner before it. revisionAtWin is
	// the highest key revision at that time. A node with a newer key has rejoined the election since.
	wonAt    time.Duration
	last     cluster.Candidate
	newest   int64
	joinedAt time.Duration // when the previous owner rejoined the election, or 0 if it has not
	reason   string        // why the VIP is not being moved although it is down
	revoked  string        // the last lease that this agent revoked
	moving   *move
}

// move is a VIP move in progress.
type move struct {
	failover.Step
	since, began time.Duration // when the VIP became unresponsive, and when the lease was revoked
	answered     time.Duration // when the VIP responded again, or 0 if it has not yet
}

// owner returns the hostname of the first candidate in the election, or "" if the election is unknown.
func (v *vip) owner() string {
	if len(v.queue) == 0 {
		return ""
	}
	return v.queue[0].Hostname
}

// isOwnedBy reports whether the named node is the first candidate in the election.
func (v *vip) isOn(name string) bool { return name != "" && v.owner() == name }

// countInterfaces returns the number of interfaces on which a node campaigns. A deviceSelector can match
// several interfaces.
func (v *vip) links(name string) (count int) {
	for _, c := range v.queue {
		if c.Hostname == name {
			count++
		}
	}
	return count
}

// updateQueue records the current election queue and detects a change of owner.
func (v *vip) follow(queue []cluster.Candidate, now time.Duration) {
	v.seenAt = now
	if v.owner() != queue[0].Hostname { // a move between the owner's own interfaces is not a change of owner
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

// rejoinedKey returns the key with which a standby node has joined the election since the current owner won,
// or nil if there is none. A node rejoins only after it has removed the address.
func (v *vip) joined(name string) *cluster.Candidate {
	for i, c := range v.queue {
		if c.Hostname == name && !v.isOn(name) && c.CreateRevision > v.newest {
			return &v.queue[i]
		}
	}
	return nil
}

// inferStatus derives a node's status from the election. A node that has rejoined does not have the VIP. The
// status of any other node is unknown.
func (v *vip) saysOf(name string, now time.Duration) (r failover.Report) {
	if key := v.joined(name); key != nil {
		r.At = now
		if hasBooted := analysis.IsFromEarlierEtcd(v.last.Lease, key.Lease, time.Now()); !hasBooted {
			r.Uptime = now
		}
	}
	return r
}

// beginMove records the start of a move. It does nothing if a move is already in progress or the revoked
// lease was not the owner's.
func (v *vip) leave(step failover.Step, now time.Duration) {
	if v.moving != nil || step.Lease != v.queue[0].Lease {
		return
	}
	v.moving = &move{Step: step, since: now, began: now}
	if v.isSilent() {
		v.moving.since = v.since
	}
}

// reportMove reports a move once the VIP responds on its new owner.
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
	case v.isOn(m.Host) && v.answered-m.began > longTrouble: // the node won again with its next lease, as it does after a reboot
		v.moving = nil
	case !v.isOn(m.Host):
		v.moving = nil
		a.Moved(agentlog.Move{
			At: time.Now(), VIP: v.at.Addr(), From: m.Host, To: v.queue[0].Hostname, Gone: m.answered - m.since, Reason: m.Reason,
		})
	}
}
