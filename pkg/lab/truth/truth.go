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
	// Took is the event's duration, if known. If Took is set, At is the event's start time.
	Took time.Duration `json:"tookNanoseconds,omitempty"`
	// Node is the node that recorded the event, or "" for the lab itself.
	Node string `json:"node,omitempty"`
	// Kind is the type of the event.
	Kind Kind `json:"kind"`
	// Detail holds additional information, such as an address or a process name.
	Detail string `json:"detail,omitempty"`
	// Late is true if the event was recorded after newer events had already received sequence numbers.
	Late bool `json:"late,omitempty"`
	// Once is an optional deduplication key for an event that several processes record. A Log keeps only the
	// first event with each key.
	Once string `json:"once,omitempty"`
}

// Kind identifies the type of an event.
type Kind string

// Event kinds. A timestamp cannot be taken at the exact moment of an event. A "late" timestamp is taken
// slightly after the event, and an "early" timestamp is taken slightly before the event.
const (
	// LinkCut records that a switch port was disconnected. The timestamp is late, but no frame passed after
	// the disconnection.
	LinkCut Kind = "link-cut"
	// LinkRestored records that a switch port forwards frames again. The timestamp is late.
	LinkRestored Kind = "link-restored"
	// PowerOff records that all processes of a node have exited. The timestamp is late by the kernel's cleanup
	// time.
	PowerOff Kind = "power-off"
	// PowerOn records that a node starts to boot. The timestamp is early.
	PowerOn Kind = "power-on"
	// Booted records that a node's boot sequence ended. The timestamp is late.
	Booted Kind = "booted"
	// ProcessStarted records that a process started on the node. The timestamp is late. Detail is the process
	// name, such as etcd or apiserver.
	ProcessStarted Kind = "process-started"
	// ProcessKilled records that a process exited for any reason. The timestamp is late by the time taken to
	// reap the process. Detail is the process name. For a kube-apiserver whose pod is being replaced, the
	// event instead marks the signal that closes the port, and the timestamp is early.
	ProcessKilled Kind = "process-killed"
	// ConfigApplied records that the node accepted a configuration change that requires a static pod to be
	// replaced. A staged change is not recorded. The timestamp is early. Detail is the process name.
	ConfigApplied Kind = "config-applied"
	// PodReplaced records the first start of a static pod's process with the changes of all the node's earlier
	// ConfigApplied events, possibly after a reboot. The timestamp is early. Detail is the process name.
	PodReplaced Kind = "pod-replaced"
	// EtcdReady records that the node's etcd member serves linearizable reads. The timestamp is late.
	EtcdReady Kind = "etcd-ready"
	// LeaderElected records that the node's etcd member became the Raft leader. The timestamp is microseconds
	// late.
	LeaderElected Kind = "leader-elected"
	// LeaseGranted records that etcd granted the VIP operator's lease. The timestamp is late by etcd's
	// response time. Detail is the lease ID in hex.
	LeaseGranted Kind = "lease-granted"
	// LeaseKeptAlive records that the VIP operator's etcd member is about to confirm a keep-alive. The
	// timestamp is after the Raft leader renewed the lease and before the client receives the response. Detail
	// is the lease ID in hex.
	LeaseKeptAlive Kind = "lease-kept-alive"
	// LeaseExpired records that the Raft leader revoked an expired lease. The timestamp is microseconds late.
	// Detail is the lease ID in hex.
	LeaseExpired Kind = "lease-expired"
	// LeaseRevoked records that the VIP operator revoked its own lease. The timestamp is late by etcd's
	// response time. Detail is the lease ID in hex.
	LeaseRevoked Kind = "lease-revoked"
	// LeaseLost records that the etcd client detected the expiration of its lease. The timestamp is late,
	// because the client checks the lease once a second. Detail is the lease ID in hex.
	LeaseLost Kind = "lease-lost"
	// KeyWritten records that a candidate's election key was written. Node is the first etcd member that
	// applied the write. The timestamp is microseconds late. Detail is the key, followed by its value in
	// brackets.
	KeyWritten Kind = "key-written"
	// KeyDeleted records that any client deleted a candidate's election key. Node, Detail and the timestamp
	// have the same meaning as for KeyWritten.
	KeyDeleted Kind = "key-deleted"
	// Elected records that the VIP operator won the election. The timestamp is after the result was decided in
	// etcd and before the address is added. Detail is the election key.
	Elected Kind = "elected"
	// Resigned records that etcd confirmed the deletion of the VIP operator's election key. The timestamp is
	// late. Detail is the election key.
	Resigned Kind = "resigned"
	// AddressAdded records that a VIP was added to an interface. The timestamp is late, because it is taken
	// after the kernel responds. Detail is the address in CIDR notation.
	AddressAdded Kind = "address-added"
	// AddressRemoved records that a VIP was removed from an interface. The timestamp is early by up to
	// Event.Took. Detail is the address in CIDR notation.
	AddressRemoved Kind = "address-removed"
	// ARPSent records that the VIP operator sent a gratuitous ARP. The timestamp is late. Detail is the
	// announced address.
	ARPSent Kind = "arp-sent"
	// ARPLost records that the switch dropped a gratuitous ARP from the node. The timestamp is early. Detail
	// is the announced address.
	ARPLost Kind = "arp-lost"
	// Listening records that the kube-apiserver or the Talos API started listening. The timestamp is late.
	// Detail is the address and port.
	Listening Kind = "listening"
	// APIServerReady records that a kube-apiserver process passed the checks of /readyz for the first time. The
	// timestamp is late by up to 100ms. For the simulated server, it precedes the first successful response.
	APIServerReady Kind = "apiserver-ready"
	// Answered records that the node started accepting connections to VIP:6443. The event marks the first
	// SYN-ACK on the node's switch port since another port sent one or the VIP moved. The timestamp is before
	// the client receives the SYN-ACK. Detail is the address.
	Answered Kind = "answered"
	// SequenceStart records that a Talos sequence started. The timestamp is early. Detail is the sequence
	// name, such as boot, reboot or shutdown.
	SequenceStart Kind = "sequence-started"
	// PhaseStart records that a phase of a Talos sequence started. The timestamp is early. Detail is the phase
	// name.
	PhaseStart Kind = "phase-started"
	// PhaseEnd records that a phase of a Talos sequence ended. The timestamp is late. Detail is the phase
	// name.
	PhaseEnd Kind = "phase-ended"
	// FaultInjected records that a fault was injected. The timestamp precedes the fault's effects. Detail is
	// the fault name.
	FaultInjected Kind = "fault-injected"
	// FaultUndone records that a fault was undone. The timestamp is taken before the undo starts. Detail is
	// the fault name.
	FaultUndone Kind = "fault-undone"
	// EventsDropped records that a process dropped events because the log was not read in time. Detail is the
	// number of dropped events.
	EventsDropped Kind = "events-dropped"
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
