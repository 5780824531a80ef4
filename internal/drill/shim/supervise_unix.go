//go:build unix

package shim

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// forwardedSignals are the signals with which a script can end a call, apart from SIGKILL.
var forwardedSignals = []os.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGALRM, syscall.SIGUSR1, syscall.SIGUSR2,
}

// signalExitBase is what a shell adds to the number of a signal to form an exit code.
const signalExitBase = 128

// ending describes how a call has ended.
type ending struct {
	code        int
	signal      syscall.Signal // the signal that this process must die from, or 0
	wasCutShort bool           // a signal has kept the call from finishing
}

// supervise runs a program as a child process that receives the signals and inherits the open files of this process.
func supervise(path string, args, env []string) (ending, error) {
	signals := make(chan os.Signal, len(forwardedSignals))
	for _, s := range forwardedSignals {
		if !signal.Ignored(s) { // the child inherits an ignored signal, as under nohup
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	files := []*os.File{os.Stdin, os.Stdout, os.Stderr}
	process, err := os.StartProcess(path, args, &os.ProcAttr{Env: env, Files: files, Sys: childAttributes()})
	if err != nil {
		return ending{}, err
	}

	var state *os.ProcessState
	exited := make(chan error, 1)
	go func() {
		var err error
		state, err = process.Wait()
		exited <- err
	}()
	for wasSignaled := false; ; {
		select {
		case s := <-signals:
			wasSignaled = true
			_ = process.Signal(s) // the child may have exited
		case err := <-exited:
			if err != nil {
				return ending{}, err
			}
			signal.Stop(signals) // delivers a signal to the process group that the child has handled first
			return endingOf(state, wasSignaled || len(signals) > 0), nil
		}
	}
}

// endingOf interprets the exit of talosctl. talosctl catches SIGINT and SIGTERM, and then exits with 1 as for any error.
func endingOf(state *os.ProcessState, wasSignaled bool) ending {
	status, _ := state.Sys().(syscall.WaitStatus)
	if !status.Signaled() {
		return ending{code: state.ExitCode(), wasCutShort: wasSignaled && !state.Success()}
	}
	// SIGPIPE means only that the script has stopped reading the result, as with grep -q.
	return ending{code: signalExitBase + int(status.Signal()), signal: status.Signal(), wasCutShort: status.Signal() != syscall.SIGPIPE}
}

// raise ends this process with a signal. It needs a shell, because the Go runtime ignores some signals, and turns others into
// a stack trace. It returns only if there is no shell.
func raise(s syscall.Signal) {
	_ = syscall.Exec("/bin/sh", []string{"sh", "-c", fmt.Sprintf("kill -%d $$; exit %d", s, signalExitBase+s)}, nil)
}
