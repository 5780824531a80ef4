package roll

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdRequestsTimeOut makes the Talos API requests that reach etcd time out on node i.
func etcdRequestsTimeOut(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		if n.Reachable.Known() {
			n.Etcd, n.EtcdLater = snap.Missing[cluster.EtcdStatus](cluster.Silent), snap.Missing[cluster.EtcdStatus](cluster.Silent)
			n.Members = snap.Missing[[]cluster.Member](cluster.Silent)
		}
	})
}

// requestsTimeOut is what a roll has observed on Talos's own code at a load average of 60.
func requestsTimeOut(i int) snap.Change {
	return together(etcdRequestsTimeOut(i), snap.EditNode(i, func(n *cluster.Node) {
		if n.Reachable.Known() {
			n.Peers, n.Agent = snap.Missing[[]cluster.Connection](cluster.Silent), snap.Missing[bool](cluster.Silent)
		}
	}))
}

func talosAPITimesOut(i int) snap.Change { return snap.Down(i, cluster.Silent) }

var timeoutPatterns = map[string]snap.Change{
	"every node":            snap.ForEachNode(requestsTimeOut),
	"another node":          requestsTimeOut(3),
	"only etcd":             etcdRequestsTimeOut(3),
	"all requests to cp-3":  together(requestsTimeOut(1), requestsTimeOut(2), talosAPITimesOut(3)),
	"cp-3 hangs, cp-1 slow": together(requestsTimeOut(1), talosAPIHangs(3)),
}

// timeoutStarts has a time in each step of a roll whose command takes 10s.
var timeoutStarts = map[string]time.Duration{"plan": 0, "check": pollInterval / 2, "command": 3 * time.Second, "verification": 13 * time.Second}

// expectNoAccusation checks that the roll has not reported a failure of any node.
func (c *simulation) expectNoAccusation(t *testing.T) {
	t.Helper()
	output := strings.Join(append(c.progress, c.caveats...), "\n")
	for _, accusation := range []string{"has failed", "is starting", "went down", "lost quorum"} {
		if strings.Contains(output, accusation) {
			t.Errorf("the roll reported %q:\n%s", accusation, output)
		}
	}
}

func TestTimeoutsHideNoFailure(t *testing.T) {
	unhealthyEtcd := snap.EditNode(3, func(n *cluster.Node) { n.Services.Value[0].Healthy = false })
	for name, failure := range map[string]snap.Change{
		"power loss":                     together(snap.PoweredOff(3), timeoutPatterns["every node"]),
		"stopped etcd":                   together(timeoutPatterns["every node"], snap.EtcdStopped(3)),
		"stopped kube-apiserver":         together(timeoutPatterns["every node"], portClosed(3)),
		"hung node among prompt ones":    talosAPITimesOut(3),
		"etcd that Talos also sees hang": together(etcdRequestsTimeOut(3), unhealthyEtcd),
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.during(3*time.Second, time.Minute, failure)
			c.commandTime, c.command = 10*time.Second, rebootsInto(noChange)
			result, err := c.run(t.Context(), c.newRoll(reboot))
			if result != chaos.ResultStopped || len(c.acted) > 0 || !strings.Contains(fmt.Sprint(err), "cp-3") || strings.Contains(fmt.Sprint(err), "cp-2") {
				t.Errorf("result = %s, %v after %q; want a stop because of cp-3", result, err, c.acted)
			}
		})
	}
}

func TestTimeoutsUndoNoHandover(t *testing.T) {
	simulate(t, "the owner is unknown", func(t *testing.T, c *simulation) {
		e := &election{}
		r := e.newRestartingRoll(c)
		c.during(0, forever, func(s *cluster.Snapshot) {
			if e.moves > 0 && time.Since(e.firstMove) < time.Minute {
				timeoutPatterns["every node"](s)
				s.Nodes[1].Addresses = snap.Missing[[]cluster.Address](cluster.Silent)
			}
		})
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass || e.moves != 1 {
			t.Errorf("result = %s, %v after %d moves; want a pass after one move", result, err, e.moves)
		}
	})
}

// talosAPIHangs leaves the etcd member and the kube-apiserver of node i running.
func talosAPIHangs(i int) snap.Change {
	return func(s *cluster.Snapshot) {
		response := s.Nodes[i-1].APIServer
		talosAPITimesOut(i)(s)
		s.Nodes[i-1].APIServer = response
	}
}

func TestTimeoutsOfOneNodeAreEvidence(t *testing.T) {
	servicesTimeOut := snap.EditNode(3, func(n *cluster.Node) { n.Services = snap.Missing[[]cluster.Service](cluster.Silent) })
	othersAreSlowAtTimes := func(s *cluster.Snapshot) {
		if s.TakenAt.Second() >= 50 {
			timeoutPatterns["every node"](s)
		}
	}
	for name, timeouts := range map[string]snap.Change{
		"all requests":          talosAPIHangs(3),
		"several requests":      requestsTimeOut(3),
		"etcd requests":         etcdRequestsTimeOut(3),
		"services and etcd":     together(servicesTimeOut, etcdRequestsTimeOut(3)),
		"others slow sometimes": together(requestsTimeOut(3), othersAreSlowAtTimes),
	} {
		for when, start := range timeoutStarts {
			simulate(t, name+" during the "+when, func(t *testing.T, c *simulation) {
				c.during(start, forever, timeouts)
				c.commandTime, c.command = 10*time.Second, func(*simulation, int) error { return nil }
				r := c.newRoll(patch)
				r.All = false
				r.SetLeft("cp-2")
				result, err := c.run(t.Context(), r)
				message := fmt.Sprint(err)
				if result == chaos.ResultPass || !strings.Contains(message, "cp-3") || strings.Contains(message, "could not observe") {
					t.Errorf("result = %s, %v; want a stop because of cp-3", result, err)
				}
				if elapsed := time.Since(snap.TestTime); elapsed > start+chaos.RebootLimit+stablePeriod {
					t.Errorf("the roll took %s", elapsed)
				}
				if start < c.commandTime && len(c.acted) > 0 {
					t.Errorf("the command ran for %q", c.acted)
				}
			})
		}
	}
}

func TestHungTalosAPI(t *testing.T) {
	simulate(t, "refuses the plan at once", func(t *testing.T, c *simulation) {
		c.queryTimeout = 5 * time.Second
		c.during(0, forever, talosAPIHangs(3))
		if _, _, err := c.newRoll(reboot).Plan(t.Context()); err == nil || time.Since(snap.TestTime) > statusDelay {
			t.Errorf("error = %v after %s; want a prompt refusal", err, time.Since(snap.TestTime))
		}
	})
	simulate(t, "is tolerated for one query", func(t *testing.T, c *simulation) {
		c.queryTimeout = 5 * time.Second
		c.during(3*time.Second, 8*time.Second, talosAPIHangs(3))
		c.commandTime, c.command = 10*time.Second, rebootsInto(noChange)
		if result, err := c.run(t.Context(), c.newRoll(reboot)); result != chaos.ResultPass {
			t.Errorf("result = %s, %v; want a pass", result, err)
		}
	})
	simulate(t, "does not stop the node", func(t *testing.T, c *simulation) {
		if s := c.stateWith(talosAPIHangs(3)); s.isStopped(s.Snapshot.Node("cp-3")) {
			t.Error("cp-3 counts as stopped, although its kube-apiserver responds")
		}
	})
}

func TestSlowTargetKeepsItsCommand(t *testing.T) {
	simulate(t, "a long installation", func(t *testing.T, c *simulation) {
		c.during(3*time.Second, 4*time.Minute, requestsTimeOut(2))
		c.commandTime, c.command = 4*time.Minute, rebootsInto(noChange)
		r := c.newRoll(reboot)
		r.All = false
		r.SetLeft("cp-2")
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
			t.Errorf("result = %s, %v; want a pass", result, err)
		}
	})
}
