package observer

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestNeedsSecondSample(t *testing.T) {
	leaderAheadBy := func(entries uint64) snap.Change {
		return func(s *cluster.Snapshot) {
			s.Nodes[0].Etcd.Value.Index += entries
			s.Nodes[0].Etcd.Value.AppliedIndex += entries
		}
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     bool
	}{
		{"healthy", snap.Healthy(3), false},
		{"write between two queries", snap.Healthy(3, leaderAheadBy(maxIndexSkew)), false},
		{"the alarm query of each node", snap.Healthy(3, leaderAheadBy(3)), false},
		{"lagging members", snap.Healthy(3, leaderAheadBy(maxIndexSkew+1)), true},
		{"different terms", snap.Healthy(3, func(s *cluster.Snapshot) { s.Nodes[1].Etcd.Value.Term++ }), true},
		{"unreachable node", snap.Healthy(3, snap.PoweredOff(3)), true},
		{"alarm", snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE")), true},
	} {
		if got := needsSecondSample(checks.Assess(tt.snapshot).Etcd()); got != tt.want {
			t.Errorf("%s: needsSecondSample() = %t; want %t", tt.name, got, tt.want)
		}
	}
}
