//go:build integration || slow || race

package roll

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRollChecksEachCall(t *testing.T) {
	for name, tt := range gateTests {
		simulate(t, name, func(t *testing.T, c *simulation) {
			if tt.fault != nil {
				c.during(0, forever, tt.fault)
			}
			s := &script{simulation: c, calls: make(chan *PendingCall, maxQueuedCalls)}
			r := c.newRoll("./script {}", tt.accept...)
			r.All, r.Left, r.NoReboot, r.Env.Calls = false, []string{"cp-2"}, tt.noReboot, s.calls
			r.Env.StartCommand = func(ctx context.Context, _ cluster.Node) (<-chan error, error) {
				s.ctx = ctx
				exited := make(chan error, 1)
				go func() {
					tt.run(s)
					exited <- ctx.Err()
				}()
				return exited, nil
			}
			result, err := c.run(t.Context(), r)

			if got := strings.Join(s.ran, " "); got != tt.wantRan {
				t.Errorf("calls that ran = %q; want %q", got, tt.wantRan)
			}
			if tt.wantError == "" && result != chaos.ResultPass {
				t.Errorf("result = %s, %v; want a pass", result, err)
			}
			if tt.wantError != "" && (result != cmp.Or(tt.wantFailure, chaos.ResultStopped) || !strings.Contains(err.Error(), tt.wantError) || r.Current != nil) {
				t.Errorf("result = %s, %v; want a stop with %q, and an incomplete action", result, err, tt.wantError)
			}
			caveats := strings.Join(c.caveats, "\n")
			if !strings.Contains(caveats, tt.wantCaveat) || (tt.wantCaveat == "" && strings.Contains(caveats, "in advance")) {
				t.Errorf("caveats = %q; want %q", caveats, tt.wantCaveat)
			}
			isWarning := func(line string) bool { return strings.HasPrefix(line, "warning: the command also changes") }
			if slices.ContainsFunc(c.progress, isWarning) != strings.Contains(tt.wantCaveat, "also changed") {
				t.Errorf("progress = %q; want a warning only for a change of other nodes", c.progress)
			}
			if saved := c.continuedRoll(t).Attempt; saved != nil && tt.wantRan == "patch" && len(saved.Calls) != 1 {
				t.Errorf("saved calls = %+v; want only the call that ran", saved.Calls)
			}
		})
	}
}
