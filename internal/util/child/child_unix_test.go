//go:build unix

package child

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// The test reads from a pipe that a background process keeps open until it exits.
func TestCancelKillsChildProcesses(t *testing.T) {
	const background = `echo started; sleep 20; echo it went on`
	t.Run("same process group", func(t *testing.T) { testCancel(t, `(`+background+`) >"$0" & wait`) })
	t.Run("new process group", func(t *testing.T) {
		if _, err := exec.LookPath("timeout"); err != nil {
			t.Skip(err)
		}
		testCancel(t, `timeout 30 sh -c '`+background+`' >"$0"; true`)
	})
}

func testCancel(t *testing.T, script string) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cmd := Command(ctx, "sh", "-c", script, pipe)
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	from, err := os.Open(pipe) // blocks until the process opens the pipe
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = from.Close() }()
	line := make([]byte, 100)
	n, err := from.Read(line)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if cmd.Wait() == nil {
		t.Error("Wait = nil; want an error from the killed process")
	}
	if more, _ := from.Read(line[n:]); more > 0 {
		t.Errorf("the background process wrote %q; want it killed", line[n:n+more])
	}
}
