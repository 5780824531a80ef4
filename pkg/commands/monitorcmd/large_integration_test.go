//go:build integration || slow

package monitorcmd

import (
	"testing"
	"time"
)

func TestRecorderDoesNotHoldTheJournalInMemory(t *testing.T) {
	const outages = 20_000
	h, dir := newHarness(t), t.TempDir()
	writeOutages(t, dir, outages, 2*time.Minute)
	rec := mustOpenRecorder(t, h, dir)
	defer rec.close()
	if held := len(rec.digest.Events) + len(rec.journal.Queued()); held > outages/2 {
		t.Errorf("the recorder holds %d of %d events; want only the recent events", held, outages)
	}
	summaries, _ := rec.summarize(time.Now())
	if len(summaries) != 1 {
		t.Fatalf("the recorder summarizes %d VIPs; want 1", len(summaries))
	}
	if listed := len(summaries[0].Total.Outages); listed != 1 {
		t.Errorf("the summary lists %d outages; want only the longest", listed)
	}
}
