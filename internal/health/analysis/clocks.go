package analysis

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// TokensTolerate is how far, in seconds, the clocks of two kube-apiservers can lie apart: beyond that, one takes a token that the
// other issued as not yet valid (DefaultLeeway, go-jose v2.6.3 jwt/validation.go).
const TokensTolerate = 60.0

// NodeClock is the clock of a node beside ours.
type NodeClock struct {
	Node string
	cluster.Clock
}

// Clocks are those of the nodes, as far as they are known.
func (s *Nodes) Clocks() (known []NodeClock) {
	for _, n := range s.nodes {
		if n.Clock.Known() || ClockOf(n) != (cluster.Clock{}) {
			known = append(known, NodeClock{n.Name, ClockOf(n)})
		}
	}
	return known
}

// ClockOf is the clock of a node, the zero value if unknown. Talos reports the time only while a time server responds to
// the node. Its kube-apiserver always does, in whole seconds.
func ClockOf(n *cluster.Node) cluster.Clock {
	if n.Clock.Known() {
		return n.Clock.Value
	}
	return n.APIServer.Value.Clock
}

// MiddleOf is the clock between the others. Two clocks are not a majority, so this machine's clock decides between them.
func MiddleOf(clocks []NodeClock) NodeClock {
	inOrder := slices.SortedStableFunc(slices.Values(clocks), func(x, y NodeClock) int { return cmp.Compare(x.Ahead, y.Ahead) })
	low, high := inOrder[(len(clocks)-1)/2], inOrder[len(clocks)/2]
	if math.Abs(high.Ahead) < math.Abs(low.Ahead) {
		return high
	}
	return low
}

// ClockAhead is by how much the clocks of the nodes are ahead of this machine's, 0 if none is known.
func (s *Nodes) ClockAhead() time.Duration {
	if clocks := s.Clocks(); len(clocks) > 0 {
		return Seconds(MiddleOf(clocks).Ahead)
	}
	return 0
}

// Now is when the snapshot was taken, by the clocks of the nodes if that of this machine is wrong.
func (s *Nodes) Now() time.Time {
	if ahead := s.ClockAhead(); math.Abs(ahead.Seconds()) > TokensTolerate {
		return s.TakenAt.Add(ahead)
	}
	return s.TakenAt
}

// HasExpired reports whether clients refuse a certificate because of its age.
func (s *Nodes) HasExpired(certificate cluster.Certificate) bool {
	return !certificate.NotAfter.IsZero() && !certificate.NotAfter.After(s.Now())
}

// Seconds is that time as a duration.
func Seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// Ago is how long ago something was that the node dated by its own clock.
func (s *Nodes) Ago(n *cluster.Node, at time.Time) time.Duration {
	return s.TakenAt.Add(Seconds(ClockOf(n).Ahead)).Sub(at)
}

// ByOurClock converts a time by a node's clock to one by this machine's.
func (s *Nodes) ByOurClock(n *cluster.Node, at time.Time) time.Time {
	return at.Add(-Seconds(ClockOf(n).Ahead))
}
