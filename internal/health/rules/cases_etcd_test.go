package rules_test

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The peer addresses of a node's etcd show that the snapshot has every control plane node.
func TestPeerAddressesProveNodeListIsComplete(t *testing.T) {
	if silent := checks.Assess(snapshot(t, "power-restored-on-one-node")).VIPs[0].Silent; slices.Contains(silent, analysis.Others) {
		t.Errorf("%q may have the VIP; want the two nodes that etcd looks for, and no others", silent)
	}
}

// A slow member is unreliable. can-i returns yes only if etcd would keep quorum without both the node and that
// member.
func TestSlowMemberReducesFaultTolerance(t *testing.T) {
	stalls := []snap.Change{snap.SetEtcdResponseTime(1, 2.04), snap.SetEtcdResponseTime(2, 0.004), snap.SetEtcdResponseTime(3, 0.006)}
	highLatency := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Clock.Value.Error = 0.4 })
	})
	type outcome struct {
		Verdict                   string
		Doubtful                  []string
		Tolerance                 int
		RebootFirst, RebootSecond string // the results of "can-i reboot" for cp-1 and cp-2
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     outcome
	}{
		{
			name:     "one of three members is slow",
			snapshot: snap.Healthy(3, stalls...),
			want: outcome{
				Verdict:      "degraded",
				Doubtful:     []string{"cp-2", "cp-3"},
				Tolerance:    0,
				RebootFirst:  "yes",
				RebootSecond: "unknown",
			},
		},
		{
			name:     "one of five members is slow",
			snapshot: snap.Healthy(5, append(stalls, snap.SetEtcdResponseTime(4, 0.01), snap.SetEtcdResponseTime(5, 0.01))...),
			want:     outcome{Verdict: "degraded", Tolerance: 1, RebootFirst: "yes", RebootSecond: "yes"},
		},
		{
			name: "all members are slow, and network latency is high",
			snapshot: snap.Healthy(3,
				highLatency,
				snap.SetEtcdResponseTime(1, 2),
				snap.SetEtcdResponseTime(2, 1.9),
				snap.SetEtcdResponseTime(3, 1.7),
			),
			want: outcome{Verdict: "healthy", Tolerance: 1, RebootFirst: "yes", RebootSecond: "yes"},
		},
		{
			name:     "all members are slow, and network latency is low",
			snapshot: snap.Healthy(3, snap.SetEtcdResponseTime(1, 2.1), snap.SetEtcdResponseTime(2, 0.9), snap.SetEtcdResponseTime(3, 0.8)),
			want: outcome{
				Verdict:      "degraded",
				Doubtful:     []string{"cp-1", "cp-2", "cp-3"},
				Tolerance:    0,
				RebootFirst:  "unknown",
				RebootSecond: "unknown",
			},
		},
		{
			name: "one member is slow, and network latency is high",
			snapshot: snap.Healthy(3,
				highLatency,
				snap.SetEtcdResponseTime(1, 2),
				snap.SetEtcdResponseTime(2, 0.4),
				snap.SetEtcdResponseTime(3, 0.3),
			),
			want: outcome{Verdict: "healthy", Tolerance: 1, RebootFirst: "yes", RebootSecond: "yes"},
		},
		{
			name: "the leader has just failed, and the followers wait for an election",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(1),
				snap.SetEtcdResponseTime(2, 2.99),
				snap.SetEtcdResponseTime(3, 3),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) { n.Alarms = snap.Missing[[]cluster.Alarm](cluster.Silent) })
				}),
			),
			want: outcome{Verdict: "degraded", Tolerance: 0, RebootFirst: "yes", RebootSecond: "no"},
		},
		{
			name: "one member is slightly slow",
			snapshot: snap.Healthy(3,
				snap.SetEtcdResponseTime(1, 0.9),
				snap.SetEtcdResponseTime(2, 0.01),
				snap.SetEtcdResponseTime(3, 0.01),
			),
			want: outcome{Verdict: "healthy", Tolerance: 1, RebootFirst: "yes", RebootSecond: "yes"},
		},
		{
			name:     "response times were not measured",
			snapshot: snap.Healthy(3),
			want:     outcome{Verdict: "healthy", Tolerance: 1, RebootFirst: "yes", RebootSecond: "yes"},
		},
	} {
		a := checks.Assess(tt.snapshot)
		e := a.Etcd()
		first, firstErr := a.CanI(checks.Reboot, "cp-1")
		second, secondErr := a.CanI(checks.Reboot, "cp-2")
		if err := errors.Join(firstErr, secondErr); err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		got := outcome{
			Verdict: e.Verdict, Doubtful: e.Doubtful, Tolerance: e.Tolerance,
			RebootFirst: first.Answer, RebootSecond: second.Answer,
		}
		if diff := cmp.Diff(tt.want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s\ncp-1: %s\ncp-2: %s", tt.name, diff, first.Reason, second.Reason)
		}
		canFail := strings.Contains(a.Summary(a.Run(checks.All()))[1].Text, "any one node can fail")
		if want := e.Verdict == checks.EtcdHealthy || len(tt.snapshot.Nodes) == 5; canFail != want {
			t.Errorf("%s: any one node can fail: %t; want %t", tt.name, canFail, want)
		}
	}
	permission, _ := checks.Assess(snap.Healthy(3, stalls...)).CanI(checks.Reboot, "cp-2")
	isQuorumUnknown := permission.Answer == checks.CannotSay && permission.Blockers[0].ID == checks.BlockerQuorum
	if !isQuorumUnknown || !strings.Contains(permission.Reason, "cp-1") {
		t.Errorf("can-i reboot cp-2: %s; want unknown, with a quorum blocker that names cp-1", permission.Reason)
	}
}

// TestEtcdFaults covers etcd faults that operators reported, and similar faults.
func TestEtcdFaults(t *testing.T) {
	allFast := snap.ForEachNode(func(i int) snap.Change { return snap.SetEtcdResponseTime(i, 0.01) })
	notBootstrapped := func(s *cluster.Snapshot) {
		for _, change := range []snap.Change{
			snap.ForEachNode(snap.Leaderless),
			snap.ForEachNode(func(i int) snap.Change { return snap.NonMember(i, "Preparing") }),
			snap.SetDiscoveredNodeCount(3),
			snap.ReleaseVIP(),
			snap.VIPUnreachable,
		} {
			change(s)
		}
	}
	etcdStateSince := func(i int, ago time.Duration) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Services.Value[0].Since = snap.TestTime.Add(-ago) })
	}
	peersUnknown := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Silent) })
	}
	timesOut := func(n *cluster.Node) { n.Reachable.Reason = cluster.Silent }
	dialsFollowersFrom := func(port uint16) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) {
			for _, follower := range []int{2, 3} {
				attempt := snap.Connection(1, follower, "SYN_SENT")
				attempt.Local, attempt.Retransmits = netip.AddrPortFrom(snap.NodeAddr(1), port), 1
				n.Peers.Value = append(n.Peers.Value, attempt)
			}
		})
	}
	expectProblems(t, "doctor-etcd.txt", []doctorCase{
		{
			name: "power is restored to one node, and only its peer connections reveal the others",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(2),
				snap.PoweredOff(3),
				snap.EtcdStarting(1),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				func(s *cluster.Snapshot) {
					s.Nodes[0].Peers.Value = []cluster.Connection{snap.Connection(1, 2, "SYN_SENT"), snap.Connection(1, 3, "SYN_SENT")}
				},
				snap.OnlyNodes(1),
			),
			problems: "fail etcd-quorum []",
		},
		{
			name: "power is restored to two of five nodes",
			snapshot: snap.Healthy(5,
				snap.PoweredOff(3),
				snap.PoweredOff(4),
				snap.PoweredOff(5),
				snap.EtcdStarting(1),
				snap.EtcdStarting(2),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.OnlyNodes(1, 2),
			),
			problems: "fail etcd-quorum []",
		},
		{
			name:     "connectivity between two members is unknown",
			snapshot: snap.Healthy(3, peersUnknown(2), peersUnknown(3)),
			problems: "warn etcd-peers-connected [cp-2 cp-3]",
		},
		{
			name: "a stateful firewall drops new peer connections on two of three nodes",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.PeerTrafficAcknowledged), dialsFollowersFrom(52000), func(s *cluster.Snapshot) {
				s.Earlier = snap.Healthy(3, snap.ForEachNode(snap.PeerTrafficAcknowledged), dialsFollowersFrom(51000))
			}),
			problems: "fail etcd-peers-connected [cp-2 cp-3]",
		},
		{
			name:     "removed members reappear on an upgraded node",
			snapshot: snap.Healthy(3, snap.ResurrectedMembers(3)),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{
			name: "two of three nodes hang and may still have their data, and the third has no leader",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(2),
				snap.PoweredOff(3),
				snap.Leaderless(1),
				snap.EditNode(2, timesOut),
				snap.EditNode(3, timesOut),
			),
			problems: "fail nodes-answer [cp-2 cp-3]",
		},
		{
			name: "a node is not in the VIP election, and only its stage shows that etcd is unhealthy",
			snapshot: snap.Healthy(3, snap.SetCampaigningLinks(2), snap.EditNode(2, func(n *cluster.Node) {
				n.Services = cluster.Fact[[]cluster.Service]{}
				n.Stage.Value = cluster.Stage{
					Stage: "running",
					Unmet: []string{"services: etcd not healthy"},
				}
			})),
			problems: "warn nodes-ready [cp-2]",
		},
		{
			name: "a node's address changed, and its etcd has no leader",
			snapshot: snap.Healthy(3, snap.Leaderless(3), snap.EditNode(3, func(n *cluster.Node) {
				old := netip.MustParseAddr("192.0.2.77")
				stale := snap.Connection(3, 1, "ESTABLISHED")
				stale.Local = netip.AddrPortFrom(old, stale.Local.Port())
				n.NodeIPs.Value = []netip.Addr{old}
				n.Peers.Value = append(n.Peers.Value, stale)
			})),
			problems: "fail etcd-one-leader [cp-3]; fail kubelet-runs [cp-3]",
		},
		{
			name:     "a node has moved to another subnet",
			snapshot: snap.Healthy(3, snap.InOtherSubnet(3), snap.WrongPeerAddress("192.0.2.20", 3)),
			problems: "fail etcd-peer-addresses [cp-3]",
		},
		{
			name:     "a node is in another subnet, and its peer URL is in a third subnet",
			snapshot: snap.Healthy(3, snap.InOtherSubnet(3), snap.WrongPeerAddress("203.0.113.", 3)),
			problems: "fail etcd-peer-addresses [cp-3]; fail vip-segment [cp-3]",
		},
		{
			name:     "etcd is stopped on two of five nodes",
			snapshot: snap.Healthy(5, snap.EtcdStopped(4), snap.EtcdStopped(5)),
			problems: "fail etcd-voters-healthy [cp-4 cp-5]",
		},
		{
			name:     "etcd is stopped on the only node",
			snapshot: snap.Healthy(1, snap.EtcdStopped(1), snap.VIPUnreachable),
			problems: "fail etcd-voters-healthy [cp-1]",
		},

		{
			name:     "a member's disk has become read-only",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EtcdError(3, "failed to open database: read-only file system")),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name:     "another process uses the etcd peer port",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EtcdError(3, "listen tcp 192.0.2.3:2380: bind: address already in use")),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			name: "DNS lookup of the registry fails, and Talos has stopped retrying",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EditNode(3, func(n *cluster.Node) { // siderolabs/talos#11052
				n.Services.Value[0] = cluster.Service{
					ID:    "etcd",
					State: "Failed",
					Why: `Failed to run pre stage: failed to pull image "registry.k8s.io/etcd:v3.6.12": 2 error(s) occurred: failed to pull image "registry.k8s.io/etcd:v3.6.12": ` +
						`failed to resolve reference "registry.k8s.io/etcd:v3.6.12": failed to do request: Head "https://registry.k8s.io/v2/etcd/manifests/v3.6.12": dial tcp: lookup registry.k8s.io on 192.0.2.9:53: server misbehaving`,
				}
			})),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			// kubernetes-sigs/kubespray#6212
			name: "etcd rejects a size with a unit, which is configured on all nodes",
			snapshot: snap.Healthy(3,
				snap.SetEtcdArgumentOnAll("quota-backend-bytes", "8G"),
				snap.EtcdStopped(3),
				snap.EtcdError(3, etcdUsageEvent),
			),
			problems: "fail etcd-arguments [cp-1 cp-2 cp-3]",
		},
		{
			name: "the boot hangs before etcd starts",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EditNode(3, func(n *cluster.Node) {
				n.Services.Value = slices.DeleteFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == "etcd" })
				n.Stage.Value = cluster.Stage{Stage: "booting", Unmet: []string{"services: etcd not running"}}
				n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Refused)
			})),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		//nolint:misspell // a deliberate typo
		{
			name: "the etcd error names an unknown flag",
			snapshot: snap.Healthy(3,
				snap.SetEtcdArgumentOnAll("log-levle", "info"),
				snap.EtcdStopped(3),
				snap.EtcdError(3, "flag provided but not defined: -log-levle"),
			),
			problems: "fail etcd-arguments [cp-1 cp-2 cp-3]",
		},
		{
			name:     "etcd prints its usage, and no extra arguments are configured",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EtcdError(3, etcdUsageEvent)),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			// etcd-io/etcd#8290
			name: "a member's data belongs to another cluster",
			snapshot: snap.Healthy(3,
				snap.NonMember(3, "Running"),
				snap.EditNode(3, func(n *cluster.Node) { n.Services.Value[0].HealthKnown = true }),
				snap.EtcdError(3, "request sent was ignored by remote peer: cluster ID mismatch"),
			),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{
			name: "a node's address has changed, and its kubelet uses the old address",
			snapshot: snap.Healthy(3,
				snap.ChangeNodeAddresses(3),
				snap.Reconnected(3, 2),
				snap.EditNode(3, func(n *cluster.Node) { n.NodeIPs = cluster.Got([]netip.Addr{snap.NodeAddr(3)}) }),
			),
			problems: "fail etcd-peer-addresses [cp-3]",
		},
		{
			// Quentin-M/etcd-cloud-operator#45
			name:     "a member whose node no longer exists blocks another node from joining",
			snapshot: snap.Healthy(4, snap.WaitingToJoin(4, 25*time.Minute), snap.OnlyNodes(1, 2, 4)),
			problems: "fail etcd-voters-healthy []",
		},
		{
			name: "no member trusts the CA of its peers",
			snapshot: snap.Healthy(3,
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.ForEachNode(snap.Leaderless),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EtcdError(i, "x509: certificate signed by unknown authority")
				}),
			),
			problems: "fail etcd-quorum []",
		},
		{
			// siderolabs/talos#4836
			name:     "no member reaches another",
			snapshot: snap.Healthy(3, snap.Partitioned(1, 2), snap.Partitioned(2, 3), snap.Partitioned(1, 3)),
			problems: "fail etcd-peers-connected [cp-1 cp-2 cp-3]",
		},
		{
			name:     "a firewall on one node drops inbound peer connections",
			snapshot: snap.Healthy(3, snap.BlocksInboundPeers(2)),
			problems: "warn etcd-peers-connected [cp-2]",
		},
		{
			name: "a member advertises an address that its peers cannot reach",
			snapshot: snap.Healthy(3,
				snap.Partitioned(1, 3),
				snap.Partitioned(2, 3),
				snap.AddAddress(3, "192.0.2.33/24", "eth0"),
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[2].PeerURLs = []string{"https://192.0.2.33:2380"}
					return l
				}),
			),
			problems: "fail etcd-peers-connected [cp-3 cp-1 cp-2]",
		},
		{
			name:     "packets are lost between all members",
			snapshot: snap.Healthy(3, snap.Retransmitting(1, 2, 4), snap.Retransmitting(2, 3, 4), snap.Retransmitting(3, 1, 4)),
			problems: "fail etcd-peers-connected [cp-1 cp-2 cp-3]",
		},
		{
			name:     "jumbo frames from one node are dropped",
			snapshot: snap.Healthy(3, snap.JumboFramesOnOneNode, snap.Retransmitting(3, 1, 4), snap.Retransmitting(3, 2, 4)),
			problems: "fail etcd-peers-connected [cp-3 cp-1 cp-2]",
		},
		{
			name: "jumbo frames are enabled on one node, and the learner's log is not advancing",
			snapshot: snap.Healthy(3,
				snap.JumboFramesOnOneNode,
				snap.EditAllMemberLists(snap.LastIsLearner),
				snap.EditEtcdStatus(1, snap.AppendEntries(5)),
				snap.AddSecondEtcdSample(3, func(*cluster.EtcdStatus) {}),
			),
			problems: "fail etcd-learners [cp-3]",
		},

		{
			name: "a node's address has changed, and its etcd is unhealthy",
			snapshot: snap.Healthy(3, snap.ChangeNodeAddresses(3), snap.EditNode(3, func(n *cluster.Node) {
				n.Etcd, n.Members = snap.Missing[cluster.EtcdStatus](cluster.Silent), snap.Missing[[]cluster.Member](cluster.Silent)
				snap.SetService("etcd", "Running", false)(n)
			})),
			problems: "fail etcd-peer-addresses [cp-3]",
		},
		{
			name: "a node's address has changed, and etcd cannot bind to the old address",
			snapshot: snap.Healthy(3,
				snap.ChangeNodeAddresses(3),
				snap.EtcdStopped(3),
				snap.EtcdError(3, "listen tcp 192.0.2.3:2380: bind: cannot assign requested address"),
			),
			problems: "fail etcd-peer-addresses [cp-3]",
		},
		{
			name: "the only node's address has changed, and etcd exits",
			snapshot: snap.Healthy(1,
				snap.ReleaseVIP(),
				snap.ChangeNodeAddresses(1),
				snap.EtcdStopped(1),
				snap.EtcdError(1, "listen tcp 192.0.2.1:2380: bind: cannot assign requested address"),
			),
			problems: "fail etcd-voters-healthy [cp-1]",
		},
		{
			name: "all node addresses have changed, and etcd dials the old addresses",
			snapshot: snap.Healthy(3,
				snap.ReleaseVIP(),
				snap.ChangeNodeAddresses(1, 2, 3),
				snap.VIPUnreachable,
				snap.ForEachNode(snap.Leaderless),
				func(s *cluster.Snapshot) { // siderolabs/talos#11645
					for i := range s.Nodes {
						s.Nodes[i].Peers.Value = []cluster.Connection{snap.Connection(i+1, (i+1)%3+1, "SYN_SENT")}
					}
				},
			),
			problems: "fail etcd-peers-connected []",
		},

		{
			name: "a member's disk stalls",
			snapshot: snap.Healthy(3,
				snap.SetEtcdResponseTime(1, 0.004),
				snap.SetEtcdResponseTime(2, 2.04),
				snap.SetEtcdResponseTime(3, 0.006),
			),
			problems: "warn etcd-voters-healthy [cp-2]",
		},
		{
			name: "a member stalled in the first snapshot only",
			snapshot: snap.Healthy(3,
				allFast,
				func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3, allFast, snap.SetEtcdResponseTime(2, 2.04)) },
			),
			problems: "warn etcd-voters-healthy [cp-2]",
		},
		{
			name: "an election occurs between two snapshots",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditEtcdStatus(i, func(e *cluster.EtcdStatus) { e.Term, e.Leader = 5, "a2" })
			}), func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3) }),
			problems: "fail etcd-voters-healthy [cp-1]",
		},
		{
			name: "one member is slow and is partitioned from another",
			snapshot: snap.Healthy(3,
				snap.SetEtcdResponseTime(1, 0.01),
				snap.SetEtcdResponseTime(2, 2),
				snap.SetEtcdResponseTime(3, 0.01),
				snap.Partitioned(1, 2),
			),
			problems: "fail etcd-peers-connected [cp-1 cp-2]",
		},
		{
			name:     "two databases are near their quota",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(1, 1700), snap.SetDatabaseSize(2, 1800)),
			problems: "warn etcd-alarms [cp-1 cp-2]",
		},
		{
			name: "two databases are near their quota and fragmented",
			snapshot: snap.Healthy(3,
				snap.SetDatabaseSize(1, 1700),
				snap.SetDatabaseSize(2, 1800),
				snap.SetDatabaseSizeInUse(1, 900),
				snap.SetDatabaseSizeInUse(2, 900),
			),
			problems: "warn etcd-alarms [cp-1 cp-2]",
		},
		{
			name:     "a fragmented database has raised a NOSPACE alarm",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(1, 2048), snap.SetDatabaseSizeInUse(1, 900), snap.RaiseAlarm("a1", "NOSPACE")),
			problems: "fail etcd-alarms []",
		},
		{
			name:     "a database full of live data has raised a NOSPACE alarm",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(1, 2048), snap.RaiseAlarm("a1", "NOSPACE")),
			problems: "fail etcd-alarms []",
		},
		{
			name: "every member has a CORRUPT alarm",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) {
				for i := range s.Nodes {
					for j := range s.Nodes {
						s.Nodes[i].Alarms.Value = append(s.Nodes[i].Alarms.Value,
							cluster.Alarm{MemberID: snap.MemberID(j + 1), Alarm: "CORRUPT"},
						)
					}
				}
			}),
			problems: "fail etcd-alarms []",
		},
		{
			name:     "the second node joins",
			snapshot: snap.Healthy(2, snap.EditAllMemberLists(snap.LastIsLearner)),
			problems: "warn etcd-learners [cp-2]",
		},

		{
			name: "etcd has been preparing on all nodes for 4s",
			snapshot: snap.Healthy(3,
				notBootstrapped,
				snap.ForEachNode(func(i int) snap.Change { return etcdStateSince(i, 4*time.Second) }),
			),
			problems: "fail etcd-bootstrapped []",
		},
		{
			name: "etcd is preparing on all nodes, and one node has just booted",
			snapshot: snap.Healthy(3,
				notBootstrapped,
				snap.EditNode(2, func(n *cluster.Node) { n.BootTime = cluster.Got(snap.TestTime.Add(-9 * time.Second)) }),
			),
			problems: "fail etcd-bootstrapped []",
		},
		{
			name: "all nodes are booting, and etcd has not started",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.EtcdStopped),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.SetDiscoveredNodeCount(3),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) {
						n.Stage.Value.Stage, n.BootTime = "booting", cluster.Got(snap.TestTime.Add(-5*time.Second))
					})
				}),
			),
			problems: "fail etcd-voters-healthy [cp-1 cp-2 cp-3]",
		},
		{
			// siderolabs/talos#5942
			name:     "two nodes have been unable to join for 25 minutes",
			snapshot: snap.Healthy(3, snap.WaitingToJoin(2, 25*time.Minute), snap.WaitingToJoin(3, 25*time.Minute)),
			problems: "fail etcd-members-agree [cp-2 cp-3]",
		},
		{
			// siderolabs/talos#5794
			name: "a single node has no data",
			snapshot: snap.Healthy(1,
				snap.NonMember(1, "Preparing"),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.SetDiscoveredNodeCount(1),
			),
			problems: "fail etcd-bootstrapped []",
		},
		{
			name:     "etcd has been preparing on all nodes for a minute",
			snapshot: snap.Healthy(3, notBootstrapped, snap.ForEachNode(func(i int) snap.Change { return etcdStateSince(i, time.Minute) })),
			problems: "fail etcd-bootstrapped []",
		},
		{
			name: "etcd is stopped on the only node, which has released the VIP",
			snapshot: snap.Healthy(1,
				snap.EtcdStopped(1),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.SetCampaigningLinks(1),
				snap.SetDiscoveredNodeCount(1),
			),
			problems: "fail etcd-voters-healthy [cp-1]",
		},
	})
}

// etcdUsageEvent is the service event for an etcd that rejects its arguments. Talos quotes the usage text but not
// the error.
const etcdUsageEvent = `task "etcd" failed: exit code 2 (last log "Usage:\n\n etcd [flags]\n Start an etcd server.\n\n etcd --version\n Show the version of etcd.")`

// A running etcd receives changed arguments only at its next start.
func TestRejectedEtcdArgumentsBlockReboot(t *testing.T) {
	for _, tt := range []struct {
		name, value string
		changes     snap.Change
		want        string // whether cp-2 may reboot
	}{
		{name: "quota-backend-bytes", value: "8589934592", changes: snap.NoVIPs, want: checks.Yes},
		{name: "quota-backend-bytes", value: "8G", changes: snap.NoVIPs, want: checks.No},
		{name: "log-levels", value: "info", changes: snap.NoVIPs, want: checks.No},
		{name: "log-level", value: "loud", changes: snap.NoVIPs, want: checks.Yes}, // no etcd has rejected the value yet
		{
			name:  "log-level",
			value: "loud",
			changes: func(s *cluster.Snapshot) {
				snap.EtcdStopped(5)(s)
				snap.EtcdError(5, `invalid value "loud" for flag -log-level`)(s)
			},
			want: checks.No,
		},
		{
			name:  "log-level",
			value: "loud",
			changes: func(s *cluster.Snapshot) {
				snap.EtcdStopped(5)(s)
				snap.EtcdError(5, etcdUsageEvent)(s)
			},
			want: checks.No,
		},
		{
			name:  "log-level",
			value: "loud",
			changes: func(s *cluster.Snapshot) {
				snap.EtcdStopped(5)(s)
				snap.EtcdError(5, "listen tcp 192.0.2.5:2380: bind: address already in use")(s)
			},
			want: checks.Yes,
		},
	} {
		assessment := checks.Assess(snap.Healthy(5, snap.SetEtcdArgumentOnAll(tt.name, tt.value), tt.changes))
		permission, err := assessment.CanI(checks.Reboot, "cp-2")
		if err != nil || permission.Answer != tt.want || (tt.want == checks.No && !strings.Contains(permission.Reason, tt.name)) {
			t.Errorf("%s: %s: can-i reboot cp-2 = %+v, %v; want %s", tt.name, tt.value, permission, err, tt.want)
		}
	}
}

// A node that is not an etcd member may just be joining, whatever the state of its service. Its data must not
// be wiped.
func TestWipeIsAdvisedOnlyForStaleData(t *testing.T) {
	booting := snap.SetStage(3, cluster.Stage{Stage: "booting", Unmet: []string{"services: etcd not running"}})
	isMember := snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
		if len(l) < 3 {
			l = append(l, cluster.Member{ID: snap.MemberID(3), Hostname: "cp-3", PeerURLs: []string{"https://192.0.2.3:2380"}})
		}
		return l
	})
	separateClusters := func(s *cluster.Snapshot) { // cp-1 and cp-2 form separate clusters
		snap.EditMemberList(1, func(l []cluster.Member) []cluster.Member { return l[:1] })(s)
		snap.SeparateCluster(2)(s)
		snap.EditMemberList(2, func(l []cluster.Member) []cluster.Member { return l[len(l)-1:] })(s)
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string
	}{
		{name: "a node that was just wiped joins", snapshot: snapshot(t, "talos-main-wiped-and-joining"), want: "keep"},
		{name: "a non-member is booting", snapshot: snap.Healthy(3, snap.NonMember(3, "Waiting"), booting), want: "keep"},
		{name: "etcd has failed on a booting non-member", snapshot: snap.Healthy(3, snap.NonMember(3, "Failed"), booting), want: "keep"},
		{
			name: "a member is booting",
			snapshot: snap.Healthy(3,
				snap.NonMember(3, "Waiting"),
				isMember,
				booting,
				snap.EditNode(3, func(n *cluster.Node) { n.BootTime = cluster.Got(snap.TestTime.Add(-10 * time.Second)) }),
			),
			want: "keep",
		},
		{
			name: "a new learner is not in the member lists yet",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.WithoutLast),
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Learner = true }),
			),
			want: "keep",
		},
		{
			name:     "the etcd log shows that the member was removed",
			snapshot: snap.Healthy(3, snap.NonMember(3, "Waiting"), snap.EtcdError(3, snap.WasRemoved)),
			want:     "only if",
		},
		{
			name:     "a removed member is booting",
			snapshot: snap.Healthy(3, snap.NonMember(3, "Waiting"), booting, snap.EtcdError(3, snap.WasRemoved)),
			want:     "only if",
		},
		{name: "a node is not a member for an unknown reason", snapshot: snap.Healthy(3, snap.NonMember(3, "Waiting")), want: "keep"},
		{
			name: "a node's disk was cloned",
			snapshot: snap.Healthy(3,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.MemberID = "a2" }),
				snap.EditAllMemberLists(snap.WithoutLast),
			),
			want: "only if",
		},
		{name: "two nodes form separate clusters", snapshot: snap.Healthy(2, separateClusters), want: "keep"},
	} {
		output, _ := doctorOutput(tt.snapshot)
		got := "keep"
		switch {
		case strings.Contains(output, "only if") && strings.Contains(output, " reset "):
			got = "only if"
		case strings.Contains(output, " reset "):
			got = "wipe"
		}
		if got != tt.want {
			t.Errorf("%s: %s; want %s:\n%s", tt.name, got, tt.want, output)
		}
	}
}

// An unconditional wipe is advised only if the etcd log proves that the data is corrupt. A broken Raft
// snapshot alone is not fatal.
func TestWipeIsAdvisedOnlyForCorruptData(t *testing.T) {
	for etcdError, want := range map[string]string{
		"tocommit(73) is out of range [lastIndex(65)]. Was the raft log corrupted, truncated, or lost?": "wipe",
		"failed to read WAL, cannot be repaired: walpb: crc mismatch":                                   "wipe",
		"failed to read a snap file: snap: crc mismatch":                                                "only if",
		"panic: runtime error: index out of range":                                                      "only if",
		"value out of range": "keep", // the error names a cause other than the data
		"":                   "keep", // nothing points to the data
		"failed to commit tx: no space left on device": "keep",
	} {
		_, problems := doctorOutput(snap.Healthy(3,
			snap.EtcdStopped(3),
			snap.EditNode(3, func(n *cluster.Node) { n.EtcdError = cluster.Got(etcdError) }),
		))
		do, got := strings.Join(problems[0].Do, "\n"), "keep"
		switch {
		case strings.Contains(do, "only if") && strings.Contains(do, " reset "):
			got = "only if"
		case strings.Contains(do, " reset "):
			got = "wipe"
		}
		if got != want {
			t.Errorf("%q: %s; want %s:\n%s", etcdError, got, want, do)
		}
	}
}
