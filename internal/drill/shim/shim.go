// Package shim lets a roll see each talosctl call of its command before the call runs.
//
// The shim is a shell script named talosctl that runs this program. On a file system that is mounted noexec, it is a symbolic
// link instead. A process that was started through the shim sends its arguments to the roll, and then replaces itself with the
// real talosctl. If the roll must learn how the call ends, the process runs talosctl as its child instead. If the roll is
// unreachable, the call runs unchecked, but a call that has reached the roll needs a verdict.
// The shim catches mistakes, and is no security boundary.
package shim

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// The shim's directory identifies the shim, because a script can clear the environment.
const (
	directoryPrefix = "vipctl-shim-"
	programName     = "talosctl"
	socketName      = ".socket"
	originalName    = ".original" // a link to the talosctl that the shim hides
)

// directoryFlag starts the first argument of a process that the shim's script has started. The shim's directory follows it.
const directoryFlag = "--talosctl-shim="

// IsSupported is false on Windows, which cannot replace a process.
const IsSupported = runtime.GOOS != "windows"

// acceptRetryDelay is how long the shim waits after an error such as too many open files.
const acceptRetryDelay = 50 * time.Millisecond

// Invocation is one call of talosctl.
type Invocation struct {
	Args      []string // without the program name
	PID       int      // the ID of the calling process
	Directory string   // the working directory
	// Env has the variables that select a talosconfig.
	Env map[string]string
	// PipedTalosconfig is the content of a talosconfig that only the calling process can read, or nil.
	PipedTalosconfig []byte
}

// Plan determines how a call runs. With the zero value, talosctl replaces the calling process.
type Plan struct {
	// Replacements has the arguments of the calls that replace the call. A single replacement runs unchecked. Several
	// replacements run one at a time, and each is reported like a new call.
	Replacements [][]string
	// IsSupervised makes talosctl a child of the calling process, which can then report whether talosctl has finished.
	IsSupervised bool
}

type response struct {
	Plan
	Refusal string // "" if the call may run
}

// ErrFinished is the cause of a Handler's context if the call was not cut short. A call that is supervised or has several
// replacements has then succeeded, or has failed without being signaled. Any other call has only started.
var ErrFinished = errors.New("the talosctl call has finished")

// Handler returns the plan for a call, or an error to refuse the call.
//
// Calls run concurrently. ctx outlives the handler. It is done when the call has finished, the caller has exited, or the shim
// is being closed.
type Handler func(ctx context.Context, call Invocation) (Plan, error)

// Shim is an installed shim.
type Shim struct {
	directory string
	listener  net.Listener
	cancel    context.CancelFunc
	serving   sync.WaitGroup
}

// Find returns the talosctl that a process in the working directory would find in PATH, or "" if there is none.
func Find(workingDirectory string) string {
	return findProgram(filepath.SplitList(os.Getenv("PATH")), workingDirectory)
}

func findProgram(directories []string, workingDirectory string) string {
	for _, directory := range directories {
		if !filepath.IsAbs(directory) {
			directory = filepath.Join(workingDirectory, directory)
		}
		if path, err := filepath.Abs(filepath.Join(directory, programName)); err == nil && isExecutable(path) {
			return path
		}
	}
	return ""
}

func isExecutable(path string) bool {
	_, err := exec.LookPath(path)
	return err == nil
}

// Install creates a shim for the talosctl at an absolute path, in a directory that only this user can access.
func Install(original string, handle Handler) (*Shim, error) {
	if !IsSupported {
		return nil, errors.New("not supported on Windows")
	}
	s := &Shim{}
	err := s.create(os.TempDir(), original)
	if err != nil { // for example, a socket path is limited to about 100 bytes
		err = s.create("/tmp", original)
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.serving.Go(func() { s.accept(ctx, handle) })
	return s, nil
}

func (s *Shim) create(parent, original string) error {
	if !filepath.IsAbs(parent) || strings.ContainsRune(parent, filepath.ListSeparator) {
		return fmt.Errorf("%s cannot be part of PATH", parent)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if s.directory, err = os.MkdirTemp(parent, directoryPrefix); err != nil {
		return err
	}
	err = cmp.Or(s.writeProgram(self), os.Symlink(original, filepath.Join(s.directory, originalName)))
	if err == nil {
		s.listener, err = net.Listen("unix", filepath.Join(s.directory, socketName))
	}
	if err != nil {
		_ = os.RemoveAll(s.directory)
	}
	return err
}

// writeProgram prefers a script to a link, because a caller that resolves the link would run vipctl instead of talosctl.
func (s *Shim) writeProgram(self string) error {
	escape := strings.NewReplacer(`'`, `'\''`).Replace
	script := fmt.Sprintf("#!/bin/sh\nexec '%s' '%s' \"$@\"\n", escape(self), escape(directoryFlag+s.directory))
	syscall.ForkLock.RLock() // a child process that inherits the open file would make the script fail with ETXTBSY
	err := os.WriteFile(s.Path(), []byte(script), 0o700)
	syscall.ForkLock.RUnlock()
	if err != nil || (isExecutable(s.Path()) && isExecutable("/bin/sh")) {
		return err
	}
	if err := cmp.Or(os.Remove(s.Path()), os.Symlink(self, s.Path())); err != nil {
		return err
	}
	_, err = exec.LookPath(s.Path())
	return err
}

// Path returns the path of the shim. The shim's directory belongs first in the command's PATH.
func (s *Shim) Path() string { return filepath.Join(s.directory, programName) }

// Close waits for the handlers, and removes the shim.
func (s *Shim) Close() {
	s.cancel()
	_ = s.listener.Close()
	s.serving.Wait()
	_ = os.RemoveAll(s.directory)
}

func (s *Shim) accept(ctx context.Context, handle Handler) {
	for ctx.Err() == nil {
		conn, err := s.listener.Accept()
		if err == nil {
			s.serving.Go(func() { serve(ctx, conn, handle) })
		} else if ctx.Err() == nil {
			time.Sleep(acceptRetryDelay)
		}
	}
}

// serve responds to one call, and waits for its end. It sets no timeout, because the roll can pause the caller.
func serve(ctx context.Context, conn net.Conn, handle Handler) {
	defer conn.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })

	var call Invocation // gob keeps arguments that are not UTF-8, which JSON would change
	if err := gob.NewDecoder(conn).Decode(&call); err != nil {
		return
	}
	go func() {
		_, err := conn.Read(make([]byte, 1)) // see reportFinished
		cancel(cmp.Or(err, ErrFinished))
	}()
	plan, err := handle(ctx, call)
	result := response{Plan: plan}
	if err != nil {
		result.Refusal = err.Error()
	}
	_ = gob.NewEncoder(conn).Encode(result) // the caller may have exited
	<-ctx.Done()
}
