//go:build unix

package cli

import (
	"io"
	"os/exec"
	"testing"
)

func TestDetachKeepsDefaultSignalsForChildren(t *testing.T) {
	defer (&Streams{Err: io.Discard}).Detach()()
	if output, err := exec.CommandContext(t.Context(), "sh", "-c", "kill -PIPE $$; echo survived").Output(); err == nil {
		t.Errorf("the shell printed %q; want SIGPIPE to terminate it", output)
	}
}
