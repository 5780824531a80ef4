//go:build integration || slow

package roll

import (
	"errors"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestRollNoticesWhatANodeLost(t *testing.T) {
	const pass, stopped = chaos.ResultPass, chaos.ResultStopped
	downgrade := rebootsInto(release("v1.12.6"))
	runCases(t, map[string]rollCase{
		"older talosctl": {
			command: upgradeWithoutImage, effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded", wantCaveat: reinstallWarning,
		},
		"plain installer": {
			command: upgradeWithoutImage, effect: rebootsInto(noSchematic),
			want: stopped, wantActed: "cp-2", wantErr: "extensions", wantCaveat: reinstallWarning,
		},
		"script": {command: "./upgrade {}", effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded"},
		"script that only mentions a rollback": {
			command: "./upgrade-with-rollback.sh {}", effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded",
		},
		"rollback task": {command: "task talos:rollback-node {}", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
		"rollback task that fails": {
			command: "./rollback.sh {}", effect: func(c *simulation, i int) error { return errors.Join(downgrade(c, i), errInjected) },
			want: stopped, wantActed: "cp-2", wantErr: "injected", wantCaveat: "downgraded",
		},
		"script with a later version": {
			command: "./upgrade {} v1.12.60", effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded",
		},
		"rollback":              {command: "talosctl -n {} rollback", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
		"named image":           {command: upgrade + ":v1.12.6", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
		"script with a version": {command: "./upgrade {} v1.12.6", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
	})
	simulate(t, "continued", func(t *testing.T, c *simulation) {
		c.command = rebootsInto(noSchematic)
		c.run(t.Context(), c.newRoll(upgradeWithoutImage))
		if _, _, err := c.continuedRoll(t).Plan(t.Context()); err == nil {
			t.Error("the roll continued without --accept")
		}
		accepted := c.continuedRoll(t)
		accepted.Accept = []string{"upgrade"}
		if result, err := c.run(t.Context(), accepted); result != pass || strings.Join(c.acted, " ") != allNodes {
			t.Errorf("with --accept: %s, %v, acted on %q; want a pass that acts on each node once", result, err, c.acted)
		}
	})
}
