package drillcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/adrg/xdg"
	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
)

func parseFailover(t *testing.T, args string) *failoverOptions {
	t.Helper()
	var got *failoverOptions
	h := newHarness(t)
	cmd := newFailoverTestCommand(h.F, func(_ context.Context, o *failoverOptions) error {
		got = o
		return nil
	})
	root := h.F.ConfigureRoot(&cobra.Command{Use: "vipctl"}, h.F.WithClusterFlags(cmd))
	root.SetArgs(append([]string{cmd.Name()}, strings.Fields(args)...))
	if err := root.ExecuteContext(t.Context()); err == nil && got == nil {
		t.Fatalf("failover-test %s did not run", args)
	} else if err != nil {
		t.Fatalf("failover-test %s: %v (hint: %s)", args, err, usererr.HintOf(err))
	}
	return got
}

func TestModesAreRepeatableOrCommaSeparated(t *testing.T) {
	want := []string{"graceful", "hard"}
	for _, args := range []string{"--mode graceful,hard", "--mode graceful --mode hard", "-m graceful -m hard"} {
		if got := parseFailover(t, args).ModeNames; !slices.Equal(got, want) {
			t.Errorf("failover-test %s: modes = %q; want %q", args, got, want)
		}
	}
}

func TestModeHasADefaultOnlyIfThePlanIsShownFirst(t *testing.T) {
	for _, tt := range []struct {
		args          string
		isInteractive bool
		want          []string // nil for a usage error
	}{
		{args: "", isInteractive: true, want: []string{"graceful"}},
		{args: "--dry-run", want: []string{"graceful"}},
		{args: "--mode=", isInteractive: true},
		{args: "--yes", isInteractive: true},
		{args: ""},
	} {
		var got []string
		h := newHarness(t)
		h.F.Streams.Interactive = tt.isInteractive
		cmd := newFailoverTestCommand(h.F, func(_ context.Context, o *failoverOptions) error {
			got = o.ModeNames
			return nil
		})
		root := h.F.ConfigureRoot(&cobra.Command{Use: "vipctl"}, h.F.WithClusterFlags(cmd))
		root.SetArgs(append([]string{cmd.Name()}, strings.Fields(tt.args)...))
		err := root.ExecuteContext(t.Context())
		if !slices.Equal(got, tt.want) || (cli.CodeOf(err) == cli.ExitUsage) != (tt.want == nil) {
			t.Errorf("failover-test %s, interactive = %t: modes = %q, error = %v; want %q", tt.args, tt.isInteractive, got, err, tt.want)
		}
	}
}

func TestObjectives(t *testing.T) {
	for _, tt := range []struct {
		args string
		want map[string]time.Duration
	}{
		{"", map[string]time.Duration{}},
		{"--max-outage 2s", map[string]time.Duration{"": 2 * time.Second}},
		{"--max-outage hard=65s", map[string]time.Duration{"hard": 65 * time.Second}},
		{"--max-outage hard=65s,2s", map[string]time.Duration{"": 2 * time.Second, "hard": 65 * time.Second}},
	} {
		if got := parseFailover(t, "--mode hard "+tt.args).Objectives; !maps.Equal(got, tt.want) {
			t.Errorf("failover-test %s: objectives = %v; want %v", tt.args, got, tt.want)
		}
	}
}

func TestFlagDefaultsAreStable(t *testing.T) {
	o := parseFailover(t, "--mode hard")
	for _, d := range []struct {
		name      string
		got, want time.Duration
	}{
		{name: "interval", got: o.Session.Limits.Interval, want: 20 * time.Millisecond},
		{name: "probe-timeout", got: o.Session.Limits.Timeout, want: 200 * time.Millisecond},
		{name: "baseline", got: o.Session.Limits.Baseline, want: 5 * time.Second},
		{name: "settle", got: o.Session.Limits.Settle, want: 15 * time.Second},
		{name: "drill-timeout", got: o.Session.Limits.Outage, want: 150 * time.Second},
		{name: "recovery-timeout", got: o.Session.Limits.Recovery, want: 30 * time.Minute},
	} {
		if d.got != d.want {
			t.Errorf("--%s = %s; want %s", d.name, d.got, d.want)
		}
	}
	if o.Rounds != 1 || o.Session.Yes || o.Session.DryRun {
		t.Errorf("rounds, yes, dry-run = %d, %t, %t; want 1, false, false", o.Rounds, o.Session.Yes, o.Session.DryRun)
	}
}

// terminal is an output stream with the width of a terminal.
type terminal struct{ factorytest.Buffer }

func (*terminal) Columns() int { return 80 }

// On a terminal stdout and stderr are the same screen.
func TestUnrecoveredDrillIsReportedOnce(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	for _, isTerminal := range []bool{true, false} {
		h, screen := newHarness(t), &terminal{}
		if isTerminal {
			h.F.Streams.Out = screen
		}
		h.F.Flags.Output = report.Table
		run, err := runs.Begin()
		if err != nil {
			t.Fatal(err)
		}
		doc := report.NewDrillReport(factorytest.TheVIP, run.ID, run.Path, false, report.Anchor{})
		doc.Drills = append(doc.Drills, report.Drill{
			Mode:   "hard",
			Result: chaos.ResultNotRecovered,
			Error:  "cp-1 does not answer",
			Hint:   "look at its console",
		})
		err = finishDrills(h.F, run, doc, nil)
		isOnStderr := strings.Contains(h.Err.String(), "cp-1 does not answer")
		if cli.CodeOf(err) != cli.ExitNotRecovered {
			t.Errorf("terminal = %t: error = %v; want ExitNotRecovered", isTerminal, err)
		}
		if isOnStderr == isTerminal {
			t.Errorf("terminal = %t: stderr = %q; want the drill's error only without a terminal", isTerminal, h.Err)
		}
		if isTerminal && !strings.Contains(screen.String(), "cp-1 does not answer") {
			t.Errorf("the screen has %q; want the error", screen)
		}
	}
}

// If an agent runs on every node, failover-test predicts a fast failover and finds the move in the log of the
// agent that acted.
func TestDrillWithAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		for _, n := range h.SetUpCluster() {
			n.SetContainers("kube-system/vipctl-agent-1:vipctl-agent:01")
			n.SetLog("kube-system/vipctl-agent-1:vipctl-agent:01", "")
			if n.Name == "cp-3" {
				n.SetLog("kube-system/vipctl-agent-1:vipctl-agent:01", agentlog.Move{
					At:     time.Now(),
					VIP:    netip.MustParseAddr(factorytest.TheVIP),
					From:   "cp-1",
					To:     "cp-2",
					Gone:   357 * time.Millisecond,
					Reason: "cp-1 was dead or cut off",
				}.String()+"\n")
			}
		}
		h.F.Flags.Timeout = 5 * time.Second
		w, err := newEnv(h.F)
		if err != nil {
			t.Fatal(err)
		}
		w.VIP, w.Observer.Facts = netip.MustParseAddr(factorytest.TheVIP), talos.Agents
		assessment, err := w.Observer.Collect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		first := chaos.State{Snapshot: assessment.Snapshot, Owner: "cp-1", Leader: "cp-2", Timing: assessment.TimingOf(w.VIP)}
		hard, _ := chaos.ModeNamed("hard")
		if downtime := checks.NewPrediction(chaos.Predict(chaos.Drill{Mode: hard}, first)); downtime.UpperSeconds != 1 {
			t.Errorf("predicted downtime of a power cut = %+v; want an upper bound of 1s", downtime)
		}
		outcome := chaos.Outcome{FaultAt: 1, Owner: "cp-1", NewOwner: "cp-2"}
		want := &chaos.AgentMove{Node: "cp-3", Gone: 357 * time.Millisecond, Reason: "cp-1 was dead or cut off"}
		if diff := cmp.Diff(want, w.FindAgentMove(t.Context(), first.Snapshot, outcome)); diff != "" {
			t.Errorf("FindAgentMove() (-want +got):\n%s", diff)
		}
		if got := w.FindAgentMove(t.Context(), first.Snapshot, chaos.Outcome{FaultAt: 1, Owner: "cp-2", NewOwner: "cp-1"}); got != nil {
			t.Errorf("an unrelated failover is attributed to %+v; want no agent", got)
		}
	})
}

func TestCooldownIsReportedInAPipe(t *testing.T) {
	var stderr strings.Builder
	streams := &cli.Streams{Err: &stderr}
	d := &session{streams: streams, progress: &progressPrinter{streams: streams}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := d.coolDown(ctx, time.Hour); !errors.Is(err, context.Canceled) || !strings.Contains(stderr.String(), "--cooldown") {
		t.Errorf("coolDown = %v, stderr = %q; want a line about the wait", err, stderr.String())
	}
}

func TestFailoverSuggestsFailoverTest(t *testing.T) {
	for args, want := range map[string]bool{"test": true, "--mode hard": true, "-m hard": true, "cp-1": false, "--other": false} {
		_, stderr, code := newHarness(t).RunLine("failover " + args)
		if code != cli.ExitUsage || strings.Contains(stderr, "failover-test") != want {
			t.Errorf("vipctl failover %s = %d, %q; want a usage error, suggesting failover-test: %t", args, code, stderr, want)
		}
	}
}

func TestEmptyResultIsFailure(t *testing.T) {
	if got := statusForResult(""); got.code != cli.ExitFailed {
		t.Errorf("a drill without a result ends with exit code %d; want %d", got.code, cli.ExitFailed)
	}
}

func TestStatusForError(t *testing.T) {
	for name, tt := range map[string]struct {
		err  error
		want exitStatus
	}{
		"a safety check refuses the drill": {
			err:  usererr.WithHint(usererr.Refusef("the cluster is not ready for this"), "vipctl doctor"),
			want: exitStatus{chaos.ResultRefused, 4},
		},
		"Ctrl-C": {
			err:  usererr.Refusef("cannot read the switch: %w", context.Canceled),
			want: exitStatus{chaos.ResultInterrupted, 130},
		},
		"two nodes own the VIP": {
			err:  fmt.Errorf("%w: cp-1 and cp-2", chaos.ErrSplitBrain),
			want: exitStatus{chaos.ResultSplitBrain, 6},
		},
		"the disk is full": {
			err:  errors.New("no space left on device"),
			want: exitStatus{chaos.ResultInconclusive, 1},
		},
		"the config is wrong": {
			err:  usererr.Usagef("no such VIP"),
			want: exitStatus{chaos.ResultInconclusive, 2},
		},
	} {
		if got := statusForError(tt.err); got != tt.want {
			t.Errorf("%s: %+v; want %+v", name, got, tt.want)
		}
	}
}

func TestModeCanBeRepeated(t *testing.T) {
	const repeated = "--mode graceful,graceful,hard"
	if o := parseFailover(t, repeated); len(o.Modes) != 3 {
		t.Errorf("%s selects %d modes; want 3", repeated, len(o.Modes))
	}
	if help, _, _ := newHarness(t).RunLine("failover-test --help"); !strings.Contains(help, repeated) {
		t.Errorf("the help lacks %q:\n%s", repeated, help)
	}
}
