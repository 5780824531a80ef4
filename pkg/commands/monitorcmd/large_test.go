package monitorcmd

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// writeOutages writes a journal of evenly spaced outages that ends now, and returns its lines.
func writeOutages(t *testing.T, dir string, count int, spacing time.Duration) [][]byte {
	t.Helper()
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	_ = out.Encode(journalHeader)
	for i := range count {
		_ = out.Encode(newOutage(strconv.Itoa(i), time.Now().Add(time.Duration(i-count)*spacing)))
	}
	if err := os.WriteFile(filepath.Join(dir, "events.jsonl"), text.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	return bytes.SplitAfter(text.Bytes(), []byte("\n"))
}

func TestRecorderDoesNotHoldTheJournalInMemory(t *testing.T) {
	testenv.OnlyIntegration(t)
	testenv.RaceOnlyNightly(t)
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
