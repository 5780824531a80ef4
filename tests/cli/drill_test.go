//go:build linux

package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// testGracefulAndHardDrills compares the report of both drills, and the owner during the drills, with the lab's event log.
func testGracefulAndHardDrills(t *testing.T, lab *e2etest.Lab) {
	_, before := lab.Owner()
	drill := lab.Start("", append(e2etest.QuickFlags, "--mode", "graceful,hard")...)
	samples := pollOwner(lab, drill.StderrClosed)
	r := drill.Wait()
	doc := lab.CheckReport(0, r)
	if len(doc.Drills) != 2 || doc.Drills[0].Mode != "graceful" || doc.Drills[1].Mode != "hard" || doc.Result != "pass" {
		t.Fatalf("want a graceful and a hard drill, passed\n%s", r)
	}
	graceful, hard := doc.Drills[0], doc.Drills[1]
	if upper := graceful.Outage.UpperSeconds; upper == nil || *upper >= hard.Outage.LowerSeconds {
		t.Errorf("graceful: %s, hard: %s; want that only the hard one waits for the lease", graceful.Outage, hard.Outage)
	}
	if s := hard.Outage.Seconds; s == nil || *s < 3 || *s > 13 {
		t.Errorf("hard: %s; want 3 to 13s", hard.Outage)
	}
	// The graceful drill usually ends before the idle watch sends its ping, 30s after the fault.
	if w := graceful.IdleWatch; w == nil || w.LowerSeconds == 0 || (w.Seconds != nil && *w.Seconds < 25) {
		t.Errorf("idle watch: %+v; want a lower bound, or a stall of about 30s", w)
	}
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
	if before.VIPs[0].Owner != graceful.OldOwner || graceful.NewOwner != hard.OldOwner || after.VIPs[0].Owner != hard.NewOwner {
		t.Errorf("owner before %s, after %s; the report has %s -> %s and %s -> %s", before.VIPs[0].Owner, after.VIPs[0].Owner,
			graceful.OldOwner, graceful.NewOwner, hard.OldOwner, hard.NewOwner)
	}
	if saved := drill.ReadRunFile("report.json"); saved != r.Stdout {
		t.Errorf("report.json differs from stdout:\n%s\n%s", saved, r.Stdout)
	}
}
