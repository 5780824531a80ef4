package monitor

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var noon = time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)

func at(minutes float64) time.Time { return noon.Add(time.Duration(minutes * float64(time.Minute))) }

// newTimedEvent returns an event with the given start and duration, both in minutes.
func newTimedEvent(eventType Type, id string, from, duration float64) Event {
	return Event{
		Type:         eventType,
		ID:           id,
		VIP:          "10.5.0.50",
		At:           at(from + duration),
		StartedAt:    new(at(from)),
		Seconds:      new(60 * duration),
		LowerSeconds: new(60 * duration),
	}
}

func TestBuildRecords(t *testing.T) {
	watching := Event{Type: Watching, VIP: "10.5.0.50", At: noon, NewOwner: "cp-1"}
	down := Event{Type: Down, ID: "b", VIP: "10.5.0.50", At: at(51), StartedAt: new(at(50))}
	gap := newTimedEvent(Gap, "", 30, 10)
	gap.VIP = ""
	moved := newTimedEvent(Outage, "a", 10, 1)
	moved.OldOwner, moved.NewOwner = "cp-1", "cp-2"
	causeUpdate := moved
	causeUpdate.Type, causeUpdate.Cause = CauseUpdate, Crashed
	type summary struct {
		Monitored, Downtime float64 // minutes
		Outages, Moves      int
	}
	tests := []struct {
		name     string
		events   []Event
		from, to float64
		want     summary
	}{
		{name: "no outages", events: []Event{watching}, from: 0, to: 60, want: summary{Monitored: 60}},
		{
			name:   "monitored for only part of the period",
			events: []Event{watching},
			from:   -60,
			to:     60,
			want:   summary{Monitored: 60},
		},
		{
			name:   "outage with a cause update counts once",
			events: []Event{watching, moved, causeUpdate},
			from:   0,
			to:     60,
			want:   summary{Monitored: 60, Downtime: 1, Outages: 1, Moves: 1},
		},
		{
			name:   "outage before the period is excluded",
			events: []Event{watching, moved},
			from:   20,
			to:     60,
			want:   summary{Monitored: 40},
		},
		{
			name:   "outage that overlaps the start of the period counts in part",
			events: []Event{watching, moved},
			from:   10.5,
			to:     60,
			want:   summary{Monitored: 49.5, Downtime: 0.5, Outages: 1, Moves: 1},
		},
		{
			name:   "gap is excluded from the monitored time",
			events: []Event{watching, gap},
			from:   0,
			to:     60,
			want:   summary{Monitored: 50},
		},
		{
			name:   "ongoing outage",
			events: []Event{watching, down},
			from:   0,
			to:     60,
			want:   summary{Monitored: 60, Downtime: 10, Outages: 1},
		},
		{
			name:   "down event followed by the end of the outage",
			events: []Event{watching, down, newTimedEvent(Outage, "b", 50, 2)},
			from:   0,
			to:     60,
			want:   summary{Monitored: 60, Downtime: 2, Outages: 1},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			records := BuildRecords(tt.events, at(tt.from), at(tt.to))
			if len(records) != 1 {
				t.Fatalf("%d records; want one", len(records))
			}
			r := records[0]
			got := summary{
				Monitored: r.Watched.Minutes(),
				Downtime:  r.Gone.Minutes(),
				Outages:   len(r.Outages),
				Moves:     r.Moves(),
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("record (-want +got):\n%s", diff)
			}
			wantAvailability := 1 - tt.want.Downtime/tt.want.Monitored
			if availability, ok := r.Availability(); !ok || availability != wantAvailability {
				t.Errorf("Availability() = %v, %t; want %v", availability, ok, wantAvailability)
			}
		})
	}
}

func TestEventsLeftOpen(t *testing.T) {
	down := Event{Type: Down, ID: "a", VIP: "10.5.0.50", At: at(1), StartedAt: new(at(0))}
	disconnected := Event{Type: Down, ID: "c", VIP: "10.5.0.51", At: at(1), StartedAt: new(at(0)), Reason: AllNodesUnreachable}
	endedOutage := func(id string, cause Cause, ended float64) Event {
		e := newTimedEvent(Outage, id, ended-1, 1)
		e.Cause = cause
		return e
	}
	for _, tt := range []struct {
		name          string
		events        []Event
		mark          time.Time
		left, closing string
	}{
		{"a VIP was down", []Event{endedOutage("b", Rebooted, -9), down}, at(3), "outage a 180s", "gap  300s"},
		{"all nodes were unreachable", []Event{disconnected}, at(3), "gap c 180s", "gap  300s"},
		{"outage had ended", []Event{down, endedOutage("a", Rebooted, 2)}, at(8), "", ""},
		{"outage had no cause yet", []Event{down, endedOutage("a", "", 2.9)}, at(3), "", "gap  300s, outage a 60s"},
		{"old outage without a cause from an earlier release", []Event{endedOutage("a", "", -90)}, at(8), "", ""},
		{"no previous monitor", nil, time.Time{}, "", ""},
	} {
		format := func(events []Event) string {
			var all []string
			for _, e := range events {
				all = append(all, fmt.Sprint(e.Type, " ", e.ID, " ", *e.Seconds, "s"))
			}
			return strings.Join(all, ", ")
		}
		if left, closing := EventsLeftOpen(tt.events, tt.mark, at(8)); format(left) != tt.left || format(closing) != tt.closing {
			t.Errorf("%s: EventsLeftOpen() = %q and %q; want %q and %q", tt.name, format(left), format(closing), tt.left, tt.closing)
		}
	}
}

// BenchmarkRecords aggregates the outages of a flapping VIP.
func TestLossesCountOnlyWhileTheVIPWasMonitoredAndUp(t *testing.T) {
	losses := newTimedEvent(Losses, "a", 0, 60)
	losses.Lost, losses.Connections = 5, 10
	for overlapping, want := range map[Type]float64{Gap: 0.5, Outage: 0.25} {
		events := []Event{{Type: Watching, VIP: "10.5.0.50", At: noon}, newTimedEvent(overlapping, "b", 10, 30), losses}
		if got, _ := BuildRecords(events, noon, at(60))[0].Availability(); got != want {
			t.Errorf("%s for half of the time: availability = %v; want %v", overlapping, got, want)
		}
	}
}

func BenchmarkRecords(b *testing.B) {
	const outages = 40_000
	events := []Event{{Type: Watching, VIP: "10.5.0.50", At: noon, NewOwner: "cp-1"}}
	for i := range outages {
		o := newTimedEvent(Outage, strconv.Itoa(i), float64(10*i+1), 1)
		causeUpdate := o
		causeUpdate.Type = CauseUpdate
		gap := newTimedEvent(Gap, "", float64(10*i+5), 1)
		gap.VIP = ""
		events = append(events, o, causeUpdate, gap)
	}
	for b.Loop() {
		if r := BuildRecords(events, noon, at(10*outages)); len(r[0].Outages) != outages {
			b.Fatalf("%d outages; want %d", len(r[0].Outages), outages)
		}
	}
}

func TestNextMonitorClosesASplitBrain(t *testing.T) {
	open := Event{ID: "a", Type: SplitBrain, At: at(20), VIP: "10.5.0.50", StartedAt: new(at(10))}
	_, closing := EventsLeftOpen([]Event{open}, at(30), at(40))
	if last := closing[len(closing)-1]; last.ID != open.ID || !last.EndedAt().Equal(at(30)) {
		t.Errorf("closing events = %+v; want the split brain to end when the monitor stopped", closing)
	}
}
