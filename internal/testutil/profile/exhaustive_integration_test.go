//go:build integration || slow

package profile

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// TestDrill runs whole drills. TestProperties crosses their preflight and recovery checks with the other faults.
func TestDrill(t *testing.T) {
	graceful, _ := chaos.ModeNamed("graceful")
	limits := chaos.Limits{
		Interval: probeInterval, Timeout: 2 * probeInterval, Baseline: time.Second, Settle: 3 * time.Second, Outage: 20 * time.Second, Recovery: 20 * time.Second,
	}
	for _, p := range All {
		for want, afterBoot := range map[chaos.Result]snap.Change{chaos.ResultPass: together(), chaos.ResultNotRecovered: snap.EtcdStopped(1)} {
			t.Run(p.Name+"/"+string(want), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(snap.TestTime))
					c := &drillSimulation{profile: p, afterBoot: afterBoot}
					drill := chaos.Drill{Mode: graceful, Round: 1, World: c.world(), Limits: limits}
					if out := drill.Run(t.Context()); out.Result != want {
						t.Errorf("the result is %s: %v", out.Result, out.Err)
					}
				})
			})
		}
	}
}
