package analysis

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestLiveness checks the inferred state of cp-3 when its Talos API is unreachable. The etcd leader, cp-1, sends
// heartbeats to cp-3.
func TestLiveness(t *testing.T) {
	const running, down, mayHaveJustFailed, unknown = "running", "down", "may have just failed", "unknown"
	unreachable := snap.Down(3, cluster.NoConnection)
	refused := snap.Down(3, cluster.Refused)
	timesOut := snap.Down(3, cluster.Silent)
	acksLeader := snap.PeerTrafficAcknowledged(1)
	secondSample := func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3) }
	apiServerFails := func(reason cluster.Reason) snap.Change {
		return snap.SetNodeResponse(3, cluster.APIServer{Reason: reason})
	}
	peersNotCollected := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} })
	})
	closedBy3 := snap.EditNode(1, func(n *cluster.Node) {
		n.Peers.Value = append(n.Peers.Value, snap.Connection(1, 3, "CLOSEWAIT"))
	})
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string
	}{
		{
			name:     "powered off, and peer connection attempts fail",
			snapshot: snap.Healthy(3, snap.PoweredOff(3)),
			want:     down,
		},
		{name: "kube-apiserver responds", snapshot: snap.Healthy(3, snap.TalosAPIDown(3)), want: running},
		{
			name:     "Talos API refuses connections, and peers are connected",
			snapshot: snap.Healthy(3, refused),
			want:     running,
		},
		{
			name: "Talos API refuses connections, and peer connection attempts fail",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(3),
				snap.EditNode(3, func(n *cluster.Node) { n.Reachable.Reason = cluster.Refused }),
			),
			want: down,
		},

		{
			name:     "unreachable from this host, with old peer connections still open",
			snapshot: snap.Healthy(3, unreachable),
			want:     unknown,
		},
		{
			name:     "unreachable from this host, but acknowledges leader traffic",
			snapshot: snap.Healthy(3, unreachable, acksLeader),
			want:     mayHaveJustFailed,
		},
		{
			name:     "unreachable from this host, but acknowledges leader traffic in two samples",
			snapshot: snap.Healthy(3, unreachable, acksLeader, secondSample),
			want:     running,
		},
		{
			name:     "no longer acknowledges leader traffic",
			snapshot: snap.Healthy(3, snap.Retransmitting(1, 3, 3), unreachable),
			want:     down,
		},

		{
			name:     "ports accept connections but time out, so only the kernel may be running",
			snapshot: snap.Healthy(3, timesOut, apiServerFails(cluster.Silent)),
			want:     unknown,
		},
		{
			name:     "ports accept connections but time out, and etcd has closed a connection",
			snapshot: snap.Healthy(3, timesOut, apiServerFails(cluster.Silent), closedBy3),
			want:     running,
		},

		{
			name:     "peer connections were not collected from any node",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), peersNotCollected),
			want:     unknown,
		},
		{
			name: "one peer cannot connect, and the leader's connections were not collected",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(3),
				snap.EditNode(1, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} }),
			),
			want: unknown,
		},
		{
			name:     "no etcd leader, but acknowledges peer traffic",
			snapshot: snap.Healthy(3, unreachable, acksLeader, snap.Leaderless(1), snap.Leaderless(2)),
			want:     running,
		},
		{
			name:     "no other node runs etcd",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.EtcdStopped(1), snap.EtcdStopped(2)),
			want:     unknown,
		},
		{
			name:     "the leader is connected, and a follower cannot connect",
			snapshot: snap.Healthy(3, refused, acksLeader, snap.PendingConnections(2, 3, 1)),
			want:     running,
		},
		{
			name:     "a follower is connected, and the leader cannot connect",
			snapshot: snap.Healthy(3, refused, snap.PeerTrafficAcknowledged(2), snap.PendingConnections(1, 3, 1)),
			want:     unknown,
		},
	} {
		s := Analyze(tt.snapshot)
		n := s.Node("cp-3")
		got := unknown
		switch {
		case s.Liveness.IsRunningButUnreachable(n) && s.Liveness.MayHaveJustFailed(n):
			got = mayHaveJustFailed
		case s.Liveness.IsRunningButUnreachable(n):
			got = running
		case s.Liveness.IsDown(n):
			got = down
		}
		if got != tt.want {
			t.Errorf("%s: %s; want %s", tt.name, got, tt.want)
		}
	}
}
