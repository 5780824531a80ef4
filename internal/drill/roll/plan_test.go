package roll

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestPlanDiscountsOnlyBlockersThatARepairMayResolve(t *testing.T) {
	for name, tt := range map[string]struct {
		change snap.Change
		want   string // the ID of a blocker of cp-3, which follows cp-2
	}{
		"no earlier node is broken": {change: snap.EtcdStopped(1), want: checks.BlockerQuorum},
		"blocker has another cause": {change: together(snap.EtcdStopped(2), misspelledEtcdFlag(3)), want: checks.BlockerReturn},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r := c.newRoll("")
			r.SetLeft("cp-2", "cp-3")
			r.latest = c.stateWith(tt.change)
			got := r.expectedBlockers("cp-3", r.brokenNodes())
			if !slices.ContainsFunc(got, func(b checks.Blocker) bool { return b.ID == tt.want }) {
				t.Errorf("blockers = %+v; want %s", got, tt.want)
			}
		})
	}
}

func TestPlanStopsWaitingForARestart(t *testing.T) {
	simulate(t, "node timeout", func(t *testing.T, c *simulation) {
		c.during(0, time.Minute, shuttingDown(3))
		r := c.newRoll("")
		r.NodeTimeout = 3 * time.Second
		if _, _, err := r.Plan(t.Context()); err == nil || len(c.progress) != 1 {
			t.Errorf("error = %v, progress = %q; want a refusal, and one message", err, c.progress)
		}
	})
	simulate(t, "interrupt", func(t *testing.T, c *simulation) {
		c.during(0, time.Minute, shuttingDown(3))
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(pollInterval/2, interrupt)
		if _, _, err := c.newRoll("").Plan(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("error = %v; want an interrupt", err)
		}
	})
}

func TestInterruptedNodeComesFirst(t *testing.T) {
	simulate(t, "before a broken node", func(t *testing.T, c *simulation) {
		r := c.stepAfter(patch, nil, nil).Roll
		r.All = false
		r.SetLeft("cp-3")
		if err := r.orderNodes([]string{"cp-3"}); err != nil || !slices.Equal(r.Left(), []string{"cp-2", "cp-3"}) {
			t.Errorf("order = %q, %v; want cp-2 and cp-3", r.Left(), err)
		}
	})
}

func TestSharedHostnameSelectsTheSameNodeRegardlessOfHealth(t *testing.T) {
	for name, stopped := range map[string]int{"etcd is stopped on cp-2": 2, "etcd is stopped on cp-3": 3} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r := c.stepAfter("", together(snap.SetHostname(2, "cp"), snap.SetHostname(3, "cp"), snap.EtcdStopped(stopped)), nil).Roll
			r.All, r.Records = false, nil
			r.SetLeft("cp")
			if err := r.orderNodes(nil); err != nil || !slices.Equal(r.Left(), []string{"cp-3"}) {
				t.Errorf("order = %q, %v; want cp-3", r.Left(), err)
			}
		})
	}
}

func TestPlanRepairsOnlyNodesThatBlockOthersFirst(t *testing.T) {
	for name, tt := range map[string]struct {
		change snap.Change
		want   string
	}{
		"not ready":                 {change: snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: ext-nut not running"}}), want: "cp-3"},
		"blocks only itself":        {change: misspelledEtcdFlag(3)},
		"may be unstable":           {change: snap.EtcdExits(3, 2*time.Minute, time.Minute)},
		"unsuitable as a successor": {change: snap.InOtherSubnet(3)},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			broken := c.stepAfter("", tt.change, nil).brokenNodes()
			if got := strings.Join(slices.Compact(broken), " "); got != tt.want {
				t.Errorf("broken nodes = %q; want %q", got, tt.want)
			}
		})
	}
}

func TestPlanOfAHealthyCluster(t *testing.T) {
	simulate(t, "one query initializes the progress", func(t *testing.T, c *simulation) {
		queries := 0
		c.during(0, forever, snap.EditNode(1, func(n *cluster.Node) {
			queries++
			n.Cluster = cluster.Got("example")
		}))
		r := c.newRoll("")
		if _, _, err := r.Plan(t.Context()); err != nil || queries != 1 {
			t.Errorf("Plan = %v after %d queries; want success after one", err, queries)
		}
		if r.Cluster == "" || r.Done() == nil {
			t.Errorf("progress = %+v; want the cluster ID and an empty list of done nodes", r.Progress)
		}
	})
}

func TestPlanRefusesAnUnreachableFirstNode(t *testing.T) {
	simulate(t, "only node is off", func(t *testing.T, c *simulation) {
		c.during(0, forever, snap.PoweredOff(3))
		r := c.newRoll("")
		r.All = false
		r.SetLeft("cp-3")
		if _, _, err := r.Plan(t.Context()); err == nil {
			t.Error("Plan succeeded; want a refusal")
		}
	})
}
