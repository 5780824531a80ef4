package report

import (
	"time"

	"github.com/vipctl/vipctl/pkg/vip"
)

// The types of OwnershipEvent.
const (
	EventLook   = "look"   // the initial state of a VIP
	EventChange = "change" // the verdict or the owners of a VIP changed
	EventGap    = "gap"    // a node has been unreachable since HeardAt
	EventSeen   = "seen"   // a node is reachable again
	EventJoined = "joined" // a node was added to the watch
	EventLeft   = "left"   // a node left the control plane

	EventSilent  = "silent"  // a VIP is unreachable from this host, or its kube-apiserver is not ready
	EventAnswers = "answers" // a VIP is available again
)

// OwnershipEvent is an event of "vipctl owner --watch". EventLook, EventChange, EventSilent and EventAnswers
// refer to a VIP, and the other types refer to a node. Only EventLook and EventChange have a verdict.
type OwnershipEvent struct {
	Meta
	// At is the time at which vipctl detected the event. In the lab, detection takes about 10ms, or one to
	// two seconds for EventGap.
	At   time.Time `json:"at"`
	Type string    `json:"type" jsonschema:"enum=look,enum=change,enum=gap,enum=seen,enum=joined,enum=left,enum=silent,enum=answers"`
	// Context is the talosconfig context, or "" if it has no name.
	Context string `json:"context,omitempty"`

	VIP     string `json:"vip,omitempty"`
	Verdict string `json:"verdict,omitempty" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	// Owner is the VIP owner. It is omitted unless the verdict is owned. Owners lists all nodes that have the
	// address, and is omitted in node events.
	Owner  string   `json:"owner,omitempty"`
	Owners []string `json:"owners,omitzero"`
	// PreviousVerdict, PreviousOwner and PreviousOwners hold the state before a change.
	PreviousVerdict string   `json:"previousVerdict,omitempty" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	PreviousOwner   string   `json:"previousOwner,omitempty"`
	PreviousOwners  []string `json:"previousOwners,omitzero"`
	Reason          string   `json:"reason,omitempty"`

	Node string `json:"node,omitempty"`
	// Address is the Talos API address of the node.
	Address string `json:"address,omitempty"`
	// Error explains why the node or the VIP is unreachable.
	Error string `json:"error,omitempty"`
	// SinceSeconds is the duration of the previous verdict for a change, or the time without a response for a
	// reachability event. It is omitted if the start of that period is unknown.
	SinceSeconds *float64 `json:"sinceSeconds,omitempty"`
	// HeardAt is the time of the last response from an unreachable node or VIP. It is omitted if there was no
	// response.
	HeardAt *time.Time `json:"heardAt,omitempty"`
	// Ownership holds the full state of the VIP, including every source and node.
	Ownership *Ownership `json:"ownership,omitempty"`
}

// NewInitialEvents returns an EventLook with the full initial state for each VIP, in document order.
func NewInitialEvents(doc *Ownership) []OwnershipEvent {
	events := make([]OwnershipEvent, 0, len(doc.VIPs))
	for i, v := range doc.VIPs {
		ownership := *doc
		ownership.VIPs = doc.VIPs[i : i+1]
		events = append(events, OwnershipEvent{
			Meta: newMeta(KindEvent), At: doc.TakenAt, Type: EventLook, Context: doc.Context, VIP: v.Addr.String(),
			Verdict: string(v.Verdict), Owner: v.Owner, Owners: v.Owners, Reason: v.Reason, Ownership: &ownership,
		})
	}
	return events
}

// NewChange returns an EventChange for the VIP at addr. The caller must set Context.
func NewChange(addr string, t vip.Change) OwnershipEvent {
	e := NewSighted(t.At, addr, t.After)
	e.Type, e.SinceSeconds = EventChange, optionalSeconds(t.Lasted)
	e.PreviousVerdict, e.PreviousOwner, e.PreviousOwners = string(t.Before.Ownership), soleOwner(t.Before), ownerNames(t.Before)
	return e
}

// NewSighted returns an EventLook for a VIP that was discovered after the watch started.
func NewSighted(at time.Time, addr string, v vip.Verdict) OwnershipEvent {
	return OwnershipEvent{
		Meta: newMeta(KindEvent), At: at, Type: EventLook, VIP: addr,
		Verdict: string(v.Ownership), Owner: soleOwner(v), Owners: ownerNames(v), Reason: v.Reason,
	}
}

// NewNodeEvent returns a node event of the given type. unreachableFor is the time without a response, or 0 if
// unknown.
func NewNodeEvent(kind string, at time.Time, node string, unreachableFor time.Duration) OwnershipEvent {
	return OwnershipEvent{Meta: newMeta(KindEvent), At: at, Type: kind, Node: node, SinceSeconds: optionalSeconds(unreachableFor)}
}

// NewVIPEvent returns an EventSilent with the given reason, or an EventAnswers if reason is empty.
// lastResponse is the time of the previous response, or zero if there was none.
func NewVIPEvent(at time.Time, addr, reason string, lastResponse time.Time) OwnershipEvent {
	e := OwnershipEvent{Meta: newMeta(KindEvent), At: at, Type: EventSilent, VIP: addr, Error: reason}
	if reason != "" {
		e.HeardAt = optionalTime(lastResponse)
		return e
	}
	e.Type = EventAnswers
	if !lastResponse.IsZero() {
		e.SinceSeconds = optionalSeconds(at.Sub(lastResponse))
	}
	return e
}

func soleOwner(v vip.Verdict) string {
	if v.Ownership == vip.Owned && len(v.Owners) == 1 {
		return v.Owners[0]
	}
	return ""
}

// ownerNames returns a copy of the owners that is never null in JSON.
func ownerNames(v vip.Verdict) []string { return append([]string{}, v.Owners...) }

func optionalSeconds(d time.Duration) *float64 {
	if d <= 0 {
		return nil
	}
	return new(d.Seconds())
}
