package rules_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestCauseIsNamed covers faults that are easily mistaken for their consequences, or for a fault of another machine. The
// doctor's output is in testdata/doctor-causes.txt.
func TestCauseIsNamed(t *testing.T) {
	slowSyncs := func(i int) snap.Change {
		return snap.AddLogGroups(i, "etcd", snap.NewLogGroup(cluster.LogWarning, "slow fdatasync took=9s", 30, time.Minute))
	}
	schedulerExitsAfter := func(ran time.Duration) snap.Change {
		ended := cluster.APIServerPod{Phase: "Running", Restarts: 4}
		ended.Ended.Reason, ended.Ended.ExitCode, ended.Ended.At = "Error", 1, snap.TestTime.Add(-time.Minute)
		ended.Ended.StartedAt = ended.Ended.At.Add(-ran)
		return snap.EditNode(3, func(n *cluster.Node) {
			n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-scheduler", Status: ended}})
			n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"staticPods: kube-system/kube-scheduler-cp-3 not ready"}})
		})
	}
	otherSubnet := snap.EditNode(3, func(n *cluster.Node) { n.NodeIPSubnets = cluster.Got([]string{"10.50.0.0/24"}) })
	expectProblems(t, "doctor-causes.txt", []doctorCase{
		{name: "the kubelet's subnet matches no address", snapshot: snap.Healthy(3, otherSubnet), problems: "warn kubelet-runs [cp-3]"},
		{
			name: "the kubelet's subnet matches no address, after a reboot",
			snapshot: snap.Healthy(3, otherSubnet, editKubelet(3, func(s *cluster.Service) { s.ID = "cri" }),
				snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}})),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name: "Talos has not created the kubelet service",
			snapshot: snap.Healthy(3, editKubelet(3, func(s *cluster.Service) { s.ID = "cri" }),
				snap.SetNodeResponse(3, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}),
				snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}})),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name:     "all kubelets exit with one error, and only one is between two starts",
			snapshot: snapshot(t, "../causes/kubelet-1.34-exits-on-all-nodes"),
			problems: "fail kubelet-runs [cp-1 cp-2 cp-3]; note time-server-answers [cp-1 cp-2 cp-3]; note vip-used [cp-1 cp-2 cp-3]",
		},
		{
			name:     "a worker has the machine configuration of a control plane node",
			snapshot: snapshot(t, "../causes/kubelet-1.34-wrong-file-on-worker"),
			problems: "fail nodes-answer [w-1]; warn controllers-run [w-1]; note time-server-answers [cp-1 cp-2 w-1]",
		},
		{
			name:     "a controller stopped failing while the nodes started on a busy host",
			snapshot: snapshot(t, "../causes/kubelet-1.34-starting-on-a-busy-host"),
			problems: "warn nodes-answer [cp-1 cp-2 cp-3]; warn nodes-ready [cp-1 cp-2 cp-3]; note controllers-run [cp-1]; " +
				"note time-server-answers [cp-2]; note vip-used [cp-1 cp-2 cp-3]",
		},
		{
			name:     "a kube-apiserver hangs while the nodes are slow",
			snapshot: snapshot(t, "../causes/talos-main-apiserver-hangs-on-a-busy-host"),
			problems: "fail apiserver-ready [cp-3]; warn nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name:     "the last node was wiped for a restore",
			snapshot: snapshot(t, "../causes/kubelet-1.34-wiped-for-a-restore"),
			problems: "fail nodes-answer [10.5.0.2 10.5.0.3]; fail etcd-bootstrapped [cp-3]; note time-server-answers [cp-3]; note vip-used [cp-3]",
		},
		{
			name:     "a backup stalls the disk of the only node",
			snapshot: snapshot(t, "../causes/backup-stalls-the-only-etcd"),
			problems: "fail etcd-voters-healthy [cp-1]; note etcd-quorum []; note vip-release [cp-1]",
		},
		{
			name:     "a scheduler loses its lease while its own disk is slow",
			snapshot: snap.Healthy(3, slowSyncs(3), schedulerExitsAfter(time.Minute)),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			name:     "a scheduler cannot start, and a disk is slow",
			snapshot: snap.Healthy(3, slowSyncs(3), schedulerExitsAfter(time.Second)),
			problems: "fail nodes-ready [cp-3]; warn etcd-voters-healthy [cp-3]",
		},
		{
			name: "a scheduler and its node are not ready",
			snapshot: snap.Healthy(3, snap.SetStage(3, cluster.Stage{
				Stage: "running", Unmet: []string{"staticPods: kube-system/kube-scheduler-cp-3 not ready", "nodeReady: node is not ready"},
			}), snap.EditNode(3, func(n *cluster.Node) { n.KubernetesReady = cluster.Got(false) })),
			problems: "fail nodes-ready [cp-3]",
		},
		{
			name: "a running service is unhealthy, so the boot is incomplete",
			snapshot: snap.Healthy(3, snap.SetStage(3, cluster.Stage{Stage: "booting"}), snap.EditNode(3, func(n *cluster.Node) {
				n.Services.Value = append(n.Services.Value, cluster.Service{ID: "trustd", State: "Running", HealthKnown: true})
			})),
			problems: "fail nodes-ready [cp-3]",
		},
		{
			name:     "the first member advertises its VPN address",
			snapshot: snapshot(t, "../causes/first-member-advertises-its-vpn-address"),
			problems: "fail etcd-peer-addresses [cp-1]; note vip-release [cp-1 cp-2]",
		},
		{
			name: "the same, between two starts of the joining member",
			snapshot: edited(snapshot(t, "../causes/first-member-advertises-its-vpn-address"), snap.EtcdStopped(2),
				snap.EditNode(2, func(n *cluster.Node) { n.Peers.Value = nil })),
			problems: "fail etcd-peer-addresses [cp-1]; note vip-release [cp-1 cp-2]",
		},
		{
			name:     "two of three machines were recreated",
			snapshot: snapshot(t, "../causes/two-of-three-machines-recreated"),
			problems: "fail etcd-quorum [cp-2 cp-3]; note vip-release [cp-1 cp-2 cp-3]",
		},
		{
			name:     "two members have a wrong peer address",
			snapshot: snapshot(t, "peer-url-matches-no-node"),
			problems: "fail etcd-peer-addresses [cp-2 cp-3]",
		},
		{
			name:     "a fourth node left etcd and was deleted",
			snapshot: snap.Healthy(4, snap.NonMember(4, "Finished"), snap.PoweredOff(4)),
			problems: "warn nodes-answer [cp-4]",
		},
		{
			name:     "a third node left etcd and is off",
			snapshot: snap.Healthy(3, snap.NonMember(3, "Finished"), snap.PoweredOff(3)),
			problems: "fail nodes-answer [cp-3]",
		},
		{
			name:     "a fourth node left etcd and still runs",
			snapshot: snapshot(t, "replaced-node-left-etcd"),
			problems: "fail etcd-members-agree [cp-1]; note nodes-ready [cp-1]",
		},
		{
			name:     "the owner's switch port lacks the VLAN of the VIP",
			snapshot: snapshot(t, "../causes/vlan-missing-on-one-host"),
			problems: "fail vip-answers [cp-1]",
		},
		{
			name:     "a leaderless node is cut off from both peers",
			snapshot: snapshot(t, "../causes/one-node-cut-off-from-both-peers"),
			problems: "fail etcd-peers-connected [cp-1 cp-2 cp-3]",
		},
		{
			name:     "the last node is cut off from both peers",
			snapshot: snap.Healthy(3, snap.Partitioned(1, 3), snap.Partitioned(2, 3), snap.Leaderless(3)),
			problems: "fail etcd-peers-connected [cp-3 cp-1 cp-2]",
		},
		{
			name:     "two nodes are lost on a release that kills kube-apiservers",
			snapshot: snapshot(t, "../causes/two-lost-on-an-old-release"),
			problems: "fail nodes-answer [cp-2 cp-3]; note vip-release [cp-1]",
		},
		{
			name:     "the nodes are only reachable through a tunnel",
			snapshot: snapshot(t, "../causes/through-a-tunnel"),
			problems: "note nodes-answer [cp-1 cp-2 cp-3]",
		},
		{
			name: "the only endpoint is the VIP of a cluster without etcd",
			snapshot: &cluster.Snapshot{
				TakenAt:   snap.TestTime,
				Endpoints: []cluster.Endpoint{{Name: snap.TestVIP.String(), Addresses: []netip.Addr{snap.TestVIP}}},
				Nodes:     []cluster.Node{{Name: snap.TestVIP.String(), Addr: snap.TestVIP, Reachable: snap.Missing[bool](cluster.NoConnection)}},
			},
			problems: "fail nodes-answer [192.0.2.50]",
		},
		{
			name: "the endpoints are both VIPs of a cluster without etcd",
			snapshot: &cluster.Snapshot{
				TakenAt: snap.TestTime,
				Nodes: []cluster.Node{
					{Name: "192.0.2.50", Addr: snap.TestVIP, Reachable: snap.Missing[bool](cluster.NoConnection)},
					{Name: "2001:db8::50", Addr: netip.MustParseAddr("2001:db8::50"), Reachable: snap.Missing[bool](cluster.NoConnection)},
				},
			},
			problems: "fail nodes-answer [192.0.2.50 2001:db8::50]",
		},
		{
			name:     "a firewall drops the first TLS message",
			snapshot: snapshot(t, "../causes/firewall-drops-the-tls-hello"),
			problems: "fail nodes-answer [10.5.0.2 10.5.0.3 10.5.0.4]",
		},
		{
			name: "one endpoint has the port of the kube-apiserver",
			snapshot: snap.Healthy(3, snap.QueriedThroughFirstNode(2),
				snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "192.0.2.2:6443", Addresses: []netip.Addr{snap.NodeAddr(2)}})),
			problems: "warn endpoint-not-vip []; note nodes-answer [cp-2]",
		},
		{
			name: "etcd was killed, and Talos appends its last log line",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EditNode(3, func(n *cluster.Node) {
				n.Services.Value[0].Why = `Error running Containerd(etcd), going to restart forever: task "etcd" failed: ` +
					`exit code 137 (last log "prober detected unhealthy status: dial tcp 192.0.2.1:2380: i/o timeout")`
			})),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			name:     "the VIP moved eight times for a Kubernetes upgrade",
			snapshot: snapshot(t, "../causes/kubelet-1.34-after-upgrade-k8s"),
			problems: "note time-server-answers [cp-1 cp-2 cp-3]; note vip-used [cp-1 cp-2 cp-3]",
		},
		{
			name:     "the agents moved the VIP away from one node three times",
			snapshot: snapshot(t, "../causes/agents-used-their-moves"),
			problems: "warn vip-one-owner [cp-3]; warn vip-agents [cp-1]",
		},
	})
}

// editKubelet changes the kubelet service of node i.
func editKubelet(i int, change func(*cluster.Service)) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		change(&n.Services.Value[slices.IndexFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == "kubelet" })])
	})
}

func edited(s *cluster.Snapshot, changes ...snap.Change) *cluster.Snapshot {
	for _, change := range changes {
		change(s)
	}
	return s
}

// Without access to any node, vipctl cannot list the nodes that may own the VIP.
func TestRejectedTalosconfigIsNoVIPConflict(t *testing.T) {
	if findings := checks.Assess(snapshot(t, "../causes/talosconfig-of-another-cluster")).VIPs[0].Findings; len(findings) > 0 {
		t.Errorf("findings are %+v; want none", findings)
	}
}
