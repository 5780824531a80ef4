// Package monitor evaluates probe results and node reports. It determines whether a VIP was down, for how
// long, between which nodes the VIP moved, and why. It performs no I/O.
package monitor

import (
	"time"
)

// Event is an entry in the monitor's journal. Events are stored for years as JSON lines and are printed
// unchanged, so fields may be added but never renamed.
type Event struct {
	// ID is shared by all events about the same outage. The last such event supersedes the earlier ones.
	ID   string `json:"id,omitempty"`
	Type Type   `json:"type" jsonschema:"enum=watching,enum=down,enum=outage,enum=cause,enum=gap,enum=losses,enum=splitBrain"`
	// At is when the event was recorded.
	At time.Time `json:"at"`
	// Context is the talosconfig context.
	Context string `json:"context,omitempty"`
	// VIP is absent in a gap that affects all VIPs.
	VIP string `json:"vip,omitempty"`

	// StartedAt is when the outage or the gap began.
	StartedAt *time.Time `json:"startedAt,omitempty"`
	// Seconds is the duration of the outage or the gap. The actual downtime lies between LowerSeconds and
	// UpperSeconds. All three are absent while the VIP is still down. UpperSeconds is also absent if the VIP
	// was already down when monitoring began.
	Seconds      *float64 `json:"seconds,omitempty"`
	LowerSeconds *float64 `json:"lowerSeconds,omitempty"`
	UpperSeconds *float64 `json:"upperSeconds,omitempty"`

	// Lost is the number of failed connections that did not add up to an outage, out of a total of
	// Connections. Both are set only in a losses event.
	Lost        int `json:"lost,omitempty"`
	Connections int `json:"connections,omitempty"`

	// Unprobed is true if the VIP is not probed from this host, so that only its moves are known. It is set
	// only in a watching event.
	Unprobed bool `json:"unprobed,omitempty"`
	// OldOwner and NewOwner are the VIP's owners before and after the event, or "" if unknown. They are equal
	// if the VIP did not move.
	OldOwner string `json:"oldOwner,omitempty"`
	NewOwner string `json:"newOwner,omitempty"`
	Cause    Cause  `json:"cause,omitempty" jsonschema:"enum=rebooted,enum=shutDown,enum=crashed,enum=cutOff,enum=silent,enum=sessionLost,enum=released,enum=notServing,enum=notAnnounced,enum=foreignHost,enum=staleARP,enum=revoked,enum=unknown"`
	// Reason describes the cause of an outage or a gap.
	Reason string `json:"reason,omitempty"`

	// RevokedAfterSeconds is the time from the start of the outage until this monitor revoked the owner's
	// lease or restarted its kubelet. It is absent if the monitor did neither.
	RevokedAfterSeconds *float64 `json:"revokedAfterSeconds,omitempty"`
	// MovedByAgentAfterSeconds is the downtime logged by the vipctl agent that moved the VIP. It is absent if
	// no agent moved the VIP or the agent's log was unreadable.
	MovedByAgentAfterSeconds *float64 `json:"movedByAgentAfterSeconds,omitempty"`
	// NotRevoked explains why fast failover did not move the VIP. It is "" if fast failover moved the VIP or
	// is disabled.
	NotRevoked string `json:"notRevoked,omitempty"`
}

// Type is the type of an event.
type Type string

// These are the possible values of [Type].
const (
	Watching    Type = "watching"   // monitoring of a VIP has started, and NewOwner is its owner
	Down        Type = "down"       // the VIP has been down for several seconds and has not recovered yet
	Outage      Type = "outage"     // the VIP was down or moved, and has recovered
	CauseUpdate Type = "cause"      // an update to an earlier outage with more information about its cause
	Gap         Type = "gap"        // no data, because no monitor was running or the monitor may have lost its own network
	Losses      Type = "losses"     // some connections to the VIP failed while others succeeded
	SplitBrain  Type = "splitBrain" // several nodes have the VIP. A second event with Seconds marks the end
)

// AllNodesUnreachable is the reason of a Down event that does not prove an outage, because the monitor itself
// may be disconnected. The value is stored in records and matched by every release, so it must not change.
const AllNodesUnreachable = "no node can be reached from here, either"

// Valid reports whether the event has the fields that its type requires. A corrupted journal line may lack
// them.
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
	case SplitBrain:
		return e.StartedAt != nil && e.VIP != "" && (e.Seconds == nil || known(e.Seconds))
	case Down:
		return e.StartedAt != nil && e.VIP != "" && e.Seconds == nil
	case Losses:
		return e.StartedAt != nil && e.VIP != "" && known(e.Seconds) && e.Lost > 0 && e.Connections >= e.Lost
	case Outage, CauseUpdate:
		return e.StartedAt != nil && e.VIP != "" && known(e.Seconds) && known(e.LowerSeconds)
	default:
		return false
	}
}

// EndedAt returns when the outage or the gap ended, or the zero time if that is unknown.
func (e Event) EndedAt() time.Time {
	if e.StartedAt == nil || e.Seconds == nil {
		return time.Time{}
	}
	return e.StartedAt.Add(secondsToDuration(*e.Seconds))
}

// IsUnexplained reports whether the event is a finished outage whose cause is still being determined. The
// monitor stores such an event immediately, but publishes it only when the cause is known.
func (e Event) IsUnexplained() bool { return e.Type == Outage && e.Cause == "" }

// Moved reports whether the VIP moved to a different node.
func (e Event) Moved() bool {
	return e.OldOwner != "" && e.NewOwner != "" && e.OldOwner != e.NewOwner
}

// OwnerFailed reports whether fast failover ended the outage because the owner was down, partitioned or not
// serving. Without fast failover, most such outages would last a minute.
func (e Event) OwnerFailed() bool {
	return e.Type == Outage && (e.RevokedAfterSeconds != nil || e.MovedByAgentAfterSeconds != nil) && e.Cause != Revoked
}

func secondsToDuration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Microsecond)
}
