package monitorcmd

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"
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
	heapMiB := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc >> 20)
	}
	h, dir := newHarness(t), t.TempDir()
	writeOutages(t, dir, 50_000, 2*time.Minute)
	before := heapMiB()
	rec := mustOpenRecorder(t, h, dir)
	defer rec.close()
	if used := heapMiB() - before; used > 6 {
		t.Errorf("the recorder uses %d MiB; want at most 6", used)
	}
}
