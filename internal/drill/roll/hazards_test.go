package roll

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestFailedQueryIsNoAllClear runs a command that reboots cp-2 after 10s. The roll queries the cluster once a second.
func TestFailedQueryIsNoAllClear(t *testing.T) {
	const first, second, end = 4500 * time.Millisecond, 5500 * time.Millisecond, 30 * time.Second
	unknownEtcd := snap.EditNode(3, func(n *cluster.Node) {
		n.Etcd, n.Services = snap.Missing[cluster.EtcdStatus](cluster.Failed), snap.Missing[[]cluster.Service](cluster.Failed)
	})
	for name, setUp := range map[string]func(*simulation){
		"the confirming query fails": func(c *simulation) {
			c.during(first, time.Minute, snap.EtcdStopped(3))
			c.offline = [2]time.Duration{second, end}
		},
		"the first query fails": func(c *simulation) {
			c.during(first, time.Minute, snap.EtcdStopped(3))
			c.offline = [2]time.Duration{first, end}
		},
		"the confirming query lacks the facts": func(c *simulation) {
			c.during(first, time.Minute, snap.EtcdStopped(3))
			c.during(second, end, unknownEtcd)
		},
		"split brain": func(c *simulation) { c.during(first, end, snap.AddAddress(3, "192.0.2.50/32", "eth0")) },
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command, c.commandTime = rebootsInto(noChange), 10*time.Second
			setUp(c)
			if result, err := c.run(t.Context(), c.newRoll(reboot)); result == chaos.ResultPass || len(c.acted) > 0 {
				t.Errorf("result = %s, %v, acted on %q; want no reboot", result, err, c.acted)
			}
		})
	}
	unreadableControllers := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.FailingControllers = snap.Missing[[]cluster.ControllerFailure](cluster.Failed)
		})
	}
	runCases(t, map[string]rollCase{
		"the cluster was healthy all along": {
			setUp:   func(c *simulation) { c.commandTime, c.offline = 10*time.Second, [2]time.Duration{first, end} },
			command: reboot, effect: rebootsInto(noChange), want: chaos.ResultPass, wantActed: allNodes,
		},
		"the effect of a patch is unreadable": {
			command: patch, effect: causes(unreadableControllers), want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "cannot read",
		},
	})
}

func TestPauseIsReportedOnlyIfSupported(t *testing.T) {
	for name, isSupported := range map[string]bool{"with job control": true, "without job control": false} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command, c.commandTime = rebootsInto(noChange), 10*time.Second
			c.offline = [2]time.Duration{4500 * time.Millisecond, 7 * time.Second}
			r := c.newRoll(reboot)
			if !isSupported {
				r.Env.SuspendCommand = func(bool) bool { return false }
			}
			if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
				t.Fatalf("result = %s, %v; want a pass", result, err)
			}
			progress := strings.Join(c.progress, "\n")
			if strings.Contains(progress, "Paused the command") != isSupported || strings.Contains(progress, "cannot pause") == isSupported {
				t.Errorf("progress:\n%s\nwant a pause, and no warning that it is impossible: %t", progress, isSupported)
			}
		})
	}
}
