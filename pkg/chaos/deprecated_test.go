package chaos

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorldAcceptsFormerFieldNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := fakeEnv{takeover: time.Second, boot: time.Second}
		d := env.drill()
		w := &d.World
		w.Look, w.Whole, w.StandBy = w.Collect, w.CheckRecovered, w.ArmRecovery
		w.Collect, w.CheckRecovered, w.ArmRecovery = nil, nil, nil
		if out := d.Run(t.Context()); out.Result != ResultPass || !slices.Contains(env.calls, "release") {
			t.Errorf("result = %s, calls = %v; want a pass that releases the power restorer", out.Result, env.calls)
		}
	})
}
