//go:build integration || slow

package roll

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/profile"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// TestProfiles verifies that a profile alone never blocks a roll, and never hides a fault that the roll causes. Package
// profile tests the faults that exist before the roll.
func TestProfiles(t *testing.T) {
	found := map[profile.Violation]string{}
	for _, p := range profile.All {
		for _, command := range []string{"", patch} {
			simulateProfile(t, p, func(ctx context.Context, c *simulation) {
				c.command = func(c *simulation, i int) error {
					c.patchAPIServer(i, 5*time.Second)
					return nil
				}
				if result, err := c.run(ctx, c.newSlowRoll(command)); result != chaos.ResultPass || len(c.acted) != p.Size() {
					found[profile.Violation{Profile: p.Name, Fault: profile.Alone, Command: "roll"}] = fmt.Sprintf("%q: %s: %v", command, result, err)
				}
			})
		}
		if _, err := patchOneNode(t, p, noChange); err != nil {
			t.Errorf("%s: a harmless patch fails, so that no fault could be hidden: %v", p.Name, err)
		}
	}
	for _, f := range profile.Faults() {
		_, want := patchOneNode(t, profile.Perfect, f.On)
		if want == nil {
			continue
		}
		for _, p := range profile.All {
			caveats, err := patchOneNode(t, p, f.On)
			isDisclosed := slices.Contains(unverifiedReadiness[p.Name], f.Name) && strings.Contains(caveats, "Readiness not verified")
			if err == nil && !isDisclosed {
				found[profile.Violation{Profile: p.Name, Fault: f.Name, Command: "roll"}] = "hides: " + want.Error()
			}
		}
	}
	profile.Verify(t, found, profileExceptions)
}

// patchOneNode rolls a patch with the given effect to cp-2, and returns the caveats, or why the roll did not pass.
// Like a user, it overrides the blockers of the profile itself.
func patchOneNode(t *testing.T, p profile.Profile, effect func(int) snap.Change) (caveats string, err error) {
	simulateProfile(t, p, func(ctx context.Context, c *simulation) {
		c.command = causes(effect)
		r := c.newSlowRoll(patch, checks.Acceptable()...)
		r.All, r.NodeTimeout = false, 5*stablePeriod
		r.SetLeft("cp-2")
		_, err = c.run(ctx, r)
		caveats = strings.Join(c.caveats, " ")
	})
	return caveats, err
}

// newSlowRoll returns a roll whose queries take several seconds, so that far fewer snapshots are evaluated.
func (c *simulation) newSlowRoll(command string, accept ...string) *Roll {
	r := c.newRoll(command, accept...)
	collect := r.Env.Collect
	r.Env.Collect = func(ctx context.Context) (chaos.State, error) {
		if err := pause.For(ctx, stablePeriod); err != nil {
			return chaos.State{}, err
		}
		return collect(ctx)
	}
	r.Env.VIPs = nil
	for _, v := range c.snapshot().VIPs {
		r.Env.VIPs = append(r.Env.VIPs, v.Addr)
	}
	return r
}

func simulateProfile(t *testing.T, p profile.Profile, test func(context.Context, *simulation)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(snap.TestTime))
		test(t.Context(), &simulation{size: p.Size(), applyProfile: p.Apply, commandTime: 100 * time.Millisecond})
	})
}
