//go:build unix

package roll

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// newInterceptedCommand returns a command whose directory contains bin/talosctl, which prints its arguments.
func newInterceptedCommand(t *testing.T, args ...string) *Command {
	t.Helper()
	cfg, loadErr := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2")})
	lock, lockErr := hostlock.Acquire("test", snap.UniqueClusterID(t))
	c := &Command{Args: args, Directory: t.TempDir(), RunDirectory: t.TempDir(), Talosconfig: cfg, Lock: lock}
	bin := filepath.Join(c.Directory, "bin")
	script := []byte("#!/bin/sh\necho ran \"$@\"")
	if err := errors.Join(loadErr, lockErr, os.Mkdir(bin, 0o700), os.WriteFile(filepath.Join(bin, "talosctl"), script, 0o700)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(lock.Release)
	t.Cleanup(c.Close)
	return c
}

func TestInterceptSubmitsCallsThatChangeThisCluster(t *testing.T) {
	otherCluster := talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2")
	for name, tt := range map[string]struct {
		args       []string
		wantOutput string
	}{
		"direct command": {[]string{"talosctl", "reboot"}, "refused this talosctl call: 10.5.0.3"},
		"relative path":  {[]string{"./bin/talosctl", "reboot"}, "refused this talosctl call: 10.5.0.3"},
		"script":         {[]string{"sh", "-c", "cd /; talosctl -n 10.5.0.4 reboot"}, "refused this talosctl call: 10.5.0.4"},
		"read-only call": {[]string{"sh", "-c", "talosctl get nodename $" + NodeNameVariable}, "ran get nodename cp-2"},
		"unknown call":   {[]string{"./bin/talosctl", "hibernate"}, "ran hibernate"},
		"other cluster":  {[]string{"talosctl", "reboot", "-n", "10.5.0.4", "--talosconfig", otherCluster}, "ran reboot"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newInterceptedCommand(t, tt.args...)
			t.Setenv("PATH", filepath.Join(c.Directory, "bin")+":"+os.Getenv("PATH"))
			calls, err := c.Intercept()
			if err != nil {
				t.Fatal(err)
			}
			exited, err := c.Start(t.Context(), cluster.Node{Name: "cp-2", Addr: netip.MustParseAddr("10.5.0.3")})
			if err != nil {
				t.Fatal(err)
			}
			select {
			case call := <-calls:
				call.verdict <- verdict{refusal: errors.New(call.hosts[0])}
				<-exited // the output has the result
			case <-exited:
			}
			if output, _ := os.ReadFile(runstate.CommandLogPath(c.RunDirectory, "cp-2")); !strings.Contains(string(output), tt.wantOutput) {
				t.Errorf("output = %q; want %q", output, tt.wantOutput)
			}
		})
	}
}

func TestCallRunsWithTheNodesThatWereChecked(t *testing.T) {
	for args, want := range map[string]string{
		"reboot":                           "ran reboot --nodes=10.5.0.3\n",
		"-n 10.5.0.3 reboot":               "ran -n 10.5.0.3 reboot\n",
		"-n 10.5.0.2,10.5.0.3 patch mc -p": "ran patch --nodes=10.5.0.2 mc -p\nran patch --nodes=10.5.0.3 mc -p\n",
	} {
		t.Run(args, func(t *testing.T) {
			c := newInterceptedCommand(t, strings.Fields("./bin/talosctl "+args)...)
			calls, interceptErr := c.Intercept()
			exited, err := c.Start(t.Context(), cluster.Node{Name: "cp-2", Addr: netip.MustParseAddr("10.5.0.3")})
			if err := errors.Join(interceptErr, err); err != nil {
				t.Fatal(err)
			}
			for exited != nil {
				select {
				case call := <-calls:
					call.verdict <- verdict{mustSplit: call.isDivisible}
				case <-exited:
					exited = nil
				}
			}
			if output, _ := os.ReadFile(runstate.CommandLogPath(c.RunDirectory, "cp-2")); string(output) != want {
				t.Errorf("output = %q; want %q", output, want)
			}
		})
	}
}

func TestOnlyAKilledChangeIsUnfinished(t *testing.T) {
	for args, wantFinished := range map[string]bool{"reboot": true, "upgrade": true, "patch mc": false, "apply-config -m staged": false} {
		t.Run(args, func(t *testing.T) {
			c := newInterceptedCommand(t, strings.Fields("./bin/talosctl "+args)...)
			writeErr := os.WriteFile(filepath.Join(c.Directory, "bin", "talosctl"), []byte("#!/bin/sh\nkill $$"), 0o700)
			calls, interceptErr := c.Intercept()
			exited, err := c.Start(t.Context(), cluster.Node{Name: "cp-2", Addr: netip.MustParseAddr("10.5.0.3")})
			if err := errors.Join(writeErr, interceptErr, err); err != nil {
				t.Fatal(err)
			}
			call := <-calls
			call.verdict <- verdict{}
			<-exited
			<-call.ctx.Done()
			if cause := context.Cause(call.ctx); errors.Is(cause, shim.ErrFinished) != wantFinished {
				t.Errorf("the call ended with %q; want finished: %t", cause, wantFinished)
			}
		})
	}
}

func TestInterceptDetectsTimeout(t *testing.T) {
	if _, err := exec.LookPath("timeout"); err != nil {
		t.Skip("requires timeout")
	}
	for script, want := range map[string]time.Duration{
		"timeout 60 talosctl patch mc":                                  time.Minute,
		"timeout -k 5 --signal=INT --foreground 1.5m talosctl patch mc": 90 * time.Second,
		"timeout 1d talosctl patch mc":                                  24 * time.Hour,
		"timeout 60 sh -c 'talosctl patch mc; true'":                    45 * time.Second,
		"timeout 4m timeout 1h talosctl patch mc":                       3 * time.Minute,
		"timeout 0 talosctl patch mc":                                   0,
		"timeout 60 true; talosctl patch mc":                            0,
	} {
		t.Run(script, func(t *testing.T) {
			earliestStart := time.Now().Add(-time.Second) // start times are rounded down
			c := newInterceptedCommand(t, "sh", "-c", script)
			t.Setenv("PATH", filepath.Join(c.Directory, "bin")+":"+os.Getenv("PATH"))
			calls, interceptErr := c.Intercept()
			exited, err := c.Start(t.Context(), cluster.Node{Name: "cp-2", Addr: netip.MustParseAddr("10.5.0.3")})
			if err := errors.Join(interceptErr, err); err != nil {
				t.Fatal(err)
			}
			select {
			case call := <-calls:
				start := call.deadline.Add(-want)
				isPlausible := start.After(earliestStart) && start.Before(time.Now())
				if call.deadline.IsZero() != (want == 0) || (want > 0 && !isPlausible) {
					t.Errorf("deadline = %s; want %s after the start", call.deadline, want)
				}
				call.verdict <- verdict{}
				<-exited
			case err := <-exited:
				t.Errorf("the command exited without a call: %v", err)
			}
		})
	}
}

func TestMissingTalosctlStaysMissing(t *testing.T) {
	c := newInterceptedCommand(t, "/bin/sh", "-c", "! command -v talosctl")
	t.Setenv("PATH", t.TempDir())
	if _, err := c.Intercept(); err == nil {
		t.Error("Intercept succeeded without a talosctl")
	}
	exited, err := c.Start(t.Context(), cluster.Node{Name: "cp-1"})
	if err != nil {
		t.Fatal(err)
	}
	if err := <-exited; err != nil {
		t.Errorf("the command found a talosctl: %v", err)
	}
}

func TestMayOmitPlaceholder(t *testing.T) {
	withTalosctl, without := filepath.Join(newInterceptedCommand(t).Directory, "bin"), t.TempDir()
	for _, tt := range []struct {
		command, path string
		want          bool
	}{
		{"make upgrade", withTalosctl, true},
		{"make upgrade", without, false},
		{"talosctl reboot", withTalosctl, false},
	} {
		t.Setenv("PATH", tt.path)
		if got := MayOmitPlaceholder(strings.Fields(tt.command)); got != tt.want {
			t.Errorf("MayOmitPlaceholder(%q) = %t with PATH=%s; want %t", tt.command, got, tt.path, tt.want)
		}
	}
}

// BenchmarkReadOnlyCall runs a talosctl that does nothing. The difference between the results is the cost of the shim,
// which may be at most 150ms. Like vipctl, this test binary links the Talos and Kubernetes clients.
func BenchmarkReadOnlyCall(b *testing.B) {
	cfg, loadErr := talos.Load(talos.Options{Talosconfig: talostest.New(b).WriteTalosconfig(time.Hour, "10.5.0.2")})
	original := filepath.Join(b.TempDir(), "talosctl")
	if err := errors.Join(loadErr, os.WriteFile(original, []byte("#!/bin/sh\n"), 0o700)); err != nil {
		b.Fatal(err)
	}
	c := &Command{Args: []string{original}, Talosconfig: cfg}
	defer c.Close()
	if _, err := c.Intercept(); err != nil {
		b.Fatal(err)
	}
	for name, path := range map[string]string{"direct": original, "shim": c.shim.Path()} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := exec.CommandContext(b.Context(), path, "-n", "10.5.0.2", "get", "members").Run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
