//go:build integration || slow

package monitor

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestDigestPreservesTheRecords(t *testing.T) {
	const (
		day     = 24 * time.Hour
		outages = 10_000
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
		{name: "clock behind at a compaction", offset: -3 * day, firstWrong: revisionWindow - 25},
		{name: "clock in the future", offset: 400 * day, firstWrong: 100},
	} {
		t.Run(tt.name, func(t *testing.T) {
			all := []Event{
				{Type: Watching, At: start, VIP: "idle", Unprobed: true},
				{Type: Watching, At: start, VIP: "down"},
				{Type: Watching, At: start, VIP: "flapping"},
				{Type: Down, ID: "open", At: start, StartedAt: &start, VIP: "down"},
				{Type: Watching, At: start, VIP: "remote"},
				{Type: Down, ID: "revised", At: start, StartedAt: &start, VIP: "remote"},
			}
			for i := range outages {
				began, id := start.Add(time.Duration(i)*spacing), strconv.Itoa(i)
				if i >= tt.firstWrong && i < tt.firstWrong+50 {
					began = began.Add(tt.offset)
				}
				all = append(all,
					Event{Type: Down, ID: id, At: began.Add(5 * time.Second), StartedAt: &began, VIP: "flapping"},
					Event{Type: Outage, ID: id, At: began.Add(time.Minute), StartedAt: &began, VIP: "flapping", Seconds: new(float64(i % 53))},
				)
				later := began.Add(2 * time.Minute)
				switch i % 100 {
				case 70:
					all = append(all,
						Event{Type: Gap, At: later.Add(time.Minute), StartedAt: &later, Seconds: new(60.0)},
						Event{Type: Watching, At: later.Add(time.Minute), VIP: "flapping"},
					)
				case 60:
					all = append(all, Event{Type: Losses, At: later, StartedAt: &began, VIP: "flapping", Seconds: new(8.0), Lost: 1, Connections: 2})
				}
			}
			all = append(all, Event{Type: Gap, ID: "revised", At: now, StartedAt: &start, VIP: "remote", Seconds: new(now.Sub(start).Seconds())})
			digest := Digest{From: from}
			for _, e := range all {
				digest.Add(e, now)
			}
			if len(digest.Events) > 3*revisionWindow {
				t.Errorf("the digest retained %d of %d events", len(digest.Events), len(all))
			}
			ignored := cmpopts.IgnoreUnexported(Record{})
			want := BuildRecords(all, from, now)
			if diff := cmp.Diff(want, BuildRecords(digest.Events, from, now), ignored); diff != "" || len(want) != 4 {
				t.Errorf("%d records; want 4 that do not differ (-all +digest):\n%s", len(want), diff)
			}
			got, _ := digest.Summarize(now)
			for i, r := range BuildRecords(all, start, now) {
				if total := got[i].Total; total.Watched != r.Watched || total.Gone != r.Gone || total.lossy != r.lossy {
					t.Errorf("%s: down for %v of %v; want %v of %v", r.VIP, total.Gone, total.Watched, r.Gone, r.Watched)
				}
			}
			uncompacted, _ := (&Digest{Events: all}).Summarize(now)
			if diff := cmp.Diff(uncompacted, got, ignored, cmpopts.IgnoreFields(Record{}, "From")); diff != "" {
				t.Errorf("the summaries differ (-all +digest):\n%.3000s", diff)
			}
		})
	}
}
