//go:build linux && slow

package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// agentScenarios lists faults for nodes with agents, each with the allowed numbers of VIP moves. The VIP must
// never move away from an owner that is serving. If the agents cannot announce a VIP, they move it once more
// when its former owner returns.
var agentScenarios = []struct {
	name   string
	inject func(l *e2etest.Lab, owner, leader, bystander string)
	moves  []int
}{
	{"owner partitioned for 5s", func(l *e2etest.Lab, owner, _, _ string) { partitionFor(l, 5*time.Second, owner) }, []int{1, 2}},
	{"owner partitioned for 20s", func(l *e2etest.Lab, owner, _, _ string) { partitionFor(l, 20*time.Second, owner) }, []int{1, 2}},
	{"follower partitioned from owner", func(l *e2etest.Lab, owner, _, bystander string) {
		partitionFor(l, 5*time.Second, bystander, "--from", owner)
	}, []int{0}},
	{"owner kube-apiserver down", func(l *e2etest.Lab, owner, _, _ string) {
		began := truth.Now()
		l.Fault("inject", "apiserver-kill", owner)
		waitForFastFailover(l, began)
		l.Fault("undo", "apiserver-kill", owner)
	}, []int{1}},
	{"owner kube-apiserver hangs", func(l *e2etest.Lab, owner, _, _ string) {
		began := truth.Now()
		l.Fault("inject", "apiserver-hang", owner)
		waitForFastFailover(l, began)
		l.Fault("undo", "apiserver-hang", owner)
	}, []int{1}},
	{"owner etcd hangs", func(l *e2etest.Lab, owner, _, _ string) {
		l.Fault("inject", "slow-disk", owner, "--pause", "25s", "--every", "60s")
		time.Sleep(25 * time.Second)
		l.Fault("undo", "slow-disk", owner)
	}, []int{0}},
	{"two of three nodes lose power", func(l *e2etest.Lab, owner, _, bystander string) { powerCut(l, owner, bystander) }, []int{1}},
	{"all nodes lose power", func(l *e2etest.Lab, _, _, _ string) { powerCut(l, "cp-1", "cp-2", "cp-3") }, []int{1}},
}

func partitionFor(l *e2etest.Lab, duration time.Duration, node string, flags ...string) {
	l.T.Helper()
	l.Fault("inject", append([]string{"partition", node}, flags...)...)
	time.Sleep(duration)
	l.Fault("undo", "partition", node)
}

// powerCut powers the nodes off and on again, and waits until the VIP has an owner.
func powerCut(l *e2etest.Lab, nodes ...string) {
	l.T.Helper()
	began := truth.Now()
	for _, verb := range []string{"inject", "undo"} {
		for _, node := range nodes {
			l.Fault(verb, "power-off", node)
		}
	}
	waitForFastFailover(l, began)
}

func TestAgentsUnderFaults(t *testing.T) {
	t.Parallel()
	for _, lab := range []struct {
		name     string
		flags    []string
		announce bool
	}{
		{"one interface", []string{"--agent"}, false},
		{"one interface, with capabilities", []string{"--agent", "--agent-capabilities", "--talos-timing", "--vip-traffic"}, true},
		{"two interfaces", []string{"--agent", "--network-cards", "2"}, false},
	} {
		t.Run(lab.name, func(t *testing.T) {
			t.Parallel()
			l := e2etest.NewLab(t, lab.flags...)
			for _, tt := range agentScenarios {
				t.Run(tt.name, func(t *testing.T) {
					l := l.ForSubtest(t)
					owner, leader, bystander := l.Roles()
					began := truth.Now()
					tt.inject(l, owner, leader, bystander)
					if lab.announce {
						waitForStableOwner(l, began, tt.moves[0])
					} else {
						waitForStableOwner(l, began, tt.moves...)
					}
				})
			}
		})
	}
}

// TestAgentsAndMonitors runs two monitors with fast failover in addition to the agents.
func TestAgentsAndMonitors(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--agent")
	startFastFailover(lab, t.TempDir())
	startFastFailover(lab, t.TempDir())
	for _, tt := range agentScenarios {
		if tt.name == "owner etcd hangs" { // a monitor moves the VIP, because only a monitor can restart the owner's kubelet
			continue
		}
		t.Run(tt.name, func(t *testing.T) {
			l := lab.ForSubtest(t)
			owner, leader, bystander := l.Roles()
			began := truth.Now()
			tt.inject(l, owner, leader, bystander)
			waitForStableOwner(l, began, tt.moves...)
		})
	}
}

// TestAgentsOfFiveNodes cuts power to a VIP owner and the etcd leader simultaneously. One node may own both
// VIPs.
func TestAgentsOfFiveNodes(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--agent", "--control-planes", "5", "--vip", "10.5.0.50,10.5.0.51")
	dead := map[string]bool{}
	for _, e := range slices.Backward(lab.EventLog()) {
		if e.Kind == truth.LeaderElected {
			dead[e.Node] = true
			break
		}
	}
	st, err := lab.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dead[st.VIPs[0].Holders[0]] = true
	lost := 0
	for _, vip := range st.VIPs {
		if dead[vip.Holders[0]] {
			lost++
		}
	}
	began := truth.Now()
	for node := range dead {
		lab.Fault("inject", "power-off", node)
	}
	if waitForAcquisitions(lab, began, lost); truth.Now()-began > beforeLeaseExpires {
		t.Errorf("%d VIPs were acquired after %v; want well before lease expiry", lost, truth.Now()-began)
	}
	for node := range dead {
		lab.Fault("undo", "power-off", node)
	}
	waitForStableOwner(lab, began, 0, 1)
}
