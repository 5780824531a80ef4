//go:build linux && slow

package main

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestDowntimeMatchesPrediction cuts power to the owner right after a prediction, and compares the downtime
// with that prediction. The owner may be the etcd leader or a follower.
func TestDowntimeMatchesPrediction(t *testing.T) {
	lab := newLab(t, "--lease-ttl", "6s")
	for range 2 {
		lab.waitForExitCode(0, "doctor")
		before := truth.Now()
		_, doc := lab.owner("--election")
		after := truth.Now()
		v := doc.VIPs[0]
		if v.Election == nil || v.Election.Predicted == nil {
			t.Fatalf("VIP = %+v; want a prediction", v)
		}
		now := v.Election.Predicted.Now
		lab.fault("inject", "power-off", v.Owner)
		var cut, taken time.Duration
		for end := time.Now().Add(30 * time.Second); taken == 0 && time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			for _, e := range lab.events() {
				switch {
				case e.At < after:
				case e.Kind == truth.LinkCut && e.Node == v.Owner:
					cut = e.At
				case cut > 0 && e.Kind == truth.AddressAdded && e.Detail == v.VIP+"/32":
					taken = e.At
				}
			}
		}
		// If the owner is the etcd leader, the leader election resets its lease. Otherwise the lease runs
		// from the last keepalive, which may have been sent between the prediction and the power cut.
		least, most := before+seconds(now.LowerSeconds), cut+seconds(now.UpperSeconds)
		t.Logf("gone for %v; predicted %+v", taken-cut, now)
		if taken < least-early || taken > most+late {
			t.Errorf("the VIP was gone for %v; want %v to %v, as predicted: %+v", taken-cut, least-cut, most-cut, v.Election.Predicted)
		}
		lab.fault("undo", "--all")
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
