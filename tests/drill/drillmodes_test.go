//go:build linux && (integration || slow)

package drill

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestDrillsInRounds(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	doc := lab.RunDrills(0, "--mode", "graceful", "--rounds", "3", "--max-outage", "1m")
	if len(doc.Drills) != 3 {
		t.Fatalf("%d drills; want 3", len(doc.Drills))
	}
	for i, d := range doc.Drills {
		if d.Round != i+1 || d.ObjectiveSeconds != 60 {
			t.Errorf("drill %d is round %d, objective %v s; want its round, and 60s", i+1, d.Round, d.ObjectiveSeconds)
		}
		if upper := *d.Downtime.UpperSeconds; upper > 1 {
			testenv.TimingErrorf(t, "the downtime of round %d is up to %vs; want at most 1s", d.Round, upper)
		}
	}
	if expired := lab.EventsBetween(truth.LeaseExpired, 0, truth.Now()); len(expired) > 0 {
		t.Errorf("leases expired during graceful drills: %v", expired)
	}
	doc = lab.RunDrills(3, "--mode", "hard", "--max-outage", "hard=2s,graceful=1h")
	if len(doc.Drills) != 1 || doc.Drills[0].Result != "objectiveMissed" || doc.Result != "objectiveMissed" {
		t.Errorf("an objective of 2s: %+v; want it missed", doc)
	}
	t.Run("interrupt after the fault waits for recovery", func(t *testing.T) { testInterruptOnce(t, lab.ForSubtest(t)) })
}

// A kubelet restart moves the VIP without a reboot. A forced reboot may take effect late.
func TestSoftAndForcedDrills(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s", "--boot-time", "3s")
	doc := lab.RunDrills(0, "--mode", "soft,force", "--settle", "3s")
	if len(doc.Drills) != 2 || doc.Drills[0].Mode != "soft" || doc.Drills[1].Mode != "force" || doc.Result != "pass" {
		t.Errorf("%+v; want a restart of the kubelet and a forced reboot, passed", doc)
	}
}
