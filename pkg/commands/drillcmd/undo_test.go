package drillcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/recovery"
	"github.com/vipctl/vipctl/internal/drill/restorer"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/deadline"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// beginPowerCycle creates the run of a "vipctl power cycle NODE" that has just requested the power cut and has no
// power restorer. requests returns the requests that the power strip received.
func beginPowerCycle(t *testing.T, node string) (run *runs.Run, u runstate.Undo, requests func() string) {
	t.Helper()
	t.Cleanup(xdg.Reload) // runs after t.Setenv has restored the variable
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	xdg.Reload()
	config, requests := setUpPowerStrip(t, "")
	t.Setenv("VIPCTL_CONFIG", config)
	cfg, err := newHarness(t).F.Config()
	if err != nil {
		t.Fatal(err)
	}
	if run, err = runs.Begin(); err != nil {
		t.Fatal(err)
	}
	u = runstate.Undo{Start: time.Now(), Mode: runstate.PowerCycleMode, Target: node, Power: cfg.Nodes[node].Power, CutRequested: time.Now()}
	if err := run.KeepUndo(u); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(restorer.WaitForChildProcesses) // the child processes use the test's temporary files
	return run, u, requests
}

// TestWarningAboutUnfinishedRoll simulates a roll that was killed while processing a node, with and without remaining
// nodes.
func TestWarningAboutUnfinishedRoll(t *testing.T) {
	run, u, _ := beginPowerCycle(t, "cp-1")
	u.Mode, u.Before = "graceful", &cluster.Snapshot{Context: "prod"}
	if err := run.KeepUndo(u); err != nil {
		t.Fatal(err)
	}
	for _, left := range [][]string{{"cp-1", "cp-2"}, {}} {
		if err := run.KeepRoll(progressWithLeft(left...)); err != nil {
			t.Fatal(err)
		}
		h := newHarness(t)
		WarnOfUnfinished(h.F.Streams, "")
		canContinue := strings.Contains(h.Err.String(), "vipctl roll --continue "+run.ID)
		if canContinue != (len(left) > 0) {
			t.Errorf("with %q remaining, stderr = %s; want roll --continue only if nodes remain", left, h.Err)
		}
		if !strings.Contains(h.Err.String(), "vipctl recover "+run.ID) {
			t.Errorf("with %q remaining, stderr = %s; want vipctl recover", left, h.Err)
		}
		if !strings.Contains(h.Err.String(), "(context prod)") { // the user may be working on another cluster
			t.Errorf("stderr = %s; want the context of the run", h.Err)
		}
	}
}

// A lab is deleted together with its talosconfig, which leaves nothing to recover.
func TestNoWarningForDeletedCluster(t *testing.T) {
	run, u, _ := beginPowerCycle(t, "cp-1")
	u.Mode, u.Talosconfig = "graceful", filepath.Join(t.TempDir(), "talosconfig")
	h := newHarness(t)
	if err := run.KeepUndo(u); err != nil {
		t.Fatal(err)
	}
	if WarnOfUnfinished(h.F.Streams, ""); h.Err.String() != "" {
		t.Errorf("stderr = %s; want nothing", h.Err)
	}
}

func TestForgetAPowerCycle(t *testing.T) {
	run, _, requests := beginPowerCycle(t, "cp-1")
	h := newHarness(t)
	if code, want := h.Run("recover", run.ID, "--forget"), "cp-1"; code != 0 || !strings.Contains(h.Err.String(), want) || requests() != "" {
		t.Errorf("vipctl recover --forget = %d\n%s\nrequests: %q; want 0, %q and no request", code, h.Err, requests(), want)
	}
	if left := runs.All(); len(left) > 0 {
		t.Errorf("runs %v remain; want none", left)
	}
}

func TestRecoverLastSkipsRefusals(t *testing.T) {
	beginPowerCycle(t, "cp-1")
	refused, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer refused.Close()
	if _, stderr, code := newHarness(t).RunLine("recover last --forget"); code != 0 || len(runs.Unfinished()) > 0 {
		t.Errorf("vipctl recover last --forget = %d\n%s\nwant 0 and no unfinished run", code, stderr)
	}
}

// The command of a killed roll may still be running, so its run must not be dismissed.
func TestRecoverWhileDrillIsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run, u, _ := beginPowerCycle(t, "cp-1")
		name := snap.UniqueClusterID(t)
		u.Mode, u.Power, u.Before = "graceful", nil, &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Cluster: cluster.Got(name)}}}
		lock, err := hostlock.Acquire("ann@desk (PID 7)", name)
		if err := errors.Join(err, run.KeepUndo(u)); err != nil {
			t.Fatal(err)
		}
		defer lock.Release()
		h := newHarness(t)
		h.SetUpCluster()
		if code := h.Run("recover"); code != cli.ExitRefused || strings.Contains(h.Err.String(), "--forget") {
			t.Errorf("vipctl recover = %d\n%s\nwant it refused, without advice to forget the run", code, h.Err)
		}
	})
}

func TestRecoverAPowerCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for node, want := range map[string]struct {
			code     cli.ExitCode
			text     string
			requests string
			wait     string // a successful recovery returns before this timeout
		}{
			"cp-2": {code: 0, text: "cp-2", requests: "on cp-2", wait: "1m"},
			"cp-3": {code: cli.ExitNotRecovered, text: "error: cp-3 ", wait: "2s"}, // its power controller is broken
		} {
			_, _, requests := beginPowerCycle(t, node)
			h := newHarness(t)
			if code := h.Run("recover", "--wait", want.wait); code != want.code || !strings.Contains(h.Err.String(), want.text) || requests() != want.requests {
				t.Errorf("vipctl recover = %d\n%s\nrequests: %q; want %d, %q and %q", code, h.Err, requests(), want.code, want.text, want.requests)
			}
		}
	})
}

// With two nodes off at once, etcd would lose quorum.
func TestDrillWaitsForPendingPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for node, want := range map[string]struct {
			left     time.Duration // time until the deadline of the pending power cut
			code     cli.ExitCode
			requests string
		}{
			"cp-1": {left: 3 * time.Second, code: 0},
			"cp-2": {left: time.Minute, code: cli.ExitRefused, requests: "on cp-2"},
		} {
			run, u, requests := beginPowerCycle(t, node)
			u.CutRequested = u.CutRequested.Add(want.left - chaos.CutLimit)
			if err := run.KeepUndo(u); err != nil {
				t.Fatal(err)
			}
			var stderr strings.Builder
			err := recovery.AwaitPendingCuts(t.Context(), (&cli.Streams{Err: &stderr}).Errorf, &cluster.Snapshot{})
			if cli.CodeOf(err) != want.code || requests() != want.requests || !strings.Contains(stderr.String(), node) {
				t.Errorf("AwaitPendingCuts = %v, stderr %q, requests %q; want exit code %d and %q", err, stderr.String(), requests(), want.code, want.requests)
			}
			if left := runs.All(); len(left) > 0 {
				t.Errorf("runs %v remain; want none", left)
			}
		}
	})
}

// The restorer must neither undo the user's request nor mistake it for the pending power cut, which it still has to undo.
func TestPowerOffStaysOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run, u, requests := beginPowerCycle(t, "cp-1")
		sw, err := u.Power.Switch()
		if err != nil {
			t.Fatal(err)
		}
		fromVipctl, toRestorer := io.Pipe()
		var running sync.WaitGroup
		running.Go(func() { _ = restorer.PowerRestorer{Undo: u, RunDir: run.Path}.Run(sw, fromVipctl) })
		defer running.Wait()
		defer func() { _ = toRestorer.Close() }()
		if _, err := fmt.Fprintln(toRestorer, chaos.MessageCutPending); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct{ state, args, requests string }{
			{"off", "off cp-1 --yes", "off cp-1"},
			{"on", "on cp-1", "off cp-1, on cp-1"},
		} {
			delayNextRequest(t, step.state, 2500*time.Millisecond)
			if _, stderr, code := newHarness(t).RunLine("power " + step.args); code != 0 {
				t.Fatalf("vipctl power %s = %d\n%s", step.args, code, stderr)
			}
			time.Sleep(3 * time.Second) // the power restorer polls every second
			if got := requests(); got != step.requests {
				t.Errorf("after vipctl power %s, requests = %q; want %q", step.args, got, step.requests)
			}
		}
		applyDelayedPowerCut(t)
		await(t, func() error {
			if got, want := requests(), "off cp-1, on cp-1, on cp-1"; got != want {
				return fmt.Errorf("requests = %q; want %q", got, want)
			}
			return nil
		})
	})
}

// delayNextRequest makes the power strip change the state of cp-1 only after the delay, like a BMC.
func delayNextRequest(t *testing.T, state string, delay time.Duration) {
	t.Helper()
	marker := powerStripFile("delay")
	if err := os.WriteFile(marker, []byte(state), 0o600); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(delay, func() {
		if err := os.Rename(marker, powerStripFile("cp-1")); err != nil {
			t.Error(err)
		}
	})
}

// applyDelayedPowerCut powers cp-1 off, as a controller does that executes a request late.
func applyDelayedPowerCut(t *testing.T) {
	t.Helper()
	if err := os.WriteFile(powerStripFile("cp-1"), []byte("off"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func powerStripFile(name string) string {
	return filepath.Join(filepath.Dir(os.Getenv("VIPCTL_CONFIG")), name)
}

func TestInterruptedPowerCycle(t *testing.T) {
	run, _, requests := beginPowerCycle(t, "cp-1")
	if err := run.Remove(); err != nil {
		t.Fatal(err)
	}
	config, err := os.ReadFile(os.Getenv("VIPCTL_CONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	// The controller accepts the request, but does not cut power yet.
	accepted := filepath.Join(t.TempDir(), "accepted")
	config = []byte(strings.Replace(string(config), `[./strip, "off", cp-1]`, fmt.Sprintf("[touch, %q]", accepted), 1))
	if err := os.WriteFile(os.Getenv("VIPCTL_CONFIG"), config, 0o600); err != nil {
		t.Fatal(err)
	}
	h := newHarness(t)
	ctx, interrupt := context.WithCancel(t.Context())
	context.AfterFunc(deadline.WhenFileExists(t, accepted), interrupt)
	code, want := h.RunContext(ctx, "power", "cycle", "cp-1", "-y"), "error: the power cycle was interrupted"
	if code != cli.ExitInterrupted || !strings.Contains(h.Err.String(), want) || !strings.Contains(h.Err.String(), "pending") {
		t.Errorf("vipctl power cycle = %d\n%s\nwant %d and %q", code, h.Err, cli.ExitInterrupted, want)
	}
	applyDelayedPowerCut(t)
	await(t, func() error {
		if left := runs.All(); requests() != "on cp-1" || len(left) > 0 {
			return fmt.Errorf("requests = %q, remaining runs = %v; want cp-1 powered on and no runs", requests(), left)
		}
		return nil
	})
}

func TestPowerCycleThatCannotBeginLeavesNothing(t *testing.T) {
	run, u, _ := beginPowerCycle(t, "cp-1")
	file := filepath.Join(run.Path, "undo.json")
	if err := errors.Join(os.Remove(file), os.MkdirAll(filepath.Join(file, "in the way"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := restorer.ArmRecovery(t.Context(), u, run, nil, nil); err == nil || len(runs.All()) > 0 {
		t.Errorf("ArmRecovery = %v, remaining runs = %v; want an error and no runs", err, runs.All())
	}
}

// A terminal that blocks output keeps vipctl alive, but must not keep the node powered off.
func TestRestorerTakesOverAfterDrillEnds(t *testing.T) {
	run, u, requests := beginPowerCycle(t, "cp-2")
	sw, err := u.Power.Switch()
	if err != nil {
		t.Fatal(err)
	}
	u.Mode = "hard"
	end, err := restorer.ArmRecovery(t.Context(), u, run, chaos.NewTrackedSwitch(powerctl.AsChaosSwitch(sw), u.CutRequested), nil)
	if err != nil {
		t.Fatal(err)
	}
	end(false)
	await(t, func() error {
		if got := requests(); got != "on cp-2" {
			return fmt.Errorf("requests = %q; want cp-2 powered on", got)
		}
		return nil
	})
	if !run.Unfinished() {
		t.Error("the run is marked as finished although the cluster's recovery was never verified")
	}
	await(t, func() error {
		var now runstate.Undo
		if err := run.Undo(&now); err != nil || !now.PendingPowerCutDeadline().IsZero() {
			return fmt.Errorf("%v; the next drill waits until %s for a power cut that already happened", err, now.PendingPowerCutDeadline())
		}
		return nil
	})
}

// await waits until ok returns nil.
func await(t *testing.T, ok func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for err := ok(); err != nil; err = ok() {
		select {
		case <-ctx.Done():
			t.Fatal(errors.Join(ctx.Err(), err))
		case <-time.After(100 * time.Millisecond):
		}
	}
}
