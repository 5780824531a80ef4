//go:build linux

package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// testHardDrill compares the report of a drill, and the owner during the drill, with the lab's event log.
func testHardDrill(t *testing.T, lab *e2etest.Lab) {
	_, before := lab.Owner()
	drill := lab.Start("", append(e2etest.QuickFlags, "--mode", "hard")...)
	samples := pollOwner(lab, drill.StderrClosed)
	r := drill.Wait()
	doc := lab.CheckReport(0, r)
	if len(doc.Drills) != 1 || doc.Drills[0].Mode != "hard" || doc.Result != "pass" {
		t.Fatalf("want a hard drill, passed\n%s", r)
	}
	hard := doc.Drills[0]
	if s := hard.Outage.Seconds; s == nil || *s < 3 || *s > 13 {
		testenv.TimingErrorf(t, "outage: %s; want 3 to 13s", hard.Outage)
	}
	verifyIdleWatch(lab, hard)
	verifyOwnerSamples(lab, samples)
	for _, what := range []string{chaos.ElectionWon, chaos.AddressAdded, chaos.Announced, chaos.NeighbourMoved} {
		if i := slices.IndexFunc(hard.Phases, func(p report.Phase) bool { return p.Name == what }); i < 0 || hard.Phases[i].Node != hard.NewOwner {
			t.Errorf("the phases lack %q of %s: %+v, not watched: %+v", what, hard.NewOwner, hard.Phases, hard.Unwatched)
		}
	}
	if again := e2etest.Start(t, drill.StateDir, "runs", "analyze", "last").Wait(); again.Code != 0 || !strings.Contains(again.Stdout, "match the report") {
		t.Errorf("want the stored samples to match the report\n%s", again)
	}
	_, after := lab.Owner()
	if before.VIPs[0].Owner != hard.OldOwner || after.VIPs[0].Owner != hard.NewOwner {
		t.Errorf("owner before %s, after %s; the report has %s -> %s", before.VIPs[0].Owner, after.VIPs[0].Owner, hard.OldOwner, hard.NewOwner)
	}
	if saved := drill.ReadRunFile("report.json"); saved != r.Stdout {
		t.Errorf("report.json differs from stdout:\n%s\n%s", saved, r.Stdout)
	}
}

// verifyIdleWatch checks the stall of the idle watch in a hard drill. The watch is connected to the old owner, and sends no
// ping for 30s. It therefore stalls before the lease expires, and still stalls when that node has rejoined etcd.
func verifyIdleWatch(lab *e2etest.Lab, drill report.Drill) {
	lab.T.Helper()
	w, fault, now := drill.IdleWatch, time.Duration(drill.FaultAt.MonotonicNanoseconds), truth.Now()
	expired, rejoined := lab.EventsBetween(truth.LeaseExpired, fault, now), lab.EventsBetween(truth.EtcdReady, fault, now)
	if w == nil || w.FromAtSeconds == nil || len(expired) == 0 || len(rejoined) != 1 {
		lab.T.Fatalf("idle watch: %+v, expired leases: %v, rejoined: %v; want one of each", w, expired, rejoined)
	}
	start := fault + e2etest.Seconds(*w.FromAtSeconds)
	end := start + e2etest.Seconds(w.LowerSeconds+drill.ResolutionSeconds)
	if order := []time.Duration{fault, start, expired[0].At, rejoined[0].At, end, now}; !slices.IsSorted(order) {
		lab.T.Errorf("the fault, the start of the stall, the lease expiry, the rejoin, the end of the stall and now are %v; want that order", order)
	}
	if w.Seconds != nil && *w.Seconds < 25 {
		testenv.TimingErrorf(lab.T, "the idle watch was reopened after %vs; want about 30s", *w.Seconds)
	}
}
