package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// pair is two members in one snapshot.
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

// bothRespond reports whether the Talos API of both nodes responds.
func (p pair) bothRespond() bool {
	from, to := p.nodes()
	return from != nil && to != nil && !IsUnreachable(from) && !IsUnreachable(to)
}

// manyAttempts are more new connections than two members that reach each other open at once: on a busy machine two wait
// for an answer. Between two members that are cut off from each other, Talos shows 10 and more.
const manyAttempts = 5

// appearsPartitioned reports whether this snapshot alone shows that the members cannot reach each other. Either new
// connections are not established, or large packets such as certificates are lost, so that connections close early and
// the close is not acknowledged.
func (p pair) appearsPartitioned() bool {
	return len(p.between(isOpening)) >= manyAttempts || len(p.between(isCloseStalled)) >= manyAttempts || p.isDisconnected()
}

// isDisconnected reports whether two healthy members have no connection, or each has a wrong address for the other.
func (p pair) isDisconnected() bool {
	from, to := p.nodes()
	if WrongAddress(p.Snapshot, p.b, to).IsValid() && WrongAddress(p.Snapshot, p.a, from).IsValid() {
		return true
	}
	wereQueried := from.Peers.Known() && to.Peers.Known()
	return wereQueried && p.a.IsHealthy() && p.b.IsHealthy() && len(p.between(isAlive)) == 0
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

// isAcknowledged reports whether a connection is known not to be stalled. Older snapshots do not record
// retransmissions.
func isAcknowledged(c cluster.Connection) bool { return isAlive(c) && c.Timer != "" }

// isIdle reports whether all data sent on a connection has been acknowledged.
func isIdle(c cluster.Connection) bool { return isAlive(c) && c.Timer == "KEEPALIVE" }

// isCloseStalled reports whether the close of a connection is being retransmitted, and began recently.
func isCloseStalled(c cluster.Connection) bool {
	return isEnding(c) && c.Timer == "ON" && c.Retransmits >= manyRetransmits && c.Retransmits <= lateRetransmits
}

// hasStalled reports whether data is unacknowledged on a connection that both nodes have. A node that has rebooted no
// longer has the connection. A long-stalled connection does not count if another connection works in both directions,
// because it is left over from a paused node or a past network outage.
func (p pair) hasStalled() bool {
	from, to := p.nodes()
	open := slices.Concat(p.between(isAlive), p.between(isStalled))
	isNew := func(c cluster.Connection) bool { return isStalled(c) && c.Retransmits <= lateRetransmits }
	theirs, stalls := connectionsOf(to, from, isIdle), isStalled
	isQuiet := func(c cluster.Connection) bool { return slices.Contains(theirs, otherEnd(c)) } // neither waits for the other
	if slices.ContainsFunc(connectionsOf(from, to, isIdle), isQuiet) {
		stalls = isNew
	}
	return slices.ContainsFunc(p.between(stalls), func(c cluster.Connection) bool {
		isKnown := slices.ContainsFunc(open, func(other cluster.Connection) bool { return other.Local == c.Remote && other.Remote == c.Local })
		return isKnown || !from.Peers.Known() || !to.Peers.Known()
	})
}

// hasWaitedSince reports whether a connection attempt or a close has been unacknowledged since the earlier snapshot.
// Callers count a close only while new connections fail, because a close can linger for two minutes after the network
// has recovered. A node that has rebooted no longer has the connection.
func (p pair) hasWaitedSince(before pair) bool {
	attempts, ends, open := before.between(isOpening), before.between(isEnding), p.between(isAlive)
	return slices.ContainsFunc(p.between(isOpening), func(c cluster.Connection) bool { return slices.Contains(attempts, c) }) ||
		slices.ContainsFunc(p.between(isEnding), func(c cluster.Connection) bool {
			return slices.Contains(ends, c) && slices.Contains(open, otherEnd(c))
		})
}

// haveConnectedSince reports whether the members have opened a connection since the earlier snapshot, which proves that
// they reach each other.
func (p pair) haveConnectedSince(before pair) bool {
	was := before.between(isAlive)
	return slices.ContainsFunc(p.between(isAlive), func(c cluster.Connection) bool {
		return !slices.Contains(was, c) && !slices.Contains(was, otherEnd(c))
	})
}

// otherEnd returns an established connection as the remote node reports it.
func otherEnd(c cluster.Connection) cluster.Connection {
	return cluster.Connection{Local: c.Remote, Remote: c.Local, State: "ESTABLISHED"}
}

// between returns the connections between the two members that match the predicate, as reported by either node.
func (p pair) between(is func(cluster.Connection) bool) []cluster.Connection {
	from, to := p.nodes()
	return slices.Concat(connectionsOf(from, to, is), connectionsOf(to, from, is))
}

// connectionsOf returns the node's etcd peer connections with the other node that match the predicate.
func connectionsOf(n, other *cluster.Node, is func(cluster.Connection) bool) (list []cluster.Connection) {
	for _, c := range n.Peers.Value {
		forPeers := c.Remote.Port() == PeerPort || c.Local.Port() == PeerPort
		if forPeers && is(c) && HasAddress(other, c.Remote.Addr()) {
			list = append(list, cluster.Connection{Local: c.Local, Remote: c.Remote, State: c.State}) // as the other end may have it
		}
	}
	return list
}
