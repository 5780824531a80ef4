package monitorcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/report"
)

// newOutage returns an outage of 70s, recorded when it ended.
func newOutage(id string, began time.Time) monitor.Event {
	return monitor.Event{
		ID: id, Type: monitor.Outage, At: began.Add(70 * time.Second), VIP: factorytest.TheVIP, StartedAt: &began,
		Seconds: new(70.0), LowerSeconds: new(70.0), OldOwner: "cp-1", NewOwner: "cp-2", Cause: monitor.Crashed,
	}
}

func mustOpenRecorder(t *testing.T, h *factorytest.Harness, dir string) *recorder {
	t.Helper()
	rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", 400*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return rec
}

// A monitor records 20 outages and stops during the last one. A week later, the next monitor starts with a clock that is
// 2.5 years behind and is corrected after 14s. That monitor completes the last outage before or after the correction.
func TestReportKeepsOutageResumedWithUnsetClock(t *testing.T) {
	for _, steps := range [][]string{
		{"watch", "complete", "correct"},
		{"watch", "complete", "correct", "complete"},
		{"watch", "correct", "complete"},
		{"correct", "watch", "complete"},
	} {
		t.Run(fmt.Sprint(steps), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
				first := now.AddDate(0, 0, -7)
				storeOutagesUntilStopped(t, dir, first)
				time.Sleep(time.Until(now.AddDate(-2, -6, 0)))
				rec := mustOpenRecorder(t, newHarness(t), dir)
				resumed := rec.ongoing[""][0]
				for _, step := range steps {
					switch step {
					case "watch":
						rec.store(monitor.Event{Type: monitor.Watching, At: time.Now(), VIP: factorytest.TheVIP})
					case "complete":
						resumed.At = time.Now()
						rec.store(resumed)
					case "correct":
						time.Sleep(14 * time.Second)
						rec.recordLiveness()
						time.Sleep(time.Until(now))
						rec.recordLiveness()
					}
					time.Sleep(time.Second)
				}
				_ = rec.close()
				out, stderr, code := newHarness(t).RunLine("monitor report -o json --state " + dir)
				var doc report.MonitorReport
				if err := json.Unmarshal([]byte(out), &doc); code != 0 || err != nil {
					t.Fatalf("monitor report = %d\n%s%s", code, out, stderr)
				}
				v := doc.VIPs[0]
				if len(v.Outages) != 20 || v.GoneSeconds != 20*70 || !v.Outages[19].StartedAt.Equal(first.Add(19*time.Hour)) {
					t.Errorf("the report has %d outages and %vs of downtime; want 20 outages of 70s at their original times", len(v.Outages), v.GoneSeconds)
				}
			})
		})
	}
}

// storeOutagesUntilStopped writes a journal with 20 hourly outages. The monitor stopped 70s into the last outage.
func storeOutagesUntilStopped(t *testing.T, dir string, first time.Time) {
	t.Helper()
	rec := mustOpenRecorder(t, newHarness(t), dir)
	rec.store(monitor.Event{Type: monitor.Watching, At: first.Add(-time.Hour), VIP: factorytest.TheVIP})
	for i := range 19 {
		rec.store(newOutage(fmt.Sprint(i), first.Add(time.Duration(i)*time.Hour)))
	}
	last := first.Add(19 * time.Hour)
	rec.store(monitor.Event{ID: "19", Type: monitor.Down, At: last.Add(5 * time.Second), VIP: factorytest.TheVIP, StartedAt: &last})
	if err := errors.Join(rec.journal.Mark(last.Add(70*time.Second)), rec.close()); err != nil {
		t.Fatal(err)
	}
}
