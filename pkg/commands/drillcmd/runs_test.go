package drillcmd

import (
	"context"
	"errors"
	"iter"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// TestRuns reads runs that were recorded in the lab: a power cut and a kubelet restart by an older
// vipctl version, and a power cut by the current version.
func TestRuns(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	runsDir := filepath.Join(xdg.StateHome, "vipctl", "runs")
	if err := os.MkdirAll(runsDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(runsDir, os.DirFS("testdata/runs")); err != nil {
		t.Fatal(err)
	}
	found, err := os.ReadDir(runsDir)
	if err != nil || len(found) != 3 {
		t.Fatalf("%d runs, %v; want three", len(found), err)
	}
	hard, soft, now := found[0].Name(), found[1].Name(), found[2].Name()
	for _, tt := range []struct {
		line     string
		code     cli.ExitCode
		out, err string
	}{
		{line: "list -o name", out: now + "\n" + soft + "\n" + hard + "\n"},
		{line: "list", out: "hard  "},
		{line: "-o name", out: now + "\n" + soft + "\n" + hard + "\n"},
		{line: "show " + soft, out: "PASS"},
		{line: "show last -o wide", out: " 8.1s"},
		{line: "show " + hard + " -o markdown", out: "| PASS |"},
		{line: "show " + hard + " -o html", out: "<h1>PASS"},
		{line: "show " + hard + " -o junit", out: `<testcase name="hard, round 1" classname="vipctl.failover-test" time="`},
		{line: "show " + filepath.Join(runsDir, hard) + " -o wide", out: "LATE  SUSPECT"},
		{line: "show 01", code: 2, err: "vipctl runs list"},
		{line: "show", code: 2, err: "vipctl runs show expects one run"},
		{line: "compare " + hard + " " + soft, out: "no drill mode"},
		{line: "compare last last --max-regression 0%", out: "same"},
		{line: "compare " + hard + " " + soft + " --max-regression 0%", code: 7, out: "no drill mode"},
		{line: "compare last last --max-regression much", code: 2, err: "--max-regression: \"much\""},
		{line: "compare last last --max-regression -5", code: 2, err: "\"-5\" is not a percentage"},
		{line: "analyze " + hard, code: 3, out: chaos.Changes[0]},
		{line: "analyze " + soft, out: "(5 "},
		{line: "analyze last", out: "(6 "},
		{line: "prune", code: 2, err: "--older-than"},
		{line: "prune --older-than soon", code: 2, err: `"soon"`},
		{line: "prune --older-than 213504d", code: 2, err: `"213504d"`},
		{line: "prune --keep 1 --dry-run", err: "delete 2 runs\n"},
		{line: "prune --older-than 0d", err: "Deleted 3 runs\n"},
		{line: "list", out: "vipctl failover-test"},
		{line: "show last", code: 2, err: "no runs"},
	} {
		stdout, stderr, code := newHarness(t).RunLine("runs " + tt.line)
		if code != tt.code || !strings.Contains(stdout, tt.out) || !strings.Contains(stderr, tt.err) {
			t.Errorf("vipctl runs %s = %d\n%s\n%s\nwant %d, %q and %q", tt.line, code, stdout, stderr, tt.code, tt.out, tt.err)
		}
	}
}

// A job that publishes "last" must not show the result of an earlier drill.
func TestLastIsTheDrillThatFailedToConnect(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	runsDir := filepath.Join(xdg.StateHome, "vipctl", "runs")
	if err := errors.Join(os.MkdirAll(runsDir, 0o700), os.CopyFS(runsDir, os.DirFS("testdata/runs"))); err != nil {
		t.Fatal(err)
	}
	withFault := latestRunWithFault()
	h := newHarness(t)
	h.SetUpCluster()
	talosconfig, _ := h.F.Talosconfig()
	talosconfig.Dial = func(context.Context, string) (net.Conn, error) {
		return nil, talostest.NewDialError(syscall.EHOSTUNREACH)
	}
	if _, stderr, code := h.RunLine("failover-test --mode graceful --yes"); code == cli.ExitOK || !strings.Contains(stderr, "no route to host") {
		t.Fatalf("failover-test = %d\n%s\nwant a connection error", code, stderr)
	}
	for _, format := range []string{"table", "junit", "json", "markdown", "html"} {
		stdout, _, _ := newHarness(t).RunLine("runs show last -o " + format)
		if !strings.Contains(strings.Join(strings.Fields(stdout), " "), "no route to host") {
			t.Errorf("runs show last -o %s lacks the error:\n%s", format, stdout)
		}
	}
	if got := latestRunWithFault(); got != withFault {
		t.Errorf("recover last selects %s; want %s", got, withFault)
	}
	if _, stderr, _ := newHarness(t).RunLine("runs prune --keep 3"); !strings.Contains(stderr, "Deleted 0 runs") {
		t.Errorf("the failed run displaced one of the three results:\n%s", stderr)
	}
}

// The samples of a run with two drills and long healthy periods are read one drill at a time, and only a few
// are retained.
func TestStoredSamplesAreReadDrillByDrill(t *testing.T) {
	const many, baseline = 100_000, 100
	cutOff := errors.New("cut off")
	doc := &report.DrillReport{Probing: &report.Probing{IntervalSeconds: 0.02, TimeoutSeconds: 0.2, SettleSeconds: 15}}
	for drill := range 2 {
		doc.Drills = append(doc.Drills, report.Drill{
			FaultAt: &report.Instant{RunSeconds: float64(drill*many+baseline) * 0.02}, Probes: []report.Probe{{Name: "tcp"}},
		})
	}
	stored := &sampleReader{doc: doc}
	next, stop := iter.Pull2(func(yield func(runs.Sample, error) bool) {
		for i := range 2 * many {
			sent := float64(i) * 0.02
			if !yield(runs.Sample{Drill: 1 + i/many, Probe: "tcp", SentSeconds: sent, DoneSeconds: sent + 0.001, Result: "ok"}, nil) {
				return
			}
		}
		yield(runs.Sample{}, cutOff)
	})
	defer stop()
	stored.next = next
	for drill := 1; drill <= 2; drill++ {
		samples := stored.samplesFor(drill, "tcp")
		all := len(samples)
		for _, s := range samples {
			all += s.Skipped
		}
		if all != many || len(samples) > many/5 {
			t.Errorf("drill %d has %d samples, and %d are kept; want %d, and a fifth at most", drill, all, len(samples), many)
		}
		if isLast := drill == 2; errors.Is(stored.err, cutOff) != isLast {
			t.Errorf("after drill %d the error is %v", drill, stored.err)
		}
	}
}
