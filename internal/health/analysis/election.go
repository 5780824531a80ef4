package analysis

import (
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Key is a key in the election of a VIP.
type Key struct {
	cluster.Candidate
	// Node is the name of the node with the key's hostname. It is "" unless exactly one node matches.
	Node string
	// StaleReason explains why no node campaigns with the key. It is "" for a live key. When a stale key
	// reaches the head of the queue, the VIP has no owner until the key's lease expires.
	StaleReason string
}

// NextOwnerIndex returns the queue index of the next owner's key, which is the first live key of a node other than the
// owner. It returns -1 if there is no such key.
func (v *VIP) NextOwnerIndex() int {
	return slices.IndexFunc(v.Queue, func(k Key) bool { // the owner can have one key per interface
		return k.StaleReason == "" && k.Hostname != v.Queue[0].Hostname
	})
}

// IsBlockedByStaleKey reports whether a stale key is ahead of the next owner's key, or there is no next
// owner.
func (v *VIP) IsBlockedByStaleKey() bool {
	next := v.NextOwnerIndex()
	return next < 0 || slices.ContainsFunc(v.Queue[:next], func(k Key) bool { return k.StaleReason != "" })
}

// AnalyzeFirstKey matches the first key of the queue with its node, and determines whether the key is stale.
func AnalyzeFirstKey(s *cluster.Snapshot, v *cluster.VIP, queue []cluster.Candidate) Key {
	key := Key{Candidate: queue[0]}
	observation := identifyHost(s, v, vip.Witness{}, key.Hostname, electionHostname)
	key.Node = observation.Owner
	n, holds := s.Node(key.Node), false
	if n != nil {
		_, holds = n.Holds(v.Addr)
	}
	// The client renews a lease after each third of its TTL (etcd v3.6.12 client/v3/lease.go). Two seconds
	// allow for rounding and delays.
	isAbandoned := key.TTL.Known() && key.Remaining.Known() && key.Remaining.Value < key.TTL.Value*2/3-2
	switch {
	case key.Lease == "0":
		key.StaleReason = "the key has no lease"
	case observation.Stranger != "" && len(observation.Perhaps) == 0:
		key.StaleReason = key.Hostname + " is not a control plane node"
	case n == nil:
	case !holds && hasReplacedFirstKey(n, v.Addr, queue, s.TakenAt):
		key.StaleReason = n.Name + " has rejoined the election with a newer key"
	case HasNoCampaigns(n) && isAbandoned:
		key.StaleReason = n.Name + " has left the election and is not renewing the lease"
	}
	return key
}

// FindLeftoverKey returns a key that was created before its node's etcd restarted, or nil if there is none.
// Such a key blocks failover until its lease expires. A second key alone is not evidence, because a node has
// one live key per interface with the VIP.
func FindLeftoverKey(queue []cluster.Candidate, at time.Time) *cluster.Candidate {
	for i, older := range queue {
		for _, newer := range queue[i+1:] {
			if older.Hostname == newer.Hostname && HasEtcdRestartedBetweenLeases(older.Lease, newer.Lease, at) {
				return &queue[i]
			}
		}
	}
	return nil
}

// HasEtcdRestartedBetweenLeases reports whether the same etcd member granted both leases, and restarted in between. A
// load of 10,000 requests per second shifts the apparent start of a process by 4% of its uptime (see
// EtcdUptimeFromLease). Lease IDs never decrease within a process, so a newer lease that appears older means
// that the node booted with its clock behind.
func HasEtcdRestartedBetweenLeases(older, newer string, at time.Time) bool {
	age := EtcdUptimeFromLease(older, at)
	later := age - EtcdUptimeFromLease(newer, at)
	isSameMember := leaseID(older)>>48 == leaseID(newer)>>48 // two nodes can have the same hostname
	startedLater := age > 0 && later > max(time.Second, age/25)
	return isSameMember && (startedLater || later < -time.Second)
}

// IsLeaseGrantedBy reports whether the given etcd member granted the lease. A lease ID begins with the last 15
// bits of the member ID (etcd v3.6.12 pkg/idutil and server/etcdserver/v3_server.go).
func IsLeaseGrantedBy(member uint64, lease string) bool {
	return leaseID(lease)>>48 == member&(1<<15-1)
}

// EtcdUptimeFromLease estimates the uptime, at the given time, of the etcd process that granted the lease.
// The result is negative if the node's clock is ahead. The 40 bits before the last 8 bits of a lease ID hold
// the start time of the process in milliseconds (etcd v3.6.12 pkg/idutil). Each request increments the ID, so
// 256 requests look like one millisecond.
func EtcdUptimeFromLease(lease string, at time.Time) time.Duration {
	const others = 64 - 40
	since := at.UnixMilli() - int64(leaseID(lease)>>8) // 56 bits
	return time.Duration(since<<others>>others) * time.Millisecond
}

func leaseID(lease string) uint64 {
	id, _ := strconv.ParseUint(lease, 16, 64)
	return id
}

// hasReplacedFirstKey reports whether the node has replaced the first key of the queue with newer keys. That is the
// case if its etcd has restarted since, or if it has a newer key for every interface on which it campaigns for the VIP.
func hasReplacedFirstKey(n *cluster.Node, addr netip.Addr, queue []cluster.Candidate, at time.Time) bool {
	newer := 0
	for _, later := range queue[1:] {
		if later.Hostname == queue[0].Hostname {
			newer++
		}
	}
	hasKeyForEachLink := newer > 0 && n.Campaigns.Known() && newer >= countCampaignsFor(n, addr)
	return hasKeyForEachLink || FindLeftoverKey(queue, at) == &queue[0]
}

// countCampaignsFor returns the highest number of interfaces on which the node can be campaigning for the VIP. Talos does
// not report the VIP of each campaign, so only an interface in the subnet of another VIP is ruled out.
func countCampaignsFor(n *cluster.Node, addr netip.Addr) int {
	links := slices.Clone(n.Campaigns.Value)
	subnet, ownLink := SegmentOf(n, addr)
	if !slices.Contains(links, ownLink) {
		return len(links)
	}
	for _, other := range n.VIPs.Value {
		if _, link := SegmentOf(n, other); !HasAddressInSubnet(n, link, subnet, addr) {
			links = slices.DeleteFunc(links, func(name string) bool { return name == link })
		}
	}
	return len(links)
}
