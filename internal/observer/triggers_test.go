package observer

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestQueriesMatchProblems(t *testing.T) {
	changed := func(change func(*cluster.Node)) *cluster.Snapshot { return snap.Healthy(3, snap.EditNode(2, change)) }
	failed := func(id string) func(*cluster.Node) {
		return func(n *cluster.Node) {
			for i := range n.Services.Value {
				if s := &n.Services.Value[i]; s.ID == id {
					s.State, s.Why = "Failed", "exit code 1"
				}
			}
		}
	}
	loseConnections := func(lost int) func(*cluster.Snapshot) {
		return func(s *cluster.Snapshot) { s.VIPs[0].APIServer.Value.Tried, s.VIPs[0].APIServer.Value.Lost = 8, lost }
	}
	for _, tt := range []struct {
		name      string
		s         *cluster.Snapshot
		wantLogs  []string
		wantRetry bool
		wantMove  bool
	}{
		{name: "a healthy cluster needs no follow-up queries", s: snap.Healthy(3)},
		{name: "a powered-off node", s: snap.Healthy(3, snap.PoweredOff(2))},
		{name: "every connection to an unowned VIP fails", s: snap.Healthy(3, snap.PoweredOff(1), loseConnections(8))},
		{name: "some connections to an owned VIP fail", s: snap.Healthy(3, loseConnections(3)), wantRetry: true},
		{name: "a kubelet that exits", s: changed(failed("kubelet")), wantLogs: []string{"cp-2"}},
		{
			name: "a failing node whose logs were already read",
			s:    snap.Healthy(3, snap.EditNode(2, failed("kubelet")), snap.AddLogGroups(2, cluster.KernelLog)),
		},
		{
			name: "a slow etcd",
			s: snap.Healthy(
				3,
				snap.SetEtcdResponseTime(1, 0.01),
				snap.SetEtcdResponseTime(2, 2.5),
				snap.SetEtcdResponseTime(3, 0.01),
			),
			wantLogs:  []string{"cp-2"},
			wantRetry: true,
		},
		{
			name:      "a node queried through another node",
			s:         changed(func(n *cluster.Node) { n.Via, n.ViaCause = "10.5.0.2", cluster.Silent }),
			wantRetry: true,
		},
		{
			name: "a proxied node whose connections were already retried",
			s: changed(func(n *cluster.Node) {
				n.Via, n.ViaCause, n.Tries = "10.5.0.2", cluster.Silent, []cluster.Tries{{Port: 50000, Tried: 8}}
			}),
		},
		{
			name: "the VIP was acquired a minute ago",
			s: snap.Healthy(3, func(s *cluster.Snapshot) {
				for i := range s.Nodes {
					for j := range s.Nodes[i].Addresses.Value {
						s.Nodes[i].Addresses.Value[j].Since = s.TakenAt.Add(-time.Minute)
					}
					s.Nodes[i].BootTime = cluster.Got(s.TakenAt.Add(-time.Hour))
				}
			}),
			wantMove: true,
		},
	} {
		d := rules.Diagnose(tt.s)
		logs := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return shouldReadLogs(d, n) })
		if !slices.Equal(logs, tt.wantLogs) {
			t.Errorf("%s: shouldReadLogs matches %q; want %q", tt.name, logs, tt.wantLogs)
		}
		if got := shouldRetryConnections(d); got != tt.wantRetry {
			t.Errorf("%s: shouldRetryConnections = %t; want %t", tt.name, got, tt.wantRetry)
		}
		if got := hasRecentMove(d); got != tt.wantMove {
			t.Errorf("%s: hasRecentMove = %t; want %t", tt.name, got, tt.wantMove)
		}
	}
}

func TestRecordLostPeers(t *testing.T) {
	lostAt := snap.TestTime.Add(-time.Hour)
	lostUntil := func(ago time.Duration) snap.Change {
		event := cluster.Event{What: cluster.PeerLost, Of: snap.MemberID(2), From: lostAt, To: snap.TestTime.Add(-ago)}
		return snap.EditNode(1, func(n *cluster.Node) { n.Past = cluster.Got([]cluster.Event{event}) })
	}
	for _, tt := range []struct {
		name string
		s    *cluster.Snapshot
		want time.Time
	}{
		{name: "an ongoing loss", s: snap.Healthy(3, snap.PoweredOff(2), lostUntil(time.Second)), want: lostAt},
		{name: "an earlier loss", s: snap.Healthy(3, snap.PoweredOff(2), lostUntil(30*time.Minute))},
		{name: "a reachable node", s: snap.Healthy(3, lostUntil(time.Second))},
	} {
		recordLostPeers(rules.Diagnose(tt.s))
		if got := tt.s.Nodes[1].SilentSince; !got.Equal(tt.want) {
			t.Errorf("%s: SilentSince = %s; want %s", tt.name, got, tt.want)
		}
	}
}
