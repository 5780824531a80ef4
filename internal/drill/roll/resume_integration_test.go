//go:build integration || slow

package roll

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestContinuedRoll(t *testing.T) {
	const repeated = "cp-2 " + allNodes
	for name, tt := range map[string]struct {
		command       string
		first, second func(*simulation, int) error
		abandonAfter  time.Duration
		edit          func(*Roll)
		want          chaos.Result
		wantActed     string
	}{
		"abandoned during the reboot": {abandonAfter: 10 * time.Second, want: chaos.ResultPass, wantActed: allNodes},
		"saved by an earlier release, with a removed node": {
			abandonAfter: 10 * time.Second,
			edit:         func(r *Roll) { r.Attempt, r.Left = nil, append(r.Left, "cp-9") },
			want:         chaos.ResultPass, wantActed: allNodes,
		},
		"abandoned after the command": {
			command: reboot, first: rebootsInto(noChange), second: rebootsInto(noChange), abandonAfter: 10 * time.Second,
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"not rebooted": {
			command: reboot, first: causes(noChange), second: rebootsInto(noChange), abandonAfter: 10 * time.Second,
			want: chaos.ResultPass, wantActed: repeated,
		},
		"rebooted after a failed command": {
			command: reboot, second: rebootsInto(noChange),
			first: func(c *simulation, i int) error {
				c.reboot(i)
				return errors.New("exit status 1")
			},
			want: chaos.ResultPass, wantActed: repeated,
		},
		"upgraded by a command that failed": {
			command: upgrade + ":v1.14.1", second: rebootsInto(release("v1.14.1")),
			first: func(c *simulation, i int) error {
				c.reboot(i, release("v1.14.1")(i))
				return errors.New("exit status 1")
			},
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"VIP still unreachable": {
			command: patch, first: causes(func(int) snap.Change { return snap.VIPUnreachable }), second: causes(noChange),
			want: chaos.ResultNotRecovered, wantActed: "cp-2 cp-2",
		},
		"rolled back": {
			command: upgrade + ":v1.14.1", first: rebootsInto(noChange), second: rebootsInto(release("v1.14.1")),
			want: chaos.ResultPass, wantActed: repeated,
		},
		"still off": {command: reboot, first: causes(snap.PoweredOff), want: chaos.ResultRefused, wantActed: "cp-2"},
		"patch not corrected": {
			command: patch, first: causes(misspelledEtcdFlag), second: causes(misspelledEtcdFlag),
			want: chaos.ResultStopped, wantActed: "cp-2 cp-2",
		},
		"patch corrected": {
			command: patch, first: causes(func(i int) snap.Change { return podCrashLooping(i, apiServerPod) }),
			second: func(c *simulation, i int) error {
				c.effects[0].until = time.Now()
				c.patchAPIServer(i, 0)
				return nil
			},
			want: chaos.ResultPass, wantActed: repeated,
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			abandon, cancel := context.WithTimeout(t.Context(), cmp.Or(tt.abandonAfter, forever))
			defer cancel()
			r := c.newRoll(tt.command)
			c.command, r.Env.Abandon = tt.first, abandon.Done()
			if result, _ := c.run(t.Context(), r); result == chaos.ResultPass {
				t.Fatal("the first run passed")
			}

			c.command, r = tt.second, c.continuedRoll(t)
			if tt.edit != nil {
				tt.edit(r)
			}
			result, err := c.run(t.Context(), r)
			if acted := strings.Join(c.acted, " "); result != tt.want || acted != tt.wantActed {
				t.Errorf("result = %s, %v, acted on %q; want %s and %q", result, err, acted, tt.want, tt.wantActed)
			}
			if isComplete := strings.Join(r.Done, " ") == allNodes; isComplete != (tt.want == chaos.ResultPass) {
				t.Errorf("done = %q, left = %q", r.Done, r.Left)
			}
			if errors.Is(err, ErrNotRecovered) != (tt.want == chaos.ResultRefused) {
				t.Errorf("error = %v; want ErrNotRecovered only for a node that is still down", err)
			}
		})
	}
}
