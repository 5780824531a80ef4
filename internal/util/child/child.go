// Package child runs a user's commands within limits: a command that hangs is killed with its child processes, and
// one that never stops writing does not fill the memory.
package child

import (
	"context"
	"os/exec"
)

// Command is exec.CommandContext, but when ctx ends it also kills the child processes of the command.
func Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	separate(cmd)
	cmd.Cancel = func() error { return End(cmd) }
	return cmd
}

// mostKept is the size of a Tail in bytes.
const mostKept = 16 << 10

// Tail keeps the last 16 KiB written to it.
type Tail struct{ kept []byte }

func (t *Tail) Write(text []byte) (int, error) {
	if t.kept = append(t.kept, text...); len(t.kept) > 4*mostKept {
		t.kept = append(t.kept[:0], t.last()...)
	}
	return len(text), nil
}

func (t *Tail) last() []byte { return t.kept[max(0, len(t.kept)-mostKept):] }

func (t *Tail) String() string { return string(t.last()) }
