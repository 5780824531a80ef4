package runs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestStoredRunsCanBeRead(t *testing.T) {
	xdg.StateHome = t.TempDir()
	if _, err := Find(Last); err == nil {
		t.Error("Find(Last) succeeded without any runs")
	}
	first := beginRun(t)
	samples := []outage.Sample{
		{Sent: 123456789, Done: 3600 * time.Second, Result: outage.OK, By: "cp-1"},
		{Sent: 1, Done: 2, Result: outage.Late, Suspect: true},
	}
	file, err := first.KeepSamples()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range samples {
		file.Add(1, "tcp", s)
	}
	for _, err := range []error{file.Close(), first.Report(map[string]int{"a": 1}), first.Close()} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{Last, first.ID, first.Path} {
		run, err := Find(name)
		if err != nil || run.ID != first.ID || time.Since(run.Began()) > time.Minute || run.Unfinished() {
			t.Errorf("Find(%s) = %+v, %v", name, run, err)
		}
		var doc map[string]int
		if err := run.ReadReport(&doc); err != nil || doc["a"] != 1 {
			t.Errorf("ReadReport = %v, %v", doc, err)
		}
		read, err := run.ReadSamples()
		var got []outage.Sample
		for _, s := range read {
			got = append(got, s.Judgeable())
		}
		if err != nil || !slices.Equal(got, samples) {
			t.Errorf("ReadSamples = %+v, %v; want %+v", got, err, samples)
		}
	}
	if err := os.WriteFile(filepath.Join(first.Path, samplesName), []byte("{\"drill\":1}\n{\"dri"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := first.ReadSamples(); err == nil {
		t.Error("ReadSamples accepted a truncated file")
	}
	second := beginRun(t) // still active
	defer func() { _ = second.Close() }()
	if run, err := Find(Last); err != nil || run.ID != second.ID || !errors.Is(run.ReadReport(nil), fs.ErrNotExist) {
		t.Errorf("Find(last) = %+v, %v; want the second, without a report", run, err)
	}
}

func TestOutdatedSkipsActiveAndUnfinishedRuns(t *testing.T) {
	xdg.StateHome = t.TempDir()
	var ids []string
	for i := range 4 {
		r := beginRun(t)
		ids = append(ids, r.ID)
		if i == 1 {
			_ = r.KeepUndo("something")
		}
		if i != 2 {
			_ = r.Report("done")
		}
		_ = r.Close()
		time.Sleep(2 * time.Millisecond) // a ULID has millisecond resolution
	}
	for _, tt := range []struct {
		keep   int
		before time.Time
		want   []string
	}{
		{-1, time.Time{}, nil},
		{1, time.Time{}, ids[:1]}, // the second run has a fault to undo, and the third is still active
		{0, time.Time{}, []string{ids[3], ids[0]}},
		{-1, time.Now().Add(time.Minute), []string{ids[3], ids[0]}},
	} {
		var got []string
		for _, r := range Outdated(tt.keep, tt.before) {
			got = append(got, r.ID)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("Outdated(%d, %v) = %q; want %q", tt.keep, tt.before, got, tt.want)
		}
	}
	before := time.Now().Add(-inactivityTimeout)
	if err := os.Chtimes(filepath.Join(runsDir(), ids[2], journalName), before, before); err != nil {
		t.Fatal(err)
	}
	if got := len(Outdated(0, time.Time{})); got != 3 {
		t.Errorf("Outdated returned %d runs; want 3, including the inactive run without a report", got)
	}
}

// A path can be relative, for example when the working directory is the run's directory.
func TestFindByRelativePath(t *testing.T) {
	xdg.StateHome = t.TempDir()
	want := beginRun(t)
	_ = want.Close()
	t.Chdir(want.Path)
	for _, name := range []string{".", "./", "../" + want.ID} {
		if got, err := Find(name); err != nil || got.ID != want.ID {
			t.Errorf("Find(%s) = %+v, %v; want run %s", name, got, err, want.ID)
		}
	}
	if got, err := Find(""); err == nil {
		t.Errorf("Find with an empty name = %+v; want an error", got)
	}
}

// A crash can truncate the last line of a file. Lines appended later must be readable.
func TestRunResumesAfterCrash(t *testing.T) {
	xdg.StateHome = t.TempDir()
	r := beginRun(t)
	_ = r.Close()
	for name, text := range map[string]string{
		journalName: `{"kind":"injecting","target":"cp-1"}` + "\n" + `{"kind":"wai`,
		samplesName: `{"drill":1}` + "\n" + `{"dri`,
	} {
		if err := os.WriteFile(filepath.Join(r.Path, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Open(r.ID)
	if err != nil {
		t.Fatal(err)
	}
	file, err := r.KeepSamples()
	if err != nil {
		t.Fatal(err)
	}
	file.Add(2, "tcp", outage.Sample{})
	if err := errors.Join(r.Journal(map[string]string{"kind": "recovered"}), r.Close(), file.Close()); err != nil {
		t.Fatal(err)
	}
	if fault, open := r.OpenFault(); open {
		t.Errorf("%+v is open; want it undone", fault)
	}
	if got, err := r.ReadSamples(); err != nil || len(got) != 2 {
		t.Errorf("ReadSamples = %+v, %v; want one from before the crash and one from after it", got, err)
	}
}

// Listing thousands of runs looks up each run by its ID, so the cost of a lookup must not depend on their number.
func BenchmarkFindByID(b *testing.B) {
	for _, count := range []int{1, 1000} {
		b.Run(fmt.Sprintf("%d runs", count), func(b *testing.B) {
			xdg.StateHome = b.TempDir()
			var last *Run
			for range count {
				last = beginRun(b)
				_ = last.Close()
			}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Find(last.ID); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// A job that publishes the last report must not publish an earlier pass in place of a refusal.
func TestLastSkipsOnlyDryRuns(t *testing.T) {
	xdg.StateHome = t.TempDir()
	store := func(result string, isDryRun bool) *Run {
		r := beginRun(t)
		if err := r.Report(map[string]any{"result": result, "dryRun": isDryRun}); err != nil {
			t.Fatal(err)
		}
		return r
	}
	requireLast := func(want *Run, why string) {
		t.Helper()
		if r, err := Find(Last); err != nil || r.ID != want.ID {
			t.Errorf("Find(Last) = %+v, %v; want %s", r, err, why)
		}
	}
	store("pass", true)
	requireLast(store("pass", true), "the newest dry run, because there is no other run")
	drill := store("pass", false)
	if err := drill.Journal(map[string]string{"kind": "injecting"}); err != nil {
		t.Fatal(err)
	}
	store("pass", true)
	store("refused", true)
	requireLast(drill, "the drill before the dry runs")
	requireLast(store("refused", false), "the refusal")
	requireLast(beginRun(t), "the run without a report")
}
