package roll

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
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
			r.Left, r.latest = []string{"cp-2", "cp-3"}, c.stateWith(tt.change)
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
		if _, _, err := r.Plan(t.Context()); err == nil || len(c.progress) != planAttempts {
			t.Errorf("error = %v, progress = %q; want a refusal, and one message per attempt", err, c.progress)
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
		r.All, r.Left = false, []string{"cp-3"}
		if err := r.orderNodes([]string{"cp-3"}); err != nil || !slices.Equal(r.Left, []string{"cp-2", "cp-3"}) {
			t.Errorf("order = %q, %v; want cp-2 and cp-3", r.Left, err)
		}
	})
}
