package roll

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// badSysctls replaces the controller failures of a node. Talos retries the controller at every full minute of the test.
func badSysctls(names ...string) func(int) snap.Change {
	message := fmt.Sprintf("%d errors occurred:\n", len(names))
	for _, name := range names {
		message += "\t* open /proc/sys/" + name + ": no such file or directory\n"
	}
	return func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			last := snap.TestTime.Add(time.Since(snap.TestTime).Truncate(time.Minute))
			n.FailingControllers.Value = []cluster.ControllerFailure{{
				Controller: "runtime.KernelParamSpecController", Error: message, Count: 9, First: last.Add(-time.Hour), Last: last,
			}}
		})
	}
}

func TestKnownProblemExcusesOnlyItself(t *testing.T) {
	stale := from(0, snap.ForEachNode(badSysctls("eth0/a", "eth0/b")))
	runCases(t, map[string]rollCase{
		"another controller": {
			setUp: stale, command: patch, effect: causes(rejectedSetting),
			want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "maxPod",
		},
		"another sysctl, which shows only at the next retry": {
			setUp: stale, command: patch,
			effect: func(c *simulation, i int) error {
				c.during(time.Until(snap.TestTime.Add(time.Minute)), forever, badSysctls("eth0/a", "eth0/b", "eth1/a")(i))
				return nil
			},
			want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "KernelParamSpecController",
		},
		"one of two sysctls is corrected": {
			setUp: stale, command: patch, effect: causes(badSysctls("eth0/b")),
			want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "Still not resolved",
		},
		"the order changes after a boot": {
			setUp: stale, command: reboot, effect: rebootsInto(badSysctls("eth0/b", "eth0/a")),
			want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "Still not resolved",
		},
		"another etcd flag than the accepted one": {
			setUp: from(0, snap.ForEachNode(misspelledEtcdFlag)), command: patch, accept: []string{checks.BlockerReturn},
			effect: causes(func(i int) snap.Change { return snap.SetEtcdArgument(i, "hartbeat-interval") }),
			want:   chaos.ResultStopped, wantActed: "cp-2", wantErr: "hartbeat",
		},
	})
}

func TestContinuedRollRemembersItsKnownProblems(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	for name, tt := range map[string]struct {
		stored checks.Scope
		want   chaos.Result
	}{
		"not corrected":                          {want: chaos.ResultStopped},
		"corrected, saved by an earlier release": {stored: checks.Scope{{ID: "controllers-run", Node: "cp-2", Certain: true}}, want: chaos.ResultPass},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.during(0, forever, snap.ForEachNode(badSysctls("a")))
			c.command = causes(badSysctls("a", "b"))
			if result, err := c.run(t.Context(), c.newRoll(patch)); result != chaos.ResultStopped {
				t.Fatalf("the first run ended with %s, %v", result, err)
			}
			r := c.continuedRoll(t)
			if tt.stored != nil {
				r.Attempt().Problems, c.command = tt.stored, causes(badSysctls("a"))
			}
			result, err := c.run(t.Context(), r)
			if result != tt.want || slices.Contains(c.acted, "cp-3") != (tt.want == chaos.ResultPass) {
				t.Errorf("result = %s, %v, acted on %s; want %s", result, err, strings.Join(c.acted, " "), tt.want)
			}
		})
	}
}
