package observer

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestOnlyUnexplainedProbeFailuresAreWatched(t *testing.T) {
	restarted := snap.EditNode(2, func(n *cluster.Node) {
		n.Services.Value = []cluster.Service{{ID: "etcd", State: "Running", Healthy: true, HealthKnown: true, Since: snap.TestTime.Add(-10 * time.Second)}}
	})
	for name, tt := range map[string]struct {
		snapshot *cluster.Snapshot
		age      time.Duration
		want     int
	}{
		"a recent failure":       {snap.Healthy(3), 4 * time.Second, 1},
		"an old failure":         {snap.Healthy(3), time.Minute, 0},
		"the peer has restarted": {snap.Healthy(3, restarted), 4 * time.Second, 0},
		"the Talos firewall":     {snap.Healthy(3, snap.FirewallBlocksPeers(2)), 4 * time.Second, 0},
	} {
		events := []cluster.Event{{What: cluster.PeerLost, Of: snap.MemberID(2), To: snap.TestTime.Add(-tt.age)}}
		if got := suspectPeers(analysis.Analyze(tt.snapshot), &tt.snapshot.Nodes[0], events); len(got) != tt.want {
			t.Errorf("%s: suspects = %v; want %d", name, got, tt.want)
		}
	}
}
