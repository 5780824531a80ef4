package vip

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Log holds the VIP events that one node logged.
type Log struct {
	Node string
	// Since is the time from which the log is complete, or zero if the log could not be read. All times in a
	// Log are from the node's own clock.
	Since time.Time
	// Turns lists the acquisitions and releases in log order.
	Turns []Turn
	// Gaps lists the periods between two boots that the log does not cover. A node that crashes loses its
	// last log lines, which may include a brief ownership of a VIP.
	Gaps []Gap
	// AgentMoves are the moves that the vipctl agent on this node logged, oldest first.
	AgentMoves []AgentMove
	// Error is why the log could not be read.
	Error string
}

// AgentMove is a move of a VIP as logged by the agent that caused it.
type AgentMove struct {
	// At is when the VIP responded again, by the clock of the agent's node.
	At       time.Time
	VIP      netip.Addr
	From, To string
	// Downtime is how long the agent could not reach the VIP.
	Downtime time.Duration
	Reason   string
}

// Gap is the time from the last line of one boot to the first line of the next.
type Gap struct{ From, To time.Time }

// Turn is a log event in which a node acquired (Took) or released a VIP.
type Turn struct {
	VIP  netip.Addr
	Link string // the interface, if known; a node can acquire the VIP on one before releasing it on another
	At   time.Time
	Took bool
	// SessionLost is true if the node released the VIP because its etcd session ended, which happens if the
	// node is partitioned or too slow.
	SessionLost bool
	// Replaced is true if the node released the VIP because its lease was revoked and another node won the
	// election.
	Replaced bool
	// Crashed is true if the node never released the VIP. The node crashed or lost power some time after At,
	// which is the time of its last log entry.
	Crashed bool
	// KubeletRestarted is true if the node's kubelet started again right after the release. Talos releases the VIP when
	// it stops the kubelet.
	KubeletRestarted bool
	// Fault is the fault that the node's kernel logged in the minutes before the release, if any.
	Fault string
}

// Move is the move of a VIP from one node to another. Each time is from the clock of the node that logged it.
type Move struct {
	// At is when To acquired the VIP. If the new owner is unknown, At is when From released the VIP.
	At time.Time `json:"at"`
	// From and To are the previous and the new owner. Each is "" if no log identifies the node.
	From string `json:"from"`
	To   string `json:"to"`
	// PerhapsFrom and PerhapsTo list the candidates for an empty From or To. They are the nodes whose logs do
	// not cover the move.
	PerhapsFrom []string `json:"perhapsFrom,omitempty"`
	PerhapsTo   []string `json:"perhapsTo,omitempty"`
	// GoneSeconds is how long the VIP had no owner, and OverlapSeconds is how long both nodes had the
	// address. Both are nil if that is unknown. A value below one second may be due to clock skew.
	GoneSeconds    *float64 `json:"goneSeconds,omitempty"`
	OverlapSeconds *float64 `json:"overlapSeconds,omitempty"`
	// GoneAtMostSeconds is an upper bound for the downtime. It replaces GoneSeconds if From crashed, and then
	// counts from that node's last log line. It also replaces GoneSeconds if another node without a log of
	// that time may have owned the VIP in between.
	//
	// Together with OverlapSeconds, it is the lease TTL of a node that lost its session, because a stalled
	// node leaves the VIP unreachable until its lease expires. If an agent moved the VIP, it is at most the
	// downtime that the agent measured.
	GoneAtMostSeconds *float64 `json:"goneAtMostSeconds,omitempty"`
	// Reason is a human-readable explanation, or "" for an ordinary handover.
	Reason string `json:"reason,omitempty"`
}

// Handover is the longest overlap or gap between two owners that clock skew between the nodes can explain.
const Handover = time.Second

// Moves reconstructs the moves of a VIP from the logs of all control plane nodes, oldest first. owner is the
// current owner, or "" if unknown. lease is the TTL of the owner's lease, or 0 for the Talos default.
//
// A node's log may restart with each boot. If no log identifies the owner during a period, the candidates are
// the nodes whose logs do not cover that period.
func Moves(addr netip.Addr, owner string, logs []Log, lease time.Duration, now time.Time) []Move {
	all := allTenures(addr, logs, now)
	lease = Timing{Lease: lease}.withDefaultsAndMinLease().Lease
	moves := []Move{}
	for i, t := range all {
		if i > 0 {
			moves = append(moves, movesBetween(findPreviousTenure(all[:i], t), t, logs, lease)...)
		} else if !t.beganBeforeLog {
			moves = append(moves, inferInitialMove(t, logs, lease))
		}
	}
	if len(all) == 0 || all[len(all)-1].endUnknown || slices.ContainsFunc(all, func(t tenure) bool { return t.isCurrent }) {
		return moves
	}
	last := slices.MaxFunc(all, func(a, b tenure) int { return a.ended.Compare(b.ended) })
	successors := nodesWithoutLog(logs, last.ended)
	if slices.Contains(successors, owner) {
		successors = []string{owner}
	}
	m := last.newMoveToUnknownOwner(successors)
	if len(successors) == 0 {
		downtime := max(0, now.Sub(last.ended)).Seconds()
		if last.release.Crashed {
			m.GoneAtMostSeconds = &downtime
		} else {
			m.GoneSeconds = &downtime
		}
		m.Reason = joinReasons(last.endReason(), "no node has acquired the VIP since then")
	}
	return append(moves, m)
}

// logCoversTime reports whether a node's log covers the given time.
func logCoversTime(node string, at time.Time, logs []Log) bool {
	return !slices.Contains(nodesWithoutLog(logs, at), node) && !slices.Contains(nodesWithLogGap(at, "", logs), node)
}

// nodesWithLogGap returns the nodes, other than except, that crashed or rebooted around the given time. Their
// logs may be missing an ownership of the VIP.
func nodesWithLogGap(at time.Time, except string, logs []Log) (nodes []string) {
	for _, l := range logs {
		hasGap := slices.ContainsFunc(l.Gaps, func(g Gap) bool { return !at.Before(g.From) && at.Before(g.To) })
		if hasGap && l.Node != except {
			nodes = append(nodes, l.Node)
		}
	}
	return nodes
}

// nodesWithoutLog returns the nodes whose logs begin after the given time or could not be read. Those nodes
// may have owned the VIP at that time.
func nodesWithoutLog(logs []Log, after time.Time) (nodes []string) {
	for _, l := range logs {
		if l.Since.IsZero() || l.Since.After(after) {
			nodes = append(nodes, l.Node)
		}
	}
	return nodes
}

// inferInitialMove returns the move that began the earliest known tenure. The previous owner may have
// crashed, and its log may have restarted before its lease expired.
func inferInitialMove(t tenure, logs []Log, lease time.Duration) Move {
	if t.agentMove != nil {
		return t.moveCausedByAgent(tenure{node: t.agentMove.From, endUnknown: true})
	}
	others := slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return l.Node == t.node })
	before := nodesWithoutLog(others, t.began.Add(-longestFailover(lease)))
	if len(before) == len(others) { // no other log covers that time, so there may have been no previous owner
		return Move{At: t.began, To: t.node}
	}
	return t.newMoveFromUnknownOwner(before)
}

// movesBetween returns the moves from tenure a to the next known tenure b. There are two moves if a node without a log of
// that time owned the VIP in between, or probably did.
func movesBetween(a, b tenure, logs []Log, lease time.Duration) []Move {
	if agent := b.agentMove; agent != nil {
		if agent.From == a.node {
			return []Move{b.moveCausedByAgent(a)}
		}
		if !logCoversTime(agent.From, b.began, logs) {
			return []Move{a.newMoveToUnknownOwner([]string{agent.From}), b.moveCausedByAgent(tenure{node: agent.From, endUnknown: true})}
		}
	}
	if a.endUnknown {
		return movesAfterUnloggedRelease(a, b)
	}
	gap, unloggedNodes := b.began.Sub(a.ended), nodesWithoutLog(logs, a.ended)
	if b.beganBeforeLog && gap > 0 {
		return []Move{a.newMoveToUnknownOwner(unloggedNodes)}
	}
	if gap > shortestFailover(lease) && len(unloggedNodes) > 0 && !a.release.Crashed {
		return []Move{a.newMoveToUnknownOwner(unloggedNodes), b.newMoveFromUnknownOwner(unloggedNodes)}
	}
	m := Move{At: b.began, From: a.node, To: b.node, Reason: a.endReason()}
	if gap >= 0 {
		m.recordOwnerlessGap(a, gap, logs, lease)
		return []Move{m}
	}
	overlap := b.overlapDuration(a)
	m.OverlapSeconds = new(overlap.Seconds())
	if a.release.SessionLost { // the next owner could only be elected after the lease had expired
		m.GoneAtMostSeconds = new(lease.Seconds())
	}
	if overlap >= Handover {
		m.Reason = joinReasons(m.Reason, "both nodes had the VIP assigned for "+text.Seconds(overlap.Round(100*time.Millisecond)))
	}
	return []Move{m}
}

// movesAfterUnloggedRelease returns the moves from tenure a, whose end no log shows, to tenure b.
func movesAfterUnloggedRelease(a, b tenure) []Move {
	if !b.beganBeforeLog {
		return []Move{b.newMoveFromUnknownOwner([]string{a.node})}
	}
	if a.node == b.node { // the node's log begins during the same tenure
		return nil
	}
	return []Move{a.newMoveToUnknownOwner([]string{b.node})}
}

// moveCausedByAgent returns the move that began the tenure, with the reason that the agent logged. The agent's measurement
// bounds the downtime unless the nodes' logs show the time between release and acquisition.
func (t tenure) moveCausedByAgent(previous tenure) Move {
	m := Move{
		At:     t.began,
		From:   previous.node,
		To:     t.node,
		Reason: joinReasons("moved by an agent: "+t.agentMove.Reason, previous.describeKernelError()),
	}
	gap, downtime := t.began.Sub(previous.ended), t.agentMove.Downtime
	switch {
	case previous.endUnknown, previous.release.Crashed:
		m.GoneAtMostSeconds = new(downtime.Seconds())
	case gap >= 0:
		m.GoneSeconds = new(gap.Seconds())
	default:
		if !t.endUnknown {
			m.OverlapSeconds = new(t.overlapDuration(previous).Seconds())
		}
		m.GoneAtMostSeconds = new(downtime.Seconds())
	}
	return m
}

// recordOwnerlessGap records how long no node owned the VIP after tenure a, as far as the logs show.
func (m *Move) recordOwnerlessGap(a tenure, gap time.Duration, logs []Log, lease time.Duration) {
	if a.release.Crashed {
		// The node may have logged nothing for hours before it crashed, which makes a longer bound useless.
		isBoundUseful := gap <= longestFailover(lease) || a.node == m.To
		if isBoundUseful {
			m.GoneAtMostSeconds = new(gap.Seconds())
		}
		m.Reason = joinReasons(m.Reason, describePossibleOwners(nodesWithoutLog(logs, a.ended)))
		return
	}
	// After a release, etcd elects the next candidate within milliseconds. A longer gap is not evidence of an outage
	// while the log of a candidate is missing.
	candidates := slices.Concat(nodesWithoutLog(logs, a.ended), nodesWithLogGap(a.ended, a.node, logs))
	if gap > Handover && len(candidates) > 0 {
		m.GoneAtMostSeconds = new(gap.Seconds())
		m.Reason = joinReasons(m.Reason, describePossibleOwners(candidates))
		return
	}
	m.GoneSeconds = new(gap.Seconds())
}

// newMoveToUnknownOwner returns the move from the tenure to one of the given nodes, whose logs do not cover
// the move.
func (t tenure) newMoveToUnknownOwner(successors []string) Move {
	return Move{At: t.ended, From: t.node, PerhapsTo: successors, Reason: joinReasons(t.endReason(), describeMissingLogs(successors))}
}

// newMoveFromUnknownOwner returns the move to the tenure from one of the given possible previous owners.
func (t tenure) newMoveFromUnknownOwner(from []string) Move {
	return Move{At: t.began, To: t.node, PerhapsFrom: from, Reason: describeMissingLogs(from)}
}

// endReason describes how the tenure ended according to the node's logs. It is "" for an ordinary handover.
func (t tenure) endReason() string {
	switch {
	case t.release.Crashed:
		return t.node + " rebooted without logging a VIP release"
	case t.release.SessionLost:
		return joinReasons(t.node+" lost its etcd session", t.describeKernelError())
	case t.endedInReboot && !t.release.Replaced:
		return joinReasons(t.node+" rebooted", t.describeKernelError())
	case t.release.KubeletRestarted:
		return "the kubelet on " + t.node + " restarted"
	default:
		return t.describeKernelError()
	}
}

// describeKernelError quotes the error that the kernel logged shortly before the release, which need not be
// its cause.
func (t tenure) describeKernelError() string {
	if t.release.Fault == "" {
		return ""
	}
	return "earlier kernel message on " + t.node + ": " + t.release.Fault
}

// describePossibleOwners names the nodes that may have owned the VIP between two known tenures.
func describePossibleOwners(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return describeMissingLogs(nodes) + " and may have owned the VIP in between"
}

func describeMissingLogs(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return text.List(nodes) + text.SingularOrPlural(nodes, " has", " have") + " no logs for that period"
}

func joinReasons(parts ...string) string {
	return strings.Join(text.Without(parts, ""), "; ")
}

// shortestFailover and longestFailover bound the failover time after a crash. The minimum is the rest of the
// lease. The maximum includes a leader election and the full TTL, because a new etcd leader resets every
// lease.
func shortestFailover(lease time.Duration) time.Duration {
	return lease - lease/KeepAlivesPerLease - KeepAliveLook
}

func longestFailover(lease time.Duration) time.Duration { return 2*lease + 10*time.Second }

// OwnerSince returns the time at which the owner acquired the VIP according to the last move. It returns the
// zero time if the last move does not lead to that owner.
func OwnerSince(owner string, moves []Move) time.Time {
	last := Move{}
	if len(moves) > 0 {
		last = moves[len(moves)-1]
	}
	if owner == "" || cmp.Or(last.To, text.List(last.PerhapsTo)) != owner {
		return time.Time{}
	}
	return last.At
}
