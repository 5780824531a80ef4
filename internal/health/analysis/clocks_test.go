package analysis

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The certificate is valid for another minute by the local clock, so the offset of the node clocks determines
// whether it has expired. The majority of the clocks is assumed to be correct.
func TestMedianClockOffset(t *testing.T) {
	clocks := func(ahead ...float64) *cluster.Snapshot {
		s := snap.Healthy(len(ahead))
		for i, seconds := range ahead {
			snap.SetClockOffset(i+1, seconds, 0.02)(s)
		}
		return s
	}
	noTimeServer := clocks(0, 0, 0)
	for i := range noTimeServer.Nodes {
		snap.NoTimeServer("192.0.2.9")(i + 1)(noTimeServer)
	}
	onlyAPIServerClocks := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Clock, n.APIServer.Value.Clock.Ahead = cluster.Fact[cluster.Clock]{}, 120 })
	})
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		ahead    time.Duration
		expired  bool
	}{
		{name: "all nodes match the local clock", snapshot: clocks(0, 0, 0), ahead: 0, expired: false},
		{name: "one node is two minutes ahead and is outvoted", snapshot: clocks(0, 0, 120), ahead: 0, expired: false},
		{
			name:     "two nodes are two minutes ahead and outvote the local clock",
			snapshot: clocks(0, 120, 120),
			ahead:    2 * time.Minute,
			expired:  true,
		},
		{name: "one of two nodes matches the local clock", snapshot: clocks(120, 0), ahead: 0, expired: false},
		{
			name:     "both nodes are ahead, and the smaller offset is used",
			snapshot: clocks(120, 90),
			ahead:    90 * time.Second,
			expired:  true,
		},
		{
			name:     "all are 59s ahead, which clients tolerate",
			snapshot: clocks(59, 59, 59),
			ahead:    59 * time.Second,
			expired:  false,
		},
		{
			name:     "only the kube-apiservers report the time",
			snapshot: snap.Healthy(3, onlyAPIServerClocks),
			ahead:    2 * time.Minute,
			expired:  true,
		},
		{name: "no node reports the time", snapshot: noTimeServer, ahead: 0, expired: false},
	} {
		s := Analyze(tt.snapshot)
		expired := s.Clocks.HasExpired(cluster.Certificate{NotAfter: snap.TestTime.Add(time.Minute)})
		if got := s.Clocks.MedianOffset(); got != tt.ahead || expired != tt.expired {
			t.Errorf("%s: %v ahead, certificate expired: %t; want %v, %t", tt.name, got, expired, tt.ahead, tt.expired)
		}
	}
}
