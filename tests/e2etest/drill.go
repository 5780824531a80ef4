//go:build linux

package e2etest

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// ShortTimeout is the shortest --timeout for a command that must succeed. A query of the cluster takes 0.4s on two idle cores,
// and over 1s next to another lab. If a query times out, vipctl correctly refuses to act.
const ShortTimeout = 3 * time.Second

// QuickFlags keep a drill short. TolerantFlags are for drills that measure nothing and may run next to other
// labs, where CPU load must not be mistaken for an unstable service.
var (
	QuickFlags    = []string{"failover-test", "--yes", "-o", "json", "--baseline", "1s", "--settle", "2s"}
	TolerantFlags = slices.Clip(append(QuickFlags, "--interval", "100ms", "--probe-timeout", "500ms"))
)

// RunDrills runs failover-test and validates its report against the schema and the lab's event log.
func (l *Lab) RunDrills(code int, args ...string) report.DrillReport {
	l.T.Helper()
	return l.CheckReport(code, l.RunVipctl(slices.Concat(QuickFlags, args)...))
}

// RunWithoutFault is like RunDrills for a run that must not inject a fault.
func (l *Lab) RunWithoutFault(code int, args ...string) report.DrillReport {
	l.T.Helper()
	return l.CheckReport(code, l.RunVipctl(slices.Concat(TolerantFlags, args)...))
}

// CheckReport validates the report of a run against its schema, the expected exit code and the lab's event
// log.
func (l *Lab) CheckReport(code int, r Result) report.DrillReport {
	l.T.Helper()
	r.AssertSchema(l.T, "drillreport")
	var doc report.DrillReport
	r.Decode(l.T, &doc)
	if r.Code != code {
		l.T.Fatalf("exit code %d; want %d\n%s", r.Code, code, r)
	}
	l.VerifyAgainstEventLog(doc)
	return doc
}

// AssertAuthenticatedDrill checks that a drill held the Lease, verified /readyz and measured an idle watch.
func (l *Lab) AssertAuthenticatedDrill(r Result) {
	l.T.Helper()
	doc := l.CheckReport(0, r)
	drill := doc.Drills[0]
	if doc.Locked != report.LockedCluster {
		l.T.Errorf("want a drill that holds the Lease\n%s", r)
	}
	if drill.IdleWatch == nil || drill.IdleWatch.FromAtSeconds == nil {
		l.T.Errorf("idle watch = %+v; want a measured stall", drill.IdleWatch)
	}
	if readyz := ReadyzOutage(drill); readyz == nil || readyz.Seconds == nil {
		l.T.Errorf("/readyz outage = %+v; want /readyz to succeed before and after the failover", readyz)
	}
}

// ReadyzOutage returns the outage that the drill's /readyz probe measured.
func ReadyzOutage(d report.Drill) *report.Outage {
	return d.Probes[slices.IndexFunc(d.Probes, func(p report.Probe) bool { return p.Name == chaos.HTTPS })].Outage
}

// Seconds converts seconds from a report to a duration.
func Seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
