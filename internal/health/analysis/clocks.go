package analysis

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/readyz"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Clocks compares the clocks of the nodes with the clock of this machine.
type Clocks struct {
	cluster      *Nodes
	medianOffset func() time.Duration
}

func newClocks(nodes *Nodes) *Clocks {
	c := &Clocks{cluster: nodes}
	c.medianOffset = sync.OnceValue(c.findMedianOffset)
	return c
}

// MaxTokenClockSkew is the largest tolerable difference between the clocks of two kube-apiservers, in
// seconds. With a larger difference, one server rejects the other's tokens as not yet valid (DefaultLeeway,
// go-jose v2.6.3 jwt/validation.go).
const MaxTokenClockSkew = 60.0

// NodeClock is the offset of a node's clock from this machine's clock.
type NodeClock struct {
	Node string
	cluster.Clock
}

// ReadableClocks returns the node clocks that could be read.
func (c *Clocks) ReadableClocks() (known []NodeClock) {
	for _, n := range c.cluster.nodes {
		if n.Clock.Known() || ClockOf(n) != (cluster.Clock{}) {
			known = append(known, NodeClock{n.Name, ClockOf(n)})
		}
	}
	return known
}

// ClockOf returns the node's clock, or the zero value if it is unknown. Talos reports the time only while a time server
// responds to the node. kube-apiserver always reports the time, in whole seconds.
func ClockOf(n *cluster.Node) cluster.Clock {
	if n.Clock.Known() {
		return n.Clock.Value
	}
	return n.APIServer.Value.Clock
}

// MedianClock returns the median of the clocks. Of two middle clocks, it returns the clock closer to this machine's.
func MedianClock(clocks []NodeClock) NodeClock {
	inOrder := slices.SortedStableFunc(slices.Values(clocks), func(x, y NodeClock) int { return cmp.Compare(x.Ahead, y.Ahead) })
	low, high := inOrder[(len(clocks)-1)/2], inOrder[len(clocks)/2]
	if math.Abs(high.Ahead) < math.Abs(low.Ahead) {
		return high
	}
	return low
}

// MedianOffset returns how far the median node clock is ahead of this machine's clock, or 0 if no node clock is known.
func (c *Clocks) MedianOffset() time.Duration { return c.medianOffset() }

func (c *Clocks) findMedianOffset() time.Duration {
	if clocks := c.ReadableClocks(); len(clocks) > 0 {
		return SecondsToDuration(MedianClock(clocks).Ahead)
	}
	return 0
}

// Now returns the time of the snapshot. It uses the node clocks if this machine's clock is wrong.
func (c *Clocks) Now() time.Time {
	if ahead := c.MedianOffset(); math.Abs(ahead.Seconds()) > MaxTokenClockSkew {
		return c.cluster.TakenAt.Add(ahead)
	}
	return c.cluster.TakenAt
}

// HasExpired reports whether clients reject the certificate as expired.
func (c *Clocks) HasExpired(certificate cluster.Certificate) bool {
	return readyz.HasExpired(certificate.NotAfter, c.Now())
}

// SecondsToDuration converts seconds to a duration.
func SecondsToDuration(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// Since returns the time between a timestamp from the node's clock and the snapshot.
func (c *Clocks) Since(n *cluster.Node, at time.Time) time.Duration {
	return c.cluster.TakenAt.Add(SecondsToDuration(ClockOf(n).Ahead)).Sub(at)
}

// ToLocalTime converts a timestamp from the node's clock to this machine's clock.
func (c *Clocks) ToLocalTime(n *cluster.Node, at time.Time) time.Time {
	return at.Add(-SecondsToDuration(ClockOf(n).Ahead))
}
