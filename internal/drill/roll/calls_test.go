package roll

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestPlanReadsTheTalosconfigOfTheCommand(t *testing.T) {
	for nodes, wantErr := range map[string]string{"cp-1, cp-2, cp-3": "would change cp-1 and cp-3", "cp-2": "<nil>", "worker-1": "<nil>"} {
		simulate(t, nodes, func(t *testing.T, c *simulation) {
			r := c.newRoll("talosctl --talosconfig admin -e {} reboot")
			r.All, r.Directory = false, t.TempDir()
			r.SetLeft("cp-2")
			if err := os.WriteFile(filepath.Join(r.Directory, "admin"), []byte("{context: a, contexts: {a: {nodes: ["+nodes+"]}}}"), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, _, err := r.Plan(t.Context()); !strings.Contains(fmt.Sprint(err), wantErr) {
				t.Errorf("Plan = %v; want %s", err, wantErr)
			}
		})
	}
}

func TestRebootWithNoRebootHasTheBlockersOfAReboot(t *testing.T) {
	setUp := func(c *simulation) {
		c.noReboot = true
		c.during(0, forever, misspelledEtcdFlag(2))
	}
	runCases(t, map[string]rollCase{
		"reboot": {setUp: setUp, command: reboot, effect: causes(noChange), want: chaos.ResultRefused, wantErr: "electoin-timeout"},
		"patch that may be the repair, but is not": {
			setUp: setUp, command: patch + " -m reboot", effect: causes(noChange), want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "electoin-timeout",
		},
	})
}

func TestUpgradeWithTheFlagsOfTalosctl115(t *testing.T) {
	const pass, stopped = chaos.ResultPass, chaos.ResultStopped
	to := func(version, schematic string) string {
		return upgradeWithoutImage + " --talos-version " + version + " --schematic-id " + schematic
	}
	runCases(t, map[string]rollCase{
		"upgrade":          {command: to("1.14.1", oldSchematic), effect: rebootsInto(release("v1.14.1")), want: pass, wantActed: allNodes},
		"unsupported step": {command: to("v1.9.0", oldSchematic), effect: rebootsInto(noChange), want: chaos.ResultRefused, wantErr: "too new to downgrade"},
		"version rolled back": {
			command: to("1.14.1", oldSchematic), effect: rebootsInto(noChange), want: stopped, wantActed: "cp-2", wantErr: "instead of v1.14.1",
		},
		"schematic rolled back": {
			command: to("1.13.9", newSchematic), effect: rebootsInto(noChange), want: stopped, wantActed: "cp-2", wantErr: "instead of bbbb",
		},
	})
}

func TestObservedCallsDecideWhatWasIntended(t *testing.T) {
	const pass, stopped = chaos.ResultPass, chaos.ResultStopped
	const toOlder = "upgrade -i registry.example/installer:v1.12.6"
	for name, tt := range map[string]struct {
		command, observed string // each node boots Talos v1.12.6
		want              chaos.Result
		wantErr           string
	}{
		"script rolls back":               {command: "./script {}", observed: "rollback", want: pass},
		"script names the image":          {command: "./script {}", observed: toOlder, want: pass},
		"script names another image":      {command: "./script {}", observed: "upgrade -i installer:v1.14.1", want: stopped, wantErr: "instead of v1.14.1"},
		"rollback in an argument":         {command: "./script {} --no-rollback", observed: "upgrade", want: stopped, wantErr: "downgraded"},
		"rollback with an older talosctl": {command: "./rollback.sh {}", observed: "upgrade", want: pass},
		"rollback in a message":           {command: "sh -c echo 'no rollback'; " + upgradeWithoutImage, want: stopped, wantErr: "downgraded"},
		"planned call did not run":        {command: "sh -c " + upgradeWithoutImage + " || talosctl rollback", observed: "upgrade", want: stopped, wantErr: "downgraded"},
		"rollback bypasses the shim":      {command: "mise run talos:rollback {}", want: pass},
		"image bypasses the shim":         {command: "./script {} registry.example/installer:stable", want: pass},
		"only the upgrade bypasses it":    {command: "mise exec -- " + upgrade + ":v1.14.1", observed: "patch mc", want: stopped, wantErr: "instead of v1.14.1"},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.command = rebootsInto(release("v1.12.6"))
			r := c.newRoll(tt.command)
			r.All = false
			r.SetLeft("cp-2")
			calls := make(chan *PendingCall, maxQueuedCalls)
			r.Env.Calls = calls
			r.Env.StartCommand = func(ctx context.Context, n cluster.Node) (<-chan error, error) {
				exited := make(chan error, 1)
				go func() {
					for _, call := range talosctl.Find(strings.Fields("talosctl " + tt.observed)) {
						runCall(calls, newPendingCall(ctx, call, []string{n.Name}), func() {})
					}
					result, _ := c.startCommand(ctx, n)
					exited <- <-result
				}()
				return exited, nil
			}
			if result, err := c.run(t.Context(), r); result != tt.want || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
				t.Errorf("result = %s, %v; want %s, %q", result, err, tt.want, tt.wantErr)
			}
		})
	}
}
