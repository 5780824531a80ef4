package rules_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestFailingControllers(t *testing.T) {
	const rejected = `strict decoding error: unknown field "maxPod"`
	failing := func(controller, message string, count int, since time.Duration) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) {
			f := cluster.ControllerFailure{Controller: controller, Error: message, Count: count, First: snap.TestTime.Add(-since), Last: snap.TestTime}
			n.FailingControllers = cluster.Got([]cluster.ControllerFailure{f})
		})
	}
	kubeletSpec := failing("k8s.KubeletSpecController", rejected, 3, 2*time.Second)
	restarted := func(recovered time.Duration) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) { n.FailingControllers.Value[0].RecoveredAt = snap.TestTime.Add(recovered) })
	}
	justBooted := snap.EditNode(1, func(n *cluster.Node) {
		n.Kernel.Value.BootedAt, n.StaticPod.Value.StartedAt = snap.TestTime.Add(-50*time.Second), snap.TestTime.Add(-5*time.Second)
	})
	kubeletStarted := func(offset time.Duration) snap.Change {
		return editKubelet(1, func(s *cluster.Service) { s.Since = snap.TestTime.Add(offset) })
	}
	unreadable := snap.EditNode(1, func(n *cluster.Node) {
		n.FailingControllers = cluster.Fact[[]cluster.ControllerFailure]{Reason: cluster.Silent}
	})
	for _, tt := range []struct {
		name    string
		changes []snap.Change
		want    checks.Status
		answer  string // of can-i reboot cp-1
	}{
		{name: "a rejected kubelet setting", changes: []snap.Change{kubeletSpec}, want: checks.Fail, answer: checks.No},
		{name: "the next attempt is running", changes: []snap.Change{kubeletSpec, restarted(time.Second)}, want: checks.Fail, answer: checks.No},
		{name: "the next attempt has succeeded", changes: []snap.Change{kubeletSpec, restarted(-time.Second)}, want: checks.Pass, answer: checks.Yes},
		{name: "a single failure", changes: []snap.Change{failing("etcd.SpecController", "conflict", 1, 0)}, want: checks.Pass, answer: checks.Yes},
		{name: "a panic", changes: []snap.Change{failing("secrets.RootKubernetesController", "panicked", 30, time.Hour)}, want: checks.Fail, answer: checks.No},
		{
			name:    "a download fails",
			changes: []snap.Change{failing("k8s.ExtraManifestController", "connection refused", 9, time.Minute)},
			want:    checks.Warn, answer: checks.Yes,
		},
		{
			name:    "an invalid inline manifest",
			changes: []snap.Change{failing("k8s.ManifestApplyController", `no matches for kind "Pood"`, 9, time.Minute)},
			want:    checks.Warn, answer: checks.Yes,
		},
		{
			name:    "the Kubernetes API was down",
			changes: []snap.Change{failing("k8s.NodeApplyController", "1 error(s) occurred: timeout", 9, time.Hour)},
			want:    checks.Pass, answer: checks.Yes,
		},
		{
			name:    "the kube-apiserver has just started",
			changes: []snap.Change{justBooted, failing("k8s.KubeletStaticPodController", "Authorization error", 9, 45*time.Second)},
			want:    checks.Pass, answer: checks.Yes,
		},
		{
			name: "upgrade-k8s has replaced the kube-apiserver, which has no status yet",
			changes: []snap.Change{
				snap.EditNode(1, func(n *cluster.Node) { n.StaticPod = snap.Missing[cluster.APIServerPod](cluster.Absent) }),
				failing("k8s.KubeletStaticPodController", "Authorization error", 3, 45*time.Second),
			},
			want: checks.Pass, answer: checks.Yes,
		},
		{
			name:    "a setting has been rejected since the boot, but the node is ready",
			changes: []snap.Change{justBooted, kubeletStarted(-40 * time.Second), failing("k8s.ControlPlaneStaticPodController", rejected, 9, 25*time.Second)},
			want:    checks.Fail, answer: checks.No,
		},
		{
			name:    "a route failed until the network was ready",
			changes: []snap.Change{justBooted, kubeletStarted(0), failing("network.RouteSpecController", "error adding route", 9, 25*time.Second)},
			want:    checks.Pass, answer: checks.Yes,
		},
		{
			name: "only the services could show whether a failure is part of the boot",
			changes: []snap.Change{
				justBooted, failing("k8s.KubeletSpecController", rejected, 9, 25*time.Second),
				snap.EditNode(1, func(n *cluster.Node) { n.Services = snap.Missing[[]cluster.Service](cluster.Silent) }),
			},
			want: checks.Skip, answer: checks.CannotSay,
		},
		{
			name:    "a ring size is rejected",
			changes: []snap.Change{failing("network.EthernetSpecController", "error updating rings: invalid argument", 9, time.Minute)},
			want:    checks.Warn, answer: checks.Yes,
		},
		{
			name:    "the node has booted with an unreachable gateway",
			changes: []snap.Change{justBooted, kubeletStarted(-30 * time.Second), failing("network.RouteSpecController", "no gateway", 9, 45*time.Second)},
			want:    checks.Warn, answer: checks.Yes,
		},
		{
			name: "another error has joined a duplicate route",
			changes: []snap.Change{
				justBooted, kubeletStarted(-30 * time.Second),
				failing("network.RouteSpecController", "2 errors occurred: * file exists * no gateway", 9, 45*time.Second),
			},
			want: checks.Fail, answer: checks.No,
		},
		{name: "the log is unreadable", changes: []snap.Change{unreadable}, want: checks.Skip, answer: checks.CannotSay},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := checks.Assess(snap.Healthy(3, tt.changes...))
			results := a.Run(checks.All())
			i := slices.IndexFunc(results, func(r checks.Result) bool { return r.ID == nodes.ControllersID })
			if results[i].Status != tt.want {
				t.Errorf("result = %+v; want %s", results[i], tt.want)
			}
			if p, _ := a.CanI(checks.Reboot, "cp-1"); p.Answer != tt.answer {
				t.Errorf("can-i reboot cp-1 = %s (%s); want %s", p.Answer, p.Reason, tt.answer)
			}
			if p, _ := a.CanI(checks.Reboot, "cp-2"); p.Answer != checks.Yes && tt.want != checks.Pass {
				t.Errorf("can-i reboot cp-2 = %s (%s); want yes", p.Answer, p.Reason)
			}
		})
	}
}

// A digest omits a long controller field, but the message of a panic names the controller too.
func TestControllerPanicInOlderSnapshot(t *testing.T) {
	const line = `[talos] controller failed: controller "k8s.ControlPlaneBootstrapManifestsController" panicked: could not parse reference:`
	output, _ := doctorOutput(snap.Healthy(3,
		snap.EditNode(1, func(n *cluster.Node) { n.FailingControllers = cluster.Fact[[]cluster.ControllerFailure]{} }),
		snap.AddLogGroups(1, cluster.KernelLog, snap.NewLogGroup(cluster.LogError, line, 100, time.Second)),
	))
	if !strings.Contains(output, nodes.ControllersID) || !strings.Contains(output, "panicked: could not parse reference") {
		t.Errorf("doctor reports %q; want the panic", output)
	}
}
