package monitor

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestRecentFilterPreservesTheRecords(t *testing.T) {
	if testing.Short() {
		t.Skip("builds records from 150,000 events")
	}
	const (
		day     = 24 * time.Hour
		outages = 15_000
		spacing = 5 * time.Minute
	)
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	now := start.Add((outages + 1) * spacing)
	from := now.Add(-day)
	for _, tt := range []struct {
		name string
		// The clock is wrong by offset during the 50 outages that start with firstWrong.
		offset     time.Duration
		firstWrong int
	}{
		{name: "correct clock"},
		{name: "clock behind before the period", offset: -40 * day, firstWrong: 9000},
		{name: "clock behind during the period", offset: -40 * day, firstWrong: outages - 100},
		{name: "clock unset during the period", offset: -30 * 365 * day, firstWrong: outages - 100},
		{name: "clock in the future", offset: 400 * day, firstWrong: 100},
	} {
		t.Run(tt.name, func(t *testing.T) {
			all := []Event{
				{Type: Watching, At: start, VIP: "idle", Unprobed: true},
				{Type: Watching, At: start, VIP: "down"},
				{Type: Watching, At: start, VIP: "flapping"},
				{Type: Down, ID: "open", At: start, StartedAt: &start, VIP: "down"},
			}
			for i := range outages {
				began, id := start.Add(time.Duration(i)*spacing), strconv.Itoa(i)
				if i >= tt.firstWrong && i < tt.firstWrong+50 {
					began = began.Add(tt.offset)
				}
				all = append(all,
					Event{Type: Down, ID: id, At: began.Add(5 * time.Second), StartedAt: &began, VIP: "flapping"},
					Event{Type: Outage, ID: id, At: began.Add(time.Minute), StartedAt: &began, VIP: "flapping", Seconds: new(50.0)},
				)
			}
			filter := RecentFilter{From: from, Now: now}
			var recent []Event
			for _, e := range all {
				recent = filter.Append(recent, e)
			}
			if len(recent) > 2*minDiscardBatch {
				t.Errorf("the filter retained %d of %d events", len(recent), len(all))
			}
			recent = filter.discardOld(slices.Clone(recent))
			want := BuildRecords(all, from, now)
			if diff := cmp.Diff(want, BuildRecords(recent, from, now), cmpopts.IgnoreUnexported(Record{})); diff != "" || len(want) != 3 {
				t.Errorf("%d records; want 3 that do not differ (-all +recent):\n%s", len(want), diff)
			}
		})
	}
}
