//go:build linux

// Package truth implements the lab's event log. The log is the ground truth for verifying measurements: it
// has the exact times at which links were cut, addresses were added and processes were killed.
//
// Timestamps are readings of CLOCK_MONOTONIC, which all processes on a host share. Many processes write
// events through a Writer, and the supervisor orders them in a Log.
//
// Its exported names may change at any time.
package truth

import (
	"time"

	"golang.org/x/sys/unix"
)

// Event is something that happened in the lab.
type Event struct {
	// Seq is the event's sequence number in a Log. Sequence numbers start at 1 and have no gaps. They follow
	// timestamp order, except for Late events.
	Seq uint64 `json:"seq,omitempty"`
	// At is the reading of CLOCK_MONOTONIC, in nanoseconds.
	At time.Duration `json:"atNanoseconds"`
	// Took is the event's duration, if known. In that case, At is the start time.
	Took time.Duration `json:"tookNanoseconds,omitempty"`
	// Node is the node that recorded the event, or "" for the lab itself.
	Node string `json:"node,omitempty"`
	// Kind is one of the constants below.
	Kind Kind `json:"kind"`
	// Detail holds additional information, such as an address or a process name.
	Detail string `json:"detail,omitempty"`
	// Late is true if the event was recorded after newer events had already received sequence numbers.
	Late bool `json:"late,omitempty"`
	// Once, if not empty, identifies an event that several processes record. A Log keeps only the first event
	// with each value.
	Once string `json:"once,omitempty"`
}

// Kind is the kind of an event: one of the constants below.
type Kind string

// Event kinds. "Late" means that the timestamp is slightly after the actual event, and "early" means that it
// is slightly before.
const (
	LinkCut        Kind = "link-cut"         // a switch port was disconnected. Late, but no frame passed after the actual event
	LinkRestored   Kind = "link-restored"    // a switch port passes frames again. Late
	PowerOff       Kind = "power-off"        // all processes of a node have exited. Late, by the kernel's cleanup time
	PowerOn        Kind = "power-on"         // a node starts to boot. Early
	Booted         Kind = "booted"           // a node's boot sequence ended. Late
	ProcessStarted Kind = "process-started"  // a process of the node started. Late. Detail: etcd, apiserver, ...
	ProcessKilled  Kind = "process-killed"   // a process exited for any reason. Late, by the time until it was reaped. Detail: etcd, apiserver, ...
	EtcdReady      Kind = "etcd-ready"       // the node's etcd member serves linearizable reads. Late
	LeaderElected  Kind = "leader-elected"   // the node's etcd became the raft leader. Late, by microseconds
	LeaseGranted   Kind = "lease-granted"    // the operator was granted its lease. Late, by etcd's response time. Detail: the lease ID in hex
	LeaseKeptAlive Kind = "lease-kept-alive" // the operator's etcd member is about to confirm the keep-alive. Late for the lease in the raft leader, early for the client. Detail: the lease ID in hex
	LeaseExpired   Kind = "lease-expired"    // the raft leader revoked an expired lease. Late, by microseconds. Detail: the lease ID in hex
	LeaseRevoked   Kind = "lease-revoked"    // the operator revoked its own lease. Late, by etcd's response time. Detail: the lease ID in hex
	LeaseLost      Kind = "lease-lost"       // the lease expired for its client. Late, because the client checks it once a second. Detail: the lease ID in hex
	KeyWritten     Kind = "key-written"      // a candidate's key was written. Node is the first member that applied it. Late, by microseconds. Detail: the key, and its value in brackets
	KeyDeleted     Kind = "key-deleted"      // a candidate's key was deleted, by any client. Node and time as for KeyWritten. Detail: the key, and its value in brackets
	Elected        Kind = "elected"          // the operator learned that it won the election. Late for etcd, early for the address. Detail: the key
	Resigned       Kind = "resigned"         // etcd confirmed that the operator deleted its key. Late. Detail: the key
	AddressAdded   Kind = "address-added"    // a VIP's address was added. Late, by the return from the kernel. Detail: the prefix
	AddressRemoved Kind = "address-removed"  // a VIP's address was removed. Early, by up to Took. Detail: the prefix
	ARPSent        Kind = "arp-sent"         // the operator sent a gratuitous ARP. Late. Detail: the address
	ARPLost        Kind = "arp-lost"         // the switch dropped a gratuitous ARP of the node. Early. Detail: the address
	Listening      Kind = "listening"        // the apiserver or the Talos API listens. Late. Detail: the address and port
	Answered       Kind = "answered"         // the first SYN-ACK from VIP:6443 through this node's switch port after one through another port, or after the address moved. Early for the client. Detail: the address
	SequenceStart  Kind = "sequence-started" // a Talos sequence started. Early. Detail: reboot, shutdown, boot, ...
	PhaseStart     Kind = "phase-started"    // a phase of a sequence started. Early. Detail: the phase
	PhaseEnd       Kind = "phase-ended"      // a phase of a sequence ended. Late. Detail: the phase
	FaultInjected  Kind = "fault-injected"   // a fault was injected. Early. Detail: the fault's name
	FaultUndone    Kind = "fault-undone"     // a fault was undone. Early. Detail: the fault's name
	EventsDropped  Kind = "events-dropped"   // a process had to drop events because the log was not read in time. Detail: how many
)

// Now reads CLOCK_MONOTONIC, the clock used for all events. The clock is shared by all processes on a host,
// even across namespaces.
func Now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("clock_gettime(CLOCK_MONOTONIC): " + err.Error()) // cannot fail on Linux
	}
	return time.Duration(ts.Nano())
}

// Recorder records events. It is safe for concurrent use and never blocks for long.
type Recorder interface {
	Record(Event)
}
