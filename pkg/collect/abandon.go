package collect

import (
	"context"
	"slices"

	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// synRetryWait is how long an address may take to accept a connection before other evidence can rule it out.
const synRetryWait = timeout.SYNRetry

// retransmitThreshold is the number of retransmissions at which a connection counts as lost. The kernel takes
// more than a second to reach it.
const retransmitThreshold = 3

// abandonLostNodes stops waiting for nodes that are evidently down. A node is abandoned if its direct call
// has failed or has no connection after synRetryWait, and all other nodes have lost their connections to its
// etcd member. A forwarded call must also be late if only some nodes have lost their connections, or if
// this machine has no direct path to a running node. A node that is merely slow, busy or distant still
// acknowledges the packets of its peers.
func (c *collector) abandonLostNodes(ctx context.Context) {
	lacksDirectPath := slices.ContainsFunc(c.nodes, func(n *node) bool { return n.forwarded.responded() && !n.direct.responded() })
	for _, n := range c.nodes {
		hasNoResponse := n.direct.failed() || n.direct.appearsDown()
		if !hasNoResponse || n.responded() {
			continue
		}
		c.requestDeferredFacts() // the diagnosis will need all facts
		some, all := c.peersLostContact(n)
		isForwardedLate := n.forwarded != nil && n.forwarded.late
		isDown := (all && !lacksDirectPath) || (some && isForwardedLate)
		if !isDown {
			c.watchPeers(ctx)
			continue
		}
		for _, call := range c.calls {
			if call.node == n && call.pending() {
				call.abandoned = true
			}
		}
		for _, s := range c.subjects {
			if s.Addr == n.addr {
				s.abandon()
			}
		}
	}
}

// watchPeers polls the etcd peer connections of all responding nodes until the collection ends. A node that
// has only just failed does not show in the first sample.
func (c *collector) watchPeers(ctx context.Context) {
	for _, n := range c.nodes {
		call := n.preferredCall()
		if !call.responded() || call.isWatched {
			continue
		}
		call.isWatched = true
		go func() {
			_ = c.client.WatchPeers(ctx, call.route, func(peers []cluster.Connection) {
				c.update(func() { call.peers = peers })
			})
		}()
	}
}

// stopWaitingForUnownedVIPs stops waiting for each VIP that no node owns, once synRetryWait has elapsed. It
// must be called only after canStopWaitingForNodes returns true.
func (c *collector) stopWaitingForUnownedVIPs() {
	for _, s := range c.subjects {
		mayOwn := func(n *node) bool {
			facts := n.facts()
			_, owns := facts.Holds(s.Addr)
			return owns || (n.responded() && !facts.Addresses.Known())
		}
		if s.VIP && s.synRetried && !slices.ContainsFunc(c.nodes, mayOwn) {
			s.abandon()
		}
	}
}

// peersLostContact reports whether some or all peers of the etcd member on n have stopped receiving TCP
// acknowledgments from that member. Only connected peers count. Both results are false until all other nodes
// have responded. An idle connection is no evidence of health, because it stays open after the node fails.
func (c *collector) peersLostContact(n *node) (some, all bool) {
	all = true
	for _, other := range c.nodes {
		if other == n {
			continue
		}
		if !other.responded() {
			return false, false
		}
		isConnected, isLost := false, false
		for _, p := range other.facts().Peers.Value {
			if p.Remote.Addr() != n.addr && !slices.Contains(n.addrs, p.Remote.Addr()) {
				continue
			}
			isConnected = true
			isLost = isLost || isConnectionLost(p)
		}
		some = some || isLost
		all = all && (isLost || !isConnected)
	}
	return some, some && all
}

// isConnectionLost reports whether the remote end of a connection has stopped acknowledging packets. The state
// SYN_SENT alone is no evidence, because every new connection is in that state for one round trip.
func isConnectionLost(c cluster.Connection) bool {
	if c.State == cluster.TCPSynSent {
		return c.Retransmits > 0 // the kernel first retransmits a SYN after one second
	}
	return c.Retransmits >= retransmitThreshold
}
