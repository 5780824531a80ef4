package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/vip"
)

// wideEventTime is the time format of -o wide. It includes the date, for watches that run for days.
const wideEventTime = "2006-01-02T15:04:05.000Z07:00"

// EventTable prints the events of a watch as the rows of one table, as they arrive.
type EventTable struct {
	style                Style
	timeFormat           string
	vipWidth, ownerWidth int
	hasHeader            bool
	tenures              map[string]tenure // by VIP
}

// tenure is the last sole owner of a VIP.
type tenure struct {
	owner   string
	endedAt time.Time // zero while the node is still the sole owner
}

// NewEventTable returns a table whose columns fit the VIPs and nodes of first. If wide is set, times include the date and
// milliseconds.
func NewEventTable(style Style, first *Ownership, wide bool) *EventTable {
	t := &EventTable{style: style, timeFormat: time.TimeOnly, vipWidth: len("VIP"), ownerWidth: len("OWNER"), tenures: map[string]tenure{}}
	if wide {
		t.timeFormat = wideEventTime
	}
	for _, v := range first.VIPs {
		t.vipWidth = max(t.vipWidth, len(v.Addr.String()))
	}
	for _, n := range first.Nodes {
		t.ownerWidth = max(t.ownerWidth, len(n.Node))
	}
	return t
}

// Write prints the row of an event in one write. It prints the header first, and again if a new node or VIP widens a column.
func (t *EventTable) Write(w io.Writer, e OwnershipEvent) error {
	message := cmp.Or(t.trackOwner(&e), e.message())
	owner := ownerCell(e.Owners)
	if current := t.tenures[e.VIP]; current.owner != "" && current.endedAt.IsZero() {
		owner = current.owner // a probe result carries no owner
	}
	at, header := e.At.Local().Format(t.timeFormat), ""
	if !t.hasHeader || len(e.VIP) > t.vipWidth || len(owner) > t.ownerWidth {
		t.hasHeader, t.vipWidth, t.ownerWidth = true, max(t.vipWidth, len(e.VIP)), max(t.ownerWidth, len(owner))
		header = t.renderRow(padRight("TIME", len(at)), "VIP", "OWNER", "EVENT")
	}
	_, err := io.WriteString(w, header+t.renderRow(at, cmp.Or(e.VIP, "-"), owner, message))
	return err
}

func (t *EventTable) renderRow(at, addr, owner, message string) string {
	columns := text.Printable(at + "  " + padRight(addr, t.vipWidth) + "  " + padRight(owner, t.ownerWidth) + "  ")
	return t.style.renderWithPrefix(columns, text.Printable(message)) + "\n"
}

// trackOwner records the owner in an event. If the event completes a failover, which usually spans several events,
// trackOwner returns a description of the failover.
func (t *EventTable) trackOwner(e *OwnershipEvent) string {
	if e.Type == EventGap && e.HeardAt != nil { // the owner's last response is closer to the failure than its detection
		for addr, current := range t.tenures {
			if current.owner == e.Node && current.endedAt.IsZero() {
				t.tenures[addr] = tenure{owner: e.Node, endedAt: *e.HeardAt}
			}
		}
	}
	if e.Verdict == "" {
		return ""
	}
	last := t.tenures[e.VIP]
	if e.Owner == "" {
		t.tenures[e.VIP] = tenure{owner: last.owner, endedAt: cmp.Or(last.endedAt, e.At)}
		return ""
	}
	t.tenures[e.VIP] = tenure{owner: e.Owner}
	if last.owner == "" || last.owner == e.Owner {
		return ""
	}
	if unowned := e.timeWithoutOwner(last.endedAt); unowned >= time.Millisecond {
		return fmt.Sprintf("Failed over from %s after %s", last.owner, downtime.Estimate(unowned))
	}
	return "Failed over from " + last.owner
}

// timeWithoutOwner returns for how long the VIP had no owner before the change that completes a move. lostAt is when the
// previous owner lost the VIP, or zero if no earlier event has shown that.
func (e *OwnershipEvent) timeWithoutOwner(lostAt time.Time) time.Duration {
	previousChange := e.At
	if e.SinceSeconds != nil {
		previousChange = e.At.Add(-toDuration(*e.SinceSeconds))
	}
	if slices.Contains(e.PreviousOwners, e.Owner) { // the new owner has had the VIP since the previous change
		return previousChange.Sub(cmp.Or(lostAt, previousChange))
	}
	if len(e.PreviousOwners) == 0 {
		lostAt = cmp.Or(lostAt, previousChange)
	}
	return e.At.Sub(cmp.Or(lostAt, e.At))
}

// Line renders the event on its own, with a full timestamp and without a trailing newline.
func (e *OwnershipEvent) Line() string {
	return strings.Join([]string{e.At.Format(wideEventTime), cmp.Or(e.VIP, "-"), ownerCell(e.Owners), e.message()}, "  ")
}

// message describes the event.
func (e *OwnershipEvent) message() string {
	after, lastResponse := "", ""
	if e.SinceSeconds != nil {
		after = " after " + formatSeconds(*e.SinceSeconds)
	}
	if e.HeardAt != nil {
		lastResponse = " (last response " + e.HeardAt.Local().Format(time.TimeOnly) + ")"
	}
	switch e.Type {
	case EventGap:
		return fmt.Sprintf("%s is unreachable%s: %s", e.Node, lastResponse, e.Error)
	case EventSeen:
		return fmt.Sprintf("%s is reachable again%s", e.Node, after)
	case EventSilent:
		return fmt.Sprintf("VIP is unavailable%s: %s", lastResponse, e.Error)
	case EventAnswers:
		return "VIP is available again" + after
	case EventJoined:
		return fmt.Sprintf("%s (%s) joined the control plane", e.Node, e.Address)
	case EventLeft:
		return fmt.Sprintf("%s (%s) left the control plane", e.Node, e.Address)
	}
	if len(e.Owners) > 1 {
		label := "Disputed"
		if e.Verdict == string(vip.SplitBrain) {
			label = "Split brain"
		}
		return label + ": " + text.List(e.Owners) + " own the VIP"
	}
	if e.Ownership != nil && len(e.Ownership.VIPs) == 1 {
		return describeVIPStatus(e.Ownership.VIPs[0])
	}
	switch vip.Ownership(e.Verdict) {
	case vip.Owned:
		return fmt.Sprintf("%s owns the VIP", e.Owner)
	case vip.Unowned:
		return statusUnowned
	default:
		return upperFirst(e.Verdict) + ": " + e.Reason
	}
}

// ownerCell returns the text of the OWNER column, which has room for one name. The message names several owners.
func ownerCell(names []string) string {
	switch len(names) {
	case 0:
		return "-"
	case 1:
		return names[0]
	default:
		return "multi"
	}
}
