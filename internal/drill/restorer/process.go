package restorer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

var children sync.WaitGroup

// WaitForChildProcesses blocks until every child process has exited. Tests call it before they delete the
// files that a child uses.
func WaitForChildProcesses() { children.Wait() }

// spawn starts a child process for r, waits until the child is ready, and returns its stdin. The child does not inherit
// the environment variables named in secrets.
func spawn(ctx context.Context, r PowerRestorer, secrets []string) (stdin io.WriteCloser, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self) // the child outlives this process
	cmd.Args = []string{os.Args[0], CommandName}
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(secrets, name)
	})
	if err := setNewSession(cmd); err != nil {
		return nil, err
	}
	if stdin, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer children.Go(func() { _ = cmd.Wait() })
	defer context.AfterFunc(ctx, func() { _ = stdout.Close() })()
	_ = json.NewEncoder(stdin).Encode(r)
	if response, _ := bufio.NewReader(stdout).ReadString('\n'); strings.TrimSpace(response) != readyLine {
		_ = cmd.Process.Kill()
		return nil, errors.New("cannot start the background process that restores power: " + strings.TrimSpace(response))
	}
	return stdin, nil
}
