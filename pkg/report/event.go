package report

import (
	"time"

	"github.com/vipctl/vipctl/pkg/vip"
)

// The types of OwnershipEvent.
const (
	EventLook   = "look"   // what was seen of a VIP when it was first looked at
	EventChange = "change" // the verdict on a VIP, or which nodes have it, has changed
	EventGap    = "gap"    // a node has not answered since HeardAt
	EventSeen   = "seen"   // a node answers again
	EventJoined = "joined" // a node is watched from now on
	EventLeft   = "left"   // a node is no longer one of the control plane

	EventSilent  = "silent"  // a VIP does not answer from here any more, or its kube-apiserver is not ready
	EventAnswers = "answers" // a VIP answers again
)

// OwnershipEvent is a line of a watch. Look, change, silent and answers are about a
// VIP, the others about a node. Only look and change have a verdict.
type OwnershipEvent struct {
	Meta
	// At is when it was noticed here: in the lab, about ten milliseconds later; for a gap, a second or two.
	At   time.Time `json:"at"`
	Type string    `json:"type" jsonschema:"enum=look,enum=change,enum=gap,enum=seen,enum=joined,enum=left,enum=silent,enum=answers"`
	// Context is the talosconfig context, "" if none was named.
	Context string `json:"context,omitempty"`

	VIP     string `json:"vip,omitempty"`
	Verdict string `json:"verdict,omitempty" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	// Owner is the node that has it; absent unless the verdict is owned. Owners are all nodes that have the address, absent
	// if the event is about a node.
	Owner  string   `json:"owner,omitempty"`
	Owners []string `json:"owners,omitzero"`
	// PreviousVerdict, PreviousOwner and PreviousOwners are those before a change.
	PreviousVerdict string   `json:"previousVerdict,omitempty" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	PreviousOwner   string   `json:"previousOwner,omitempty"`
	PreviousOwners  []string `json:"previousOwners,omitzero"`
	Reason          string   `json:"reason,omitempty"`

	Node string `json:"node,omitempty"`
	// Address is where the node is asked.
	Address string `json:"address,omitempty"`
	// Error is why the node or the VIP does not answer.
	Error string `json:"error,omitempty"`
	// SinceSeconds is how long the state before lasted: of a change, the previous verdict; of a gap, and of a node that
	// answers again, the time without an answer. Absent if it is unknown when that began.
	SinceSeconds *float64 `json:"sinceSeconds,omitempty"`
	// HeardAt is when a node in a gap, or a VIP that fell silent, last answered; absent if it never did.
	HeardAt *time.Time `json:"heardAt,omitempty"`
	// Ownership is the whole look at the VIP, with every source and node.
	Ownership *Ownership `json:"ownership,omitempty"`
}

// NewLook returns the events of a first look: one for each VIP, in the order of the document, with everything that was seen
// of it.
func NewLook(doc *Ownership) []OwnershipEvent {
	events := make([]OwnershipEvent, 0, len(doc.VIPs))
	for i, v := range doc.VIPs {
		ownership := *doc
		ownership.VIPs = doc.VIPs[i : i+1]
		events = append(events, OwnershipEvent{
			Meta: meta(KindEvent), At: doc.TakenAt, Type: EventLook, Context: doc.Context, VIP: v.Addr.String(),
			Verdict: string(v.Verdict), Owner: v.Owner, Owners: v.Owners, Reason: v.Reason, Ownership: &ownership,
		})
	}
	return events
}

// NewChange returns the event of a change of the VIP at addr. Context is left to
// the caller.
func NewChange(addr string, t vip.Change) OwnershipEvent {
	e := NewSighted(t.At, addr, t.After)
	e.Type, e.SinceSeconds = EventChange, since(t.Lasted)
	e.PreviousVerdict, e.PreviousOwner, e.PreviousOwners = string(t.Before.Ownership), sole(t.Before), names(t.Before)
	return e
}

// NewSighted returns the event of a VIP that a watch finds after the first look.
func NewSighted(at time.Time, addr string, v vip.Verdict) OwnershipEvent {
	return OwnershipEvent{
		Meta: meta(KindEvent), At: at, Type: EventLook, VIP: addr,
		Verdict: string(v.Ownership), Owner: sole(v), Owners: names(v), Reason: v.Reason,
	}
}

// NewNodeEvent returns an event of that type about a node. unseen is how long it has not answered, 0 if unknown.
func NewNodeEvent(kind string, at time.Time, node string, unseen time.Duration) OwnershipEvent {
	return OwnershipEvent{Meta: meta(KindEvent), At: at, Type: kind, Node: node, SinceSeconds: since(unseen)}
}

// NewVIPEvent returns the event of a VIP that no longer answers, for the reason why, or that answers again if why is "".
// heard is when it last answered before, zero if it never did.
func NewVIPEvent(at time.Time, addr, why string, heard time.Time) OwnershipEvent {
	e := OwnershipEvent{Meta: meta(KindEvent), At: at, Type: EventSilent, VIP: addr, Error: why}
	if why == "" {
		e.Type = EventAnswers
	}
	switch {
	case heard.IsZero():
	case why == "":
		e.SinceSeconds = since(at.Sub(heard))
	default:
		e.HeardAt = &heard
	}
	return e
}

func sole(v vip.Verdict) string {
	if v.Ownership == vip.Owned && len(v.Owners) == 1 {
		return v.Owners[0]
	}
	return ""
}

// names returns a list that is never null in JSON.
func names(v vip.Verdict) []string { return append([]string{}, v.Owners...) }

func since(d time.Duration) *float64 {
	if d <= 0 {
		return nil
	}
	return new(d.Seconds())
}
