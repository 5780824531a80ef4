package shim

import (
	"context"
	"testing"
)

// The talosconfig is larger than a pipe's buffer.
func TestPipedTalosconfigReachesTheRollAndTalosctl(t *testing.T) {
	const size = 200_000
	original := writeTalosctl(t, "#!/bin/sh\nwc -c </dev/fd/7")
	for _, call := range []string{"talosctl --talosconfig /dev/fd/7", "talosctl --talosconfig=/dev/fd/7", "TALOSCONFIG=/dev/fd/7 talosctl"} {
		received := make(chan int, 1)
		s := install(t, original, func(_ context.Context, call Invocation) (Plan, error) {
			received <- len(call.PipedTalosconfig)
			return Plan{IsSupervised: call.Args != nil}, nil
		})
		script := "head -c 200000 /dev/zero | " + call + " 7<&0 </dev/null"
		if got, want := shell(t, script, s.Path(), original), shell(t, script, original); got != want {
			t.Fatalf("%s: result = %q; want %q", call, got, want)
		}
		if got := <-received; got != size {
			t.Errorf("%s: the roll received %d bytes; want %d", call, got, size)
		}
	}
}
