package monitor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Outages are found regardless of the clock at the time of recording. The monitor started at noon, and the
// report is made an hour later.
func TestRecordsSurviveWrongClock(t *testing.T) {
	const day = 24 * 60
	watching := func(minute float64) Event {
		return Event{Type: Watching, VIP: "10.5.0.50", At: at(minute), NewOwner: "cp-1"}
	}
	sleepGap := func(from, to float64) Event {
		e := newTimedEvent(Gap, "", from, to-from)
		e.VIP = ""
		return e
	}
	settled := func(e Event) Event { // an outage is recorded once the VIP has been up for a while
		e.At = e.At.Add(time.Minute)
		return e
	}
	const years, weeks = -20 * 365 * day, -50 * day // 50 days back is still after the first vipctl release
	for _, tt := range []struct {
		name          string
		events        []Event
		wantMonitored float64   // minutes
		wantStarts    []float64 // outage start times, in minutes after noon
	}{
		{
			name: "correct clock",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				sleepGap(20, 30),
				newTimedEvent(Outage, "b", 40, 1),
			},
			wantMonitored: 50,
			wantStarts:    []float64{10, 40},
		},
		{
			name: "two clusters recorded at the same moment",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				newTimedEvent(Outage, "b", 9.99, 1),
				newTimedEvent(Outage, "c", 40, 1),
			},
			wantMonitored: 60,
			wantStarts:    []float64{9.99, 10, 40},
		},
		{
			name: "clock set back slightly",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				newTimedEvent(Outage, "b", 9.8, 1),
				newTimedEvent(Outage, "c", 9.9, 1),
				newTimedEvent(Outage, "d", 40, 1),
			},
			wantMonitored: 60,
			wantStarts:    []float64{9.8, 9.9, 10, 40},
		},
		{
			name: "clock ahead for one minute",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				sleepGap(20, 400*day),
				sleepGap(21, 21),
				newTimedEvent(Outage, "b", 40, 1),
			},
			wantMonitored: 59,
			wantStarts:    []float64{10, 40},
		},
		{
			name: "outage while the clock was ahead",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				sleepGap(20, 400*day),
				newTimedEvent(Outage, "b", 400*day+1, 1),
				sleepGap(23, 23),
			},
			wantMonitored: 57,
			wantStarts:    []float64{10, 22},
		},
		{
			name:          "clock one day ahead at monitor startup",
			events:        []Event{watching(day), sleepGap(1, 1), newTimedEvent(Outage, "a", 10, 1)},
			wantMonitored: 59,
			wantStarts:    []float64{10},
		},
		{
			name: "monitor killed while the clock was ahead",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				sleepGap(20, day),
				watching(30),
				newTimedEvent(Outage, "b", 40, 1),
			},
			wantMonitored: 50,
			wantStarts:    []float64{10, 40},
		},
		{
			name: "clock years behind at boot",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				watching(years),
				newTimedEvent(Outage, "b", years+1, 1),
				sleepGap(years+3, 30),
				newTimedEvent(Outage, "c", 40, 1),
			},
			wantMonitored: 41,
			wantStarts:    []float64{10, 29, 40},
		},
		{
			name: "clock years behind when the first monitor started",
			events: []Event{
				watching(years),
				settled(newTimedEvent(Outage, "a", years+1, 1)),
				sleepGap(years+5, 30),
				newTimedEvent(Outage, "b", 40, 1),
			},
			wantMonitored: 30,
			wantStarts:    []float64{28, 40},
		},
		{
			name: "clock weeks behind at boot",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				watching(weeks),
				watching(weeks),
				newTimedEvent(Outage, "b", weeks+1, 1),
				newTimedEvent(Outage, "c", weeks+2.5, 0.5),
				sleepGap(weeks+4, 30),
				newTimedEvent(Outage, "d", 40, 1),
			},
			wantMonitored: 41,
			wantStarts:    []float64{10, 29, 29.5, 40},
		},
		{
			name: "clock weeks behind for longer than the earlier monitored time",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 3, 1),
				newTimedEvent(Outage, "b", 5, 1),
				watching(weeks),
				newTimedEvent(Outage, "c", weeks+20, 1),
				sleepGap(weeks+25, 30),
				newTimedEvent(Outage, "d", 40, 1),
			},
			wantMonitored: 36,
			wantStarts:    []float64{3, 5, 29, 40},
		},
		{
			name: "monitor restarted while the clock was weeks behind",
			events: []Event{
				watching(0),
				newTimedEvent(Outage, "a", 10, 1),
				watching(weeks),
				sleepGap(weeks+1, weeks+2),
				watching(weeks + 2),
				sleepGap(weeks+3, weeks+4),
				watching(weeks + 4),
				sleepGap(11, 30),
				watching(30),
				newTimedEvent(Outage, "b", 40, 1),
			},
			wantMonitored: 41,
			wantStarts:    []float64{10, 40},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			records := BuildRecords(tt.events, at(-60), at(60))
			if len(records) != 1 {
				t.Fatalf("%d records; want one", len(records))
			}
			var starts []float64
			for _, o := range records[0].Outages {
				starts = append(starts, o.StartedAt.Sub(noon).Minutes())
			}
			if diff := cmp.Diff(tt.wantStarts, starts); diff != "" {
				t.Errorf("outage start times (-want +got):\n%s", diff)
			}
			if got := records[0].Watched.Minutes(); got != tt.wantMonitored {
				t.Errorf("monitored for %v minutes; want %v", got, tt.wantMonitored)
			}
		})
	}
}

// The machine started without a network and with a clock that was years behind, so the gap until it had a
// route to the VIP appears to have begun years ago. Earlier outages must still count.
func TestGapWithWrongClockHidesNoOutages(t *testing.T) {
	const years = -3 * 365 * 24 * 60
	before := []Event{{Type: Watching, VIP: "10.5.0.50", At: at(0), NewOwner: "cp-1"}, newTimedEvent(Outage, "a", 10, 1)}
	began := Event{ID: "gap", Type: Gap, VIP: "10.5.0.50", At: at(years), StartedAt: new(at(years))}
	set := newTimedEvent(Gap, "", years+1, 30-years-1)
	set.VIP = ""
	ended := began
	ended.At, ended.Seconds = at(35), new(60.0*(35-years))
	for name, later := range map[string][]Event{
		"gap has ended": {set, ended}, "gap is ongoing": {set}, "clock is set after the monitor exits": {ended},
	} {
		r := BuildRecords(slices.Concat(before, []Event{began}, later), at(-60), at(60))[0]
		if r.Gone != time.Minute || len(r.Outages) != 1 || r.Watched < 10*time.Minute {
			t.Errorf("%s: downtime %v, monitored time %v; want one outage of 1m and at least 10m monitored", name, r.Gone, r.Watched)
		}
	}
}

// The clock was 40 days ahead when the monitor started. The machine sleeps every night, including the night
// in which the real time reaches the wrong timestamps.
func TestClockAheadAtStartup(t *testing.T) {
	const day = 24 * 60
	events := []Event{{Type: Watching, VIP: "10.5.0.50", At: at(-14.1 * day)}, newTimedEvent(Gap, "", -55*day, 0)}
	events[1].VIP = ""
	for d := -54.0; d < 0; d++ {
		sleepGap := newTimedEvent(Gap, "", d*day-600, 480)
		sleepGap.VIP = ""
		events = append(events, sleepGap, newTimedEvent(Outage, fmt.Sprint(d), d*day, 1))
	}
	for i, e := range CorrectClockJumps(events, at(0)) {
		if i > 0 && !e.At.Equal(events[i].At) {
			t.Fatalf("event %d: want the recorded time %v, got %v", i, events[i].At, e.At)
		}
	}
}

// A report must work even if the clock has not been set since boot.
func TestNowWithUnsetClock(t *testing.T) {
	events := []Event{{At: at(1)}, {At: at(5)}, {At: time.Unix(60, 0)}}
	for now, want := range map[time.Time]time.Time{at(3): at(3), at(9): at(9), time.Unix(90, 0): at(5)} {
		if got := NowOrLatestEventTime(events, now); !got.Equal(want) {
			t.Errorf("NowOrLatestEventTime(%v) = %v; want %v", now, got, want)
		}
	}
}
