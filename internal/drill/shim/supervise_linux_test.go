package shim

import (
	"context"
	"testing"
)

// shell returns only once talosctl has closed its output.
func TestKillReachesASupervisedTalosctl(t *testing.T) {
	original := writeTalosctl(t, "#!/bin/sh\nkill -KILL $1; for i in $(seq 600); do sleep 0.1; done; echo survived")
	s := install(t, original, func(context.Context, Invocation) (Plan, error) { return Plan{IsSupervised: true}, nil })
	if got, want := shell(t, "exec talosctl $$", s.Path(), original), "signal: killed"; got != want {
		t.Errorf("result = %q; want %q", got, want)
	}
}
