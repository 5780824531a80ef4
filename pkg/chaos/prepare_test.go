package chaos

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// The next etcd leader is not disrupted, so the preflight checks must not treat it as the target.
func TestLeadershipTransferChecksOnlyTheTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := fakeEnv{takeover: time.Second, boot: time.Second}
		leader := "cp-1"
		d := env.drill()
		d.Leader = LeaderOther
		d.World.Collect = func(context.Context) (State, error) {
			now := stateWithOwner("cp-1")
			now.Leader = leader
			return now, nil
		}
		d.World.MoveLeader = func(_ context.Context, _ State, to string) error {
			leader = to
			return nil
		}
		d.World.Guard = func(_ State, target string) error {
			if target != "cp-1" {
				return fmt.Errorf("%s is not listed in --nodes", target)
			}
			return nil
		}
		if out := d.Run(t.Context()); out.Phase != Recovered || out.Leader != "cp-3" {
			t.Errorf("phase = %s, leader = %s, error = %v; want a recovered drill with the leader cp-3", out.Phase, out.Leader, out.Err)
		}
	})
}
