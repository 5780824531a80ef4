package drillcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// corruptions maps a name to a function that makes a file unreadable.
var corruptions = map[string]func(path string) error{
	"pipe":  func(path string) error { return errors.Join(os.RemoveAll(path), syscall.Mkfifo(path, 0o600)) },
	"zeros": func(path string) error { return os.WriteFile(path, make([]byte, 2<<20), 0o600) },
}

// damagedRun creates a finished run, damages one of its files, and returns the run and the path of that file.
func damagedRun(t *testing.T, name string, damage func(string) error) (*runs.Run, string) {
	t.Helper()
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(run.Path, name)
	doc := report.DrillReport{Drills: []report.Drill{{FaultAt: &report.Instant{}, Probes: []report.Probe{{Name: "tcp"}}}}}
	if err := errors.Join(run.Report(doc), run.Close(), damage(path)); err != nil {
		t.Fatal(err)
	}
	return run, path
}

func TestDamagedRunHidesNoOtherRun(t *testing.T) {
	for kind, damage := range corruptions {
		for _, name := range []string{"journal.ndjson", "undo.json", "roll.json", "report.json"} {
			t.Run(kind+" "+name, func(t *testing.T) {
				older, _, requests := beginPowerCycle(t, "cp-2")
				damaged, path := damagedRun(t, name, damage)
				stdout, stderr, code := newHarness(t).RunLine("runs")
				if code != cli.ExitFailed || !strings.Contains(stdout, older.ID) || !strings.Contains(stderr, path) {
					t.Errorf("vipctl runs = %d\n%s%s\nwant 1, the other run and the path", code, stdout, stderr)
				}
				if kind == "zeros" && name == "report.json" { // recover does not read the report
					if _, stderr, code = newHarness(t).RunLine("recover"); code != cli.ExitOK {
						t.Errorf("vipctl recover = %d\n%s\nwant 0", code, stderr)
					}
					return
				}
				for _, line := range []string{"recover", "recover " + damaged.ID} {
					_, stderr, code = newHarness(t).RunLine(line)
					if code != cli.ExitInconclusive || strings.Count(stderr, path) != 1 || requests() != "on cp-2" {
						t.Errorf("vipctl %s = %d, with the requests %q\n%s\nwant 7, the path, and cp-2 powered on", line, code, requests(), stderr)
					}
				}
			})
		}
	}
}

func TestRunListWithADamagedRunIsOneDocument(t *testing.T) {
	for _, name := range []string{"journal.ndjson", "report.json"} {
		t.Run(name, func(t *testing.T) {
			other, _, _ := beginPowerCycle(t, "cp-2")
			if err := other.Remove(); err != nil {
				t.Fatal(err)
			}
			damagedRun(t, name, corruptions["zeros"])
			if stdout, _, code := newHarness(t).RunLine("runs -o json"); code != cli.ExitFailed || !json.Valid([]byte(stdout)) {
				t.Errorf("vipctl runs = %d\n%s\nwant 1 and one JSON document", code, stdout)
			}
		})
	}
}

func TestRecoverRestoresPowerDespiteDamagedJournal(t *testing.T) {
	for kind, damage := range corruptions {
		t.Run(kind, func(t *testing.T) {
			run, _, requests := beginPowerCycle(t, "cp-2")
			if err := damage(filepath.Join(run.Path, "journal.ndjson")); err != nil {
				t.Fatal(err)
			}
			if _, stderr, _ := newHarness(t).RunLine("recover"); requests() != "on cp-2" {
				t.Errorf("the requests are %q; want cp-2 powered on\n%s", requests(), stderr)
			}
		})
	}
}

func TestCommandsRefuseTheDamagedFileThatTheyNeed(t *testing.T) {
	for kind, damage := range corruptions {
		for _, tt := range []struct {
			name, line string
			code       cli.ExitCode
		}{
			{name: "samples.ndjson", line: "runs analyze RUN", code: cli.ExitFailed},
			{name: "report.json", line: "runs show RUN", code: cli.ExitFailed},
			{name: "journal.ndjson", line: "recover RUN --forget", code: cli.ExitFailed},
			{name: "undo.json", line: "failover-test --mode graceful --yes", code: cli.ExitRefused},
			{name: "roll.json", line: "roll --continue --dry-run", code: cli.ExitFailed},
		} {
			t.Run(kind+" "+tt.name, func(t *testing.T) {
				beginPowerCycle(t, "cp-2")
				run, path := damagedRun(t, tt.name, damage)
				h := newHarness(t)
				h.SetUpCluster()
				if _, stderr, code := h.RunLine(strings.ReplaceAll(tt.line, "RUN", run.ID)); code != tt.code || !strings.Contains(stderr, path) {
					t.Errorf("vipctl %s = %d\n%s\nwant %d and the path", tt.line, code, stderr, tt.code)
				}
			})
		}
	}
}

func TestRecoverFallsBackToTheJournal(t *testing.T) {
	run, _, requests := beginPowerCycle(t, "cp-2")
	path := filepath.Join(run.Path, "undo.json")
	if err := errors.Join(run.Journal(map[string]string{"kind": "injecting", "mode": "hard", "target": "cp-2"}), corruptions["pipe"](path)); err != nil {
		t.Fatal(err)
	}
	h := newHarness(t)
	h.SetUpCluster()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	exited := make(chan cli.ExitCode, 1)
	go func() { exited <- h.RunContext(ctx, "recover") }()
	await(t, func() error {
		if got := requests(); !strings.Contains(got, "on cp-2") {
			return fmt.Errorf("the requests are %q; want cp-2 powered on\n%s", got, h.Err)
		}
		return nil
	})
	cancel()
	if code := <-exited; code == cli.ExitOK || !strings.Contains(h.Err.String(), path) || !run.Unfinished() {
		t.Errorf("vipctl recover = %d\n%s\nwant a failure, the path, and an unfinished run", code, h.Err)
	}
}
