package drillcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// storeRun stores a run with the given number of drills. The first drill has the given number of samples.
func storeRun(b *testing.B, drills, samples int) {
	b.Helper()
	run, err := runs.Begin()
	if err != nil {
		b.Fatal(err)
	}
	file, err := run.KeepSamples()
	if err != nil {
		b.Fatal(err)
	}
	for i := range samples {
		sent := time.Duration(i) * 20 * time.Millisecond
		file.Add(1, "tcp", outage.Sample{Sent: sent, Done: sent + time.Millisecond, Result: outage.OK})
	}
	var doc report.DrillReport
	for i := range drills {
		doc.Drills = append(doc.Drills, report.Drill{
			Mode: "graceful", Round: i + 1, OldOwner: "cp-1", NewOwner: "cp-2", FaultAt: &report.Instant{RunSeconds: 5},
			Probes: []report.Probe{{Name: "tcp"}},
		})
	}
	if err := errors.Join(file.Close(), run.Report(doc), run.Close()); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkRuns measures the commands that read run directories, each with N and 10N of one input.
func BenchmarkRuns(b *testing.B) {
	for _, bench := range []struct {
		name, line string
		n          int
		store      func(b *testing.B, n int)
	}{
		{name: "runs", line: "runs list", n: 100, store: func(b *testing.B, n int) {
			b.Helper()
			for range n {
				storeRun(b, 1, 0)
			}
		}},
		{name: "drills", line: "runs show last -o json", n: 1000, store: func(b *testing.B, n int) { b.Helper(); storeRun(b, n, 0) }},
		{name: "samples", line: "runs analyze last", n: 30_000, store: func(b *testing.B, n int) { b.Helper(); storeRun(b, 1, n) }},
	} {
		for _, n := range []int{bench.n, 10 * bench.n} {
			b.Run(fmt.Sprintf("%s=%d", bench.name, n), func(b *testing.B) {
				b.Cleanup(xdg.Reload)
				b.Setenv("XDG_STATE_HOME", b.TempDir())
				xdg.Reload()
				bench.store(b, n)
				b.ReportAllocs()
				for b.Loop() {
					f := factory.New(&cli.Streams{Out: io.Discard, Err: io.Discard}, &factory.Interrupts{Stop: func() {}})
					code := f.Execute(b.Context(), root(f), strings.Fields(bench.line))
					if code == cli.ExitFailed || code == cli.ExitUsage { // analyze finds that the report lacks the outage
						b.Fatalf("vipctl %s = %d", bench.line, code)
					}
				}
			})
		}
	}
}
