package monitorcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/report"
)

func TestMonitorRejectsInvalidOptions(t *testing.T) {
	for line, want := range map[string]string{
		"monitor --keep soon":                   "--keep: \"soon\"",
		"monitor --look-every -1s":              "-1s",
		"monitor report --since never":          "--since: \"never\"",
		"monitor report --state " + t.TempDir(): "--state",
		"monitor --talosconfig /no/such/file":   "/no/such/file",
		"monitor report -o html":                "output format \"html\"",
	} {
		if _, stderr, code := newHarness(t).RunLine(line); code != 2 || !strings.Contains(stderr, want) || !strings.Contains(stderr, "hint: ") {
			t.Errorf("vipctl %s = exit code %d, %s; want 2, %q, and a hint", line, code, stderr, want)
		}
	}
}

// An entry that lacks the fields required by its type counts as unreadable.
func TestMonitorSkipsCorruptedRecords(t *testing.T) {
	now := time.Now().UTC()
	at := func(minutes int) string { return now.Add(time.Duration(minutes) * time.Minute).Format(time.RFC3339) }
	validRecords := fmt.Sprintf(`{"type":"watching","at":%q,"vip":"10.5.0.50","newOwner":"cp-1"}
{"id":"a","type":"outage","at":%q,"vip":"10.5.0.50","startedAt":%q,"seconds":7,"lowerSeconds":6,"upperSeconds":8,"oldOwner":"cp-1","newOwner":"cp-2"}
`, at(-60), at(-30), at(-30))
	for _, line := range []string{
		`{"id":"b","type":"outage","at":%q,"vip":"10.5.0.50","seconds":1,"lowerSeconds":1}`,
		`{"id":"b","type":"outage","at":%q,"vip":"10.5.0.50","startedAt":%[1]q,"seconds":1}`,
		`{"id":"b","type":"cause","at":%q,"vip":"10.5.0.50"}`,
		`{"id":"b","type":"down","at":%q,"vip":"10.5.0.50"}`,
		`{"id":"b","type":"gap","at":%q,"vip":"10.5.0.50"}`,
		`{"type":"gap","at":%q}`,
		`{"type":"watching","at":%q}`,
		`{"at":%q}`,
		`{"type":"down","startedAt":%q,"vip":"10.5.0.50"}`,
	} {
		line = fmt.Sprintf(line, at(-10))
		dir := t.TempDir()
		text := fmt.Sprintf("{\"apiVersion\":%q,\"kind\":%q}\n%s%s\n", journalHeader.APIVersion, journalHeader.Kind, validRecords, line)
		if err := os.WriteFile(filepath.Join(dir, "events.jsonl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		out, stderr, code := newHarness(t).RunLine("monitor report --state " + dir)
		if code != 0 || strings.Count(out, "cp-1  cp-2") != 1 || !strings.Contains(stderr, "1 unreadable") {
			t.Errorf("with %s: exit code %d, %s%s; want the one outage, and a warning", line, code, out, stderr)
		}
		h := newHarness(t)
		rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if err := rec.close(); err != nil {
			t.Fatal(err)
		}
	}
}

// eventSummary holds the fields of a monitor event that the tests compare. The fake nodes have no boot data, so the
// cause is omitted.
type eventSummary struct {
	Type, OldOwner, NewOwner string
	Duration                 *time.Duration
}

// parseEvents parses the output of "vipctl monitor -o json".
func parseEvents(t *testing.T, output string) (events []report.MonitorEvent) {
	t.Helper()
	for line := range strings.Lines(output) {
		var e report.MonitorEvent
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v; want a JSON value on each line", line, err)
		}
		events = append(events, e)
	}
	return events
}

// summarizeEvents summarizes the events, and rounds their durations to the given precision.
func summarizeEvents(events []report.MonitorEvent, precision time.Duration) (summaries []eventSummary) {
	for _, e := range events {
		summary := eventSummary{Type: string(e.Type), OldOwner: e.OldOwner, NewOwner: e.NewOwner}
		if e.Seconds != nil {
			summary.Duration = new(time.Duration(*e.Seconds * float64(time.Second)).Round(precision))
		}
		summaries = append(summaries, summary)
	}
	return summaries
}

func TestMain(m *testing.M) {
	os.Exit(testenv.Run(func() int {
		_ = os.Setenv("GOGC", "100") // keeps the monitor from slowing down the whole test process
		return m.Run()
	}))
}

func newHarness(t *testing.T) *factorytest.Harness {
	t.Helper()
	return factorytest.New(t, func(f *factory.Factory) *cobra.Command {
		return f.ConfigureRoot(&cobra.Command{Use: "vipctl"}, New(f, nil)...)
	})
}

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
