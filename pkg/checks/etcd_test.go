package checks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestEtcdVerdict(t *testing.T) {
	type summary struct {
		Verdict                            string
		Healthy, Voters, Quorum, Tolerance int
		Leader                             string
	}
	health := func(i int, healthy, known bool) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Services = cluster.Got([]cluster.Service{{ID: "etcd", State: "Running", Healthy: healthy, HealthKnown: known}})
		})
	}
	twoSamples := snap.ForEachNode(func(i int) snap.Change { return snap.AddSecondEtcdSample(i, snap.AppendEntries(40)) })
	var messages strings.Builder
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     summary
	}{
		{
			name:     "three healthy members",
			snapshot: snap.Healthy(3),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "five healthy members",
			snapshot: snap.Healthy(5),
			want:     summary{Verdict: EtcdHealthy, Healthy: 5, Voters: 5, Quorum: 3, Tolerance: 2, Leader: "cp-1"},
		},
		{
			name:     "a single member",
			snapshot: snap.Healthy(1),
			want:     summary{Verdict: EtcdHealthy, Healthy: 1, Voters: 1, Quorum: 1, Leader: "cp-1"},
		},
		{
			name:     "a member has no leader",
			snapshot: snap.Healthy(3, snap.SetEtcdLeader(3, "")),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "a follower is powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(3)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "the leader is powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(1)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "two members are powered off, and the third still reports a leader",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3)),
			want:     summary{Verdict: EtcdUnknown, Healthy: 1, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "two members have no leader",
			snapshot: snap.Healthy(3, snap.SetEtcdLeader(2, ""), snap.SetEtcdLeader(3, "")),
			want:     summary{Verdict: EtcdNoQuorum, Healthy: 1, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "two members are stopped",
			snapshot: snap.Healthy(3, snap.EtcdStopped(2), snap.EtcdStopped(3)),
			want:     summary{Verdict: EtcdNoQuorum, Healthy: 1, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "two leaders",
			snapshot: snap.Healthy(3, snap.SetEtcdLeader(3, "a3")),
			want:     summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2},
		},
		{
			name:     "Talos reports a member as unhealthy, but its status is healthy",
			snapshot: snap.Healthy(3, health(3, false, true)),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "Talos reports a member as unhealthy, and it refuses connections",
			snapshot: snap.Healthy(3, health(3, false, true), etcdStatusMissing(3, cluster.Refused)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "Talos has not yet marked a member that follows the leader as healthy",
			snapshot: snap.Healthy(3, health(3, false, true)),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "Talos has not yet marked two members that follow the leader as healthy",
			snapshot: snap.Healthy(3, health(2, false, true), health(3, false, true)),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "Talos reports a member as unhealthy, and its status request times out",
			snapshot: snap.Healthy(3, health(3, false, true), etcdStatusMissing(3, cluster.Silent)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name: "the Talos stage is older than the member's status",
			snapshot: snap.Healthy(3,
				snap.EditNode(3, func(n *cluster.Node) {
					n.Services, n.Stage.Value.Unmet = cluster.Fact[[]cluster.Service]{}, []string{"services: etcd not running"}
				}),
			),
			want: summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "Talos has not run a health check yet",
			snapshot: snap.Healthy(3, health(3, false, false)),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "a status request times out",
			snapshot: snap.Healthy(3, etcdStatusMissing(3, cluster.Silent)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name: "a member reports errors",
			snapshot: snap.Healthy(3,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Errors = []string{"a", "b"} }),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "a member's apply lag exceeds the limit",
			snapshot: snap.Healthy(3, snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Index = 5901 })),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "a member's apply lag is at the limit",
			snapshot: snap.Healthy(3, snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Index = 5900 })),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "a learner",
			snapshot: snap.Healthy(4, snap.EditAllMemberLists(snap.LastIsLearner)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "a member that never started",
			snapshot: snap.Healthy(3, addUnstartedLearner),
			want:     summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "a member without a node",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) { s.Nodes = s.Nodes[:2] }),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name: "an alarm",
			snapshot: snap.Healthy(3,
				snap.RaiseAlarm("a2", "CORRUPT"),
				snap.EditEtcdStatus(2, func(e *cluster.EtcdStatus) {
					e.Alarms = []cluster.Alarm{{MemberID: "a2", Alarm: "CORRUPT"}}
				}),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name: "a peer URL contains the VIP",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[1].PeerURLs = []string{"https://192.0.2.50:2380"}
					return l
				}),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},

		// The talosconfig's role may not read the members' status.
		{
			name:     "status forbidden, and every node lists the members",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.EtcdStatusForbidden)),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1},
		},
		{
			name:     "status forbidden, and a member list request times out",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.EtcdStatusForbidden), memberListMissing(3, cluster.Silent)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2},
		},
		{
			name: "status forbidden, a member list request times out, and Talos reports the member as unhealthy",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.EtcdStatusForbidden),
				health(3, false, true),
				memberListMissing(3, cluster.Silent),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2},
		},
		{
			name:     "status forbidden, and a member is stopped",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.ForEachNode(snap.EtcdStatusForbidden)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2},
		},
		{
			name:     "status forbidden, and a node forms a separate cluster",
			snapshot: snap.Healthy(3, snap.SeparateCluster(3), snap.ForEachNode(snap.EtcdStatusForbidden)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2},
		},
		{
			name:     "status forbidden, and a replaced member is still listed",
			snapshot: snap.Healthy(3, snap.AddStaleMember("192.0.2.33"), snap.ForEachNode(snap.EtcdStatusForbidden)),
			want:     summary{Verdict: EtcdUnknown, Healthy: 2, Voters: 4, Quorum: 3},
		},

		// No node lists the members.
		{
			name:     "no member has a leader",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.Leaderless), snap.SetDiscoveredNodeCount(3)),
			want:     summary{Verdict: EtcdNoQuorum},
		},
		{
			name: "a node is powered off, and the other members have no leader",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.Leaderless),
				snap.PoweredOff(3),
				snap.SetDiscoveredNodeCount(3),
			),
			want: summary{Verdict: EtcdNoQuorum},
		},
		{
			name:     "all members are stopped",
			snapshot: snap.Healthy(2, snap.ForEachNode(snap.EtcdStopped), snap.SetDiscoveredNodeCount(2)),
			want:     summary{Verdict: EtcdNoQuorum},
		},
		{
			name:     "the only known member is stopped, and there may be other nodes",
			snapshot: snap.Healthy(1, snap.EtcdStopped(1), snap.SetDiscoveredNodeCount(1)),
			want:     summary{Verdict: EtcdUnknown},
		},
		{name: "there are no nodes", snapshot: &cluster.Snapshot{}, want: summary{Verdict: EtcdUnknown}},

		// The nodes disagree.
		{
			name:     "a node lists fewer members",
			snapshot: snap.Healthy(3, snap.EditMemberList(3, snap.WithoutLast)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "a node lists a voter as a learner",
			snapshot: snap.Healthy(3, snap.EditMemberList(3, snap.LastIsLearner)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name: "a node lists a different peer URL",
			snapshot: snap.Healthy(2,
				snap.EditMemberList(2, func(l []cluster.Member) []cluster.Member {
					l[0].PeerURLs = []string{"https://192.0.2.9:2380"}
					return l
				}),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 2, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "a node whose etcd is down returns another member's list",
			snapshot: snap.Healthy(3, snap.EditMemberList(3, snap.WithoutLast), etcdStatusMissing(3, cluster.Silent)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "a node without a member",
			snapshot: snap.Healthy(3, snap.EditAllMemberLists(snap.WithoutLast), snap.EtcdStopped(3)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 2, Quorum: 2, Leader: "cp-1"},
		},
		{
			name: "a node's log shows that its member was removed",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.WithoutLast),
				snap.EtcdStopped(3),
				snap.EtcdError(3, snap.WasRemoved),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 2, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "an unreachable address that belongs to no member",
			snapshot: snap.Healthy(4, snap.PoweredOff(4), snap.EditAllMemberLists(snap.WithoutLast)),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "two nodes report the same member ID",
			snapshot: snap.Healthy(3, snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.MemberID = "a2" })),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "a node forms a separate cluster, and the larger cluster is used",
			snapshot: snap.Healthy(3, snap.SeparateCluster(3)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
		{
			name:     "the leader's member list takes precedence",
			snapshot: snap.Healthy(3, snap.EditMemberList(2, snap.WithoutLast), memberListMissing(3, cluster.Silent)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},

		{
			name: "two members have no leader and different member lists",
			snapshot: snap.Healthy(3,
				snap.SetEtcdLeader(2, ""),
				snap.SetEtcdLeader(3, ""),
				snap.EditMemberList(2, snap.WithoutLast),
				snap.EditMemberList(3, func(l []cluster.Member) []cluster.Member { return l[1:] }),
			),
			want: summary{Verdict: EtcdNoQuorum, Healthy: 1, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},

		// Two samples.
		{
			name:     "all logs grow",
			snapshot: snap.Healthy(3, twoSamples),
			want:     summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name: "an election",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change {
					return snap.AddSecondEtcdSample(i, func(e *cluster.EtcdStatus) { e.Term, e.Leader = 4, "a2" })
				}),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Leader: "cp-2"},
		},
		{
			name: "a member's log is stalled",
			snapshot: snap.Healthy(3,
				twoSamples,
				snap.EditEtcdStatus(3, snap.AppendEntries(^uint64(199))),
				snap.AddSecondEtcdSample(3, snap.AppendEntries(0)),
			),
			want: summary{Verdict: EtcdDegraded, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name: "a member's log is catching up",
			snapshot: snap.Healthy(3,
				twoSamples,
				snap.EditEtcdStatus(3, snap.AppendEntries(^uint64(199))),
				snap.AddSecondEtcdSample(3, snap.AppendEntries(1)),
			),
			want: summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name: "nothing is written",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.AddSecondEtcdSample(i, snap.AppendEntries(0)) }),
			),
			want: summary{Verdict: EtcdHealthy, Healthy: 3, Voters: 3, Quorum: 2, Tolerance: 1, Leader: "cp-1"},
		},
		{
			name:     "the second sample of a member times out",
			snapshot: snap.Healthy(3, twoSamples, snap.SecondSampleTimesOut(3)),
			want:     summary{Verdict: EtcdDegraded, Healthy: 2, Voters: 3, Quorum: 2, Leader: "cp-1"},
		},
	} {
		e := Assess(tt.snapshot).Etcd()
		got := summary{
			Verdict:   e.Verdict,
			Healthy:   e.Healthy,
			Voters:    e.Voters,
			Quorum:    e.Quorum,
			Tolerance: e.Tolerance,
			Leader:    e.Leader,
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: etcd state (-want +got):\n%s\nreasons: %q", tt.name, diff, e.Reasons)
		}
		fmt.Fprintln(&messages, tt.name)
		for _, reason := range e.Reasons {
			fmt.Fprintln(&messages, " ", reason)
		}
		if required := slices.Concat(e.Indispensable, e.Doubtful); e.Verdict == EtcdNoQuorum && len(required) > 0 {
			t.Errorf("%s: %v are required for quorum; want none, because quorum is already lost", tt.name, required)
		}
	}
	golden.Compare(t, "testdata/etcd-reasons.txt", messages.String())
}

// The terms and log of another cluster must not affect the comparison.
func TestRaftComparesTwoSamples(t *testing.T) {
	s := snap.Healthy(3,
		snap.AddSecondEtcdSample(1, snap.AppendEntries(40)),
		snap.AddSecondEtcdSample(2, snap.AppendEntries(50)),
		snap.SeparateCluster(3),
		snap.AddSecondEtcdSample(3, func(e *cluster.EtcdStatus) { e.Term, e.Index = 9, 9000 }),
	)
	s.EtcdLaterAfter = 2
	want := EtcdRaft{Seconds: 2, TermBefore: 3, TermAfter: 3, LeaderBefore: "a1", LeaderAfter: "a1", EntriesPerSecond: 25}
	if diff := cmp.Diff(&want, Assess(s).Etcd().Raft); diff != "" {
		t.Errorf("Raft (-want +got):\n%s", diff)
	}
	twoLeaders := snap.Healthy(3,
		snap.AddSecondEtcdSample(1, snap.AppendEntries(0)),
		snap.SetEtcdLeader(2, "a2"),
		snap.AddSecondEtcdSample(2, snap.AppendEntries(0)),
	)
	if got := Assess(twoLeaders).Etcd().Raft; got.LeaderBefore != "" || got.LeaderAfter != "" {
		t.Errorf("Raft with two leaders = %+v; want no leader", got)
	}
	if got := Assess(snap.Healthy(3)).Etcd().Raft; got != nil {
		t.Errorf("Raft of one sample = %+v; want none", got)
	}
}

func TestEtcdMember(t *testing.T) {
	s := snap.Healthy(2,
		snap.SetTalosReleaseOnMetal(1, "v1.13.9"),
		snap.QueriedThroughFirstNode(1),
		snap.EditEtcdStatus(1, func(e *cluster.EtcdStatus) {
			*e = cluster.EtcdStatus{
				MemberID:     "a1",
				Leader:       "a1",
				Version:      "3.6.12",
				Term:         3,
				Index:        100,
				AppliedIndex: 90,
				DBSize:       400,
				DBInUse:      100,
			}
		}),
		snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
			return append([]cluster.Member{{ID: "f0"}}, l[1], l[0])
		}),
	)
	e := Assess(s).Etcd()
	got := e.Members[0]
	want := EtcdMember{
		ID:            "a1",
		Hostname:      "cp-1",
		Node:          "cp-1",
		Via:           "192.0.2.1",
		ViaReason:     s.Nodes[0].ViaReason,
		Leader:        true,
		Health:        MemberHealthy,
		State:         StateHealthy,
		Version:       "3.6.12",
		TalosVersion:  "v1.13.9",
		PeerURLs:      []string{"https://192.0.2.1:2380"},
		ClientURLs:    []string{},
		Term:          3,
		Index:         100,
		Lag:           10,
		Behind:        800,
		DBSize:        400,
		DBInUse:       100,
		Fragmentation: 0.75,
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("member cp-1 (-want +got):\n%s", diff)
	}
	if e.Members[1].Hostname != "cp-2" || e.Members[2].ID != "f0" || e.Members[2].Behind != 0 {
		t.Errorf("Members = %+v; want cp-1, cp-2, and then the unnamed member", e.Members)
	}
	if v := e.Views[1]; v.Node != "cp-2" || !slices.Equal(v.Members, []string{"f0", "a2", "a1"}) || v.Error != "" {
		t.Errorf("Views[1] = %+v; want the member list of cp-2", v)
	}
}

func TestEtcdNotes(t *testing.T) {
	database := func(size, inUse int64) snap.Change {
		return snap.EditEtcdStatus(2, func(e *cluster.EtcdStatus) { e.DBSize, e.DBInUse = size<<20, inUse<<20 })
	}
	cp2Leads := allMembersFollow("a2")
	etcdNotQueried := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Etcd, n.Members = cluster.Fact[cluster.EtcdStatus]{}, cluster.Fact[[]cluster.Member]{}
		})
	}
	var messages strings.Builder
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     []string // the About of each note
	}{
		{name: "no notes", snapshot: snap.Healthy(3, cp2Leads)},
		{name: "the owner is the leader", snapshot: snap.Healthy(3), want: []string{"leaderOwnsVIP"}},
		{
			name:     "the owner is the leader, and agents provide fast failover",
			snapshot: snap.Healthy(3, snap.SetAgentsRunning(true, true, true)),
		},
		{name: "the owner is the leader and the only member", snapshot: snap.Healthy(1)},
		{name: "four voters", snapshot: snap.Healthy(4, cp2Leads)},
		{
			name:     "most of a database is unused",
			snapshot: snap.Healthy(3, cp2Leads, database(500, 200)),
			want:     []string{"fragmentation"},
		},
		{name: "half of a database is unused", snapshot: snap.Healthy(3, cp2Leads, database(500, 250))},
		{
			name:     "most of a database is unused, but the data is small",
			snapshot: snap.Healthy(3, cp2Leads, database(500, 100)),
		},
		{
			name: "two etcd versions",
			snapshot: snap.Healthy(3,
				cp2Leads,
				snap.EditEtcdStatus(1, func(e *cluster.EtcdStatus) { e.Version = "3.5.9" }),
				snap.EditEtcdStatus(2, func(e *cluster.EtcdStatus) { e.Version = "3.6.12" }),
			),
			want: []string{"etcdVersions"},
		},
		{
			name:     "etcd was not queried",
			snapshot: snap.Healthy(3, snap.ForEachNode(etcdNotQueried)),
			want:     []string{"notAsked"},
		},
		{
			name:     "etcd was not queried, and a node is powered off",
			snapshot: snap.Healthy(3, snap.ForEachNode(etcdNotQueried), snap.PoweredOff(3)),
			want:     []string{"notAsked"},
		},
		{name: "all nodes are off", snapshot: snap.Healthy(3, snap.ForEachNode(snap.PoweredOff))},
	} {
		var got []string
		for _, n := range Assess(tt.snapshot).Etcd().Notes {
			if n.Quiet {
				continue
			}
			got = append(got, n.About)
			fmt.Fprintf(&messages, "%s\n  %s\n  %s\n", tt.name, n.Message, n.Hint)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: notes %q; want %q", tt.name, got, tt.want)
		}
	}
	golden.Compare(t, "testdata/etcd-notes.txt", messages.String())
}

func TestQuietNotes(t *testing.T) {
	cp2Leads := allMembersFollow("a2")
	var messages strings.Builder
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     []string // the About of each note
	}{
		{name: "no notes", snapshot: snap.Healthy(3, cp2Leads)},
		{
			name:     "a database near its quota",
			snapshot: snap.Healthy(3, cp2Leads, snap.SetDatabaseSize(2, 1700)),
			want:     []string{"databaseSize"},
		},
		{
			name:     "two Talos versions",
			snapshot: snap.Healthy(3, cp2Leads, snap.SetTalosReleaseOnMetal(3, "v1.12.0")),
			want:     []string{"talosVersions"},
		},
		{
			name: "a node is queried through another node",
			snapshot: snap.Healthy(3,
				cp2Leads,
				snap.EditNode(3, func(n *cluster.Node) { n.Via, n.ViaReason = "cp-1", "no route to host" }),
			),
			want: []string{"readVia"},
		},
		{
			name:     "a powered-off node is not a member",
			snapshot: snap.Healthy(3, cp2Leads, snap.PoweredOff(3), snap.EditAllMemberLists(snap.WithoutLast)),
			want:     []string{"evenVoters", "elsewhere"},
		},
		{
			name:     "all nodes are off",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.PoweredOff)),
			want:     []string{"silentNodes"},
		},
		{
			name: "the role may not list alarms",
			snapshot: snap.Healthy(3,
				cp2Leads,
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) { n.Alarms = snap.Missing[[]cluster.Alarm](cluster.Unauthorized) })
				}),
			),
			want: []string{"alarmsNotListed"},
		},
		{
			name: "a member's log is catching up",
			snapshot: snap.Healthy(3,
				cp2Leads,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Index, e.AppliedIndex = 700, 700 }),
				snap.AddSecondEtcdSample(1, snap.AppendEntries(10)),
				snap.AddSecondEtcdSample(2, snap.AppendEntries(10)),
				snap.AddSecondEtcdSample(3, snap.AppendEntries(100)),
			),
			want: []string{"behind"},
		},
	} {
		var got []string
		for _, n := range Assess(tt.snapshot).Etcd().Notes {
			if n.Quiet {
				got = append(got, n.About)
				fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, n.Message)
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: notes %q; want %q", tt.name, got, tt.want)
		}
	}
	golden.Compare(t, "testdata/etcd-quiet-notes.txt", messages.String())
}

func TestWithoutPredictsNodeLoss(t *testing.T) {
	follower := allMembersFollow("a3")
	leaderDowntime := &Prediction{LowerSeconds: 61.8, UpperSeconds: 65.5}
	followerDowntime := &Prediction{LowerSeconds: 39.5, UpperSeconds: 60.5}
	options := cmp.Options{
		cmpopts.IgnoreFields(EtcdLoss{}, "Already"),
		cmpopts.IgnoreFields(LostVIP{}, "Doubt"),
		cmpopts.IgnoreFields(Prediction{}, "Basis"),
		cmpopts.EquateApprox(0, 0.001),
		cmpopts.EquateEmpty(),
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		without  []string
		want     EtcdLoss
	}{
		{
			name:     "a node by its name",
			snapshot: snap.Healthy(3),
			without:  []string{"cp-2"},
			want:     EtcdLoss{Nodes: []string{"cp-2"}, Quorum: Pass, Healthy: 2, Needed: 2},
		},
		{
			name:     "one node by address, member ID, zero-padded ID, hostname and name",
			snapshot: snap.Healthy(3, snap.SetHostname(2, "two")),
			without:  []string{"192.0.2.2", "a2", "0a2", "two", "cp-2"},
			want:     EtcdLoss{Nodes: []string{"cp-2"}, Quorum: Pass, Healthy: 2, Needed: 2},
		},
		{
			name:     "the owner is the etcd leader",
			snapshot: snap.Healthy(3),
			without:  []string{"cp-1"},
			want: EtcdLoss{
				Nodes:   []string{"cp-1"},
				Quorum:  Pass,
				Healthy: 2,
				Needed:  2,
				Leader:  true,
				VIPs:    []LostVIP{{VIP: "192.0.2.50", Owner: "cp-1", Predicted: leaderDowntime}},
			},
		},
		{
			name:     "the owner is an etcd follower",
			snapshot: snap.Healthy(3, follower),
			without:  []string{"cp-1"},
			want: EtcdLoss{
				Nodes:   []string{"cp-1"},
				Quorum:  Pass,
				Healthy: 2,
				Needed:  2,
				VIPs:    []LostVIP{{VIP: "192.0.2.50", Owner: "cp-1", Predicted: followerDowntime}},
			},
		},
		{
			name:     "the owner and the leader",
			snapshot: snap.Healthy(5, follower),
			without:  []string{"cp-1", "cp-3"},
			want: EtcdLoss{
				Nodes:   []string{"cp-1", "cp-3"},
				Quorum:  Pass,
				Healthy: 3,
				Needed:  3,
				Leader:  true,
				VIPs:    []LostVIP{{VIP: "192.0.2.50", Owner: "cp-1", Predicted: leaderDowntime}},
			},
		},
		{
			name:     "two of three",
			snapshot: snap.Healthy(3),
			without:  []string{"cp-1", "cp-3"},
			want: EtcdLoss{
				Nodes:   []string{"cp-1", "cp-3"},
				Quorum:  Fail,
				Healthy: 1,
				Needed:  2,
				Leader:  true,
				VIPs:    []LostVIP{{VIP: "192.0.2.50", Owner: "cp-1"}},
			},
		},
		{
			name:     "one of five",
			snapshot: snap.Healthy(5),
			without:  []string{"cp-5"},
			want:     EtcdLoss{Nodes: []string{"cp-5"}, Quorum: Pass, Healthy: 4, Needed: 3, Tolerance: 1},
		},
		{
			name:     "a second node while one is powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(3)),
			without:  []string{"cp-2"},
			want:     EtcdLoss{Nodes: []string{"cp-2"}, Quorum: Fail, Healthy: 1, Needed: 2},
		},
		{
			name:     "a second node while one has no Talos API",
			snapshot: snap.Healthy(3, snap.TalosAPIDown(3)),
			without:  []string{"cp-2"},
			want:     EtcdLoss{Nodes: []string{"cp-2"}, Quorum: Unknown, Healthy: 1, Needed: 2, Silent: 1},
		},
		{
			name:     "a member without a known node",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) { s.Nodes = s.Nodes[:2] }),
			without:  []string{"cp-3"},
			want:     EtcdLoss{Nodes: []string{"a3"}, Quorum: Pass, Healthy: 2, Needed: 2},
		},
		{
			name:     "no node lists the members",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.PoweredOff)),
			without:  []string{"cp-1"},
			want:     EtcdLoss{Nodes: []string{"cp-1"}, Quorum: Unknown},
		},
	} {
		loss, err := Assess(tt.snapshot).Without(tt.without...)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if diff := cmp.Diff(&tt.want, loss, options); diff != "" {
			t.Errorf("%s: Without() (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestWithoutRejectsUnknownNames(t *testing.T) {
	_, err := Assess(snap.Healthy(3, func(s *cluster.Snapshot) { s.Nodes = s.Nodes[:2] })).Without("cp-9")
	got, _ := errors.AsType[*UnknownNameError](err)
	want := &UnknownNameError{Name: "cp-9", Known: []string{"cp-1", "cp-2", "cp-3"}}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(UnknownNameError{}, "What")); diff != "" {
		t.Errorf("Without(cp-9) = %v (-want +got):\n%s", err, diff)
	}
	if _, err := Assess(snap.Healthy(3, snap.PoweredOff(3))).Without(""); err == nil {
		t.Error(`Without("") = nil; want an error`)
	}
}
