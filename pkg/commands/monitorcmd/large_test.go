package monitorcmd

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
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
