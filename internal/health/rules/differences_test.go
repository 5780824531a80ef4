package rules_test

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestFailingNodesAreComparedWithWorkingNodes(t *testing.T) {
	runsPod := func(i int, name, version string, changed time.Duration) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: name, Version: version, ChangedAt: snap.TestTime.Add(-changed)}})
		})
	}
	runsServer := func(i int, version string) snap.Change { return runsPod(i, "kube-apiserver", version, time.Hour) }
	runsScheduler := func(i int, version string) snap.Change { return runsPod(i, "kube-scheduler", version, time.Hour) }
	isReconfigured := func(i int, ago time.Duration) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Services.Value = append(n.Services.Value, cluster.Service{ID: "trustd", State: cluster.ServiceRunning, Since: snap.TestTime.Add(-time.Hour)})
			n.ConfigChangedAt = cluster.Got(snap.TestTime.Add(-ago))
		})
	}
	hasOldControllerManager := snap.EditNode(1, func(n *cluster.Node) {
		n.StaticPods.Value = append(n.StaticPods.Value, cluster.StaticPod{Name: "kube-controller-manager", Version: "v1.33.1"})
	})
	serverFails := snap.SetNodeResponse(3, snap.APIServerResponse(3, 500))
	schedulerFails := snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"staticPods: kube-system/kube-scheduler-cp-3 not ready"}})
	const current, next, noDifference = "v1.33.1", "v1.34.2", "Only the nodes|upgrade-k8s|rollback|revert that change"
	for _, tt := range []struct {
		name         string
		snapshot     *cluster.Snapshot
		want, reject string
	}{
		{
			name:     "two kube-apiservers are upgraded, and one has the VIP",
			snapshot: snapshot(t, "../causes/kubernetes-upgrade-breaks-two-nodes"),
			want:     `kube-apiserver v1.34.13.*Stop.*upgrade-k8s.*back to v1.33.1.*10.5.0.4 service kubelet restart.*If cp-1 acquires the VIP`,
			reject:   "read its log",
		},
		{
			name:     "a scheduler is upgraded",
			snapshot: snap.Healthy(3, runsScheduler(1, current), runsScheduler(2, current), runsScheduler(3, next), schedulerFails),
			want:     `kube-scheduler v1.34.2.*cluster.scheduler.*back to v1.33.1`,
			reject:   "rollback",
		},
		{
			name:     "the working node has an unrelated fault",
			snapshot: edited(snapshot(t, "../causes/kubernetes-upgrade-breaks-two-nodes"), snap.SetCampaigningLinks(2)),
			want:     "back to v1.33.1",
			reject:   "read its log",
		},
		{
			name:     "the only kube-apiserver is upgraded",
			snapshot: snap.Healthy(1, runsServer(1, next), hasOldControllerManager, snap.SetNodeResponse(1, snap.APIServerResponse(1, 500))),
			want:     "still has v1.33.1.*back to v1.33.1",
			reject:   "Only the nodes",
		},
		{
			name:     "the new version works on another node",
			snapshot: snap.Healthy(3, runsServer(1, current), runsServer(2, next), runsServer(3, next), serverFails),
			want:     "kube-apiserver on cp-3",
			reject:   noDifference,
		},
		{
			name:     "the version of a working node is unknown",
			snapshot: snap.Healthy(3, runsServer(1, current), runsServer(3, next), serverFails),
			want:     "kube-apiserver on cp-3",
			reject:   noDifference,
		},
		{
			name:     "the new version is still starting",
			snapshot: snap.Healthy(3, runsServer(1, current), runsServer(2, current), runsPod(3, "kube-apiserver", next, 30*time.Second), serverFails),
			want:     "Wait up to",
			reject:   noDifference,
		},
		{
			name:     "another fault explains the new version's failure",
			snapshot: snap.Healthy(3, runsServer(1, current), runsServer(2, current), runsServer(3, next), serverFails, snap.EtcdStopped(3)),
			want:     "etcd is not running",
			reject:   noDifference,
		},
		{
			name:     "Talos is upgraded",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change { return runsServer(i, current) }), snap.SetTalosRelease(3, "v1.14.1"), serverFails),
			want:     `Only the nodes with Talos v1.14.1.*only if.*192.0.2.3 rollback`,
			reject:   "upgrade-k8s",
		},
		{
			name: "one node is reconfigured",
			snapshot: snap.Healthy(3, runsServer(3, current), serverFails,
				isReconfigured(1, 2*time.Hour), isReconfigured(2, 2*time.Hour), isReconfigured(3, 10*time.Minute)),
			want:   `configuration changed in the last 10m.*revert that change.*192.0.2.3 edit machineconfig`,
			reject: "rollback",
		},
		{
			name: "a kubelet was stopped on request",
			snapshot: snap.Healthy(3, snap.SetKubeletState(3, cluster.ServiceFinished),
				isReconfigured(1, 2*time.Hour), isReconfigured(2, 2*time.Hour), isReconfigured(3, 10*time.Minute)),
			want:   "service kubelet start",
			reject: noDifference,
		},
		{
			name: "a working node is reconfigured too",
			snapshot: snap.Healthy(3, runsServer(3, current), serverFails,
				isReconfigured(1, 2*time.Hour), isReconfigured(2, 15*time.Minute), isReconfigured(3, 10*time.Minute)),
			want:   "kube-apiserver on cp-3",
			reject: noDifference,
		},
	} {
		expectOutput(t, tt.name, tt.snapshot, tt.want, tt.reject)
	}
}
