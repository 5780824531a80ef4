package safety

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// podChanged gives node i a ready pod whose manifest changed, and whose container started, at the given times before the snapshot.
func podChanged(i int, name string, changed, started time.Duration) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		status := cluster.APIServerPod{Phase: "Running", Ready: true, StartedAt: snap.TestTime.Add(-started)}
		n.StaticPods = cluster.Got(append(n.StaticPods.Value, cluster.StaticPod{Name: name, ChangedAt: snap.TestTime.Add(-changed), Status: status}))
	})
}

func serverChanged(i int, ago time.Duration) snap.Change {
	return podChanged(i, "kube-apiserver", ago, 24*time.Hour)
}

func etcdChanged(i int, release string, ago time.Duration) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		n.Version.Value.Tag, n.EtcdConfig.Value.ChangedAt = release, snap.TestTime.Add(-ago)
		n.Services.Value[0].Since = snap.TestTime.Add(-time.Hour)
	})
}

func kubeletStarting(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		for j := range n.Services.Value {
			if service := &n.Services.Value[j]; service.ID == "kubelet" {
				service.Healthy, service.Since = false, snap.TestTime.Add(-time.Second)
			}
		}
	})
}

func kubeletCrashed(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		exitedAt := snap.TestTime.Add(-time.Second)
		for j, service := range n.Services.Value {
			if service.ID == "kubelet" {
				n.Services.Value[j] = cluster.Service{ID: "kubelet", State: cluster.ServiceWaiting, Since: exitedAt, EndedAt: cluster.TimesOf(exitedAt)}
			}
		}
	})
}

// expectRestartBlockers is expectBlockers for BlockerRestart alone.
func expectRestartBlockers(t *testing.T, name string, p *Policy, r Request, want string) {
	t.Helper()
	var blockers []Blocker
	for _, b := range p.Blockers(r) {
		if b.ID == BlockerRestart {
			blockers = append(blockers, b)
		}
	}
	expectBlockers(t, name, blockers, want)
}

func TestEveryProcedureRequiresSettledNodes(t *testing.T) {
	const blocked = "restart(cp-3)"
	replaced := podChanged(3, "kube-apiserver", time.Minute, 30*time.Second)
	statusLags := snap.EditNode(3, func(n *cluster.Node) { n.StaticPods.Value[0].Status.Ready = false })
	schedulerCrashes := snap.EditNode(3, func(n *cluster.Node) {
		ended := cluster.ContainerEnd{ExitCode: 1, StartedAt: snap.TestTime.Add(-time.Second)}
		n.StaticPods.Value = append(n.StaticPods.Value, cluster.StaticPod{Name: "kube-scheduler", Status: cluster.APIServerPod{Restarts: 5, Ended: ended}})
	})
	for name, tt := range map[string]policyCase{
		"old pod still serves":            {policyOf(3, serverChanged(3, time.Second)), blocked},
		"old pod has stopped":             {policyOf(3, serverChanged(3, 20*time.Second), serverStopped(3)), blocked},
		"new pod is not ready":            {policyOf(3, replaced, serverUnready(3)), blocked},
		"new pod serves":                  {policyOf(3, replaced), ""},
		"new pod serves, status lags":     {policyOf(3, replaced, statusLags), ""},
		"change never took effect":        {policyOf(3, serverChanged(3, 3*time.Minute)), ""},
		"clock was set back":              {policyOf(3, serverChanged(3, -time.Hour)), ""},
		"target's own change":             {policyOf(3, serverChanged(1, time.Second)), ""},
		"scheduler changed":               {policyOf(3, podChanged(3, "kube-scheduler", time.Second, time.Hour)), ""},
		"scheduler crashes, too":          {policyOf(3, serverChanged(3, time.Second), schedulerCrashes), blocked},
		"target's server is broken":       {policyOf(3, serverChanged(3, time.Second), serverStopped(1)), ""},
		"target's server is restarting":   {policyOf(3, serverChanged(3, time.Second), serverChanged(1, time.Second), serverStopped(1)), blocked},
		"etcd changed on Talos 1.15":      {policyOf(3, etcdChanged(3, "v1.15.0", time.Second)), blocked},
		"etcd change needed no restart":   {policyOf(3, etcdChanged(3, "v1.15.0", 30*time.Second)), ""},
		"etcd change waits for next boot": {policyOf(3, etcdChanged(3, "v1.14.1", time.Second)), ""},
		"successor's kubelet is starting": {policyOf(3, kubeletStarting(3)), blocked},
		"successor's kubelet has crashed": {policyOf(3, kubeletCrashed(3)), ""},
		"all other kubelets have crashed": {policyOf(3, kubeletCrashed(2), kubeletCrashed(3)), "restart(cp-2) restart(cp-3)"},
	} {
		for _, r := range []Request{
			{Action: Reboot, Procedure: Manual},
			{Action: Reboot, Procedure: Drill},
			{Action: Upgrade, Procedure: Roll},
			{Action: Reconfigure, Procedure: Roll},
		} {
			r.Node, r.VIPs = "cp-1", firstVIP
			expectRestartBlockers(t, name, tt.policy, r, tt.want)
		}
	}
	expectRestartBlockers(t, "kubelet, and no VIP moves", policyOf(3, kubeletStarting(3)), Request{Action: Reboot, Node: "cp-2"}, "")
	expectRestartBlockers(t, "target is down", policyOf(3, snap.PoweredOff(2), serverChanged(3, time.Second)), Request{Action: Reboot, Node: "cp-2"}, "")
}

func TestWarningsAboutRestartsThatDoNotBlock(t *testing.T) {
	hidden := snap.EditNode(3, func(n *cluster.Node) { n.StaticPods = snap.Missing[[]cluster.StaticPod](cluster.Unauthorized) })
	for want, change := range map[string]snap.Change{
		"the kube-apiserver on cp-3 has not restarted":            serverChanged(3, 3*time.Minute),
		"could not check that no kube-apiserver is about to rest": hidden,
	} {
		if got := policyOf(3, change).WhySafe(Reboot, "cp-1"); !strings.Contains(got, want) {
			t.Errorf("WhySafe = %q; want %q", got, want)
		}
	}
}
