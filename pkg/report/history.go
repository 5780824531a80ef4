package report

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/vip"
)

// OwnershipHistory has the moves of each VIP that the nodes' logs still hold. Its times are
// by the nodes' own clocks.
type OwnershipHistory struct {
	Look
	// Since is when the oldest log begins, absent if none could be read.
	Since *time.Time   `json:"since,omitempty"`
	VIPs  []VIPHistory `json:"vips"`
	// Nodes have an error if their logs could not be read.
	Nodes []Node `json:"nodes"`
}

// VIPHistory has the moves of one VIP, the oldest first.
type VIPHistory struct {
	VIP     netip.Addr    `json:"vip"`
	Verdict vip.Ownership `json:"verdict" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	// Owner is the node that has it now; "" unless the verdict is owned.
	Owner string `json:"owner"`
	// Since is when the owner took it, absent if no log shows that.
	Since *time.Time `json:"since,omitempty"`
	Moves []vip.Move `json:"moves"`
}

// NewHistory returns the document on what the logs show. There must be one for each node of the snapshot, in its order.
func NewHistory(a *checks.Assessment, logs []vip.Log) *OwnershipHistory {
	doc := &OwnershipHistory{Look: look(KindHistory, a), VIPs: []VIPHistory{}, Nodes: NewOwnership(a).Nodes}
	for i, l := range logs {
		since := moment(l.Since)
		if since != nil && (doc.Since == nil || since.Before(*doc.Since)) {
			doc.Since = since
		}
		doc.Nodes[i].LogSince = since
		if doc.Nodes[i].Error == "" && l.Error != "" {
			doc.Nodes[i].Error = "cannot read the log: " + l.Error
		}
	}
	lease := time.Duration(a.Snapshot.LeaseTTL * float64(time.Second))
	for _, v := range a.VIPs {
		h := VIPHistory{VIP: v.Addr, Verdict: v.Verdict, Owner: v.Owner, Moves: vip.Moves(v.Addr, v.Owner, logs, lease, a.Snapshot.TakenAt)}
		h.Since = moment(vip.OwnerSince(v.Owner, h.Moves))
		doc.VIPs = append(doc.VIPs, h)
	}
	return doc
}

func moment(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// Grids shows the moves of each VIP below its owner; then the nodes whose logs could not be
// read, and when wide all nodes.
func (h *OwnershipHistory) Grids(wide bool) []Grid {
	var grids []Grid
	nodes := Grid{Header: []string{"NODE", "ADDRESS", "LOG SINCE", "ERROR"}}
	for _, n := range h.Nodes {
		if wide || n.Error != "" {
			nodes.Rows = append(nodes.Rows, []string{n.Node, n.Address, localTime(n.LogSince), n.Error})
		}
	}
	for _, v := range h.VIPs {
		grids = append(grids, v.overview(h.Since), v.grid())
	}
	if len(h.VIPs) == 0 {
		grids = append(grids, Grid{Title: noVIPFound})
	}
	return append(grids, nodes)
}

// overview renders the current owner and the number of owner changes since logsBegin, which is nil if no log was readable.
func (v *VIPHistory) overview(logsBegin *time.Time) Grid {
	owner := "unknown"
	switch v.Verdict {
	case vip.Owned:
		owner = v.Owner
	case vip.Unowned:
		owner = "none"
	case vip.SplitBrain:
		owner = "multiple nodes (split brain)"
	case vip.Disputed, vip.Unknown:
	}
	if v.Since != nil {
		owner += " since " + localTime(v.Since)
	}
	moves := "unknown, because no node's log could be read"
	if logsBegin != nil {
		moves = fmt.Sprintf("%d since %s", len(v.Moves), localTime(logsBegin))
	}
	return Grid{Rows: [][]string{{"VIP:", v.VIP.String()}, {"Owner:", owner}, {"Owner changes:", moves}}}
}

func (v *VIPHistory) grid() Grid {
	g := Grid{Header: []string{"TIME", "FROM", "TO", "DOWNTIME", "REASON"}}
	for _, m := range v.Moves {
		g.Rows = append(g.Rows, []string{localTime(&m.At), side(m.From, m.PerhapsFrom), side(m.To, m.PerhapsTo), ownerless(m), m.Reason})
	}
	if n, from := v.usualTime(); n > 0 {
		g.Footer = []string{fmt.Sprintf("%d of %d VIP owner changes happened shortly after %s. Check for a scheduled job, such as a backup.", n, len(v.Moves), from)}
	}
	if !slices.ContainsFunc(v.Moves, func(m vip.Move) bool { return m.Reason != "" }) {
		return g.without("REASON")
	}
	return g
}

// usualTime is the time of day, such as "03:00", soon after which most moves came, and how many; 0 if there is none. What
// runs every night can keep the owner from renewing its lease.
func (v *VIPHistory) usualTime() (most int, from string) {
	const soon, day = 15 * time.Minute, 24 * time.Hour
	sinceMidnight := func(m vip.Move) time.Duration {
		hour, minute, second := m.At.Local().Clock()
		return time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute + time.Duration(second)*time.Second
	}
	for _, first := range v.Moves {
		moves, days := 0, map[string]bool{}
		for _, m := range v.Moves {
			if after := (sinceMidnight(m) - sinceMidnight(first) + day) % day; after < soon {
				moves, days[m.At.Local().Format(time.DateOnly)] = moves+1, true
			}
		}
		if len(days) >= 3 && moves > most && 3*moves >= 2*len(v.Moves) {
			most, from = moves, first.At.Local().Format("15:04")
		}
	}
	return most, from
}

// side is one end of a move, with a question mark if no log names it.
func side(node string, perhaps []string) string {
	if len(perhaps) == 0 {
		return node
	}
	return strings.Join(perhaps, ",") + "?"
}

// ownerless says how long no node had the VIP, as far as the clocks of two nodes can tell.
func ownerless(m vip.Move) string {
	switch {
	case m.GoneSeconds != nil && *m.GoneSeconds >= vip.Handover.Seconds():
		return tenths(*m.GoneSeconds)
	case m.GoneAtMostSeconds != nil:
		return "up to " + tenths(*m.GoneAtMostSeconds)
	case m.GoneSeconds != nil || m.OverlapSeconds != nil && *m.OverlapSeconds < vip.Handover.Seconds():
		return "under " + text.Seconds(vip.Handover)
	case m.OverlapSeconds != nil:
		return "none"
	default:
		return "unknown"
	}
}

// tenths rounds to tenths of a second, which is as exact as the clocks of two nodes allow.
func tenths(s float64) string { return seconds(math.Round(s*10) / 10) }

// localTime formats a time in the local time zone, "" for nil.
func localTime(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.Local().Format(time.DateTime)
}
