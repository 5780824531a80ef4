package checks

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/property"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A node with packet loss does not count toward quorum, although it reports itself healthy.
func TestNodeWithPacketLoss(t *testing.T) {
	a := Assess(snapshot(t, "nic-drops-large-packets"))
	for node, want := range map[string]string{"cp-1": CannotSay, "cp-2": CannotSay, "cp-3": Yes} {
		if permission, err := a.CanI(Reboot, node); err != nil || permission.Answer != want {
			t.Errorf("can I reboot %s? %+v, %v; want %s", node, permission, err, want)
		}
	}
	problems := a.Problems(a.Run(All()))
	if len(problems) == 0 {
		t.Fatal("no problems; want packet loss on cp-3")
	}
	if p := problems[0]; p.ID != "nodes-answer" || p.Severity != string(Fail) || !slices.Equal(p.Nodes, []string{"cp-3"}) {
		t.Errorf("problems are %+v; want packet loss on cp-3 first", problems)
	}
}

// A hostname that two nodes share can refer to either node, so a result must hold for both.
func TestSharedHostnameYieldsTheWorstResult(t *testing.T) {
	for stopped, needed := range map[int]string{2: "cp-3", 3: "cp-2"} {
		a := Assess(snap.Healthy(3, snap.SetHostname(2, "cp"), snap.SetHostname(3, "cp"), snap.EtcdStopped(stopped)))
		if got, err := a.CanI(Reboot, "cp"); err != nil || got.Answer != No || got.Node != needed {
			t.Errorf("etcd is stopped on cp-%d: CanI = %+v, %v; want no for %s", stopped, got, err, needed)
		}
		if got, err := a.Without("cp"); err != nil || got.Quorum != Fail || !slices.Equal(got.Nodes, []string{needed}) {
			t.Errorf("etcd is stopped on cp-%d: Without = %+v, %v; want no quorum without %s", stopped, got, err, needed)
		}
	}
}

func TestWithoutSharedHostnameIgnoresTheOrderOfNames(t *testing.T) {
	a := Assess(snap.Healthy(3, snap.SetHostname(2, "cp"), snap.SetHostname(3, "cp")))
	for names, want := range map[string]Status{"cp,cp-3": Fail, "cp-3,cp": Fail, "cp,cp-2": Fail, "cp,cp": Pass} {
		if got, err := a.Without(strings.Split(names, ",")...); err != nil || got.Quorum != want {
			t.Errorf("Without(%s) = %+v, %v; want quorum %s", names, got, err, want)
		}
	}
}

func TestCanI(t *testing.T) {
	noCampaigns := snap.ForEachNode(func(i int) snap.Change { return snap.SetCampaigningLinks(i) })
	campaignsUnknown := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Campaigns = snap.Missing[[]string](cluster.Silent) })
	}
	peersUnknown := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Silent) })
	}
	restarts := func(times int) func(*cluster.Node) {
		return func(n *cluster.Node) { n.StaticPod.Value.Restarts = times }
	}
	secondVIP := func(s *cluster.Snapshot) {
		addr := netip.MustParseAddr("198.51.100.50")
		s.VIPs = append(s.VIPs, cluster.VIP{Addr: addr})
		for i := range 2 {
			snap.AddAddress(i+1, fmt.Sprintf("198.51.100.%d/24", i+1), "eth1")(s)
			snap.SetConfiguredVIPs(i+1, snap.TestVIP, addr)(s)
		}
		snap.AddAddress(2, "198.51.100.50/32", "eth1")(s)
	}
	var messages strings.Builder
	ignoreDowntime := cmpopts.IgnoreFields(MovedVIP{}, "Seconds")
	for _, tt := range []struct {
		name        string
		snapshot    *cluster.Snapshot
		action      string
		node        string
		want        string
		wantNever   bool
		wantBlocker string // the ID of the first blocker
		wantVIPs    []MovedVIP
	}{
		{name: "one of three nodes", snapshot: snap.Healthy(3), action: "reboot", node: "cp-2", want: Yes},
		{
			name:     "the target is given by address",
			snapshot: snap.Healthy(3),
			action:   "shutdown",
			node:     "192.0.2.2",
			want:     Yes,
		},
		{
			name:     "the owner",
			snapshot: snap.Healthy(3),
			action:   "upgrade",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:     "the owner of a cloud-managed VIP",
			snapshot: snap.Healthy(3, snap.EditNode(1, func(n *cluster.Node) { n.Version.Value.Platform = "hcloud" })),
			action:   "reboot",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "a learner occupies the only learner slot",
			snapshot:    snap.Healthy(4, snap.EditAllMemberLists(snap.LastIsLearner)),
			action:      "reset",
			node:        "cp-2",
			want:        No,
			wantBlocker: "reset",
		},
		{
			name:     "the target is the learner",
			snapshot: snap.Healthy(4, snap.EditAllMemberLists(snap.LastIsLearner)),
			action:   "reset",
			node:     "cp-4",
			want:     Yes,
		},
		{
			name:     "another node has the same hostname",
			snapshot: snap.Healthy(3, snap.SetHostname(2, "cp-1")),
			action:   "reboot",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "another node is powered off",
			snapshot:    snap.Healthy(3, snap.PoweredOff(3)),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name:     "the target is powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(3)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:     "one of five nodes is powered off",
			snapshot: snap.Healthy(5, snap.PoweredOff(5)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "etcd is stopped on another node",
			snapshot:    snap.Healthy(3, snap.EtcdStopped(3)),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name:        "another node lists removed members",
			snapshot:    snap.Healthy(3, snap.ResurrectedMembers(3)),
			action:      "upgrade",
			node:        "cp-2",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name:        "another node is rebooting but still responds",
			snapshot:    snap.Healthy(3, snap.SetStage(3, cluster.Stage{Stage: "rebooting"})),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name:        "the other two members are partitioned from each other",
			snapshot:    snap.Healthy(3, snap.Partitioned(2, 3)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "the target is one of two partitioned members",
			snapshot:    snap.Healthy(3, snap.Partitioned(2, 3)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: BlockerReturn,
		},
		{
			name:        "a single node",
			snapshot:    snap.Healthy(1),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantNever:   true,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50"}},
		},
		{
			name:        "the first of three nodes, while the others wait to join",
			snapshot:    snap.Healthy(3, snap.NonMember(2, "Preparing"), snap.NonMember(3, "Preparing")),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50"}},
		},
		{
			name:        "the first of two nodes, while the other is a learner",
			snapshot:    snap.Healthy(2, snap.EditAllMemberLists(snap.LastIsLearner)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2"}}},
		},
		{
			name:        "one of two nodes",
			snapshot:    snap.Healthy(2),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantNever:   true,
			wantBlocker: "quorum",
		},
		{
			name:        "an alarm",
			snapshot:    snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE")),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "etcd-alarms",
		},
		{
			name:        "a connection between the other two members is retransmitting",
			snapshot:    snap.Healthy(3, snap.Retransmitting(3, 2, 11)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "the other nodes do not report their connections",
			snapshot:    snap.Healthy(3, peersUnknown(2), peersUnknown(3)),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:     "the other nodes do not report their connections, and one is the leader",
			snapshot: snap.Healthy(3, peersUnknown(1), peersUnknown(2)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:        "only one other node reports its connections",
			snapshot:    snap.Healthy(3, peersUnknown(3)),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name: "the Talos release does not report connections",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) {
						n.Peers = snap.Missing[[]cluster.Connection](cluster.Unsupported)
					})
				}),
			),
			action:   "reboot",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "the target cannot reach a time server",
			snapshot:    snap.Healthy(3, snap.NoTimeServer("192.0.2.9")(2)),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "time-server-answers",
		},
		{
			name:        "the target's kubelet has failed",
			snapshot:    snap.Healthy(3, snap.SetKubeletState(2, "Failed")),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "return",
		},
		{
			name: "only the target's stage shows that its kubelet is not running",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) {
					n.Services = snap.Missing[[]cluster.Service](cluster.Silent)
					n.Stage.Value = cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}}
				}),
			),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "return",
		},
		{
			name: "another node's stage is unknown",
			snapshot: snap.Healthy(3,
				snap.EditNode(3, func(n *cluster.Node) { n.Stage = snap.Missing[cluster.Stage](cluster.Silent) }),
			),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name:        "another node is booting, and its boot time is unknown",
			snapshot:    snap.Healthy(3, snap.BlockedBoot(3), bootTimeMissing(3, cluster.Silent)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name: "the target's etcd arguments are unknown",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) {
					n.EtcdConfig = snap.Missing[cluster.EtcdConfig](cluster.Silent)
				}),
			),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "return",
		},
		{
			name:        "the target's etcd status request times out",
			snapshot:    snap.Healthy(3, etcdStatusMissing(3, cluster.Silent)),
			action:      "remove",
			node:        "cp-3",
			want:        CannotSay,
			wantBlocker: "remove",
		},
		{
			name:     "another node's kubelet has failed",
			snapshot: snap.Healthy(3, snap.SetKubeletState(2, "Failed")),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name: "the target's kubelet has stopped for a reboot",
			snapshot: snap.Healthy(3,
				snap.SetKubeletState(2, "Finished"),
				snap.SetStage(2, cluster.Stage{Stage: "rebooting"}),
			),
			action: "reboot",
			node:   "cp-2",
			want:   Yes,
		},
		{
			name:     "a failed kubelet does not block a reset",
			snapshot: snap.Healthy(3, snap.SetKubeletState(2, "Failed")),
			action:   "reset",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "another node crashes repeatedly",
			snapshot:    snap.Healthy(3, snap.BootedAfterCrash(2, 2, time.Minute)),
			action:      "reboot",
			node:        "cp-3",
			want:        CannotSay,
			wantBlocker: "stability",
		},
		{
			name:     "the target crashes repeatedly",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(2, 2, time.Minute)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:     "one of five nodes crashes repeatedly",
			snapshot: snap.Healthy(5, snap.BootedAfterCrash(2, 2, time.Minute)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:     "another node crashed after a long uptime",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(2, 1, 1000*time.Hour)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:        "another node crashes every two hours",
			snapshot:    snap.Healthy(3, snap.BootedAfterCrash(2, 9, 2*time.Hour)),
			action:      "reboot",
			node:        "cp-3",
			want:        CannotSay,
			wantBlocker: "stability",
		},
		{
			name: "another node crashed hours after a reboot, and all nodes were rebooted often",
			snapshot: snap.Healthy(3,
				snap.BootedAfterCrash(2, 9, 2*time.Hour),
				snap.EditNode(1, func(n *cluster.Node) { n.StaticPod.Value.Restarts = 9 }),
				snap.EditNode(3, func(n *cluster.Node) { n.StaticPod.Value.Restarts = 8 }),
			),
			action: "reboot",
			node:   "cp-3",
			want:   Yes,
		},
		{
			name:        "Talos will reboot another node whose boot is blocked",
			snapshot:    snap.Healthy(3, snap.BlockedBoot(2)),
			action:      "reboot",
			node:        "cp-3",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name:     "the target's boot is blocked",
			snapshot: snap.Healthy(3, snap.BlockedBoot(2)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:     "the boot of one of five nodes is blocked",
			snapshot: snap.Healthy(5, snap.BlockedBoot(2)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:     "the target's kubelet needs a reboot",
			snapshot: snap.Healthy(3, snap.MountLimitReached(2)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:     "no node has a kube-apiserver definition",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.NoAPIServerDefinition)),
			action:   "upgrade",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name: "a drill crashed another node",
			snapshot: snap.Healthy(3,
				snap.BootedAfterCrash(2, 2, time.Minute),
				snap.EditNode(2, func(n *cluster.Node) { n.Drilled = true }),
			),
			action: "reboot",
			node:   "cp-3",
			want:   Yes,
		},
		{
			name: "another node was rebooted on purpose",
			snapshot: snap.Healthy(3,
				snap.BootedAfterCrash(2, 2, time.Minute),
				snap.EditNode(2, func(n *cluster.Node) { n.StaticPod.Value.Ended.Reason = "Completed" }),
			),
			action: "reboot",
			node:   "cp-3",
			want:   Yes,
		},
		{
			name:        "etcd exits repeatedly on another node",
			snapshot:    snap.Healthy(3, snap.EtcdExits(2, 5*time.Minute, 20*time.Second)),
			action:      "reboot",
			node:        "cp-3",
			want:        CannotSay,
			wantBlocker: "stability",
		},
		{
			name:     "etcd recently exited once on another node",
			snapshot: snap.Healthy(3, snap.EtcdExits(2, time.Hour, 20*time.Second)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name: "a possible successor's kube-apiserver is crash-looping",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) {
					n.StaticPod.Value.Restarts, n.StaticPod.Value.StartedAt = 5, snap.TestTime.Add(-20*time.Second)
				}),
			),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "the other kube-apiservers are crash-looping",
			snapshot:    snap.Healthy(3, snap.RepeatedOOMKills(1), snap.RepeatedOOMKills(3)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "stability",
		},
		{
			name: "the other kube-apiservers restarted three times",
			snapshot: snap.Healthy(3,
				snap.RepeatedOOMKills(1),
				snap.RepeatedOOMKills(3),
				snap.EditNode(1, restarts(3)),
				snap.EditNode(3, restarts(3)),
			),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "stability",
		},
		{
			name: "the other kube-apiservers restarted twice, as in an upgrade",
			snapshot: snap.Healthy(3,
				snap.RepeatedOOMKills(1),
				snap.RepeatedOOMKills(3),
				snap.EditNode(1, restarts(2)),
				snap.EditNode(3, restarts(2)),
			),
			action: "reboot",
			node:   "cp-2",
			want:   Yes,
		},
		{
			name:     "one other kube-apiserver is stable",
			snapshot: snap.Healthy(3, snap.RepeatedOOMKills(1)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "no other kube-apiserver is ready, including the owner's",
			snapshot:    snap.Healthy(3, snap.MoveVIP(2), apiServerReturns(2, 500), apiServerReturns(3, 500)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "successor",
		},
		{
			name:     "no kube-apiserver is ready, including the target's",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return apiServerReturns(i, 500) })),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "the target's etcd still runs with a removed argument",
			snapshot:    snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2")),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "return",
		},
		{
			name:        "the next Talos release removes an etcd argument",
			snapshot:    snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2"), snap.SetTalosRelease(2, "v1.10.7")),
			action:      "upgrade",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "upgrade",
		},
		{
			name:     "a Talos release after the next one removes an etcd argument",
			snapshot: snap.Healthy(3, snap.SetEtcdArgument(2, "enable-v2"), snap.SetTalosRelease(2, "v1.9.5")),
			action:   "upgrade",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:     "an unreachable time server does not block a reset",
			snapshot: snap.Healthy(3, snap.NoTimeServer("192.0.2.9")(2)),
			action:   "reset",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "the role may not read alarms",
			snapshot:    snap.Healthy(3, snap.ForEachNode(snap.EtcdStatusForbidden)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "etcd-alarms",
		},
		{
			name:     "only one node reports alarms",
			snapshot: snap.Healthy(3, snap.EtcdStatusForbidden(1), snap.EtcdStatusForbidden(2)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "a node is powered off, and the role may not read the etcd status",
			snapshot:    snap.Healthy(3, snap.ForEachNode(snap.EtcdStatusForbidden), snap.PoweredOff(3)),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name: "the target is unreachable, its peer connections are unknown, and there is an alarm",
			snapshot: snap.Healthy(3,
				snap.Down(3, cluster.NoConnection),
				peersUnknown(1),
				peersUnknown(2),
				snap.RaiseAlarm(snap.MemberID(1), "NOSPACE"),
			),
			action:      "reboot",
			node:        "cp-3",
			want:        CannotSay,
			wantBlocker: "etcd-alarms",
		},
		{
			name: "no kube-apiserver runs on the reachable nodes, and another node times out",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) {
						n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.Refused, Error: "refused"})
						n.StaticPod.Value.Ready = false
					})
				}),
				snap.Down(3, cluster.Silent),
			),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "no other node campaigns",
			snapshot:    snap.Healthy(3, noCampaigns),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50"}},
		},
		{
			name: "no other kube-apiserver is ready",
			snapshot: snap.Healthy(3,
				apiServerReturns(2, 500),
				snap.SetNodeResponse(3, cluster.APIServer{Error: "refused"}),
			),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "a possible successor's kube-apiserver is not ready",
			snapshot:    snap.Healthy(3, apiServerReturns(3, 500)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "a possible successor is in another subnet",
			snapshot:    snap.Healthy(3, snap.InOtherSubnet(2)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:     "a node in another subnet does not matter if the target owns no VIP",
			snapshot: snap.Healthy(3, snap.InOtherSubnet(2)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:        "another node is running, but its Talos API is down",
			snapshot:    snap.Healthy(3, snap.TalosAPIDown(3)),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "another node is reachable from its peers but not from here",
			snapshot:    snap.Healthy(3, snap.Down(3, cluster.NoConnection)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name:        "one of five nodes is running, but its Talos API is down",
			snapshot:    snap.Healthy(5, snap.TalosAPIDown(5)),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3", "cp-4", "cp-5"}}},
		},
		{
			name:     "one of five nodes is powered off and cannot be the successor",
			snapshot: snap.Healthy(5, snap.PoweredOff(5)),
			action:   "reboot",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3", "cp-4"}}},
		},
		{
			name:        "a foreign host has the VIP",
			snapshot:    snap.Healthy(3, snap.SetARPReplies(snap.MAC(1), "02:00:00:00:00:99")),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "the target has the VIP as a static address",
			snapshot:    snap.Healthy(3, snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "configuration")),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name: "the VIP failed duplicate address detection on the target",
			snapshot: snap.Healthy(3,
				snap.EditNode(1, func(n *cluster.Node) { n.Addresses.Value[0].Flags = "permanent,dadfailed" }),
			),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "the other nodes' campaigns are unknown",
			snapshot:    snap.Healthy(3, campaignsUnknown(2), campaignsUnknown(3)),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "a node with unknown campaigns is not ready",
			snapshot:    snap.Healthy(3, campaignsUnknown(3), apiServerReturns(3, 500)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:     "a second VIP is configured on only two nodes",
			snapshot: snap.Healthy(3, secondVIP),
			action:   "reboot",
			node:     "cp-1",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "another program manages the VIP",
			snapshot:    snap.Healthy(3, snap.VIPManagedByKubeVIP),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "successor",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50"}},
		},
		{
			name:     "the VIP's interface is down on a node that campaigns for another VIP",
			snapshot: snap.Healthy(3, snap.VIPsOnTwoLinks, snap.SecondLinkDown(3)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
			wantVIPs: []MovedVIP{{VIP: "198.51.100.50", To: []string{"cp-1"}}},
		},
		{
			name:        "another member reports a different leader",
			snapshot:    snap.Healthy(3, snap.SetEtcdLeader(3, "a3")),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name:        "two of five nodes are powered off, and a third has no Talos API",
			snapshot:    snap.Healthy(5, snap.PoweredOff(4), snap.PoweredOff(5), snap.TalosAPIDown(3)),
			action:      "reboot",
			node:        "cp-2",
			want:        No,
			wantBlocker: "quorum",
		},
		{
			name:        "there is no quorum",
			snapshot:    snap.Healthy(3, snap.ForEachNode(snap.Leaderless)),
			action:      "reboot",
			node:        "cp-1",
			want:        No,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50", To: []string{"cp-2", "cp-3"}}},
		},
		{
			name:        "no node lists the members",
			snapshot:    snap.Healthy(1, snap.PoweredOff(1)),
			action:      "reboot",
			node:        "cp-1",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{name: "a reset node leaves etcd", snapshot: snap.Healthy(3), action: "reset", node: "cp-3", want: Yes},
		{name: "one of two members may leave", snapshot: snap.Healthy(2), action: "reset", node: "cp-2", want: Yes},
		{
			name:        "the only member may not leave",
			snapshot:    snap.Healthy(1),
			action:      "reset",
			node:        "cp-1",
			want:        No,
			wantNever:   true,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50"}},
		},
		{
			name:        "without quorum, the target may have the last copy of the data",
			snapshot:    snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.Leaderless(1)),
			action:      "reset",
			node:        "cp-1",
			want:        No,
			wantBlocker: "quorum",
			wantVIPs:    []MovedVIP{{VIP: "192.0.2.50"}},
		},
		{
			name:        "some connections to another node stall",
			snapshot:    snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name:     "some connections to the target stall",
			snapshot: snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)),
			action:   "reboot",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name: "some connections to another node stalled in the first snapshot",
			snapshot: snap.Healthy(3,
				func(s *cluster.Snapshot) { s.Earlier = snap.Healthy(3, snap.TalosAPITimesOutDirectly(3)) },
			),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name:     "a firewall blocks the Talos API of all nodes but one",
			snapshot: snap.Healthy(3, snap.TalosAPITimesOutDirectly(2), snap.TalosAPITimesOutDirectly(3)),
			action:   "reboot",
			node:     "cp-2",
			want:     Yes,
		},
		{
			name:        "connections to one of five nodes stall, and another node is powered off",
			snapshot:    snap.Healthy(5, snap.TalosAPITimesOutDirectly(3), snap.PoweredOff(5)),
			action:      "reboot",
			node:        "cp-2",
			want:        CannotSay,
			wantBlocker: "quorum",
		},
		{
			name: "a firewall blocks the Talos API of one node",
			snapshot: snap.Healthy(3,
				snap.TalosAPITimesOutDirectly(3),
				snap.EditNode(3, func(n *cluster.Node) { n.ViaCause = cluster.NoConnection }),
			),
			action: "reboot",
			node:   "cp-2",
			want:   Yes,
		},
		{
			name:        "a healthy member",
			snapshot:    snap.Healthy(3),
			action:      "remove",
			node:        "cp-3",
			want:        No,
			wantBlocker: "remove",
		},
		{
			name:        "a running member whose Talos API is down",
			snapshot:    snap.Healthy(3, snap.TalosAPIDown(3)),
			action:      "remove",
			node:        "cp-3",
			want:        No,
			wantBlocker: "remove",
		},
		{
			name:     "a powered-off member",
			snapshot: snap.Healthy(3, snap.PoweredOff(3)),
			action:   "remove",
			node:     "cp-3",
			want:     Yes,
		},
		{
			name:     "a stale member, by ID",
			snapshot: snap.Healthy(3, snap.AddStaleMember("192.0.2.33")),
			action:   "remove",
			node:     "0ld",
			want:     Yes,
		},
	} {
		action := Actions[slices.IndexFunc(Actions, func(a Action) bool { return a.Name == tt.action })]
		p, err := Assess(tt.snapshot).CanI(action, tt.node)
		if err != nil {
			t.Fatal(err)
		}
		blocker := ""
		if len(p.Blockers) > 0 {
			blocker = p.Blockers[0].ID
		}
		if p.Answer != tt.want {
			t.Errorf("%s: Answer = %q; want %q", tt.name, p.Answer, tt.want)
		}
		if p.Never != tt.wantNever {
			t.Errorf("%s: Never = %t; want %t", tt.name, p.Never, tt.wantNever)
		}
		if blocker != tt.wantBlocker {
			t.Errorf("%s: first blocker = %q; want %q", tt.name, blocker, tt.wantBlocker)
		}
		if diff := cmp.Diff(tt.wantVIPs, p.VIPs, ignoreDowntime, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s: VIPs (-want +got):\n%s", tt.name, diff)
		}
		fmt.Fprintf(&messages, "%s (%s %s)\n  %s\n", tt.name, tt.action, tt.node, p.Reason)
	}
	var unknown *UnknownNameError
	_, err := Assess(snap.Healthy(3)).CanI(Reboot, "cp-9")
	if !errors.As(err, &unknown) || !strings.Contains(unknown.Hint(), "cp-1") {
		t.Errorf("CanI(cp-9) = %v; want an error that names the nodes", err)
	}
	golden.Compare(t, "testdata/can-i.txt", messages.String())
}

// A move of an IPv6 address is announced only if ndisc_notify is enabled.
func TestUnannouncedMove(t *testing.T) {
	vip6 := netip.MustParseAddr("fd10:5::50")
	ipv6 := func(s *cluster.Snapshot) {
		s.VIPs[0].Addr = vip6
		for i := range s.Nodes {
			s.Nodes[i].VIPs.Value = []netip.Addr{vip6}
			s.Nodes[i].Addresses.Value = []cluster.Address{
				{Prefix: netip.MustParsePrefix(fmt.Sprintf("fd10:5::%d/64", i+1)), Link: "eth0"},
			}
		}
		snap.AddAddress(1, "fd10:5::50/128", "eth0")(s)
	}
	ndiscNotify := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.NDISCNotify = cluster.Got(true) })
	})
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     float64
	}{
		{name: "IPv4", snapshot: snap.Healthy(3), want: 1},
		{name: "IPv6", snapshot: snap.Healthy(3, ipv6), want: 53},
		{name: "IPv6 with ndisc_notify", snapshot: snap.Healthy(3, ipv6, ndiscNotify), want: 1},
		{
			name: "IPv6 with ndisc_notify on one node",
			snapshot: snap.Healthy(3,
				ipv6,
				snap.EditNode(2, func(n *cluster.Node) { n.NDISCNotify = cluster.Got(true) }),
			),
			want: 53,
		},
	} {
		p, err := Assess(tt.snapshot).CanI(Reboot, "cp-1")
		if err != nil || len(p.VIPs) != 1 || p.VIPs[0].Seconds == nil || *p.VIPs[0].Seconds != tt.want {
			t.Errorf("%s: CanI = %+v, %v; want a downtime of %vs", tt.name, p, err, tt.want)
		}
	}
}

// The etcd leader and the VIP owner come last.
func TestInOrder(t *testing.T) {
	list, err := Assess(snap.Healthy(3, snap.MoveVIP(2))).InOrder(Reboot)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range list {
		got = append(got, p.Node)
	}
	if !slices.Equal(got, []string{"cp-3", "cp-1", "cp-2"}) {
		t.Errorf("InOrder = %v; want cp-3, then cp-1 (etcd leader), then cp-2 (VIP owner)", got)
	}
}

// In any cluster, a drill is allowed only if can-i returns yes.
func TestDrillRequiresCanIYes(t *testing.T) {
	drills := 0
	property.Check(t, func(t *rapid.T) {
		s := snap.Healthy(rapid.IntRange(1, 5).Draw(t, "nodes"))
		for range rapid.IntRange(0, 3).Draw(t, "faults") {
			fault := rapid.SampledFrom(sortedFaults()).Draw(t, "fault")
			snap.Faults[fault](rapid.IntRange(1, len(s.Nodes)).Draw(t, "node"))(s)
		}
		a := Assess(s)
		target := rapid.SampledFrom(s.Nodes).Draw(t, "target").Name
		permission, err := a.CanI(Reboot, target)
		if err != nil {
			t.Fatal(err)
		}
		isRecentFailure := func(s *diagnosis.AnalyzedSymptom) bool {
			return (s.Severity == diagnosis.Note || s.IsLatent) && s.Prevents(Reboot.Name) && slices.Contains(s.BlockedNodes, target)
		}
		if slices.ContainsFunc(a.diagnosis.Symptoms(), isRecentFailure) {
			t.Skip("drills and rolls make nodes fail shortly after each other")
		}
		guardErr := a.Guard(DrillTarget{VIP: snap.TestVIP, Target: target})
		if guardErr == nil {
			drills++
		}
		if guardErr == nil && permission.Answer != Yes {
			t.Fatalf("a drill on %s is allowed, but can-i returns %s: %s", target, permission.Answer, permission.Reason)
		}
	})
	if drills == 0 {
		t.Error("no generated cluster allowed a drill; want at least one")
	}
}

// The doctor, etcd and can-i commands must name the same nodes as unsafe to reboot.
func TestCommandsAgreeOnSafeReboots(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := snap.Healthy(rapid.IntRange(3, 5).Draw(t, "nodes"))
		for range rapid.IntRange(0, 3).Draw(t, "faults") {
			fault := rapid.SampledFrom(sortedFaults()).Draw(t, "fault")
			snap.Faults[fault](rapid.IntRange(1, len(s.Nodes)).Draw(t, "node"))(s)
		}
		a := Assess(s)
		e := a.Etcd()
		for _, name := range slices.Concat(e.Indispensable, e.Doubtful) {
			permission, _ := a.CanI(Reboot, name)
			loss, _ := a.Without(name)
			if permission.Answer == Yes || loss.Quorum == Pass {
				t.Fatalf("etcd needs %v, and may need %v; for %s, can-i returns %s: %s, and etcd --without returns %s",
					e.Indispensable, e.Doubtful, name, permission.Answer, permission.Reason, loss.Quorum)
			}
		}
		anyMayFail := strings.Contains(fmt.Sprint(a.Summary(a.Run(All()))), "any one node can fail")
		list, _ := a.InOrder(Reboot)
		for _, p := range list {
			if anyMayFail && p.Answer != Yes {
				t.Fatalf("the summary reports that any one node can fail, but for %s can-i returns %s: %s", p.Node, p.Answer, p.Reason)
			}
		}
	})
}

func sortedFaults() []string {
	var names []string
	for name := range snap.Faults {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
