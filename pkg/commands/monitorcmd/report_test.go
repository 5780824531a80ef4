package monitorcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/report"
)

// writeJournal writes a journal with the given events, and returns the path of its file.
func writeJournal(tb testing.TB, dir string, events ...monitor.Event) string {
	tb.Helper()
	var content bytes.Buffer
	lines := json.NewEncoder(&content)
	_ = lines.Encode(journalHeader)
	for _, e := range events {
		_ = lines.Encode(e)
	}
	path := filepath.Join(dir, "events.jsonl")
	if err := os.WriteFile(path, content.Bytes(), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

func TestReportListsOutagesAfterADamagedLine(t *testing.T) {
	dir, began := t.TempDir(), time.Now().Add(-time.Hour)
	damaged := newOutage("damaged", began.Add(time.Minute))
	damaged.Reason = strings.Repeat("x", 2<<20)
	writeJournal(t, dir, newOutage("older", began), damaged, newOutage("newer", began.Add(2*time.Minute)))
	if err := mustOpenRecorder(t, newHarness(t), dir).close(); err != nil {
		t.Fatal(err)
	}
	stdout, stderr, code := newHarness(t).RunLine("monitor report -o json --state " + dir)
	var doc report.MonitorReport
	if err := json.Unmarshal([]byte(stdout), &doc); err != nil || code != cli.ExitOK {
		t.Fatalf("monitor report = %d, %v\n%s", code, err, stderr)
	}
	if len(doc.VIPs) != 1 || len(doc.VIPs[0].Outages) != 2 || !strings.Contains(stderr, "1 unreadable record") {
		t.Errorf("monitor report printed\n%s%s\nwant two outages and a warning", stdout, stderr)
	}
}

func TestReportNamesTheArchivesOfOlderReleases(t *testing.T) {
	dir := t.TempDir()
	archive := filepath.Join(dir, "archive-2026-03-03-1")
	if err := os.Mkdir(archive, 0o700); err != nil {
		t.Fatal(err)
	}
	writeJournal(t, dir)
	if _, stderr, code := newHarness(t).RunLine("monitor report --state " + dir); code != cli.ExitOK || !strings.Contains(stderr, archive) {
		t.Errorf("monitor report = %d\n%s\nwant 0 and the archive", code, stderr)
	}
}

// BenchmarkMonitorReport measures N and 10N records, of which half are gaps that affect all VIPs. The number of clusters
// is either 1 or grows with the records.
func BenchmarkMonitorReport(b *testing.B) {
	for _, size := range []struct{ records, clusters int }{{10_000, 1}, {100_000, 1}, {10_000, 100}, {100_000, 1000}} {
		b.Run(fmt.Sprintf("records=%d,clusters=%d", size.records, size.clusters), func(b *testing.B) {
			var events []monitor.Event
			for i := range size.records / 2 {
				e := newOutage(fmt.Sprint(i), time.Now().Add(time.Duration(i-size.records/2)*5*time.Minute))
				e.Context = fmt.Sprint("cluster-", i%size.clusters)
				events = append(events, e, monitor.Event{Type: monitor.Gap, At: e.At.Add(time.Minute), StartedAt: &e.At, Seconds: new(60.0)})
			}
			dir := b.TempDir()
			writeJournal(b, dir, events...)
			b.ReportAllocs()
			for b.Loop() {
				f := factory.New(&cli.Streams{Out: io.Discard, Err: io.Discard}, &factory.Interrupts{Stop: func() {}})
				root := f.ConfigureRoot(&cobra.Command{Use: "vipctl"}, New(f, nil)...)
				if code := f.Execute(b.Context(), root, strings.Fields("monitor report --since 400d --state "+dir)); code != 0 {
					b.Fatalf("monitor report = %d", code)
				}
			}
		})
	}
}
