// Package child runs user-supplied commands with limits. It kills a hanging command along with its child
// processes, and bounds the memory used for a command's output.
package child

import (
	"context"
	"os/exec"
	"time"
)

// Command is like exec.CommandContext, but also kills the command's child processes when ctx is done.
func Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	setProcessGroup(cmd)
	cmd.Cancel = func() error { return Kill(cmd) }
	return cmd
}

// tailSize is the capacity of a Tail, in bytes.
const tailSize = 16 << 10

// Tail is an io.Writer that keeps the last 16 KiB written to it.
type Tail struct{ buf []byte }

func (t *Tail) Write(text []byte) (int, error) {
	if t.buf = append(t.buf, text...); len(t.buf) > 4*tailSize {
		t.buf = append(t.buf[:0], t.lastBytes()...)
	}
	return len(text), nil
}

func (t *Tail) lastBytes() []byte { return t.buf[max(0, len(t.buf)-tailSize):] }

func (t *Tail) String() string { return string(t.lastBytes()) }

// Ancestor is a process that has started another process, directly or indirectly.
type Ancestor struct {
	Name      string
	Args      []string // including the program; nil if unknown
	StartedAt time.Time
}
