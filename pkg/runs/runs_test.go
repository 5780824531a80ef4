package runs

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/pkg/outage"
)

func beginRun(t testing.TB) *Run {
	t.Helper()
	r, err := Begin()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRunStoresRecords(t *testing.T) {
	xdg.StateHome = t.TempDir()
	r := beginRun(t)
	samples, err := r.KeepSamples()
	if err != nil {
		t.Fatal(err)
	}
	samples.Add(1, "tcp", outage.Sample{Sent: time.Second, Done: 1500 * time.Millisecond, Result: outage.OK, By: "cp-1"})
	samples.Add(2, "https", outage.Sample{Result: outage.Timeout, Suspect: true})
	for _, err := range []error{
		r.Journal(map[string]int{"a": 1}), r.Journal(map[string]int{"b": 2}),
		samples.Close(),
		r.Report(map[string]string{"result": "pass"}),
		r.Close(),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{
		"journal.ndjson": "{\"a\":1}\n{\"b\":2}\n",
		"samples.ndjson": `{"drill":1,"probe":"tcp","sentSeconds":1,"doneSeconds":1.5,"result":"ok","by":"cp-1"}
{"drill":2,"probe":"https","sentSeconds":0,"doneSeconds":0,"result":"timeout","suspect":true}
`,
		"report.json": "{\n  \"result\": \"pass\"\n}\n",
	} {
		path := filepath.Join(xdg.StateHome, "vipctl", "runs", r.ID, name)
		got, err := os.ReadFile(path)
		if err != nil || string(got) != want {
			t.Errorf("%s contains %q, %v; want %q", name, got, err, want)
		}
		if info, err := os.Stat(path); err == nil && info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %s; want 0600", name, info.Mode())
		}
	}
}

func TestLockAllowsOneDrillPerCluster(t *testing.T) {
	cluster := "test/" + strconv.Itoa(os.Getpid())
	unlock, err := Lock(cluster)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Lock(cluster)
	var busy *BusyError
	if !errors.As(err, &busy) || !strings.Contains(busy.Hint(), ".lock") {
		t.Errorf("Lock during a drill = %v; want a *BusyError that names the lock", err)
	}
	if other, err := Lock(cluster + "-b"); err != nil {
		t.Errorf("Lock of another cluster = %v; want nil", err)
	} else {
		other()
	}
	unlock()
	again, err := Lock(cluster)
	if err != nil {
		t.Fatal(err)
	}
	again()
	if left, _ := filepath.Glob("/tmp/vipctl-test_" + strconv.Itoa(os.Getpid()) + "*"); len(left) > 0 {
		t.Errorf("lock files were left behind: %v", left)
	}
}

// A run is unfinished until its fault is undone, even in a copy of its directory.
func TestUnfinished(t *testing.T) {
	xdg.StateHome = t.TempDir()
	done, open := beginRun(t), beginRun(t)
	for _, r := range []*Run{done, open} {
		if err := r.KeepUndo(map[string]string{"node": "cp-1"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(done.DropUndo(), done.DropUndo(), done.Close(), open.Close()); err != nil {
		t.Fatal(err)
	}
	if got := Unfinished(); len(got) != 1 || got[0] != open.ID {
		t.Errorf("Unfinished() = %v; want %s", got, open.ID)
	}
	elsewhere := filepath.Join(t.TempDir(), open.ID)
	if err := os.CopyFS(elsewhere, os.DirFS(open.Path)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{open.ID, elsewhere} {
		r, err := Open(name)
		if err != nil {
			t.Fatal(err)
		}
		var undo struct{ Node string }
		if err := errors.Join(r.Undo(&undo), r.Close()); err != nil || undo.Node != "cp-1" {
			t.Errorf("Undo of %s = %+v, %v; want cp-1", name, undo, err)
		}
	}
	if _, err := Open("01ABC"); err == nil {
		t.Error("Open of a nonexistent run = nil; want an error")
	}
}

// The user can interrupt a drill after the fault is journaled but before it is injected.
func TestFaultThatWasNeverInjected(t *testing.T) {
	xdg.StateHome = t.TempDir()
	for phase, want := range map[string]bool{"aborted": false, "refused": false, "whole": false, "notWhole": true} {
		r := beginRun(t)
		if err := errors.Join(r.Journal(event{Kind: "injecting", Phase: "baseline"}), r.Journal(event{Kind: "phase", Phase: phase}), r.Close()); err != nil {
			t.Fatal(err)
		}
		if got := r.Unfinished(); got != want {
			t.Errorf("a run that ended %s is unfinished: %t; want %t", phase, got, want)
		}
	}
}
