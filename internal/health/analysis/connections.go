package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// pair is what one snapshot has of the connections between two members.
type pair struct {
	*cluster.Snapshot
	a, b *Member
}

func (p pair) nodes() (from, to *cluster.Node) {
	if p.a.Node == nil || p.b.Node == nil {
		return nil, nil
	}
	return p.Node(p.a.Node.Name), p.Node(p.b.Node.Name)
}

func (p pair) bothAnswer() bool {
	from, to := p.nodes()
	return from != nil && to != nil && !Silent(from) && !Silent(to)
}

// manyAttempts are more new connections than two members that reach each other open at once: on a busy machine two wait
// for an answer. Between two members that are cut off from each other, Talos shows 10 and more.
const manyAttempts = 5

// looksCut reports whether one look alone shows that the members cannot reach each other: new connections are not
// established, or they are but large packets such as a certificate get lost, so that each soon ends and not even that is
// confirmed.
func (p pair) looksCut() bool {
	return len(p.between(isOpening)) >= manyAttempts || len(p.between(endsInVain)) >= manyAttempts || p.hasNone()
}

// hasNone reports whether two healthy members have no connection with each other, or look for each other at wrong
// addresses.
func (p pair) hasNone() bool {
	from, to := p.nodes()
	if WrongAddress(p.Snapshot, p.b, to).IsValid() && WrongAddress(p.Snapshot, p.a, from).IsValid() {
		return true
	}
	wereAsked := from.Peers.Known() && to.Peers.Known()
	return wereAsked && p.a.IsWell() && p.b.IsWell() && len(p.between(isAlive)) == 0
}

// manyRetransmits take the kernel more than a second; between members that reach each other, there is only an occasional one.
// After lateRetransmits it has tried for ten seconds, so the connection may be left from before a network recovered.
const (
	manyRetransmits = 3
	lateRetransmits = 5
)

// What the kernel says of a connection. One whose data the other side does not confirm stays ESTABLISHED for a quarter of
// an hour.
func isOpening(c cluster.Connection) bool { return c.State == "SYN_SENT" }
func isEnding(c cluster.Connection) bool  { return c.State == "FIN_WAIT1" }
func isAlive(c cluster.Connection) bool   { return c.State == "ESTABLISHED" && !isStalled(c) }
func isStalled(c cluster.Connection) bool {
	return c.State == "ESTABLISHED" && c.Timer == "ON" && c.Retransmits >= manyRetransmits
}

// isConfirmed excludes the connections of older snapshots, which do not show retransmissions.
func isConfirmed(c cluster.Connection) bool { return isAlive(c) && c.Timer != "" }

// isConfirmedNow reports whether everything that was sent on a connection has been confirmed.
func isConfirmedNow(c cluster.Connection) bool { return isAlive(c) && c.Timer == "KEEPALIVE" }

func endsInVain(c cluster.Connection) bool {
	return isEnding(c) && c.Timer == "ON" && c.Retransmits >= manyRetransmits && c.Retransmits <= lateRetransmits
}

// hasStalled reports whether data on an open connection is not confirmed although the other side has that connection
// too. A node that has booted since does not know it any more. One that has waited for long does not count if both sides confirm
// what they get on others: it is left from before a node stood still, or the network recovered.
func (p pair) hasStalled() bool {
	from, to := p.nodes()
	open := slices.Concat(p.between(isAlive), p.between(isStalled))
	isNew := func(c cluster.Connection) bool { return isStalled(c) && c.Retransmits <= lateRetransmits }
	theirs, stalls := connectionsOf(to, from, isConfirmedNow), isStalled
	isQuiet := func(c cluster.Connection) bool { return slices.Contains(theirs, otherEnd(c)) } // neither waits for the other
	if slices.ContainsFunc(connectionsOf(from, to, isConfirmedNow), isQuiet) {
		stalls = isNew
	}
	return slices.ContainsFunc(p.between(stalls), func(c cluster.Connection) bool {
		isKnown := slices.ContainsFunc(open, func(other cluster.Connection) bool { return other.Local == c.Remote && other.Remote == c.Local })
		return isKnown || !from.Peers.Known() || !to.Peers.Known()
	})
}

// oneWaitsSince reports whether a connection has waited for an answer since the earlier look: to its first packet or to
// its last. The last one counts only while new connections fail: after a network has recovered, it can wait for up to
// two minutes. A node that has booted since does not know the connection any more.
func (p pair) oneWaitsSince(before pair) bool {
	attempts, ends, open := before.between(isOpening), before.between(isEnding), p.between(isAlive)
	return slices.ContainsFunc(p.between(isOpening), func(c cluster.Connection) bool { return slices.Contains(attempts, c) }) ||
		slices.ContainsFunc(p.between(isEnding), func(c cluster.Connection) bool {
			return slices.Contains(ends, c) && slices.Contains(open, otherEnd(c))
		})
}

// haveConnectedSince reports whether the members have opened a connection since the earlier look, so that they do reach
// each other.
func (p pair) haveConnectedSince(before pair) bool {
	was := before.between(isAlive)
	return slices.ContainsFunc(p.between(isAlive), func(c cluster.Connection) bool {
		return !slices.Contains(was, c) && !slices.Contains(was, otherEnd(c))
	})
}

// otherEnd is the connection as the other node has it, if it is open.
func otherEnd(c cluster.Connection) cluster.Connection {
	return cluster.Connection{Local: c.Remote, Remote: c.Local, State: "ESTABLISHED"}
}

// between are the connections of a kind that either member has with the other.
func (p pair) between(is func(cluster.Connection) bool) []cluster.Connection {
	from, to := p.nodes()
	return slices.Concat(connectionsOf(from, to, is), connectionsOf(to, from, is))
}

// connectionsOf are the connections of a kind between the node and the other one that use etcd's port for peers on
// either side.
func connectionsOf(n, other *cluster.Node, is func(cluster.Connection) bool) (list []cluster.Connection) {
	for _, c := range n.Peers.Value {
		forPeers := c.Remote.Port() == PeerPort || c.Local.Port() == PeerPort
		if forPeers && is(c) && Has(other, c.Remote.Addr()) {
			list = append(list, cluster.Connection{Local: c.Local, Remote: c.Remote, State: c.State}) // as the other end may have it
		}
	}
	return list
}
