// Package monitor decides what the probes and the nodes' own reports prove of a time in which a VIP may have been gone: how
// long it was gone, from which node to which it moved, and why. It does no I/O.
package monitor

import (
	"time"
)

// Event is something that a monitor has recorded. Events are kept for years, one a line, and printed as they are: fields
// can be added, but never renamed.
type Event struct {
	// ID is the same for all events about one outage. The last one holds.
	ID   string `json:"id,omitempty"`
	Type Type   `json:"type" jsonschema:"enum=watching,enum=down,enum=outage,enum=cause,enum=gap,enum=losses"`
	// At is when it was recorded.
	At time.Time `json:"at"`
	// Context is the talosconfig context.
	Context string `json:"context,omitempty"`
	// VIP is absent in a gap that affects all of them.
	VIP string `json:"vip,omitempty"`

	// StartedAt is when the outage, or the gap, began.
	StartedAt *time.Time `json:"startedAt,omitempty"`
	// Seconds is how long it lasted. The true length of an outage is between LowerSeconds and UpperSeconds. All three are
	// absent while a VIP is still down, and UpperSeconds if it was already down when the watch began.
	Seconds      *float64 `json:"seconds,omitempty"`
	LowerSeconds *float64 `json:"lowerSeconds,omitempty"`
	UpperSeconds *float64 `json:"upperSeconds,omitempty"`

	// Lost counts the connections that were lost in that time, too few in a row for an outage, and Connections counts all.
	// Only a losses event has them.
	Lost        int `json:"lost,omitempty"`
	Connections int `json:"connections,omitempty"`

	// Unprobed says that the VIP is not probed from here, so that only its moves are known. Only a watching event has it.
	Unprobed bool `json:"unprobed,omitempty"`
	// OldOwner had the VIP before, and NewOwner has had it since; "" if unknown. They are the same if the VIP did not move.
	OldOwner string `json:"oldOwner,omitempty"`
	NewOwner string `json:"newOwner,omitempty"`
	Cause    Cause  `json:"cause,omitempty" jsonschema:"enum=rebooted,enum=shutDown,enum=crashed,enum=cutOff,enum=silent,enum=sessionLost,enum=released,enum=notServing,enum=notAnnounced,enum=foreignHost,enum=staleARP,enum=revoked,enum=unknown"`
	// Reason is the cause as a sentence, or the reason for a gap.
	Reason string `json:"reason,omitempty"`

	// RevokedAfterSeconds is for how long this monitor had seen the VIP gone when it revoked its owner's lease, or restarted
	// its kubelet, so that another node took it at once. It is absent if the monitor did neither.
	RevokedAfterSeconds *float64 `json:"revokedAfterSeconds,omitempty"`
	// MovedByAgentAfterSeconds is for how long the VIP had not answered the vipctl agent that moved it, by that agent's log. It
	// is absent if no agent did, or if its log could not be read.
	MovedByAgentAfterSeconds *float64 `json:"movedByAgentAfterSeconds,omitempty"`
	// NotRevoked is why a monitor with fast failover did not move the VIP, "" if it did.
	NotRevoked string `json:"notRevoked,omitempty"`
}

// Type is the type of an event.
type Type string

// The types of Event.
const (
	Watching Type = "watching" // who has the VIP when a monitor begins to watch it
	Down     Type = "down"     // the VIP has not answered for some seconds, and still does not
	Outage   Type = "outage"   // the VIP was gone, or moved, and answers again
	Learned  Type = "cause"    // the same outage again, now that more is known about its cause
	Gap      Type = "gap"      // nobody watched, or no node could be reached: nothing is known of that time
	Losses   Type = "losses"   // connections to the VIP were lost, but others were answered
)

// NoNodeAnswers is the reason of a Down event that proves no outage: the monitor may have lost its network.
// The value is stored in records and matched by every release, so it must not change.
const NoNodeAnswers = "no node can be reached from here, either"

// Valid reports whether the event has what its type needs. A damaged line can lack it.
func (e Event) Valid() bool { //nolint:gocyclo // one case for each type
	known := func(seconds *float64) bool { return seconds != nil && *seconds >= 0 }
	if e.At.IsZero() {
		return false
	}
	switch e.Type {
	case Watching:
		return e.VIP != ""
	case Gap:
		return e.StartedAt != nil && (e.Seconds == nil || known(e.Seconds))
	case Down:
		return e.StartedAt != nil && e.VIP != "" && e.Seconds == nil
	case Losses:
		return e.StartedAt != nil && e.VIP != "" && known(e.Seconds) && e.Lost > 0 && e.Connections >= e.Lost
	case Outage, Learned:
		return e.StartedAt != nil && e.VIP != "" && known(e.Seconds) && known(e.LowerSeconds)
	default:
		return false
	}
}

// EndedAt returns when the outage or the gap was over, zero if that is unknown.
func (e Event) EndedAt() time.Time {
	if e.StartedAt == nil || e.Seconds == nil {
		return time.Time{}
	}
	return e.StartedAt.Add(duration(*e.Seconds))
}

// IsUnexplained reports whether the cause of an outage that is over is still being looked for. A monitor records such an event
// at once, and publishes it with the cause.
func (e Event) IsUnexplained() bool { return e.Type == Outage && e.Cause == "" }

// Moved reports whether the VIP went from one node to another.
func (e Event) Moved() bool {
	return e.OldOwner != "" && e.NewOwner != "" && e.OldOwner != e.NewOwner
}

// OwnerFailed reports whether fast failover ended an outage because a node was dead, was cut off or did not serve. Without
// it, most of these outages would have taken a minute.
func (e Event) OwnerFailed() bool {
	return e.Type == Outage && (e.RevokedAfterSeconds != nil || e.MovedByAgentAfterSeconds != nil) && e.Cause != Revoked
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Microsecond)
}
