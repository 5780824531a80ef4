package vip

import "time"

// The timing constants that determine the failover time. The etcd values are the defaults of etcd v3.6.12,
// which Talos v1.13.9 ships and does not override.
const (
	// DefaultLease is the TTL of the owner's lease (defaultSessionTTL in client/v3/concurrency/session.go).
	DefaultLease = 60 * time.Second
	// KeepAlivesPerLease is the number of times that the owner renews its lease per TTL (client/v3/lease.go).
	KeepAlivesPerLease = 3
	// KeepAliveLook is the interval at which the etcd client checks whether a renewal is due, and therefore
	// the maximum delay of a renewal (retryConnWait in client/v3/lease.go).
	KeepAliveLook = 500 * time.Millisecond
	// LeaseScan is the interval at which the etcd leader checks for expired leases (runLoop in
	// server/lease/lessor.go).
	LeaseScan = 500 * time.Millisecond
	// TTLGrain is the resolution of the remaining TTL that etcd reports. etcd rounds down, so a lease can
	// last up to this much longer (LeaseTimeToLive in server/etcdserver/v3_server.go).
	TTLGrain = time.Second
	// Heartbeat is the interval of the etcd leader's heartbeats (--heartbeat-interval).
	Heartbeat = 100 * time.Millisecond
	// ElectionTimeout is the minimum time that a follower waits for a heartbeat (--election-timeout). Each
	// follower picks a random timeout between one and two times this value.
	ElectionTimeout = time.Second

	// AgentMoves is the maximum time that an agent takes to detect that the owner is down and to revoke its
	// lease. Measured with Talos's own operator: 0.35-0.38s, and up to 0.9s on a busy machine.
	AgentMoves = time.Second

	// NeighbourMemory is how long a host on the segment can keep sending to the former owner if the move is
	// not announced. With the Linux defaults (base_reachable_time_ms and delay_first_probe_time), the host
	// trusts its neighbor entry for up to 45s, waits 5s, and then sends three probes one second apart.
	// Measured in a lab: 27s.
	NeighbourMemory = 53 * time.Second

	// ForceStop is how long a service may take to stop in a forced reboot before Talos kills it (Talos
	// v1.13.9 internal/app/machined/pkg/system/runner). etcd uses most of that time, because it waits 7s for
	// client streams (ReqTimeout in server/config/config.go).
	ForceStop = 10 * time.Second

	// ResampleAfter is how long to wait before confirming a split brain, a contradiction or a missing owner.
	// During a handover both nodes can have the address for up to a second, because the etcd client checks
	// its lease once per second.
	ResampleAfter = 2 * time.Second
)
