package monitorcmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/report"
)

// A clock that is temporarily 400 days ahead must neither expire nor hide any outage.
func TestClockJumpAheadPrunesNothing(t *testing.T) {
	const day = 24 * time.Hour
	h, dir := newHarness(t), t.TempDir()
	rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", 100*day)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().Round(time.Millisecond)
	outage := func(id string, at time.Time) {
		rec.store(monitor.Event{ID: id, Type: monitor.Outage, At: at, VIP: factorytest.TheVIP, StartedAt: &at, Seconds: new(1.0), LowerSeconds: new(1.0)})
	}
	outage("old", now.Add(-200*day))
	outage("young", now.Add(-10*day))
	ahead := now.Add(400 * day)
	rec.recordClockJump(now, ahead, markInterval)
	rec.prune(ahead)
	outage("meanwhile", ahead.Add(5*time.Second))
	correctTime := now.Add(30 * time.Second)
	rec.recordClockJump(ahead.Add(20*time.Second), correctTime, markInterval)
	rec.prune(correctTime)
	outage("later", correctTime.Add(time.Minute))

	if err := rec.close(); err != nil {
		t.Fatal(err)
	}
	stored, err := readJournal(h.F, dir, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	records := monitor.BuildRecords(stored.Events, now.Add(-30*day), correctTime.Add(time.Hour))
	if len(records) != 1 || len(records[0].Outages) != 3 {
		t.Fatalf("records = %+v; want one, with the outages young, meanwhile and later", records)
	}
	for i, want := range []struct {
		id string
		at time.Time
	}{{"young", now.Add(-10 * day)}, {"meanwhile", correctTime}, {"later", correctTime.Add(time.Minute)}} {
		if got := records[0].Outages[i]; got.ID != want.id || !got.StartedAt.Equal(want.at) {
			t.Errorf("outage %d is %s, at %v; want %s, at %v", i, got.ID, got.StartedAt, want.id, want.at)
		}
	}
}

// The machine booted several times with a clock that was half a year behind. Earlier records must still
// appear in the report.
func TestReportAfterClockWasBehind(t *testing.T) {
	const day = 24 * time.Hour
	h, dir := newHarness(t), t.TempDir()
	rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", 400*day)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().Round(time.Millisecond)
	watching := func(at time.Time) {
		rec.store(monitor.Event{Type: monitor.Watching, At: at, VIP: factorytest.TheVIP, NewOwner: "cp-1"})
	}
	watching(now.Add(-20 * day))
	began := now.Add(-10 * day)
	rec.store(monitor.Event{
		ID:           "old",
		Type:         monitor.Outage,
		At:           began,
		VIP:          factorytest.TheVIP,
		StartedAt:    &began,
		Seconds:      new(1.0),
		LowerSeconds: new(1.0),
		OldOwner:     "cp-1",
		NewOwner:     "cp-2",
	})
	behind := now.Add(-180 * day)
	for range 5 {
		watching(behind)
		behind = behind.Add(time.Minute)
	}
	rec.recordClockJump(behind, now, markInterval)
	rec.prune(now)
	if err := rec.close(); err != nil {
		t.Fatal(err)
	}
	out, stderr, code := newHarness(t).RunLine("monitor report --state " + dir)
	if code != 0 || !strings.Contains(out, began.Local().Format(time.DateTime)+"  at least 1s") {
		t.Errorf("monitor report = exit code %d, %s%s; want the outage of %v", code, out, stderr, began)
	}
}

// A machine without a hardware clock can start in the year 2000. Earlier records must stay in the report once
// the clock is set.
func TestMonitorStartsWithUnsetClock(t *testing.T) {
	const day = 24 * time.Hour
	dir, now := t.TempDir(), time.Now().Round(time.Millisecond)
	began := now.Add(-10 * day)
	outage := monitor.Event{
		ID:           "old",
		Type:         monitor.Outage,
		At:           began.Add(70 * time.Second),
		VIP:          factorytest.TheVIP,
		StartedAt:    &began,
		Seconds:      new(70.0),
		LowerSeconds: new(70.0),
		OldOwner:     "cp-1",
		NewOwner:     "cp-2",
		Cause:        monitor.Crashed,
		Reason:       "cp-1 crashed",
	}
	down := monitor.Event{
		ID:        "old",
		Type:      monitor.Down,
		At:        began.Add(5 * time.Second),
		VIP:       factorytest.TheVIP,
		StartedAt: &began,
		OldOwner:  "cp-1",
	}
	unexplained := outage
	unexplained.Cause, unexplained.Reason = "", ""
	for name, last := range map[string][]monitor.Event{
		"an outage": {outage}, "it was down when the monitor ended": {down}, "its cause was still being looked for": {unexplained},
		"and one more": {outage, {Type: monitor.Watching, At: began.Add(day), VIP: factorytest.TheVIP, NewOwner: "cp-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			h, state := newHarness(t), dir+"/"+strings.ReplaceAll(name, " ", "-")
			open := func() *recorder {
				rec, err := openRecorder(h.F, &monitorOptions{State: state}, "table", 400*day)
				if err != nil {
					t.Fatal(err)
				}
				return rec
			}
			rec := open()
			rec.store(monitor.Event{Type: monitor.Watching, At: began.Add(-day), VIP: factorytest.TheVIP, NewOwner: "cp-1"})
			for _, e := range last {
				rec.store(e)
			}
			_ = rec.journal.Mark(began.Add(2 * time.Minute))
			_ = rec.close()
			synctest.Test(t, func(t *testing.T) {
				rec := open()
				rec.store(monitor.Event{Type: monitor.Watching, At: time.Now(), VIP: factorytest.TheVIP, NewOwner: "cp-1"})
				for _, left := range rec.ongoing[""] {
					left.At = time.Now()
					rec.store(left)
				}
				noRoute := monitor.Event{
					ID:        "gap",
					Type:      monitor.Gap,
					At:        time.Now(),
					VIP:       factorytest.TheVIP,
					StartedAt: new(time.Now()),
					Reason:    "this machine has no route to it",
				}
				rec.store(noRoute)
				time.Sleep(time.Minute)
				rec.ranAt = time.Now()
				rec.recordClockJump(time.Now(), now, time.Second)
				noRoute.At, noRoute.Seconds = now, new(now.Sub(*noRoute.StartedAt).Seconds())
				rec.store(noRoute)
				rec.prune(now)
				_ = rec.close()
			})
			out, stderr, code := newHarness(t).RunLine("monitor report -o json --state " + state)
			var r report.MonitorReport
			if err := json.Unmarshal([]byte(out), &r); code != 0 || err != nil {
				t.Fatalf("monitor report = exit code %d, %s%s", code, out, stderr)
			}
			if v := r.VIPs[0]; v.GoneSeconds == 0 || len(v.Outages) != 1 || *v.Outages[0].Seconds < 70 || !v.Outages[0].StartedAt.Equal(began) {
				t.Errorf("downtime = %vs: %+v; want the outage of 70s at %v", v.GoneSeconds, v.Outages, began)
			}
		})
	}
}

// The monitor runs longer with the wrong clock than it ran before. No outage may be lost from the report or
// the journal.
func TestMonitorWithClockYearsBehind(t *testing.T) {
	h, dir := newHarness(t), t.TempDir()
	n := 0
	recordOutages := func(from time.Time, outages int, every time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(from))
			rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", 400*24*time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			rec.store(monitor.Event{Type: monitor.Watching, At: time.Now(), VIP: factorytest.TheVIP, NewOwner: "cp-1"})
			for range outages {
				time.Sleep(every)
				rec.ranAt = time.Now()
				n++
				rec.store(monitor.Event{
					ID:           fmt.Sprint(n),
					Type:         monitor.Outage,
					At:           time.Now(),
					VIP:          factorytest.TheVIP,
					StartedAt:    new(time.Now()),
					Seconds:      new(1.0),
					LowerSeconds: new(1.0),
					Cause:        monitor.Crashed,
				})
			}
			rec.recordLiveness()
			if err := rec.close(); err != nil {
				t.Fatal(err)
			}
		})
	}
	correctTime := time.Date(2035, 6, 1, 0, 0, 0, 0, time.UTC)
	recordOutages(correctTime, 20, time.Minute)
	recordOutages(correctTime.AddDate(-3, 0, 0), 2, time.Hour)
	recordOutages(correctTime.Add(3*time.Hour), 1, time.Minute)
	stored, err := readJournal(h.F, dir, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	records := monitor.BuildRecords(stored.Events, correctTime, correctTime.Add(4*time.Hour))
	if len(records) != 1 || len(records[0].Outages) != n {
		t.Errorf("the records of these hours are %+v; want one with %d outages", records, n)
	}
}

// The time asleep is a gap, even if the first event after waking is an outage.
func TestSleepIsRecordedAsGapBeforeOutage(t *testing.T) {
	h, dir := newHarness(t), t.TempDir()
	rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().Round(time.Millisecond)
	began := now.Add(-9 * time.Hour)
	rec.store(monitor.Event{Type: monitor.Watching, At: began, VIP: factorytest.TheVIP, NewOwner: "cp-1"})
	rec.ranAt = now.Add(-8 * time.Hour)
	rec.store(monitor.Event{
		ID:           "a",
		Type:         monitor.Outage,
		At:           now,
		VIP:          factorytest.TheVIP,
		StartedAt:    new(now.Add(-time.Second)),
		Seconds:      new(1.0),
		LowerSeconds: new(1.0),
	})
	if err := rec.close(); err != nil {
		t.Fatal(err)
	}
	stored, err := readJournal(h.F, dir, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	if watched := monitor.BuildRecords(stored.Events, began, now)[0].Watched.Round(time.Minute); watched != time.Hour {
		t.Errorf("monitored time = %v; want 1h, because the machine slept for 8", watched)
	}
}

// An earlier monitor of several clusters left an open gap in each, and an ongoing outage in one. The new
// monitor watches only the other cluster.
func TestMonitorClosesEventsOfOtherClusters(t *testing.T) {
	h, dir := newHarness(t), t.TempDir()
	rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"berlin", "paris"} {
		rec.store(monitor.Event{
			ID:        name,
			Type:      monitor.Gap,
			Context:   name,
			VIP:       factorytest.TheVIP,
			At:        time.Now(),
			StartedAt: new(time.Now()),
			Reason:    "no node of " + name + " could be reached",
		})
	}
	rec.store(monitor.Event{
		ID:        "down",
		Type:      monitor.Down,
		Context:   "paris",
		VIP:       "10.5.0.51",
		At:        time.Now(),
		StartedAt: new(time.Now()),
		Reason:    "cp-1 of paris does not answer",
	})
	if err := rec.close(); err != nil {
		t.Fatal(err)
	}
	if rec, err = openRecorder(h.F, &monitorOptions{State: dir, clusters: []string{"berlin"}}, "table", time.Hour); err == nil {
		err = rec.close()
	}
	if err != nil {
		t.Fatal(err)
	}
	output := h.Out.String()
	if !strings.Contains(output, "berlin") || strings.Contains(output, "10.5.0.51") || strings.Contains(output, "paris") {
		t.Errorf("the monitor of berlin printed %q; want its own gap only", output)
	}
	if last := rec.digest.Events[len(rec.digest.Events)-1]; last.ID != "down" || last.Type != monitor.Outage {
		t.Errorf("the last event is %+v; want the end of the outage in paris", last)
	}
}
