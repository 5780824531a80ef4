package vip

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Log is what one node logged about the VIPs.
type Log struct {
	Node string
	// Since is when the log begins to be complete, by the node's own clock like all its times. It is zero if the log
	// could not be read.
	Since time.Time
	// Turns are in the order of the log.
	Turns []Turn
	// Gaps are the times between two boots of which it says nothing: a node that crashes loses the last lines of its log,
	// and with them a VIP that it had for a moment.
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

// Turn is an event in which a node took a VIP or released it.
type Turn struct {
	VIP  netip.Addr
	Link string // on which link, if known: a node can have the VIP on several, and win it with one before it releases the other
	At   time.Time
	Took bool
	// SessionLost means that the node released it because its session with etcd had ended: the node was cut off or too
	// slow.
	SessionLost bool
	// Replaced means that the node released it because another node had won the election: its lease had been revoked.
	Replaced bool
	// Crashed means that the node never released it: it crashed or lost power some time after At, the time of its last
	// log entry.
	Crashed bool
	// Fault is what the node's kernel reported as broken in the minutes before it released it, "" if nothing.
	Fault string
}

// Move is the move of a VIP from one node to another. Each time is by the clock of the node that logged it.
type Move struct {
	// At is when To took it or, if no log says which node took it, when From released it.
	At time.Time `json:"at"`
	// From and To are the nodes whose logs say so; "" if none does.
	From string `json:"from"`
	To   string `json:"to"`
	// PerhapsFrom and PerhapsTo are the nodes that From or To can be if it is "": their logs do not go back that far.
	PerhapsFrom []string `json:"perhapsFrom,omitempty"`
	PerhapsTo   []string `json:"perhapsTo,omitempty"`
	// GoneSeconds is how long no node had it, OverlapSeconds how long both had it. If both are absent, that is unknown.
	// Less than a second can be the difference between two clocks.
	GoneSeconds    *float64 `json:"goneSeconds,omitempty"`
	OverlapSeconds *float64 `json:"overlapSeconds,omitempty"`
	// GoneAtMostSeconds replaces GoneSeconds if From crashed, and counts from the last line of its log; or if another node, which
	// crashed about then, may have had the VIP in between. Beside OverlapSeconds, it is the lease of a node that lost its session: if
	// it stood still, nothing answered on the VIP until the lease had expired. If an agent moved the VIP, it is at most the
	// downtime that the agent measured.
	GoneAtMostSeconds *float64 `json:"goneAtMostSeconds,omitempty"`
	// Reason is an explanation for people, "" if there is nothing to explain.
	Reason string `json:"reason,omitempty"`
}

// Handover is the longest overlap, or time without an owner, that may be just the difference between two clocks set by
// different servers.
const Handover = time.Second

// Moves returns the moves of a VIP that the logs of all control-plane nodes show, oldest first. owner is the node that
// has it now, "" if unknown; lease is the time to live of the owner's lease, 0 for that of Talos.
//
// A node's log may start over with each boot. If some node must have had the VIP but no log says which, it is one of
// those whose logs do not go back that far.
func Moves(addr netip.Addr, owner string, logs []Log, lease time.Duration, now time.Time) []Move {
	all := allTenures(addr, logs, now)
	lease = Timing{Lease: lease}.effective().Lease
	moves := []Move{}
	for i, t := range all {
		if i > 0 {
			moves = append(moves, between(predecessor(all[:i], t), t, logs, lease)...)
		} else if !t.beganBeforeLog {
			moves = append(moves, first(t, logs, lease))
		}
	}
	if len(all) == 0 || all[len(all)-1].endUnknown || slices.ContainsFunc(all, func(t tenure) bool { return t.isCurrent }) {
		return moves
	}
	last := slices.MaxFunc(all, func(a, b tenure) int { return a.ended.Compare(b.ended) })
	successors := unheard(logs, last.ended)
	if slices.Contains(successors, owner) {
		successors = []string{owner}
	}
	m := last.left(successors)
	if len(successors) == 0 {
		m.gone(last, max(0, now.Sub(last.ended)))
		m.Reason = reason(last.why(), "no node has acquired the VIP since then")
	}
	return append(moves, m)
}

// isLogged reports whether a node's log covers the given time.
func isLogged(node string, at time.Time, logs []Log) bool {
	return !slices.Contains(unheard(logs, at), node) && !slices.Contains(crashedAt(at, "", logs), node)
}

// crashedAt are the nodes other than that one which crashed or booted about that time, so that their logs may lack that they had
// the VIP.
func crashedAt(at time.Time, but string, logs []Log) (nodes []string) {
	for _, l := range logs {
		hasGap := slices.ContainsFunc(l.Gaps, func(g Gap) bool { return !at.Before(g.From) && at.Before(g.To) })
		if hasGap && l.Node != but {
			nodes = append(nodes, l.Node)
		}
	}
	return nodes
}

// unheard are the nodes that may have had the VIP right after that time although their logs do not say so: the logs
// begin later or could not be read.
func unheard(logs []Log, after time.Time) (nodes []string) {
	for _, l := range logs {
		if l.Since.IsZero() || l.Since.After(after) {
			nodes = append(nodes, l.Node)
		}
	}
	return nodes
}

// first is how the first owner in the logs got the VIP. The owner before it may have crashed, and that node's log may
// start over before its lease had expired.
func first(t tenure, logs []Log, lease time.Duration) Move {
	if t.agentMove != nil {
		return t.movedByAgent(tenure{node: t.agentMove.From, endUnknown: true})
	}
	others := slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return l.Node == t.node })
	before := unheard(others, t.began.Add(-longestFailover(lease)))
	if len(before) == len(others) { // no log goes back that far: it may have been any node, or none
		return Move{At: t.began, To: t.node}
	}
	return t.taken(before)
}

// between returns the moves from tenure a to the next known tenure b. There are two moves if a node without a log of
// that time owned the VIP in between, or probably did.
func between(a, b tenure, logs []Log, lease time.Duration) []Move {
	if agent := b.agentMove; agent != nil {
		if agent.From == a.node {
			return []Move{b.movedByAgent(a)}
		}
		if !isLogged(agent.From, b.began, logs) {
			return []Move{a.left([]string{agent.From}), b.movedByAgent(tenure{node: agent.From, endUnknown: true})}
		}
	}
	if a.endUnknown {
		return afterUnknownEnd(a, b)
	}
	gap, unloggedNodes := b.began.Sub(a.ended), unheard(logs, a.ended)
	if b.beganBeforeLog && gap > 0 {
		return []Move{a.left(unloggedNodes)}
	}
	if gap > shortestFailover(lease) && len(unloggedNodes) > 0 && !a.release.Crashed {
		return []Move{a.left(unloggedNodes), b.taken(unloggedNodes)}
	}
	m := Move{At: b.began, From: a.node, To: b.node, Reason: a.why()}
	if gap >= 0 {
		m.addGap(a, gap, logs, lease)
		return []Move{m}
	}
	overlap := b.overlap(a)
	m.OverlapSeconds = new(overlap.Seconds())
	if a.release.SessionLost { // b could only be elected once the lease had expired
		m.GoneAtMostSeconds = new(lease.Seconds())
	}
	if overlap >= Handover {
		m.Reason = reason(m.Reason, "both nodes had the VIP assigned for "+text.Seconds(overlap.Round(100*time.Millisecond)))
	}
	return []Move{m}
}

// afterUnknownEnd returns the moves from tenure a, whose end no log shows, to tenure b.
func afterUnknownEnd(a, b tenure) []Move {
	if !b.beganBeforeLog {
		return []Move{b.taken([]string{a.node})}
	}
	if a.node == b.node { // the node's log begins during the same tenure
		return nil
	}
	return []Move{a.left([]string{b.node})}
}

// movedByAgent returns the move that began the tenure, with the reason that the agent logged. The agent's measurement
// bounds the downtime unless the nodes' logs show the time between release and acquisition.
func (t tenure) movedByAgent(previous tenure) Move {
	m := Move{
		At:     t.began,
		From:   previous.node,
		To:     t.node,
		Reason: reason("moved by an agent: "+t.agentMove.Reason, previous.kernelMessage()),
	}
	gap, downtime := t.began.Sub(previous.ended), t.agentMove.Downtime
	switch {
	case previous.endUnknown, previous.release.Crashed:
		m.GoneAtMostSeconds = new(downtime.Seconds())
	case gap >= 0:
		m.GoneSeconds = new(gap.Seconds())
	default:
		if !t.endUnknown {
			m.OverlapSeconds = new(t.overlap(previous).Seconds())
		}
		m.GoneAtMostSeconds = new(downtime.Seconds())
	}
	return m
}

// addGap records how long no node owned the VIP after tenure a, as far as the logs show.
func (m *Move) addGap(a tenure, gap time.Duration, logs []Log, lease time.Duration) {
	if a.release.Crashed {
		// The node may have logged nothing for hours before it crashed, which makes a longer bound useless.
		isBoundUseful := gap <= longestFailover(lease) || a.node == m.To
		if isBoundUseful {
			m.GoneAtMostSeconds = new(gap.Seconds())
		}
		m.Reason = reason(m.Reason, possibleOwners(unheard(logs, a.ended)))
		return
	}
	// After a release, etcd elects the next candidate within milliseconds. A longer gap is not evidence of an outage
	// while the log of a candidate is missing.
	candidates := slices.Concat(unheard(logs, a.ended), crashedAt(a.ended, a.node, logs))
	if gap > Handover && len(candidates) > 0 {
		m.GoneAtMostSeconds = new(gap.Seconds())
		m.Reason = reason(m.Reason, possibleOwners(candidates))
		return
	}
	m.GoneSeconds = new(gap.Seconds())
}

// gone records how long no node had the VIP after the tenure.
func (m *Move) gone(after tenure, d time.Duration) {
	if after.release.Crashed {
		m.GoneAtMostSeconds = new(d.Seconds())
	} else {
		m.GoneSeconds = new(d.Seconds())
	}
}

// left is the move from a node to one of those whose logs would not show it.
func (t tenure) left(successors []string) Move {
	return Move{At: t.ended, From: t.node, PerhapsTo: successors, Reason: reason(t.why(), unlogged(successors))}
}

// taken is the move to a node from one of those that may have had the VIP before.
func (t tenure) taken(from []string) Move {
	return Move{At: t.began, To: t.node, PerhapsFrom: from, Reason: unlogged(from)}
}

// why describes how the tenure ended according to the node's logs. It is "" for an ordinary handover.
func (t tenure) why() string {
	switch {
	case t.release.Crashed:
		return t.node + " rebooted without logging a VIP release (probably a crash)"
	case t.release.SessionLost:
		return reason(t.node+" lost its etcd session", t.kernelMessage())
	default:
		return t.kernelMessage()
	}
}

// kernelMessage quotes the error that the kernel logged shortly before the release, which need not be its cause.
func (t tenure) kernelMessage() string {
	if t.release.Fault == "" {
		return ""
	}
	return "earlier kernel message on " + t.node + ": " + t.release.Fault
}

// possibleOwners names the nodes that may have owned the VIP between two known tenures.
func possibleOwners(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return unlogged(nodes) + " and may have owned the VIP in between"
}

func unlogged(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return text.List(nodes) + text.Verb(nodes, " has", " have") + " no logs for that period"
}

func reason(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

// shortestFailover and longestFailover bound how long it takes another node to get the VIP of one that crashed: the rest
// of the lease, or an election and then the entire lease, because a new leader of etcd restarts every lease.
func shortestFailover(lease time.Duration) time.Duration {
	return lease - lease/KeepAlivesPerLease - KeepAliveLook
}

func longestFailover(lease time.Duration) time.Duration { return 2*lease + 10*time.Second }

// OwnerSince is since when the node has had the VIP according to its last move, zero if no move says so.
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
