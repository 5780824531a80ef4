package roll

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
)

func skippedNodes(r *Roll) string {
	return strings.Join((&operator{roll: r}).skipped(), " ")
}

func TestRollOfAllNodesNamesANodeThatJoins(t *testing.T) {
	simulate(t, "between two runs", func(t *testing.T, c *simulation) {
		r := c.newRoll("")
		r.WindowEnd = time.Now()
		c.run(t.Context(), r)
		c.size, r = 4, c.continuedRoll(t)
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass || skippedNodes(r) != "cp-4" {
			t.Errorf("result = %s, %v, skipped nodes = %q; want a pass that names cp-4", result, err, skippedNodes(r))
		}
	})
}

func TestRollSkipsARetiredNode(t *testing.T) {
	for name, edit := range map[string]func(*Roll){
		"all nodes": func(*Roll) {},
		"continued": func(r *Roll) {
			r.All, r.Continue = false, true
			r.SetLeft("cp-1", "cp-2", "cp-3", "cp-4")
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.size = 4
			c.during(0, forever, snap.Retired(4))
			r := c.newRoll("")
			edit(r)
			if result, err := c.run(t.Context(), r); result != chaos.ResultPass || strings.Join(c.acted, " ") != allNodes {
				t.Errorf("result = %s, %v after %q; want a pass after %s", result, err, c.acted, allNodes)
			}
			if got := skippedNodes(r); got != "cp-4" {
				t.Errorf("skipped nodes = %q; want cp-4", got)
			}
			if len(c.caveats)+len(r.Problems()) > 0 {
				t.Errorf("caveats = %q, problems = %q; want none", c.caveats, describeProblems(r))
			}
		})
	}
	simulate(t, "retired between two plans", func(t *testing.T, c *simulation) {
		c.size = 4
		r := c.newRoll("")
		if _, _, err := r.Plan(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.during(0, forever, snap.Retired(4))
		if _, _, err := r.Plan(t.Context()); err != nil || len(r.Left()) != 3 {
			t.Errorf("error = %v, nodes = %q; want the other three nodes", err, r.Left())
		}
	})
	simulate(t, "named", func(t *testing.T, c *simulation) {
		c.size = 4
		c.during(0, forever, snap.Retired(4))
		r := c.newRoll("")
		r.All = false
		r.SetLeft("cp-4")
		_, _, err := r.Plan(t.Context())
		if _, isRefused := errors.AsType[*usererr.RefusedError](err); !isRefused {
			t.Errorf("error = %v; want a refusal", err)
		}
	})
}

// Until a wiped target is back, a snapshot cannot tell it from a retired node.
func TestRollWaitsForAWipedTarget(t *testing.T) {
	wipe := func(c *simulation, downtime time.Duration) *Roll {
		c.size, c.queryTimeout = 4, 10*time.Second // the other nodes tolerate a further failure
		c.command = func(c *simulation, i int) error {
			c.reboot(i)
			c.during(5*time.Second, downtime, snap.Retired(i))
			return nil
		}
		return c.newRoll("talosctl -n {} reset --reboot --system-labels-to-wipe EPHEMERAL")
	}
	simulate(t, "returns late", func(t *testing.T, c *simulation) {
		r := wipe(c, nodeTimeout-time.Minute)
		r.All = false
		r.SetLeft("cp-2")
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
			t.Errorf("result = %s, %v; want a pass", result, err)
		}
	})
	simulate(t, "never returns", func(t *testing.T, c *simulation) {
		if result, err := c.run(t.Context(), wipe(c, forever)); result != chaos.ResultNotRecovered {
			t.Fatalf("result = %s, %v; want %s", result, err, chaos.ResultNotRecovered)
		}
		if _, err := c.run(t.Context(), c.continuedRoll(t)); !errors.Is(err, ErrNotRecovered) || len(c.acted) != 1 {
			t.Errorf("continued roll: error = %v after %q; want ErrNotRecovered after one node", err, c.acted)
		}
		r := c.continuedRoll(t)
		r.DryRun = true
		if _, _, err := r.Plan(t.Context()); err == nil || !slices.Contains(r.Left(), "cp-2") {
			t.Errorf("dry run: error = %v, nodes = %q; want a refusal that keeps cp-2", err, r.Left())
		}
	})
}
