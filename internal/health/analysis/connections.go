package analysis

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// pair is a pair of etcd members in one snapshot.
type pair struct {
	*index
	a, b *Member
}

func (p pair) nodes() (from, to *cluster.Node) {
	if p.a.Node == nil || p.b.Node == nil {
		return nil, nil
	}
	return p.byName[p.a.Node.Name], p.byName[p.b.Node.Name]
}

// areBothReachable reports whether the Talos API of both nodes responds.
func (p pair) areBothReachable() bool {
	from, to := p.nodes()
	return from != nil && to != nil && !IsUnreachable(from) && !IsUnreachable(to)
}

// manyAttempts is the number of pending connections that indicates a partition. Connected members on a busy
// machine have two at a time. Between partitioned members, Talos shows 10 or more.
const manyAttempts = 5

// appearsPartitioned reports whether this snapshot alone shows that the members cannot reach each other. Either new
// connections are not established, or large packets such as certificates are lost, so that connections close early and
// the close is not acknowledged.
func (p pair) appearsPartitioned() bool {
	return len(p.connections(isOpening)) >= manyAttempts || len(p.connections(isCloseStalled)) >= manyAttempts || p.isDisconnected()
}

// isDisconnected reports whether two members have no working connection, or each has a wrong address for the other. Unless
// both members are healthy, both must be dialing.
func (p pair) isDisconnected() bool {
	from, to := p.nodes()
	if UnassignedPeerAddress(p.snapshot, p.b, to).IsValid() && UnassignedPeerAddress(p.snapshot, p.a, from).IsValid() {
		return true
	}
	wereQueried, areHealthy := from.Peers.Known() && to.Peers.Known(), p.a.IsHealthy() && p.b.IsHealthy()
	if wereQueried && areHealthy && len(p.connections(isAlive)) == 0 {
		return true
	}
	return p.areBothDialing() && !p.hasSharedConnection()
}

func (p pair) hasSharedConnection() bool { return len(p.sharedConnections(p.nodes())) > 0 }

// sharedConnections returns the connections that both nodes list as working. One end alone proves nothing,
// because a partition also hides the close of the other end. Only the ports are compared, because a cloud may translate
// the addresses.
func (p pair) sharedConnections(from, to *cluster.Node) []cluster.Connection {
	theirPorts := map[[2]uint16]bool{}
	for _, c := range p.connectionsOf(to, from, isAlive) {
		theirPorts[[2]uint16{c.Remote.Port(), c.Local.Port()}] = true
	}
	return p.connectionsOf(from, to, func(c cluster.Connection) bool {
		return isAlive(c) && theirPorts[[2]uint16{c.Local.Port(), c.Remote.Port()}]
	})
}

// areBothDialing reports whether each member is waiting for a new connection to the other.
func (p pair) areBothDialing() bool {
	from, to := p.nodes()
	return len(p.connectionsOf(from, to, isOpening)) > 0 && len(p.connectionsOf(to, from, isOpening)) > 0
}

// streamsPerPeer is the number of Raft streams that a member opens to each peer (etcd v3.7.5
// server/etcdserver/api/rafthttp/peer.go). A health probe, which runs every 4s, opens one connection.
const streamsPerPeer = 2

// hasWorkingStreams reports whether each member has its streams to the other. Open connections alone prove nothing,
// because they may be idle. In a partition, however, a stream is either retransmitting its heartbeats or being redialed.
func (p pair) hasWorkingStreams() bool {
	isStreaming := func(client, server *cluster.Node) bool {
		return p.hasStreams(client, server) && len(p.connectionsOf(client, server, isOpening)) < streamsPerPeer
	}
	from, to := p.nodes()
	return isStreaming(from, to) && isStreaming(to, from) && len(p.connections(isRetransmitting)) == 0
}

// hasStreams reports whether one node has enough open connections to another for its Raft streams.
func (p pair) hasStreams(client, server *cluster.Node) bool {
	isInbound := func(c cluster.Connection) bool { return c.Local.Port() == PeerPort }
	return len(slices.DeleteFunc(p.sharedConnections(client, server), isInbound)) >= streamsPerPeer
}

// The kernel needs more than a second for manyRetransmits, while connected members retransmit only
// occasionally. After lateRetransmits the kernel has retried for ten seconds, so the connection may be left
// over from a past network outage.
const (
	manyRetransmits = 3
	lateRetransmits = 5
)

// These predicates classify a connection by its TCP state. A connection with unacknowledged data stays
// ESTABLISHED for 15 minutes.
func isOpening(c cluster.Connection) bool { return c.State == cluster.TCPSynSent }
func isClosing(c cluster.Connection) bool { return c.State == cluster.TCPFinWait1 }
func isAlive(c cluster.Connection) bool   { return c.State == cluster.TCPEstablished && !isStalled(c) }
func isStalled(c cluster.Connection) bool {
	return c.State == cluster.TCPEstablished && c.Timer == cluster.TimerRetransmit && c.Retransmits >= manyRetransmits
}

// isRetransmitting reports whether data or a close had to be sent again. It is the first sign of a partition. A close
// alone is not, because connected members close idle connections routinely.
func isRetransmitting(c cluster.Connection) bool {
	return (c.State == cluster.TCPEstablished || isClosing(c)) && c.Retransmits > 0
}

// isAcknowledged reports whether a connection is known not to be stalled. Older snapshots do not record
// retransmissions.
func isAcknowledged(c cluster.Connection) bool { return isAlive(c) && c.Timer != "" }

// isIdle reports whether all data sent on a connection has been acknowledged.
func isIdle(c cluster.Connection) bool { return isAlive(c) && c.Timer == cluster.TimerKeepalive }

// isCloseStalled reports whether the close of a connection is being retransmitted, and began recently.
func isCloseStalled(c cluster.Connection) bool {
	return isClosing(c) && c.Timer == cluster.TimerRetransmit && c.Retransmits >= manyRetransmits && c.Retransmits <= lateRetransmits
}

// hasStalledConnection reports whether data is unacknowledged on a connection that both nodes have. A node that has rebooted no
// longer has the connection. A long-stalled connection does not count if another connection works in both directions,
// because it is left over from a paused node or a past network outage.
func (p pair) hasStalledConnection() bool {
	if len(p.connections(isStalled)) == 0 {
		return false
	}
	from, to := p.nodes()
	open := slices.Concat(p.connections(isAlive), p.connections(isStalled))
	isNew := func(c cluster.Connection) bool { return isStalled(c) && c.Retransmits <= lateRetransmits }
	theirs, stalls := p.connectionsOf(to, from, isIdle), isStalled
	isQuiet := func(c cluster.Connection) bool { return slices.Contains(theirs, reverseConnection(c)) } // both ends are idle
	if slices.ContainsFunc(p.connectionsOf(from, to, isIdle), isQuiet) {
		stalls = isNew
	}
	return slices.ContainsFunc(p.connections(stalls), func(c cluster.Connection) bool {
		isKnown := slices.ContainsFunc(open, func(other cluster.Connection) bool { return other.Local == c.Remote && other.Remote == c.Local })
		return isKnown || !from.Peers.Known() || !to.Peers.Known()
	})
}

// hasHandshakeStuckSince reports whether a connection attempt or a close has been unacknowledged since the earlier snapshot.
// Callers count a close only while new connections fail, because a close can linger for two minutes after the network
// has recovered. A node that has rebooted no longer has the connection.
func (p pair) hasHandshakeStuckSince(before pair) bool {
	attempts, ends, open := before.connections(isOpening), before.connections(isClosing), p.connections(isAlive)
	return slices.ContainsFunc(p.connections(isOpening), func(c cluster.Connection) bool { return slices.Contains(attempts, c) }) ||
		slices.ContainsFunc(p.connections(isClosing), func(c cluster.Connection) bool {
			return slices.Contains(ends, c) && slices.Contains(open, reverseConnection(c))
		})
}

// haveConnectedSince reports whether the members have opened a connection since the earlier snapshot, which proves that
// they reach each other.
func (p pair) haveConnectedSince(before pair) bool {
	was := before.connections(isAlive)
	return slices.ContainsFunc(p.connections(isAlive), func(c cluster.Connection) bool {
		return !slices.Contains(was, c) && !slices.Contains(was, reverseConnection(c))
	})
}

// reverseConnection returns an established connection as the remote node reports it.
func reverseConnection(c cluster.Connection) cluster.Connection {
	return cluster.Connection{Local: c.Remote, Remote: c.Local, State: cluster.TCPEstablished}
}

// connections returns the connections between the two members that match the predicate, as reported by either
// node.
func (p pair) connections(is func(cluster.Connection) bool) []cluster.Connection {
	from, to := p.nodes()
	return slices.Concat(p.connectionsOf(from, to, is), p.connectionsOf(to, from, is))
}
