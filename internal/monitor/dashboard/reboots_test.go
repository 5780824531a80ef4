package dashboard

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRebootStages(t *testing.T) {
	type poll struct {
		after   time.Duration
		changes []snap.Change
		want    string
	}
	rebooting, off := snap.SetStage(2, cluster.Stage{Stage: "rebooting"}), snap.PoweredOff(2)
	unready := snap.SetNodeResponse(2, snap.APIServerResponse(2, 500))
	booted := snap.EditNode(2, func(n *cluster.Node) { n.BootTime = cluster.Got(snap.TestTime.Add(time.Minute)) })
	for _, tt := range []struct {
		name  string
		polls []poll
	}{
		{
			name: "a reboot with talosctl, and a later crash",
			polls: []poll{
				{changes: []snap.Change{rebooting}, want: "cp-2 is shutting down"},
				{after: 30 * time.Second, changes: []snap.Change{off}, want: "cp-2 is rebooting"},
				{after: 70 * time.Second, changes: []snap.Change{booted, snap.EtcdStopped(2)}, want: "etcd is starting on cp-2"},
				{after: 80 * time.Second, changes: []snap.Change{booted, unready}, want: "kube-apiserver is starting on cp-2"},
				{after: 2 * time.Minute, changes: []snap.Change{booted}},
				{after: 3 * time.Minute, changes: []snap.Change{off}},
			},
		},
		{
			name:  "the reboot takes too long",
			polls: []poll{{changes: []snap.Change{rebooting}, want: "cp-2 is shutting down"}, {after: 6 * time.Minute, changes: []snap.Change{off}}},
		},
		{
			name:  "another node fails during the reboot",
			polls: []poll{{changes: []snap.Change{rebooting}, want: "cp-2 is shutting down"}, {changes: []snap.Change{off, snap.PoweredOff(3)}}},
		},
		{
			name:  "another etcd member stops during the reboot",
			polls: []poll{{changes: []snap.Change{rebooting}, want: "cp-2 is shutting down"}, {changes: []snap.Change{off, snap.EtcdStopped(3)}}},
		},
		{name: "a crash", polls: []poll{{changes: []snap.Change{off}}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := newTestModel(80, 24, nil)
			for _, p := range tt.polls {
				s := snap.Healthy(3, p.changes...)
				s.TakenAt = snap.TestTime.Add(p.after)
				if got := m.rebootStage(watch.State{Assessment: checks.Assess(s)}); got != p.want {
					t.Errorf("stage after %s = %q; want %q", p.after, got, p.want)
				}
			}
		})
	}
}

func TestRunningDrill(t *testing.T) {
	for name, changes := range map[string][]snap.Change{"waiting for the power cut": nil, "the node is off": {snap.PoweredOff(2)}} {
		a := checks.Assess(snap.Healthy(3, changes...))
		mayReboot, _ := a.InOrder(checks.Reboot)
		s := watch.State{Assessment: a, MayReboot: mayReboot, Problems: a.Problems(a.Run(checks.All()))}
		m := newTestModel(80, 40, []watch.State{s})
		m.IsLocked = func(*cluster.Snapshot) bool { return true }
		screen := m.render(snap.TestTime)
		for _, wrong := range []string{" yes", "Planned reboot", "Fix"} {
			if strings.Contains(screen, wrong) || !strings.Contains(screen, drillRunning) {
				t.Errorf("%s: want a running drill, and no %q:\n%s", name, wrong, screen)
			}
		}
	}
}
