//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// quickFlags keep a drill short. tolerantFlags are for drills that measure nothing and may run next to other
// labs, where CPU load must not be mistaken for an unstable service.
var (
	quickFlags    = []string{"failover-test", "--yes", "-o", "json", "--baseline", "1s", "--settle", "2s"}
	tolerantFlags = slices.Clip(append(quickFlags, "--interval", "100ms", "--probe-timeout", "500ms"))
)

// runDrills runs failover-test and validates its report against the schema and the lab's event log.
func (l *testLab) runDrills(code int, args ...string) report.DrillReport {
	l.t.Helper()
	return l.checkReport(code, l.runVipctl(slices.Concat(quickFlags, args)...))
}

// runWithoutFault is like runDrills for a run that must not inject a fault.
func (l *testLab) runWithoutFault(code int, args ...string) report.DrillReport {
	l.t.Helper()
	return l.checkReport(code, l.runVipctl(slices.Concat(tolerantFlags, args)...))
}

// checkReport validates the report of a run against its schema, the expected exit code and the lab's event
// log.
func (l *testLab) checkReport(code int, r result) report.DrillReport {
	l.t.Helper()
	r.assertSchema(l.t, "drillreport")
	var doc report.DrillReport
	r.decode(l.t, &doc)
	if r.code != code {
		l.t.Fatalf("exit code %d; want %d\n%s", r.code, code, r)
	}
	l.verifyAgainstEventLog(doc)
	return doc
}

// testGracefulAndHardDrills compares the report of both drills, and the owner during the drills, with the lab's event log.
func testGracefulAndHardDrills(t *testing.T, lab *testLab) {
	reserveDrillSlot(t)
	_, before := lab.owner()
	drill := lab.start("", append(quickFlags, "--mode", "graceful,hard")...)
	samples := lab.pollOwner(drill.stderrClosed)
	r := drill.wait()
	doc := lab.checkReport(0, r)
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
	lab.verifyOwnerSamples(samples)
	for _, what := range []string{chaos.ElectionWon, chaos.AddressAdded, chaos.Announced, chaos.NeighbourMoved} {
		if i := slices.IndexFunc(hard.Phases, func(p report.Phase) bool { return p.Name == what }); i < 0 || hard.Phases[i].Node != hard.NewOwner {
			t.Errorf("the phases lack %q of %s: %+v, not watched: %+v", what, hard.NewOwner, hard.Phases, hard.Unwatched)
		}
	}
	if again := start(t, drill.state, "runs", "analyze", "last").wait(); again.code != 0 || !strings.Contains(again.stdout, "match the report") {
		t.Errorf("want the stored samples to match the report\n%s", again)
	}
	_, after := lab.owner()
	if before.VIPs[0].Owner != graceful.OldOwner || graceful.NewOwner != hard.OldOwner || after.VIPs[0].Owner != hard.NewOwner {
		t.Errorf("owner before %s, after %s; the report has %s -> %s and %s -> %s", before.VIPs[0].Owner, after.VIPs[0].Owner,
			graceful.OldOwner, graceful.NewOwner, hard.OldOwner, hard.NewOwner)
	}
	if saved := drill.readRunFile("report.json"); saved != r.stdout {
		t.Errorf("report.json differs from stdout:\n%s\n%s", saved, r.stdout)
	}
}
