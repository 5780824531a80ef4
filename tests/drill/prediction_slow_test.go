//go:build linux && slow

package drill

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDowntimeMatchesPrediction cuts power to the owner right after a prediction, and compares the downtime
// with that prediction. The owner may be the etcd leader or a follower.
func TestDowntimeMatchesPrediction(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "6s")
	for range 2 {
		lab.WaitForExitCode(0, "doctor")
		before := truth.Now()
		_, doc := lab.Owner("--election")
		after := truth.Now()
		v := doc.VIPs[0]
		if v.Election == nil || v.Election.Predicted == nil {
			t.Fatalf("VIP = %+v; want a prediction", v)
		}
		now := v.Election.Predicted.Now
		lab.Fault("inject", "power-off", v.Owner)
		var cut, acquired time.Duration
		for end := time.Now().Add(30 * time.Second); acquired == 0 && time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			for _, e := range lab.EventLog() {
				switch {
				case e.At < after:
				case e.Kind == truth.LinkCut && e.Node == v.Owner:
					cut = e.At
				case cut > 0 && e.Kind == truth.AddressAdded && e.Detail == v.VIP+"/32":
					acquired = e.At
				}
			}
		}
		// If the owner is the etcd leader, the leader election resets its lease. Otherwise the lease runs
		// from the last keepalive, which may have been sent between the prediction and the power cut.
		earliest, latest := before+e2etest.Seconds(now.LowerSeconds), cut+e2etest.Seconds(now.UpperSeconds)
		t.Logf("down for %v; predicted %+v", acquired-cut, now)
		if acquired < earliest-e2etest.EarlyTolerance || acquired > latest+e2etest.LateTolerance {
			testenv.TimingErrorf(t, "the VIP was down for %v; want %v to %v, as predicted: %+v", acquired-cut, earliest-cut, latest-cut, now)
		}
		lab.Fault("undo", "--all")
	}
}
