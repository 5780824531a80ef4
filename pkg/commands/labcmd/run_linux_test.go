//go:build integration || slow

package labcmd

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
)

func TestRunUntilSignal(t *testing.T) {
	failed := errors.New("failed")
	wait := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, row := range map[string]struct {
		before int // signals that arrive before f
		f      func(context.Context) error
		code   cli.ExitCode
		after  int // signals that are left
	}{
		"f returns without a signal": {f: func(context.Context) error { return nil }, code: cli.ExitOK},
		"f fails without a signal": {
			f:    func(context.Context) error { return failed },
			code: cli.ExitFailed,
		},
		"a signal cancels f": {before: 1, f: wait, code: cli.ExitInterrupted},
		"a signal arrives as f returns": {
			before: 1,
			f:      func(ctx context.Context) error { <-ctx.Done(); return nil },
			code:   cli.ExitInterrupted,
		},
		"a second signal remains for the command": {before: 2, f: wait, code: cli.ExitInterrupted, after: 1},
	} {
		t.Run(name, func(t *testing.T) {
			signals := make(chan os.Signal, 8)
			for range row.before {
				signals <- syscall.SIGINT
			}
			err := runUntilSignal(t.Context(), signals, row.f)
			if got := cli.CodeOf(err); got != row.code || len(signals) != row.after {
				t.Errorf("runUntilSignal = %v (exit %d) with %d signals left; want exit %d and %d", err, got, len(signals), row.code, row.after)
			}
		})
	}
}

// A signal that arrives after f belongs to the command, and must not be lost.
func TestRunUntilSignalKeepsLaterSignals(t *testing.T) {
	signals := make(chan os.Signal, 8)
	if err := runUntilSignal(t.Context(), signals, func(context.Context) error { return nil }); err != nil {
		t.Fatal(err)
	}
	signals <- syscall.SIGTERM
	if len(signals) != 1 {
		t.Error("runUntilSignal consumed a signal after returning; want the signal left for the command")
	}
}
