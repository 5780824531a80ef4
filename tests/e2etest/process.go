//go:build linux

package e2etest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// Process is a command that was started in a lab.
type Process struct {
	T             *testing.T
	Cmd           *exec.Cmd
	StateDir      string // XDG_STATE_HOME
	TempDir       string // TMPDIR
	stdout        bytes.Buffer
	mu            sync.Mutex // guards stderr and stderrChanged
	stderr        bytes.Buffer
	stderrChanged chan struct{} // closed and replaced when stderr grows
	StderrClosed  chan struct{}
}

// Start starts "vipctl args..." with the given state directory, or with a new one if state is "".
func Start(t *testing.T, state string, args ...string) *Process {
	t.Helper()
	return StartWithStdin(t, state, nil, args...)
}

// StartWithStdin is Start with a standard input.
func StartWithStdin(t *testing.T, state string, in *os.File, args ...string) *Process {
	t.Helper()
	if state == "" {
		state = t.TempDir()
	}
	r := &Process{T: t, Cmd: Command(t, args...), StateDir: state, TempDir: t.TempDir(), stderrChanged: make(chan struct{}), StderrClosed: make(chan struct{})}
	r.Cmd.Env = append(r.Cmd.Env, "XDG_STATE_HOME="+state, "TMPDIR="+r.TempDir)
	r.Cmd.Stdout = &r.stdout
	if in != nil {
		r.Cmd.Stdin = in
	}
	pipe, err := r.Cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(r.StderrClosed)
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			r.mu.Lock()
			r.stderr.WriteString(lines.Text() + "\n")
			close(r.stderrChanged)
			r.stderrChanged = make(chan struct{})
			r.mu.Unlock()
		}
	}()
	return r
}

// Start starts "vipctl args..." on the lab's workstation.
func (l *Lab) Start(state string, args ...string) *Process {
	l.T.Helper()
	return Start(l.T, state, append([]string{"lab", "exec", "--name", l.Name, "--", "vipctl"}, args...)...)
}

// StderrText returns the output on stderr so far.
func (r *Process) StderrText() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stderr.String()
}

// StderrContains reports whether the output on stderr so far contains text.
func (r *Process) StderrContains(text string) bool { return strings.Contains(r.StderrText(), text) }

// WaitForStderr waits until stderr contains text.
func (r *Process) WaitForStderr(text string) {
	r.T.Helper()
	limit := time.After(time.Minute)
	for {
		r.mu.Lock()
		output, grown := r.stderr.String(), r.stderrChanged
		r.mu.Unlock()
		if strings.Contains(output, text) {
			return
		}
		select {
		case <-grown:
		case <-r.StderrClosed:
			r.T.Fatalf("the command exited without printing %q\n%s", text, r.Wait())
		case <-limit:
			r.T.Fatalf("timed out waiting for %q: %s", text, output)
		}
	}
}

// Signal sends a signal to the process.
func (r *Process) Signal(s os.Signal) {
	r.T.Helper()
	if err := r.Cmd.Process.Signal(s); err != nil {
		r.T.Fatal(err)
	}
}

// Wait waits for the command to exit and returns its result.
func (r *Process) Wait() Result {
	<-r.StderrClosed
	_ = r.Cmd.Wait() // the exit code is returned instead
	return Result{Args: r.Cmd.Args, Stdout: r.stdout.String(), Stderr: r.stderr.String(), Code: r.Cmd.ProcessState.ExitCode()}
}

// ReadRunFile reads a file of the only run in the state directory.
func (r *Process) ReadRunFile(name string) string {
	r.T.Helper()
	paths, err := filepath.Glob(filepath.Join(r.StateDir, "vipctl", "runs", "*", name))
	if err != nil || len(paths) != 1 {
		r.T.Fatalf("%d files %s, %v; want one", len(paths), name, err)
	}
	data, err := os.ReadFile(paths[0])
	if err != nil {
		r.T.Fatal(err)
	}
	return string(data)
}

// Journal reads the journal of the run.
func (r *Process) Journal() (events []chaos.Event) {
	r.T.Helper()
	for line := range strings.Lines(r.ReadRunFile("journal.ndjson")) {
		var e chaos.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			r.T.Fatalf("journal line %q: %v", line, err)
		}
		events = append(events, e)
	}
	return events
}

// SavedReport returns the report that the run wrote to disk.
func (r *Process) SavedReport() (doc report.DrillReport) {
	r.T.Helper()
	if err := json.Unmarshal([]byte(r.ReadRunFile("report.json")), &doc); err != nil {
		r.T.Fatal(err)
	}
	return doc
}
