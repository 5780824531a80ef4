package analysis

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestMemberState checks the state of cp-3 as a member or non-member.
func TestMemberState(t *testing.T) {
	statusTimesOut := snap.EditNode(3, func(n *cluster.Node) { n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Silent) })
	unhealthy := snap.EditNode(3, snap.SetService("etcd", "Running", false))
	noList := snap.EditNode(3, func(n *cluster.Node) { n.Members = snap.Missing[[]cluster.Member](cluster.Silent) })
	responseTimes := func(seconds ...float64) snap.Change {
		return snap.ForEachNode(func(i int) snap.Change { return snap.SetEtcdResponseTime(i, seconds[i-1]) })
	}
	raftIndex := func(index uint64) snap.Change {
		return snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Index = index })
	}
	neverStarted := snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
		l[2].Hostname, l[2].ID = "", "new"
		return l
	})
	for _, tt := range []struct {
		name           string
		snapshot       *cluster.Snapshot
		want           MemberState // empty if cp-3 is not a member
		wantUnreliable bool
		wantNonMembers []MemberState
	}{
		{name: "follower", snapshot: snap.Healthy(3), want: Healthy},
		{name: "follower with an outdated Talos health check", snapshot: snap.Healthy(3, unhealthy), want: Healthy},
		{
			name:     "status times out, and Talos reports etcd as unhealthy",
			snapshot: snap.Healthy(3, statusTimesOut, unhealthy),
			want:     Stopped,
		},
		{name: "status times out", snapshot: snap.Healthy(3, statusTimesOut), want: Unknown},
		{
			name:     "status is forbidden, but the member list, which requires a leader, is available",
			snapshot: snap.Healthy(3, snap.EtcdStatusForbidden(3)),
			want:     Healthy,
		},
		{name: "node is powered off", snapshot: snap.Healthy(3, snap.PoweredOff(3)), want: Unknown},
		{name: "etcd service is stopped", snapshot: snap.Healthy(3, snap.EtcdStopped(3)), want: Stopped},
		{
			name:     "node has become a worker",
			snapshot: snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) { n.Type.Value = "worker" })),
			want:     Stopped,
		},
		{
			name:     "node is rebooting, and etcd still responds",
			snapshot: snap.Healthy(3, snap.SetStage(3, cluster.Stage{Stage: "rebooting"})),
			want:     Leaving,
		},

		{name: "no leader", snapshot: snap.Healthy(3, snap.SetEtcdLeader(3, "")), want: NoLeader},
		{
			name:     "starting and waiting for quorum",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.EtcdStarting)),
			want:     NoLeader,
		},
		{
			name:           "reports itself as leader, while the other members report another leader",
			snapshot:       snap.Healthy(3, snap.SetEtcdLeader(3, "a3")),
			want:           Healthy,
			wantUnreliable: true,
		},
		{
			name: "reports an error",
			snapshot: snap.Healthy(3,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Errors = []string{"apply failed"} }),
			),
			want: Faulty,
		},
		{name: "5,000 unapplied entries", snapshot: snap.Healthy(3, raftIndex(5900)), want: Healthy},
		{
			name:     "5,001 unapplied entries, so requests are rejected",
			snapshot: snap.Healthy(3, raftIndex(5901)),
			want:     Behind,
		},

		{
			name:           "responds in 1s, the other members immediately",
			snapshot:       snap.Healthy(3, responseTimes(0.01, 0.01, 1)),
			want:           Slow,
			wantUnreliable: true,
		},
		{
			name:     "responds in 0.9s, the other members immediately",
			snapshot: snap.Healthy(3, responseTimes(0.01, 0.01, 0.9)),
			want:     Healthy,
		},
		{
			name:           "responds in 0.5s and another member in 2s, as with stalling disks",
			snapshot:       snap.Healthy(3, responseTimes(0.01, 2, 0.5)),
			want:           Slow,
			wantUnreliable: true,
		},
		{
			name:           "reports a leader, but requests to the leader time out",
			snapshot:       snap.Healthy(3, noList, snap.SetNodeResponse(3, snap.APIServerResponse(3, 500))),
			want:           Healthy,
			wantUnreliable: true,
		},
		{
			name:     "all members respond in 1s, as over a high-latency network",
			snapshot: snap.Healthy(3, responseTimes(1, 1, 1)),
			want:     Healthy,
		},

		{name: "learner", snapshot: snap.Healthy(3, snap.EditAllMemberLists(snap.LastIsLearner)), want: Learning},
		{name: "learner whose log does not advance", snapshot: snap.Healthy(3, snap.LearnerStuck(3)), want: Stuck},
		{
			name:     "learner on a powered-off node",
			snapshot: snap.Healthy(3, snap.EditAllMemberLists(snap.LastIsLearner), snap.PoweredOff(3)),
			want:     Unknown,
		},
		{
			name:     "added but never started",
			snapshot: snap.Healthy(3, neverStarted, snap.OnlyNodes(1, 2)),
			want:     NeverStarted,
		},
		{name: "no matching node", snapshot: snap.Healthy(3, snap.OnlyNodes(1, 2)), want: NoNode},

		{
			name:           "removed, with its data still on disk",
			snapshot:       snap.Healthy(3, snap.NonMember(3, "Waiting"), snap.EtcdError(3, snap.WasRemoved)),
			wantNonMembers: []MemberState{Removed},
		},
		{
			name:           "left the cluster gracefully",
			snapshot:       snap.Healthy(3, snap.NonMember(3, "Finished")),
			wantNonMembers: []MemberState{Left},
		},
		{
			name:           "waiting to join",
			snapshot:       snap.Healthy(3, snap.NonMember(3, "Preparing")),
			wantNonMembers: []MemberState{Joining},
		},
		{
			name:           "waiting for another service, which implies nothing about membership",
			snapshot:       snap.Healthy(3, snap.NonMember(3, "Waiting")),
			wantNonMembers: []MemberState{Outside},
		},
		{
			name:           "node was bootstrapped separately",
			snapshot:       snap.Healthy(3, snap.EditAllMemberLists(snap.WithoutLast), snap.SeparateCluster(3)),
			wantNonMembers: []MemberState{OwnCluster},
		},
		{
			name: "disk is a clone of cp-2's disk",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.WithoutLast),
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.MemberID = "a2" }),
			),
			wantNonMembers: []MemberState{Copied},
		},
		{
			name:           "node is powered off, and etcd has two members",
			snapshot:       snap.Healthy(3, snap.EditAllMemberLists(snap.WithoutLast), snap.PoweredOff(3)),
			wantNonMembers: []MemberState{Outside},
		},
	} {
		s := Analyze(tt.snapshot)
		var state MemberState
		isUnreliable := false
		for _, m := range s.MembersOrNodes() {
			if m.ID == "a3" || m.ID == "new" || m.Name() == "cp-3" {
				state, isUnreliable = m.State, m.IsUnreliable
			}
		}
		var nonMembers []MemberState
		for _, n := range s.NonMembers {
			nonMembers = append(nonMembers, n.State)
		}
		if state != tt.want {
			t.Errorf("%s: State = %q; want %q", tt.name, state, tt.want)
		}
		if isUnreliable != tt.wantUnreliable {
			t.Errorf("%s: IsUnreliable = %t; want %t", tt.name, isUnreliable, tt.wantUnreliable)
		}
		if !slices.Equal(nonMembers, tt.wantNonMembers) {
			t.Errorf("%s: non-members = %q; want %q", tt.name, nonMembers, tt.wantNonMembers)
		}
	}
}

// A member's node is found by member ID or, if the node reports none, by address or hostname.
func TestMemberIsMatchedToNode(t *testing.T) {
	statusTimesOut := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Silent) })
	}
	edit := func(i int, change func(*cluster.Member)) snap.Change {
		return snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member { change(&l[i-1]); return l })
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string // the node of member a2
	}{
		{
			name:     "by member ID",
			snapshot: snap.Healthy(3, edit(2, func(m *cluster.Member) { m.Hostname, m.PeerURLs = "cp-3", nil })),
			want:     "cp-2",
		},
		{
			name:     "by peer address",
			snapshot: snap.Healthy(3, statusTimesOut(2), edit(2, func(m *cluster.Member) { m.Hostname = "other" })),
			want:     "cp-2",
		},
		{
			name: "by hostname",
			snapshot: snap.Healthy(3,
				statusTimesOut(2),
				edit(2, func(m *cluster.Member) { m.PeerURLs = []string{"https://cp-2:2380", "%"} }),
			),
			want: "cp-2",
		},
		{
			name: "by a hostname that differs from the node name",
			snapshot: snap.Healthy(3,
				statusTimesOut(2),
				edit(2, func(m *cluster.Member) { m.Hostname, m.PeerURLs = "two", nil }),
				snap.SetHostname(2, "two"),
			),
			want: "cp-2",
		},
		{
			name:     "no match, because the node with that hostname runs another member",
			snapshot: snap.Healthy(3, snap.EditEtcdStatus(2, func(e *cluster.EtcdStatus) { e.MemberID = "b2" })),
			want:     "",
		},
		{
			name: "no match",
			snapshot: snap.Healthy(3,
				statusTimesOut(2),
				edit(2, func(m *cluster.Member) { m.Hostname, m.PeerURLs = "", nil }),
			),
			want: "",
		},
	} {
		got := ""
		if n := Analyze(tt.snapshot).Member("a2").Node; n != nil {
			got = n.Name
		}
		if got != tt.want {
			t.Errorf("%s: the node of a2 is %q; want %q", tt.name, got, tt.want)
		}
	}
}
