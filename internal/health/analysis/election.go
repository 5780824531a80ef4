package analysis

import (
	"slices"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Key is a key in the election of a VIP.
type Key struct {
	cluster.Candidate
	// Node is the node with that host name, "" if there is none or more than one.
	Node string
	// StaleReason says why no node campaigns with the key, "" if one does. When its turn comes, the VIP has no owner until its lease has
	// expired.
	StaleReason string
}

// Next is the place in the queue of the key that is next: the first behind the owner's that is not a ghost, and is another
// node's; -1 if there is none.
func (v *VIP) Next() int {
	return slices.IndexFunc(v.Queue, func(k Key) bool { // the owner can have a key for each of its links
		return k.StaleReason == "" && k.Hostname != v.Queue[0].Hostname
	})
}

// IsBlockedByStaleKey reports whether a ghost key is ahead of the next owner's.
func (v *VIP) IsBlockedByStaleKey() bool {
	next := v.Next()
	return next < 0 || slices.ContainsFunc(v.Queue[:next], func(k Key) bool { return k.StaleReason != "" })
}

// NewKey joins the first key of a queue with its node.
func NewKey(s *cluster.Snapshot, v *cluster.VIP, queue []cluster.Candidate) Key {
	key := Key{Candidate: queue[0]}
	witness := identify(s, v, vip.Witness{}, key.Hostname, hostname)
	key.Node = witness.Owner
	n, holds := s.Node(key.Node), false
	if n != nil {
		_, holds = n.Holds(v.Addr)
	}
	// A lease is renewed each third of its time (clientv3 of etcd v3.6.12, lease.go);
	// two seconds are for what is rounded and late.
	isAbandoned := key.TTL.Known() && key.Remaining.Known() && key.Remaining.Value < key.TTL.Value*2/3-2
	switch {
	case key.Lease == "0":
		key.StaleReason = "the key has no lease"
	case witness.Stranger != "" && len(witness.Perhaps) == 0:
		key.StaleReason = key.Hostname + " is not a control plane node"
	case n == nil:
	case !holds && isReplaced(n, queue, s.TakenAt):
		key.StaleReason = n.Name + " has rejoined the election with a newer key"
	case HasNoCampaigns(n) && isAbandoned:
		key.StaleReason = n.Name + " has left the election and is not renewing the lease"
	}
	return key
}

// FindLeftoverKey finds a key in the queue from before its node's etcd was restarted, nil if there is none. Until its lease expires,
// it keeps the VIP from going on to the next node. A node can have several live keys: one for each link with the VIP.
func FindLeftoverKey(queue []cluster.Candidate, at time.Time) *cluster.Candidate {
	for i, older := range queue {
		for _, newer := range queue[i+1:] {
			if older.Hostname == newer.Hostname && IsFromEarlierEtcd(older.Lease, newer.Lease, at) {
				return &queue[i]
			}
		}
	}
	return nil
}

// IsFromEarlierEtcd reports whether a lease was granted by a process of etcd that the same member ran before the one that
// granted the newer lease. Up to 10,000 requests a second look like 4 % of the process's age: see EtcdUptimeFromLease. A process never
// counts backwards, so if the newer lease seems older, its node has booted with its clock behind.
func IsFromEarlierEtcd(older, newer string, at time.Time) bool {
	age := EtcdUptimeFromLease(older, at)
	later := age - EtcdUptimeFromLease(newer, at)
	isSameMember := leaseID(older)>>48 == leaseID(newer)>>48 // two nodes can have the same host name
	return isSameMember && (age > 0 && later > max(time.Second, age/25) || later < -time.Second)
}

// IsGrantedBy reports whether the member with that ID granted a lease, whose ID begins with the last 15 bits of the member's
// (pkg/idutil and server/etcdserver/v3_server.go, etcd v3.6.12).
func IsGrantedBy(member uint64, lease string) bool { return leaseID(lease)>>48 == member&(1<<15-1) }

// EtcdUptimeFromLease is how long the process of etcd that granted a lease had been running, negative if its clock is ahead. The ID has
// its start in milliseconds, in 40 bits before the last 8 (pkg/idutil, etcd v3.6.12); from there on it counts its requests, 256 of
// which look like a millisecond.
func EtcdUptimeFromLease(lease string, at time.Time) time.Duration {
	const others = 64 - 40
	since := at.UnixMilli() - int64(leaseID(lease)>>8) //nolint:gosec // 56 bits
	return time.Duration(since<<others>>others) * time.Millisecond
}

func leaseID(lease string) uint64 {
	id, _ := strconv.ParseUint(lease, 16, 64)
	return id
}

// isReplaced reports whether a node campaigns with newer keys instead of the first one in the queue: its etcd was restarted
// since, or it has as many newer keys as links on which it campaigns.
func isReplaced(n *cluster.Node, queue []cluster.Candidate, at time.Time) bool {
	newer := 0
	for _, later := range queue[1:] {
		if later.Hostname == queue[0].Hostname {
			newer++
		}
	}
	hasKeyForEachLink := newer > 0 && n.Campaigns.Known() && newer >= len(n.Campaigns.Value)
	return hasKeyForEachLink || FindLeftoverKey(queue, at) == &queue[0]
}
