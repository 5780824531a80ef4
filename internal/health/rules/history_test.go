package rules_test

import (
	"cmp"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestMain(m *testing.M) {
	os.Exit(testenv.Run(m.Run))
}

// TestPastEvents checks doctor's notes about past incidents, and the reason that the monitor records for an outage
// at that time. etcd logs a lost peer up to 30s late, and a lost leader immediately.
func TestPastEvents(t *testing.T) {
	ids := []string{"", "a1", "a2", "a3"} // member IDs of cp-1, cp-2 and cp-3; cp-1 is the leader
	began := snap.TestTime.Add(-9 * time.Hour)
	event := func(by int, what cluster.EventKind, of int, from, to time.Duration) snap.Change {
		return func(s *cluster.Snapshot) {
			for _, i := range []int{by, cmp.Or(of, by)} {
				s.Nodes[i-1].BootTime = cluster.Got(snap.TestTime.Add(-100 * time.Hour))
			}
			n := &s.Nodes[by-1]
			n.Past = cluster.Got(append(n.Past.Value, cluster.Event{What: what, From: began.Add(from), To: began.Add(to), Of: ids[of]}))
		}
	}
	losesPeer := func(by, of int, from, to time.Duration) snap.Change { return event(by, cluster.PeerLost, of, from, to) }
	bootedAt := func(i int, after time.Duration) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(began.Add(after)), began.Add(after)
		})
	}
	const s = time.Second
	const disrupted = "note etcd-one-leader []"
	cases := []doctorCase{
		{
			name: "the switch was off for two minutes",
			snapshot: snap.Healthy(3,
				losesPeer(1, 2, 20*s, 120*s),
				losesPeer(1, 3, 20*s, 120*s),
				losesPeer(2, 1, 15*s, 120*s),
				losesPeer(2, 3, 20*s, 120*s),
				losesPeer(3, 1, 9*s, 120*s),
				losesPeer(3, 2, 20*s, 120*s),
			),
			problems: disrupted,
		},
		{
			name: "the switch was off for ten seconds",
			snapshot: snap.Healthy(3,
				event(1, cluster.LeaderLost, 1, 2*s, 11*s),
				event(2, cluster.LeaderLost, 1, 1*s, 11*s),
				event(3, cluster.LeaderLost, 1, 1*s, 12*s),
			),
			problems: disrupted,
		},
		{
			name: "one member was partitioned",
			snapshot: snap.Healthy(3,
				event(2, cluster.LeaderLost, 1, 1*s, 60*s),
				losesPeer(2, 1, 20*s, 60*s),
				losesPeer(2, 3, 20*s, 60*s),
				losesPeer(1, 2, 15*s, 60*s),
				losesPeer(3, 2, 20*s, 60*s),
			),
			problems: disrupted,
		},
		{
			name:     "one member hung",
			snapshot: snap.Healthy(3, losesPeer(1, 3, 15*s, 60*s), losesPeer(2, 3, 20*s, 60*s), losesPeer(3, 1, 61*s, 61*s)),
			problems: disrupted,
		},
		{
			name:     "etcd elected another leader for an unknown reason",
			snapshot: snap.Healthy(3, event(2, cluster.LeaderLost, 1, 0, 1*s), event(3, cluster.LeaderLost, 1, 0, 1*s)),
			problems: disrupted,
		},
		{
			name: "the leader rebooted, and the VIP stayed",
			snapshot: snap.Healthy(3,
				event(2, cluster.LeaderLost, 1, 0, 1*s),
				event(3, cluster.LeaderLost, 1, 0, 1*s),
				snap.EditNode(1, func(n *cluster.Node) {
					n.BootTime = cluster.Got(began.Add(30 * s))
				}),
			),
			problems: "",
		},
		{
			name: "the leader was too slow twice",
			snapshot: snap.Healthy(3,
				event(2, cluster.LeaderLost, 1, 0, 1*s),
				event(3, cluster.LeaderLost, 1, 0, 1*s),
				event(2, cluster.LeaderLost, 1, 600*s, 601*s),
				event(3, cluster.LeaderLost, 1, 600*s, 601*s),
			),
			problems: disrupted,
		},
		{
			name: "a node was unreachable until it was power-cycled",
			snapshot: snap.Healthy(3,
				losesPeer(1, 3, 15*s, 600*s),
				losesPeer(2, 3, 20*s, 600*s),
				snap.BootedAfterCrash(3, 1, 100*time.Hour),
				snap.EditNode(3, func(n *cluster.Node) {
					n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(began.Add(600*s)), began.Add(605*s)
				}),
			),
			problems: "note nodes-up [cp-3]",
		},
		{
			name: "all kube-apiservers were reconfigured",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) {
					n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(snap.TestTime.Add(-100*time.Hour)), began.Add(time.Duration(i)*s)
				})
			})),
			problems: "",
		},
		{
			name: "the kernel killed a kube-apiserver",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosReleaseOnMetal(i, "v1.14.0") }),
				snap.APIServerKilled(2),
				snap.EditNode(2, func(n *cluster.Node) {
					n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(snap.TestTime.Add(-100*time.Hour)), began
				}),
			),
			problems: "",
		},
		{name: "one follower was too slow", snapshot: snap.Healthy(3, event(2, cluster.LeaderLost, 1, 0, 1*s)), problems: disrupted},
		{
			name: "two of three nodes were down for half an hour",
			snapshot: snap.Healthy(3,
				event(1, cluster.LeaderLost, 1, 0, 1800*s),
				snap.EditNode(2, func(n *cluster.Node) { n.BootTime = cluster.Got(began.Add(1790 * s)) }),
				snap.EditNode(3, func(n *cluster.Node) { n.BootTime = cluster.Got(began.Add(1795 * s)) }),
			),
			problems: disrupted,
		},
		{
			name: "a disk was full",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
				n.Past = cluster.Got([]cluster.Event{
					{What: cluster.EtcdEnded, From: began, To: began, Of: "write 0.wal: no space left on device"},
				})
			})),
			problems: "note etcd-voters-healthy [cp-2]",
		},
		{
			name:     "etcd exited without logging an error",
			snapshot: snap.Healthy(3, losesPeer(1, 2, 0, 15*s), losesPeer(3, 2, 0, 15*s), snap.EtcdExits(2, 9*time.Hour)),
			problems: "note etcd-voters-healthy [cp-2]",
		},
		{
			name:     "etcd exited twice within ten minutes without logging an error",
			snapshot: snap.Healthy(3, snap.EtcdExits(2, 9*time.Minute, time.Minute)),
			problems: "warn etcd-voters-healthy [cp-2]",
		},
		{
			name: "the kernel killed the etcd leader",
			snapshot: snap.Healthy(3,
				snap.EtcdExits(1, 9*time.Hour),
				event(2, cluster.LeaderLost, 1, 0, 1*s),
				event(3, cluster.LeaderLost, 1, 0, 1*s),
			),
			problems: "note etcd-voters-healthy [cp-1]",
		},
		{
			name: "a node's container runtime crashed",
			snapshot: snap.Healthy(3, snap.EtcdExits(2, 9*time.Hour), snap.EditNode(2, func(n *cluster.Node) {
				n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(snap.TestTime.Add(-100*time.Hour)), began.Add(12*s)
			})),
			problems: "note etcd-voters-healthy [cp-2]",
		},
		{
			name: "a kube-apiserver restarted after etcd was unavailable",
			snapshot: snap.Healthy(3,
				event(1, cluster.LeaderLost, 1, 0, 60*s),
				event(2, cluster.LeaderLost, 1, 0, 60*s),
				event(3, cluster.LeaderLost, 1, 0, 60*s),
				snap.EditNode(2, func(n *cluster.Node) { n.StaticPod.Value.StartedAt = began.Add(70 * s) }),
			),
			problems: disrupted,
		},
		{
			name: "one member was partitioned twice",
			snapshot: snap.Healthy(3,
				losesPeer(2, 1, 0, 60*s),
				losesPeer(1, 2, 0, 60*s),
				losesPeer(3, 2, 0, 60*s),
				losesPeer(2, 1, 3600*s, 3660*s),
				losesPeer(1, 2, 3600*s, 3660*s),
				losesPeer(3, 2, 3600*s, 3660*s),
			),
			problems: disrupted,
		},
		{
			name: "two members lost the leadership in turn",
			snapshot: snap.Healthy(3,
				event(3, cluster.LeaderLost, 1, 0, 1*s),
				event(1, cluster.LeaderLost, 1, 0, 1*s),
				event(1, cluster.LeaderLost, 2, 600*s, 601*s),
				event(3, cluster.LeaderLost, 2, 600*s, 601*s),
			),
			problems: disrupted,
		},
		{
			name: "the leader's machine was replaced",
			snapshot: snap.Healthy(3,
				event(1, cluster.LeaderLost, 2, 0, 1*s),
				event(3, cluster.LeaderLost, 2, 0, 1*s),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) {
						for e := range n.Past.Value {
							n.Past.Value[e].Of = "dead"
						}
					})
				}),
			),
			problems: "",
		},
		{
			name: "the kernel killed etcd on all nodes, twice",
			snapshot: snap.Healthy(3,
				losesPeer(1, 2, 30*s, 300*s),
				losesPeer(2, 3, 30*s, 300*s),
				losesPeer(3, 1, 30*s, 300*s),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EtcdExits(i, 9*time.Hour, 9*time.Hour-200*s)
				}),
			),
			problems: "note etcd-voters-healthy [cp-1 cp-2 cp-3]",
		},
		{
			name: "the nodes were powered on one at a time, and the first could not reach its peers",
			snapshot: snap.Healthy(3, losesPeer(1, 2, 40*s, 100*s), losesPeer(1, 3, 40*s, 200*s), snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.BootTime = cluster.Got(began.Add(time.Duration(i-1) * 100 * s)) })
			})),
			problems: "",
		},
		{
			name: "a node crashed again, and its peers lost contact with it",
			snapshot: snap.Healthy(3,
				snap.BootedAfterCrash(3, 2, time.Minute),
				losesPeer(1, 3, 9*time.Hour-40*s, 9*time.Hour-20*s),
				losesPeer(2, 3, 9*time.Hour-40*s, 9*time.Hour-20*s),
				snap.BootedAfterCrash(3, 2, time.Minute),
			),
			problems: "note nodes-up [cp-3]",
		},
		{
			name: "one node went down, and another 95 minutes later",
			snapshot: snap.Healthy(3,
				losesPeer(1, 2, 0, 8500*s),
				event(1, cluster.LeaderLost, 1, 5700*s, 8500*s),
				snap.BootedAfterCrash(2, 1, 100*time.Hour),
				snap.BootedAfterCrash(3, 1, 100*time.Hour),
				snap.EditNode(2, func(n *cluster.Node) {
					n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(began.Add(8400*s)), began.Add(8430*s)
				}),
				snap.EditNode(3, func(n *cluster.Node) {
					n.BootTime, n.StaticPod.Value.StartedAt = cluster.Got(began.Add(8450*s)), began.Add(8480*s)
				}),
			),
			problems: "note nodes-up [cp-2 cp-3]; " + disrupted,
		},
		{
			name: "an etcd certificate had expired",
			snapshot: snap.Healthy(3,
				losesPeer(1, 2, 0, 60*s),
				losesPeer(3, 2, 0, 60*s),
				losesPeer(2, 1, 20*s, 60*s),
				snap.EditNode(1, func(n *cluster.Node) {
					n.Past.Value[0].Why = "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"
				}),
			),
			problems: disrupted,
		},
		{
			name:     "etcd's database had reached its quota",
			snapshot: snap.Healthy(3, event(2, cluster.SpaceAlarm, 0, 0, 0)),
			problems: "note etcd-alarms [cp-2]",
		},
		{
			name: "the leadership was transferred",
			snapshot: snap.Healthy(3,
				event(2, cluster.LeaderLost, 1, 0, 1*s),
				event(3, cluster.LeaderLost, 1, 0, 1*s),
				snap.EditNode(2, func(n *cluster.Node) {
					n.Past.Value[0].Transferred = true
				}),
			),
			problems: "",
		},
		{
			name: "the leader was stalled for three seconds",
			snapshot: snap.Healthy(3,
				event(2, cluster.LeaderLost, 1, 0, s/100),
				event(3, cluster.LeaderLost, 1, 0, s/100),
				event(1, cluster.LeaderLost, 1, 2*s, 2*s+s/100),
			),
			problems: disrupted,
		},
		{name: "two members lost contact", snapshot: snap.Healthy(3, losesPeer(2, 3, 0, 60*s), losesPeer(3, 2, 0, 60*s)), problems: disrupted},
		{
			name: "two nodes were rebooted in turn, and again later",
			snapshot: snap.Healthy(3,
				losesPeer(1, 2, 0, 60*s),
				losesPeer(1, 3, 80*s, 140*s),
				bootedAt(2, time.Hour),
				bootedAt(3, 2*time.Hour),
			),
			problems: "",
		},
		{
			name: "a node joined long after its boot",
			snapshot: snap.Healthy(3, losesPeer(1, 3, 0, 10*s), losesPeer(2, 3, 0, 10*s), snap.EditNode(3, func(n *cluster.Node) {
				n.BootTime, n.Past = cluster.Got(began.Add(-time.Hour)), cluster.Got([]cluster.Event{})
				n.Services.Value[0].Since, n.StaticPod.Value.StartedAt = began.Add(11*s), began.Add(20*s)
			})),
			problems: "",
		},
		{
			name: "a node was shut down for an hour",
			snapshot: snap.Healthy(3,
				losesPeer(1, 3, 0, time.Hour),
				losesPeer(2, 3, 0, time.Hour),
				snap.BootedAfterShutdown(3),
				bootedAt(3, time.Hour),
				snap.EditNode(3, func(n *cluster.Node) {
					n.StaticPod.Value.Ended.At = began
				}),
			),
			problems: "",
		},
		{
			name: "two nodes lost power 90s apart and were powered on together",
			snapshot: snap.Healthy(3,
				losesPeer(3, 1, 0, 130*s),
				losesPeer(3, 2, 90*s, 130*s),
				snap.BootedAfterCrash(1, 1, 100*time.Hour),
				snap.BootedAfterCrash(2, 1, 100*time.Hour),
				bootedAt(1, 125*s),
				bootedAt(2, 125*s),
			),
			problems: "note nodes-up [cp-1 cp-2]",
		},
		{name: "a peer was lost two days ago", snapshot: snap.Healthy(3, losesPeer(1, 3, -40*time.Hour, -40*time.Hour+30*s)), problems: ""},
	}
	expectProblems(t, "doctor-history.txt", cases)

	var reasons strings.Builder
	for _, tt := range cases {
		reason := etcd.DescribeEventAt(rules.Diagnose(tt.snapshot), "", began.Add(5*s))
		reasons.WriteString(tt.name + "\n  " + cmp.Or(reason, "-") + "\n")
	}
	golden.Compare(t, "testdata/outage-reasons.txt", reasons.String())
}

// Of two consecutive incidents, DescribeEventAt returns the incident that began last.
func TestDescribeEventAt(t *testing.T) {
	at := snap.TestTime.Add(-time.Hour)
	event := func(by, of string, what cluster.EventKind, after, until time.Duration) snap.Change {
		return func(s *cluster.Snapshot) {
			n := s.Node(by)
			n.BootTime = cluster.Got(snap.TestTime.Add(-100 * time.Hour))
			n.Past = cluster.Got(append(n.Past.Value, cluster.Event{What: what, From: at.Add(after), To: at.Add(until), Of: of}))
		}
	}
	const s = time.Second
	d := rules.Diagnose(snap.Healthy(3,
		event("cp-1", "", cluster.EtcdEnded, 0, 0),
		event("cp-2", "a1", cluster.LeaderLost, 80*s, 81*s),
		event("cp-3", "a1", cluster.LeaderLost, 80*s, 81*s),
	))
	for after, want := range map[time.Duration]string{
		-time.Hour: "",
		5 * s:      "etcd on cp-1 exited",
		85 * s:     "etcd held an election after losing contact with its leader on cp-1",
	} {
		if got := etcd.DescribeEventAt(d, "cp-1", at.Add(after)); !strings.HasPrefix(got, want) || (want == "" && got != "") {
			t.Errorf("%v later: %q; want %q", after, got, want)
		}
	}
}

// These snapshots were taken of nodes that ran real Talos code.
func TestPastEventsInSavedSnapshots(t *testing.T) {
	const settings = "note time-server-answers [cp-1 cp-2 cp-3]; note vip-used [cp-1 cp-2 cp-3]" // no time server and no discovery
	expectProblems(t, "doctor-history-saved.txt", []doctorCase{
		{name: "members joined a new cluster", snapshot: snapshot(t, "talos-main-just-bootstrapped"), problems: settings},
		{
			name:     "all nodes were rebooted, and later the leadership was transferred",
			snapshot: snapshot(t, "talos-main-leadership-transferred"),
			problems: "note nodes-up [cp-1 cp-2 cp-3]; " + settings,
		},
		{
			name:     "the owner was partitioned for 20s",
			snapshot: snapshot(t, "talos-main-after-partition"),
			problems: "note time-server-answers [cp-1 cp-2 cp-3]; note etcd-one-leader []; note vip-used [cp-1 cp-2 cp-3]",
		},
	})
}

func TestKernelMessagesDoNotHideFailedServices(t *testing.T) {
	logged := func(line string) *cluster.Snapshot {
		return snap.Healthy(3, snap.KubeletWaiting(3, "Failed to pull image: not found"), snap.EditNode(3, func(n *cluster.Node) {
			n.Logs = []cluster.LogLine{{Of: cluster.KernelLog, Line: line}}
		}))
	}
	expectProblems(t, "doctor-disks.txt", []doctorCase{
		{
			name:     "a storage volume",
			snapshot: logged("EXT4-fs error (device sde): ext4_find_entry:1683: inode #2"),
			problems: "fail kubelet-runs [cp-3]",
		},
		{name: "an optical drive", snapshot: logged("I/O error, dev sr0, sector 0"), problems: "fail kubelet-runs [cp-3]"},
		{name: "an NVMe setting", snapshot: logged("nvme nvme0: Shutdown timeout set to 8 seconds"), problems: "fail kubelet-runs [cp-3]"},
		{
			name:     "a medium error",
			snapshot: logged("critical medium error, dev nvme0n1, sector 8"),
			problems: "fail kubelet-runs [cp-3]; warn nodes-up [cp-3]",
		},
	})
}
