package collect

import (
	"net/netip"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// call asks one node in one way. It is pending until it is answered or has failed. A nil call is none of
// these.
type call struct {
	way     talos.Way
	addr    netip.Addr // the address that it goes to, the zero value if that is a name
	node    *node      // that it reaches; nil if unknown, or a worker
	reading talos.Reading
	late    bool // it has had a tenth of the timeout
	overdue bool // it has had a third of it

	hadTwoPackets bool // it has been pending for secondPacket
	lost          bool // it is not worth waiting for: see giveUp

	isWatched bool                 // the node's peers are read again and again
	peers     []cluster.Connection // the newest of them
}

func (c *call) answered() bool { return c != nil && c.reading.Node.Reachable.Known() }
func (c *call) pending() bool {
	return c != nil && !c.answered() && !c.lost && c.reading.Step < talos.Complete
}
func (c *call) failed() bool {
	return c != nil && !c.answered() && (c.lost || c.reading.Step == talos.Complete)
}

// silence is why the call was not answered.
func (c *call) silence() cluster.Fact[bool] {
	if c.lost {
		return cluster.Fact[bool]{Reason: cluster.NoConnection, Detail: "connection timed out"}
	}
	if c.pending() {
		return cluster.Fact[bool]{Reason: cluster.Silent, Detail: "request timed out"}
	}
	return c.reading.Node.Reachable
}

// better returns the call that got further, a if they are equal.
func better(a, b *call) *call {
	switch {
	case a == nil:
		return b
	case !b.answered():
		return a
	case !a.answered() || b.reading.Step > a.reading.Step:
		return b
	default:
		return a
	}
}
