//go:build unix

package restorer

import (
	"os/exec"
	"os/signal"
	"testing"
)

func TestChildrenKeepDefaultSignals(t *testing.T) {
	ignoreSignals()
	defer signal.Reset()
	for _, name := range []string{"TERM", "PIPE"} {
		if err := exec.CommandContext(t.Context(), "sh", "-c", "kill -"+name+" $$").Run(); err == nil {
			t.Errorf("the shell survived SIG%s", name)
		}
	}
}
