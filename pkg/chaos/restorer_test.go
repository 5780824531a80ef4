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
// journals. requestedAt is the time of the power-off request, or zero if there was none.
func newTestRestorer(mode string, power PowerSwitch, requestedAt time.Time) (PowerRestorer, *[]Kind) {
	journaled := &[]Kind{}
	return PowerRestorer{
		Mode:   mode,
		Target: "cp-1",
		Power:  NewTrackedSwitch(power, requestedAt),
		Note:   func(kind Kind, _ string) { *journaled = append(*journaled, kind) },
	}, journaled
}

// A slow boot or a long BMC failure can keep a drill running for half an hour.
func TestRestorerTimeoutIsIndependentOfDrillDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, messages := &fakeController{}, make(chan string)
		restorer, journaled := newTestRestorer("hard", power, time.Now())
		go func() {
			for range 2 * restoreTimeout / SignOfLife {
				time.Sleep(SignOfLife)
				messages <- MessageCutComplete
			}
			close(messages)
		}()
		if _, err := restorer.Run(messages); err != nil || !power.on {
			t.Errorf("ArmRecovery = %v, on %t, journaled %q; want the node on", err, power.on, *journaled)
		}
	})
}

// A shutdown takes minutes if a PodDisruptionBudget blocks the drain or pods do not terminate.
func TestRestorerWaitsForSlowShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, messages := &fakeController{on: true}, make(chan string)
		time.AfterFunc(9*time.Minute, power.losePower)
		close(messages)
		restorer, _ := newTestRestorer("shutdown", power, time.Time{})
		_, err := restorer.Run(messages)
		time.Sleep(time.Hour)
		if err != nil || !power.on {
			t.Errorf("ArmRecovery = %v, on %t; want the node on", err, power.on)
		}
	})
}

// The request time is read from a file, and the clock may have been adjusted since.
func TestFutureCutRequestTimeIsClampedToNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := NewTrackedSwitch(&fakeController{on: true}, time.Now().Add(time.Hour))
		if until := o.MayCutUntil(); time.Until(until) > CutLimit {
			t.Errorf("the power cut may still take effect for %s; want at most %s", time.Until(until), CutLimit)
		}
	})
}

// This host's clock was set forward during the drill, and then the drill died.
func TestRestorerAwaitsLateCutDespiteClockChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		power, messages := &fakeController{on: true}, make(chan string)
		time.AfterFunc(time.Minute, power.losePower)
		close(messages)
		restorer, _ := newTestRestorer("hard", power, time.Now().Add(-time.Hour))
		_, err := restorer.Run(messages)
		time.Sleep(time.Hour)
		if err != nil || !power.on {
			t.Errorf("ArmRecovery = %v, on %t; want the node on", err, power.on)
		}
	})
}

// Pressing the power button of a running node would power it off.
func TestNoPowerButtonHintForReachableNode(t *testing.T) {
	for reachable, want := range map[bool]int{true: 0, false: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := &fakeEnv{injectErr: errInject}
			d := w.drill()
			d.Recovery = 2 * bootTimeout
			d.World.CheckRecovered = func(context.Context, State, string, bool) (State, error) {
				now := stateWithOwner("cp-2")
				if reachable {
					now.Snapshot.Nodes[0].Reachable = cluster.Got(true)
				}
				return now, errNodeDown
			}
			runWithInterrupts(d, 0, 0)
			if got := strings.Count(w.transcript(t), "power button"); got != want {
				t.Errorf("reachable %t: the power button is mentioned %d times; want %d", reachable, got, want)
			}
		})
	}
}

func TestRestorerTakesOverOnlyAfterDrillEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{boot: time.Minute, takeover: time.Second}
		d := w.drill()
		var restorerCtx context.Context
		d.World.ArmRecovery = func(ctx context.Context, _ Drill, _ State, _ cluster.Node) (func(), error) {
			restorerCtx = ctx
			return func() {}, nil
		}
		checkRecovered := d.World.CheckRecovered
		d.World.CheckRecovered = func(ctx context.Context, before State, target string, reboots bool) (State, error) {
			if restorerCtx.Err() != nil {
				t.Error("the restorer's context ended while the drill was waiting for the cluster")
			}
			return checkRecovered(ctx, before, target, reboots)
		}
		if out := runWithInterrupts(d, betweenPolls(10*time.Second), betweenPolls(20*time.Second)); out.Phase != NotRecovered || restorerCtx.Err() == nil {
			t.Errorf("phase %s, restorer context error %v; want NotRecovered and a canceled context", out.Phase, restorerCtx.Err())
		}
	})
}
