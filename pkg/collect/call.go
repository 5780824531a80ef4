package collect

import (
	"net/netip"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// call is a query to one node over one route. A call is pending until it receives a response or fails. For a
// nil call, pending, responded and failed all return false.
type call struct {
	route   talos.Route
	addr    netip.Addr // the target address, or the zero value if the target is a hostname
	node    *node      // the node that the call reaches; nil for an unknown node or a worker
	reading talos.Reading
	late    bool // a tenth of the timeout has elapsed
	overdue bool // a third of the timeout has elapsed

	isRelayed  bool // a proxy or another node connects to the target
	accepted   bool // the first hop has accepted the connection
	synRetried bool // synRetryWait has elapsed
	abandoned  bool // the collector has stopped waiting for the call; see abandonLostNodes

	isWatched bool                 // the node's etcd peer connections are being polled
	peers     []cluster.Connection // the latest sample of the node's etcd peer connections
}

func (c *call) responded() bool { return c != nil && c.reading.Node.Reachable.Known() }
func (c *call) pending() bool {
	return c != nil && !c.responded() && !c.abandoned && c.reading.Step < talos.Complete
}
func (c *call) failed() bool {
	return c != nil && !c.responded() && (c.abandoned || c.reading.Step == talos.Complete)
}

// appearsDown reports whether the target of a pending call has had time to accept the connection, and has not. The
// delay of a relayed call is no such evidence, because only the relay can distinguish a slow target from one that is down.
func (c *call) appearsDown() bool {
	return c.pending() && !c.isRelayed && c.synRetried && !c.accepted
}

// unreachableFact returns the reason why the call has no response.
func (c *call) unreachableFact() cluster.Fact[bool] {
	if c.abandoned {
		return cluster.Fact[bool]{Reason: cluster.NoConnection, Detail: "connection timed out"}
	}
	if c.pending() {
		return cluster.Fact[bool]{Reason: cluster.Silent, Detail: "request timed out"}
	}
	return c.reading.Node.Reachable
}

// mostAdvancedCall returns the call that has made more progress. In a tie, it returns the first argument.
func mostAdvancedCall(a, b *call) *call {
	switch {
	case a == nil:
		return b
	case !b.responded():
		return a
	case !a.responded() || b.reading.Step > a.reading.Step:
		return b
	default:
		return a
	}
}
