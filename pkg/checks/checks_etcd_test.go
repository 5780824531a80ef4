package checks

import (
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var etcdRows = map[string][]row{
	"etcd-members-agree": {
		{
			name: "the order does not matter",
			snapshot: snap.Healthy(3,
				snap.EditMemberList(3, func(l []cluster.Member) []cluster.Member {
					return []cluster.Member{l[2], l[0], l[1]}
				}),
			),
			want: Pass,
		},
		{
			name:      "a node lists fewer members",
			snapshot:  snap.Healthy(3, snap.EditMemberList(3, snap.WithoutLast)),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name:      "a node lists no members",
			snapshot:  snap.Healthy(3, snap.EditMemberList(3, func([]cluster.Member) []cluster.Member { return nil })),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name:      "a node is not a member",
			snapshot:  snap.Healthy(3, snap.EditAllMemberLists(snap.WithoutLast)),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name:     "an unreachable address that belongs to no member",
			snapshot: snap.Healthy(4, snap.PoweredOff(4), snap.EditAllMemberLists(snap.WithoutLast)),
			want:     Pass,
		},
		{
			name:     "no node can list the members",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.Leaderless)),
			want:     Unknown,
		},
	},
	"etcd-voters-healthy": {
		{
			name:      "a member exits repeatedly",
			snapshot:  snap.Healthy(3, snap.EtcdExits(3, 5*time.Minute, 20*time.Second)),
			want:      Warn,
			wantNodes: []string{"cp-3"},
		},
		{
			name:     "a learner is not a voter",
			snapshot: snap.Healthy(3, snap.EditAllMemberLists(snap.LastIsLearner)),
			want:     Pass,
		},
		{
			name:     "a missing leader is reported by another check",
			snapshot: snap.Healthy(3, snap.SetEtcdLeader(2, "")),
			want:     Pass,
		},
		{
			name:     "a member has no node",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) { s.Nodes = s.Nodes[:2] }),
			want:     Unknown,
		},
		{
			name: "a member responds slowly",
			snapshot: snap.Healthy(3,
				snap.SetEtcdResponseTime(1, 0.01),
				snap.SetEtcdResponseTime(2, 0.01),
				snap.SetEtcdResponseTime(3, 2.34),
			),
			want:      Warn,
			wantNodes: []string{"cp-3"},
		},
		{
			name:      "two members are stopped",
			snapshot:  snap.Healthy(5, snap.EtcdStopped(4), snap.EtcdStopped(5)),
			want:      Fail,
			wantNodes: []string{"cp-4", "cp-5"},
		},
		{
			name:     "there was an election",
			snapshot: snap.Healthy(3, snap.AddSecondEtcdSample(1, func(e *cluster.EtcdStatus) { e.Term++ })),
			want:     Fail,
		},
		{
			name:      "no member list, and a member is stopped",
			snapshot:  snap.Healthy(1, snap.EtcdStopped(1)),
			want:      Fail,
			wantNodes: []string{"cp-1"},
		},
		{
			name:     "no member list, because there is no leader",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.Leaderless)),
			want:     Unknown,
		},
		{
			name:     "no member list, and the only node is powered off",
			snapshot: snap.Healthy(1, snap.PoweredOff(1)),
			want:     Unknown,
		},
	},
	"etcd-voters-odd": {
		{name: "two voters", snapshot: snap.Healthy(2), want: Warn},
		{name: "one voter", snapshot: snap.Healthy(1), want: Pass},
		{name: "four voters", snapshot: snap.Healthy(4), want: Warn},
		{name: "the member list is unknown", snapshot: snap.Healthy(1, snap.PoweredOff(1)), want: Unknown},
	},
	"etcd-one-leader": {
		{name: "two leaders", snapshot: snap.Healthy(3, snap.SetEtcdLeader(3, "a3")), want: Fail},
		{
			name:     "two terms",
			snapshot: snap.Healthy(3, snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.Term = 4 })),
			want:     Fail,
		},
		{
			name:      "a member has no leader",
			snapshot:  snap.Healthy(3, snap.SetEtcdLeader(3, "")),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name:     "an unreachable address that belongs to no member",
			snapshot: snap.Healthy(4, snap.PoweredOff(4), snap.EditAllMemberLists(snap.WithoutLast)),
			want:     Pass,
		},
		{
			name:      "all members have just started",
			snapshot:  snap.Healthy(3, snap.ForEachNode(snap.EtcdStarting)),
			want:      Fail,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		{
			name:      "a member is still starting, and the others have a leader",
			snapshot:  snap.Healthy(3, snap.EtcdStarting(3)),
			want:      Unknown,
			wantNodes: []string{"cp-3"},
		},
	},
	"etcd-arguments": {
		{
			name:      "an argument that etcd 3.7 removes",
			snapshot:  snap.Healthy(3, snap.SetEtcdArgument(2, "experimental-x")),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:     "a supported argument",
			snapshot: snap.Healthy(3, snap.SetEtcdArgument(2, "heartbeat-interval")),
			want:     Pass,
		},
		{
			name: "an argument that etcd 3.7 removes, after the upgrade",
			snapshot: snap.Healthy(3,
				snap.SetEtcdArgument(2, "experimental-x"),
				snap.SetTalosRelease(2, "v1.14.0-rc.1"),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "an argument that etcd 3.6 removes",
			snapshot:  snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2"), snap.SetTalosRelease(2, "v1.10.9")),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "an argument that etcd 3.6 removes, after the upgrade",
			snapshot:  snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2"), snap.SetTalosRelease(2, "v1.11.0")),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a non-numeric value",
			snapshot:  snap.Healthy(3, snap.SetEtcdArgumentOnAll("quota-backend-bytes", "8G")),
			want:      Warn,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		{
			name:      "a non-numeric value, and a member has exited",
			snapshot:  snap.Healthy(3, snap.SetEtcdArgumentOnAll("quota-backend-bytes", "8G"), snap.EtcdStopped(2)),
			want:      Fail,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		{
			name:      "an argument that Talos 1.14 sets itself",
			snapshot:  snap.Healthy(3, snap.SetEtcdArgument(2, "feature-gates")),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
	},
	"etcd-bootstrapped": {
		{
			name: "etcd was never bootstrapped",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.Leaderless),
				snap.ForEachNode(func(i int) snap.Change { return snap.NonMember(i, "Preparing") }),
				snap.SetDiscoveredNodeCount(3),
			),
			want: Fail,
		},
		{name: "a node is joining", snapshot: snap.Healthy(3, snap.NonMember(3, "Preparing")), want: Pass},
		{
			name: "two nodes wait to join, and the third is unreachable",
			snapshot: snap.Healthy(3,
				snap.NonMember(2, "Preparing"),
				snap.NonMember(3, "Preparing"),
				snap.PoweredOff(1),
			),
			want:      Fail,
			wantNodes: []string{"cp-2", "cp-3"},
		},
	},
	"etcd-old-members": {
		{
			name:     "a stale member at another address",
			snapshot: snap.Healthy(3, snap.AddStaleMember("192.0.2.33")),
			want:     Fail,
		},
		{
			name:     "another node has the hostname of a powered-off node",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.SetHostname(2, "cp-3")),
			want:     Pass,
		},
		{name: "no node lists the members", snapshot: snap.Healthy(1, snap.PoweredOff(1)), want: Unknown},
	},
	"etcd-learners": {
		{
			name:      "a learner may be catching up",
			snapshot:  snap.Healthy(3, snap.EditAllMemberLists(snap.LastIsLearner)),
			want:      Warn,
			wantNodes: []string{"cp-3"},
		},
		{
			name: "a learner is catching up",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.LastIsLearner),
				snap.AddSecondEtcdSample(3, snap.AppendEntries(1)),
			),
			want:      Warn,
			wantNodes: []string{"cp-3"},
		},
		{
			name: "a learner is stalled",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.LastIsLearner),
				snap.EditEtcdStatus(1, snap.AppendEntries(5)),
				snap.AddSecondEtcdSample(3, snap.AppendEntries(0)),
			),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name: "a learner makes no progress between two snapshots",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(snap.LastIsLearner),
				snap.EditEtcdStatus(1, snap.AppendEntries(5)),
				func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3) },
			),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name:      "a learner's node is powered off",
			snapshot:  snap.Healthy(3, snap.EditAllMemberLists(snap.LastIsLearner), snap.PoweredOff(3)),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{name: "a learner never started", snapshot: snap.Healthy(3, addUnstartedLearner), want: Fail},
		{name: "no node lists the members", snapshot: snap.Healthy(1, snap.PoweredOff(1)), want: Unknown},
	},
	"etcd-alarms": {
		{name: "a NOSPACE alarm", snapshot: snap.Healthy(3, snap.RaiseAlarm("a2", "NOSPACE")), want: Fail},
		{
			name: "an alarm in a member's status",
			snapshot: snap.Healthy(3,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) {
					e.Alarms = []cluster.Alarm{{MemberID: "b9", Alarm: "CORRUPT"}}
				}),
			),
			want: Fail,
		},
		{
			name:     "a database below 80% of the default quota",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(2, 1638)),
			want:     Pass,
		},
		{
			name:      "two databases above 80% of the default quota",
			snapshot:  snap.Healthy(3, snap.SetDatabaseSize(2, 1639), snap.SetDatabaseSize(3, 1700)),
			want:      Warn,
			wantNodes: []string{"cp-2", "cp-3"},
		},
		{
			name:     "a database well below a custom quota",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(2, 1700), snap.SetEtcdQuota(2, "8589934592")),
			want:     Pass,
		},
		{
			name:      "a database near a custom quota",
			snapshot:  snap.Healthy(3, snap.SetDatabaseSize(2, 7000), snap.SetEtcdQuota(2, "8589934592")),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:     "the quota is disabled",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(2, 7000), snap.SetEtcdQuota(2, "-1")),
			want:     Pass,
		},
		{
			name: "the quota is unknown",
			snapshot: snap.Healthy(3,
				snap.SetDatabaseSize(2, 1700),
				snap.EditNode(2, func(n *cluster.Node) {
					n.EtcdConfig = snap.Missing[cluster.EtcdConfig](cluster.Failed)
				}),
			),
			want: Skip,
		},
		{
			name: "not reported",
			snapshot: snap.Healthy(1,
				snap.EditNode(1, func(n *cluster.Node) {
					n.Alarms, n.Etcd = snap.Missing[[]cluster.Alarm](cluster.Silent), snap.Missing[cluster.EtcdStatus](cluster.Silent)
				}),
			),
			want: Unknown,
		},
	},
	"etcd-peer-addresses": {
		{
			name:      "a peer address does not belong to its node",
			snapshot:  snap.Healthy(3, snap.WrongPeerAddress("198.51.100.", 2)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "one of two peer URLs is correct",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[1].PeerURLs = []string{"https://198.51.100.2:2380", "https://192.0.2.2:2380"}
					return l
				}),
			),
			want: Pass,
		},
		{
			name: "a DNS name is not checked",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[1].PeerURLs = []string{"https://cp-2.example:2380"}
					return l
				}),
			),
			want: Pass,
		},
		{
			name:      "a public peer address",
			snapshot:  snap.Healthy(3, snap.PublicAddress(2)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{name: "no node lists the members", snapshot: snap.Healthy(1, snap.PoweredOff(1)), want: Unknown},
	},
	"etcd-peers-connected": {
		{
			name:      "two members are partitioned",
			snapshot:  snap.Healthy(3, snap.Partitioned(1, 3)),
			want:      Fail,
			wantNodes: []string{"cp-1", "cp-3"},
		},
		{
			name: "not collected",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} })
				}),
			),
			want: Skip,
		},
	},
	"etcd-quorum": {
		{name: "four of five members are healthy", snapshot: snap.Healthy(5, snap.SetEtcdLeader(5, "")), want: Pass},
		{
			name:      "two of three members are healthy",
			snapshot:  snap.Healthy(3, snap.SetEtcdLeader(3, "")),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{name: "a single member", snapshot: snap.Healthy(1), want: Skip},
		{name: "two members", snapshot: snap.Healthy(2), want: Warn},
		{
			name:      "two of three members are partitioned from each other",
			snapshot:  snap.Healthy(3, snap.Partitioned(2, 3)),
			want:      Fail,
			wantNodes: []string{"cp-2", "cp-3"},
		},
		{
			name:     "one of three members is healthy",
			snapshot: snap.Healthy(3, snap.SetEtcdLeader(2, ""), snap.SetEtcdLeader(3, "")),
			want:     Fail,
		},
		{
			name:      "no node's etcd runs",
			snapshot:  snap.Healthy(3, snap.ForEachNode(snap.EtcdStopped), snap.SetDiscoveredNodeCount(3)),
			want:      Fail,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		{
			name:      "one of three members has started, and the others are powered off",
			snapshot:  snap.Healthy(3, snap.PoweredOff(1), snap.PoweredOff(2), snap.EtcdStarting(3)),
			want:      Fail,
			wantNodes: []string{"cp-1", "cp-2"},
		},
		{
			name:     "etcd is stopped on the only queried node, and there may be other nodes",
			snapshot: snap.Healthy(1, snap.EtcdStopped(1)),
			want:     Unknown,
		},
	},
	"etcd-not-on-vip": {
		{
			name: "a node advertises the VIP",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) { n.Advertise = cluster.Got([]netip.Addr{snap.TestVIP}) }),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "a client URL contains the VIP",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[2].ClientURLs = []string{"https://192.0.2.50:2379"}
					return l
				}),
			),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
	},
}
