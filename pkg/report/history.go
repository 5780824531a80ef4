package report

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// OwnershipHistory lists the owner changes of each VIP that are still in the node logs. Times come from the
// clocks of the nodes.
type OwnershipHistory struct {
	Look
	// Since is the start of the oldest log. It is omitted if no log could be read.
	Since *time.Time   `json:"since,omitempty"`
	VIPs  []VIPHistory `json:"vips"`
	// Nodes lists the control plane nodes. Error is set on a node whose log could not be read.
	Nodes []Node `json:"nodes"`
}

// VIPHistory lists the owner changes of one VIP, oldest first.
type VIPHistory struct {
	VIP     netip.Addr    `json:"vip"`
	Verdict vip.Ownership `json:"verdict" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	// Owner is the current owner. It is empty unless the verdict is owned.
	Owner string `json:"owner"`
	// Since is the time at which the owner acquired the VIP. It is omitted if no log records that time.
	Since *time.Time `json:"since,omitempty"`
	Moves []vip.Move `json:"moves"`
}

// NewHistory builds an OwnershipHistory from the node logs. There must be one log for each node of the
// snapshot, in the same order.
func NewHistory(a *checks.Assessment, logs []vip.Log) *OwnershipHistory {
	doc := &OwnershipHistory{Look: newSnapshotHeader(KindHistory, a), VIPs: []VIPHistory{}, Nodes: NewOwnership(a).Nodes}
	for i, l := range logs {
		since := optionalTime(l.Since)
		if since != nil && (doc.Since == nil || since.Before(*doc.Since)) {
			doc.Since = since
		}
		doc.Nodes[i].LogSince = since
		if doc.Nodes[i].Error == "" && l.Error != "" {
			doc.Nodes[i].Error = "cannot read the log: " + l.Error
		}
	}
	lease := toDuration(a.Snapshot.LeaseTTL)
	for _, v := range a.VIPs {
		h := VIPHistory{VIP: v.Addr, Verdict: v.Verdict, Owner: v.Owner, Moves: vip.Moves(v.Addr, v.Owner, logs, lease, a.Snapshot.TakenAt)}
		for i, m := range h.Moves {
			if wereAllIsolated(a.Snapshot.Each(), m) {
				h.Moves[i].Reason = strings.TrimSuffix("all nodes lost contact with each other, and none rebooted; "+m.Reason, "; ")
			}
		}
		h.Since = optionalTime(vip.OwnerSince(v.Owner, h.Moves))
		doc.VIPs = append(doc.VIPs, h)
	}
	return doc
}

// wereAllIsolated reports whether every node logged, in its current boot, that it could reach no other node's etcd member
// during the downtime of the move.
func wereAllIsolated(nodes []*cluster.Node, m vip.Move) bool {
	downtime := cmp.Or(m.GoneSeconds, m.GoneAtMostSeconds)
	if downtime == nil || m.To == "" || len(nodes) < 2 {
		return false
	}
	began := m.At.Add(-toDuration(*downtime))
	for _, n := range nodes {
		for _, peer := range nodes {
			isLossOfPeer := func(e cluster.Event) bool {
				isSameBoot := n.BootTime.Known() && n.BootTime.Value.Before(e.From)
				isInDowntime := e.From.Before(m.At) && e.To.After(began)
				return e.What == cluster.PeerLost && e.Of == peer.Etcd.Value.MemberID && isSameBoot && isInDowntime
			}
			if peer != n && !slices.ContainsFunc(n.Past.Value, isLossOfPeer) {
				return false
			}
		}
	}
	return true
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// Grids renders the owner and the owner changes of each VIP, followed by the nodes whose logs could not be
// read. If wide is set, all nodes are listed.
func (h *OwnershipHistory) Grids(wide bool) []Grid {
	var grids []Grid
	nodes := newGrid("NODE", "ADDRESS", "LOG SINCE", "ERROR")
	for _, n := range h.Nodes {
		if wide || n.Error != "" {
			nodes.addRow(n.Node, n.Address, formatLocalTime(n.LogSince), n.Error)
		}
	}
	for _, v := range h.VIPs {
		grids = append(grids, v.overviewGrid(h.Since), v.moveGrid())
	}
	if len(h.VIPs) == 0 {
		grids = append(grids, Grid{Title: noVIPFound})
	}
	return append(grids, nodes)
}

// overviewGrid renders the current owner and the number of owner changes since logsBegin, which is nil if no log was readable.
func (v *VIPHistory) overviewGrid(logsBegin *time.Time) Grid {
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
		owner += " since " + formatLocalTime(v.Since)
	}
	moves := "unknown, because no node's log could be read"
	if logsBegin != nil {
		moves = fmt.Sprintf("%d since %s", len(v.Moves), formatLocalTime(logsBegin))
	}
	return Grid{Rows: [][]string{{"VIP:", v.VIP.String()}, {"Owner:", owner}, {"Owner changes:", moves}}}
}

func (v *VIPHistory) moveGrid() Grid {
	g := newGrid("TIME", "FROM", "TO", "NO OWNER", "REASON")
	for _, m := range v.Moves {
		downtime := cmp.Or(formatMoveDowntime(m), "unknown")
		g.addRow(formatLocalTime(&m.At), formatMoveNode(m.From, m.PerhapsFrom), formatMoveNode(m.To, m.PerhapsTo), downtime, m.Reason)
	}
	if n, from := v.findRecurringMoveTime(); n > 0 {
		g.addFooter(fmt.Sprintf("%d of %d VIP owner changes happened shortly after %s. Check for a scheduled job, such as a backup.",
			n, len(v.Moves), from))
	}
	if len(v.Moves) > 0 {
		g.addFooter("NO OWNER is only the time without a VIP owner. Clients can lose the Kubernetes API for longer, " +
			"as when the owner's kube-apiserver is down.")
	}
	return g.withoutColumnIfEmpty("REASON")
}

// findRecurringMoveTime finds a recurring time of day, such as "03:00". At least two thirds of the moves, on
// at least three days, must fall in the 15 minutes after that time. It returns the number of those moves, or
// 0 if there is no such time. The cause can be a nightly job that prevents the owner from renewing its lease.
func (v *VIPHistory) findRecurringMoveTime() (count int, from string) {
	const window, day = 15 * time.Minute, 24 * time.Hour
	sinceMidnight := func(m vip.Move) time.Duration {
		hour, minute, second := m.At.Local().Clock()
		return time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute + time.Duration(second)*time.Second
	}
	for _, first := range v.Moves {
		moves, days := 0, map[string]bool{}
		for _, m := range v.Moves {
			if after := (sinceMidnight(m) - sinceMidnight(first) + day) % day; after < window {
				moves, days[m.At.Local().Format(time.DateOnly)] = moves+1, true
			}
		}
		if len(days) >= 3 && moves > count && 3*moves >= 2*len(v.Moves) {
			count, from = moves, first.At.Local().Format("15:04")
		}
	}
	return count, from
}

// formatMoveNode formats the old or new owner of a move. If no log confirms the node, the candidates are
// listed with a question mark.
func formatMoveNode(node string, candidates []string) string {
	if len(candidates) == 0 {
		return node
	}
	return strings.Join(candidates, ",") + "?"
}

// formatMoveDowntime formats how long the VIP had no owner, or returns "" if that is unknown. The precision is limited by the clock skew
// between the two nodes.
func formatMoveDowntime(m vip.Move) string {
	switch {
	case m.GoneSeconds != nil && *m.GoneSeconds >= vip.Handover.Seconds():
		return downtime.Estimate(toDuration(*m.GoneSeconds).Round(100 * time.Millisecond)).String()
	case m.GoneAtMostSeconds != nil:
		return downtime.AtMost(toDuration(math.Ceil(*m.GoneAtMostSeconds*10) / 10)).String()
	case m.GoneSeconds != nil || (m.OverlapSeconds != nil && *m.OverlapSeconds < vip.Handover.Seconds()):
		return downtime.AtMost(vip.Handover).String()
	case m.OverlapSeconds != nil:
		return "0s"
	default:
		return ""
	}
}

// formatLocalTime formats a time in the local time zone, "" for nil.
func formatLocalTime(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.Local().Format(time.DateTime)
}
