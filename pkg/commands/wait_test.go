//go:build integration || slow || race

package commands

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
)

// onWaiting is a writer that calls itself for each message of a wait.
type onWaiting func()

func (notify onWaiting) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "Waiting: ") {
		notify()
	}
	return len(p), nil
}

func TestWaitWhileNoNodeResponds(t *testing.T) {
	const endpoint, parked = "10.5.0.9:50000", "10.5.0.9:1"
	for _, command := range []string{"doctor", "can-i reboot"} {
		// run interrupts the command as soon as it waits.
		run := func(flags string, hasCluster bool) (string, cli.ExitCode) {
			h := newHarness(t)
			if hasCluster {
				h.SetUpCluster()
				h.Network.SetDialer(endpoint, nil)
			}
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			h.F.Streams.Err = io.MultiWriter(h.Err, onWaiting(interrupt))
			code := h.RunContext(ctx, strings.Fields(command+" "+flags)...)
			return h.Err.String(), code
		}
		if stderr, code := run("--wait 1h", true); code != cli.ExitInterrupted {
			t.Errorf("%s: exit code %d, stderr %q; want a wait until the interrupt", command, code, stderr)
		}
		want, _ := run("", true)
		if stderr, code := run("--wait 1ns", true); code != cli.ExitFailed || stderr != want {
			t.Errorf("%s after the wait: exit code %d, stderr %q; want 1 and %q", command, code, stderr, want)
		}
		garbled := factorytest.WriteTempFile(t, "talosconfig", "{")
		if stderr, code := run("--wait 1h --talosconfig "+garbled, false); code != cli.ExitUsage {
			t.Errorf("%s with an invalid talosconfig: exit code %d, stderr %q; want 2", command, code, stderr)
		}
	}

	h := newHarness(t)
	h.SetUpCluster()
	h.Network.Redirect(parked, endpoint)
	h.Network.SetDialer(endpoint, nil)
	h.F.Streams.Err = io.MultiWriter(h.Err, onWaiting(func() { h.Network.Redirect(endpoint, parked) }))
	if _, stderr, code := h.RunLine("doctor --only vip-one-owner --wait 1m"); code != cli.ExitOK {
		t.Errorf("exit code %d, stderr %q; want 0 once the nodes respond", code, stderr)
	}
}
