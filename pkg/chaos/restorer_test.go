package chaos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// newTestRestorer returns a PowerRestorer for a drill of the given mode, and the event kinds that it
// journals. asked is the time of the power-off request, or zero if there was none.
func newTestRestorer(mode string, power PowerSwitch, asked time.Time) (PowerRestorer, *[]Kind) {
	noted := &[]Kind{}
	return PowerRestorer{Mode: mode, Target: "cp-1", Power: NewTrackedSwitch(power, asked), Note: func(kind Kind, _ string) { *noted = append(*noted, kind) }}, noted
}

// A slow boot or a long BMC failure can keep a drill running for half an hour.
func TestRestorerTimeoutIsIndependentOfDrillDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, said := &fakeController{}, make(chan string)
		g, noted := newTestRestorer("hard", power, time.Now())
		go func() {
			for range 2 * restoreTimeout / SignOfLife {
				time.Sleep(SignOfLife)
				said <- SaysCut
			}
			close(said)
		}()
		if _, err := g.StandBy(said); err != nil || !power.on {
			t.Errorf("StandBy = %v, on %t, and it noted %q; want the node on", err, power.on, *noted)
		}
	})
}

// A shutdown takes minutes if a PodDisruptionBudget blocks the drain or pods do not terminate.
func TestRestorerWaitsForSlowShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, said := &fakeController{on: true}, make(chan string)
		time.AfterFunc(9*time.Minute, power.losePower)
		close(said)
		g, _ := newTestRestorer("shutdown", power, time.Time{})
		_, err := g.StandBy(said)
		time.Sleep(time.Hour)
		if err != nil || !power.on {
			t.Errorf("StandBy = %v, on %t; want the node on", err, power.on)
		}
	})
}

// The request time is read from a file, and the clock may have been adjusted since.
func TestFutureCutRequestTimeIsClampedToNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := NewTrackedSwitch(&fakeController{on: true}, time.Now().Add(time.Hour))
		if until := o.MayCutUntil(); time.Until(until) > CutLimit {
			t.Errorf("it may cut for %s; want %s at most", time.Until(until), CutLimit)
		}
	})
}

// This host's clock was set forward during the drill, and then the drill died.
func TestRestorerAwaitsLateCutDespiteClockChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, said := &fakeController{on: true}, make(chan string)
		time.AfterFunc(time.Minute, power.losePower)
		close(said)
		g, _ := newTestRestorer("hard", power, time.Now().Add(-time.Hour))
		_, err := g.StandBy(said)
		time.Sleep(time.Hour)
		if err != nil || !power.on {
			t.Errorf("StandBy = %v, on %t; want the node on", err, power.on)
		}
	})
}

// Pressing the power button of a running node would power it off.
func TestNoPowerButtonHintForReachableNode(t *testing.T) {
	for answers, want := range map[bool]int{true: 0, false: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{injectErr: errInject}
			d := w.drill()
			d.Recovery = 2 * bootTimeout
			d.World.Whole = func(context.Context, State, string, bool) (State, error) {
				now := stateWithOwner("cp-2")
				if answers {
					now.Snapshot.Nodes[0].Reachable = cluster.Got(true)
				}
				return now, errMissing
			}
			runWith(d, 0, 0)
			if got := strings.Count(w.transcript(t), "power button"); got != want {
				t.Errorf("answers %t: the power button is named %d times; want %d", answers, got, want)
			}
		})
	}
}

func TestRestorerTakesOverOnlyAfterDrillEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{boot: time.Minute, takeover: time.Second}
		d := w.drill()
		var standing context.Context
		d.World.StandBy = func(ctx context.Context, _ Drill, _ State, _ cluster.Node) (func(), error) {
			standing = ctx
			return func() {}, nil
		}
		whole := d.World.Whole
		d.World.Whole = func(ctx context.Context, before State, target string, reboots bool) (State, error) {
			if standing.Err() != nil {
				t.Error("it has ended while the drill waits for the cluster")
			}
			return whole(ctx, before, target, reboots)
		}
		if out := runWith(d, betweenPolls(10*time.Second), betweenPolls(20*time.Second)); out.Phase != NotRecovered || standing.Err() == nil {
			t.Errorf("it ended %s, and whoever stands by was told %v", out.Phase, standing.Err())
		}
	})
}
