package rules_test

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestIntermittentFaults covers intermittent and slow behavior, which only follow-up queries detect. The
// doctor's output is in testdata/doctor-intermittent.txt.
func TestIntermittentFaults(t *testing.T) {
	// connectionResults sets the results of repeated connections. Each string has one character per connection to a node:
	// . good, s slow, x lost, - stalled.
	connectionResults := func(nodes ...string) snap.Change {
		return func(s *cluster.Snapshot) {
			for i, results := range nodes {
				tries := cluster.Tries{Port: 50000, Tried: len(results), Quickest: 0.01, Slowest: 0.01}
				for _, r := range results {
					switch r {
					case 's':
						tries.Quickest, tries.Slowest = 0.12, 0.15
					case 'x':
						tries.Lost++
					case '-':
						tries.Stalled++
					}
				}
				server := tries
				server.Port = 6443
				s.Nodes[i].Tries = []cluster.Tries{tries, server}
			}
		}
	}
	movedMinutesAgo := func(minutes ...int) snap.Change {
		return snap.EditVIP(func(v *cluster.VIP) {
			for _, ago := range minutes {
				v.Moved = append(v.Moved, snap.TestTime.Add(-time.Duration(ago)*time.Minute))
			}
		})
	}
	slowWrites := snap.AddLogGroups(2, "etcd", snap.NewLogGroup(cluster.LogWarning, "slow fdatasync took=3.2s", 14, time.Second))
	expectProblems(t, "doctor-intermittent.txt", []doctorCase{
		{
			name:     "one node loses half of the connections",
			snapshot: snap.Healthy(3, connectionResults("........", "........", ".-x.-.x.")),
			problems: "warn nodes-answer [cp-3]",
		},
		{
			name:     "one node accepts few new connections",
			snapshot: snap.Healthy(3, connectionResults("........", "xxx.xxxx", "........")),
			problems: "fail nodes-answer [cp-2]",
		},
		{
			name:     "all nodes lose connections at the same rate",
			snapshot: snap.Healthy(3, connectionResults(".x.x....", "..x.x...", "x.x.....")),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name:     "one node has high latency",
			snapshot: snap.Healthy(3, connectionResults("........", "ssssssss", "........")),
			problems: "warn nodes-answer [cp-2]",
		},
		{
			name:     "all nodes have high latency",
			snapshot: snap.Healthy(3, connectionResults("ssssssss", "ssssssss", "ssssssss")),
			problems: "",
		},
		{
			name:     "the VIP moved six times in six minutes",
			snapshot: snap.Healthy(3, movedMinutesAgo(6, 5, 4, 3, 2, 1)),
			problems: "warn vip-one-owner [cp-1]",
		},
		{name: "the VIP moves every 15 minutes", snapshot: snap.Healthy(3, movedMinutesAgo(35, 20, 5)), problems: "warn vip-one-owner [cp-1]"},
		{
			name: "the VIP moved for an upgrade of each node",
			snapshot: snap.Healthy(3, movedMinutesAgo(50, 9, 8, 7, 6), snap.EditNode(2, func(n *cluster.Node) {
				n.BootTime = cluster.Got(snap.TestTime.Add(-5 * time.Minute))
			})),
		},
		{
			name:     "the VIP moved on request",
			snapshot: snap.Healthy(3, movedMinutesAgo(4, 3, 2, 1), snap.EditVIP(func(v *cluster.VIP) { v.RequestedMoves = v.Moved })),
		},
		{
			name:     "etcd waits for its disk",
			snapshot: snap.Healthy(3, snap.SetEtcdResponseTime(2, 0.4), slowWrites),
			problems: "warn etcd-voters-healthy [cp-2]",
		},
		{
			name: "etcd waits for its disk, in an older snapshot",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
				n.Logs = []cluster.LogLine{{Of: "etcd", Line: "14 times, taking up to 3.2s"}}
			})),
			problems: "warn etcd-voters-healthy [cp-2]",
		},
		{
			name:     "a node is unreachable behind Omni",
			snapshot: snap.Healthy(3, snap.AccessedThroughProxy, snap.PoweredOff(2)),
			problems: "fail nodes-answer [cp-2]",
		},
		{
			name: "an upgraded node rejects the talosconfig, with the legacy error text",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
				n.Via, n.ViaReason, n.ViaCause = "192.0.2.1", "it refuses our certificate", cluster.WrongCertificate
			})),
			problems: "warn talosconfig-lasts [cp-2]",
		},
		{
			name: "an upgraded node rejects the talosconfig, with the current error text",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
				n.Via, n.ViaReason, n.ViaCause = "192.0.2.1", cluster.DetailCertificateRejected, cluster.WrongCertificate
			})),
			problems: "warn talosconfig-lasts [cp-2]",
		},
		{
			name: "a node presents another cluster's certificate, and was queried through another node",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
				n.Via, n.ViaReason, n.ViaCause = "192.0.2.1", "server certificate is signed by an unknown authority", cluster.WrongCertificate
			})),
			problems: "note nodes-answer [cp-2]",
		},
		{
			name: "a node rebooted soon after another",
			snapshot: snap.Healthy(3, snap.BootedAfterShutdown(1), snap.BootedAfterShutdown(2), snap.EditNode(2, func(n *cluster.Node) {
				n.StaticPod.Value.Ended.At = n.StaticPod.Value.Ended.At.Add(25 * time.Second)
			})),
			problems: "note nodes-up [cp-2]",
		},
		{
			name:     "a node crashed 20 minutes after a boot",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(2, 1, 20*time.Minute)),
			problems: "note nodes-up [cp-2]",
		},
		{
			name:     "a node crashed again 20 minutes after a boot",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(2, 2, 20*time.Minute)),
			problems: "note nodes-up [cp-2]",
		},
		{
			name: "this machine blocks outbound connections, with the legacy error text",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.PoweredOff), snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) {
					n.Reachable.Detail, n.ARP = "no route to it", cluster.Got([]cluster.ARPReply{{HardwareAddr: snap.MAC(i)}})
				})
			})),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name: "this machine blocks outbound connections, with the current error text",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.PoweredOff), snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) {
					n.Reachable.Detail, n.ARP = cluster.DetailNoRoute, cluster.Got([]cluster.ARPReply{{HardwareAddr: snap.MAC(i)}})
				})
			})),
			problems: "fail nodes-answer [cp-1 cp-2 cp-3]",
		},
	})
}

// A control plane that is spread over two sites still allows failover tests.
func TestHighLatencyNodeAllowsFailoverTest(t *testing.T) {
	s := snap.Healthy(3)
	for i, took := range []float64{0.01, 0.12, 0.01} {
		s.Nodes[i].Tries = []cluster.Tries{{Port: 50000, Tried: 8, Quickest: took, Slowest: took}}
	}
	a := checks.Assess(s)
	if problems := a.Problems(a.Run(checks.All())); len(problems) != 1 {
		t.Fatalf("problems are %+v; want only the latency to cp-2", problems)
	}
	if err := a.Guard(checks.DrillTarget{VIP: snap.TestVIP, Target: "cp-3"}); err != nil { //nolint:staticcheck // the deprecated wrapper must keep working
		t.Errorf("a failover test of cp-3 is refused: %v", err)
	}
}
