package chaos

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// guardianOf stands by for a node, in a drill of that mode which asked to cut the power just now, or never.
func newTestRestorer(mode string, power PowerSwitch, asked time.Time) (PowerRestorer, *[]Kind) {
	noted := &[]Kind{}
	return PowerRestorer{Mode: mode, Target: "cp-1", Power: NewTrackedSwitch(power, asked), Note: func(kind Kind, _ string) { *noted = append(*noted, kind) }}, noted
}

// A node that boots for long, or a BMC that is broken for long, keeps a drill busy for half an hour.
func TestRestorerTimeoutIsIndependentOfDrillDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, said := &outlet{}, make(chan string)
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

// A drain that a PodDisruptionBudget blocks takes minutes, and so do pods that do not stop.
func TestRestorerWaitsForSlowShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, said := &outlet{on: true}, make(chan string)
		time.AfterFunc(9*time.Minute, power.goesOff)
		close(said)
		g, _ := newTestRestorer("shutdown", power, time.Time{})
		_, err := g.StandBy(said)
		time.Sleep(time.Hour)
		if err != nil || !power.on {
			t.Errorf("StandBy = %v, on %t; want the node on", err, power.on)
		}
	})
}

// The time is read from a file, and the clock may have been set since.
func TestFutureCutRequestTimeIsClampedToNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := NewTrackedSwitch(&outlet{on: true}, time.Now().Add(time.Hour))
		if until := o.MayCutUntil(); time.Until(until) > CutLimit {
			t.Errorf("it may cut for %s; want %s at most", time.Until(until), CutLimit)
		}
	})
}

// The clock of this host was set forward while the drill went on, which then died.
func TestRestorerAwaitsLateCutDespiteClockChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, said := &outlet{on: true}, make(chan string)
		time.AfterFunc(time.Minute, power.goesOff)
		close(said)
		g, _ := newTestRestorer("hard", power, time.Now().Add(-time.Hour))
		_, err := g.StandBy(said)
		time.Sleep(time.Hour)
		if err != nil || !power.on {
			t.Errorf("StandBy = %v, on %t; want the node on", err, power.on)
		}
	})
}

// Who presses the power button of a node that runs switches it off.
func TestNoPowerButtonHintForReachableNode(t *testing.T) {
	for answers, want := range map[bool]int{true: 0, false: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{injectErr: errInject}
			d := w.drill()
			d.Recovery = 2 * bootTimeout
			d.World.Whole = func(context.Context, State, string, bool) (State, error) {
				now := on("cp-2")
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
		if out := runWith(d, offBeat(10*time.Second), offBeat(20*time.Second)); out.Phase != NotRecovered || standing.Err() == nil {
			t.Errorf("it ended %s, and whoever stands by was told %v", out.Phase, standing.Err())
		}
	})
}
