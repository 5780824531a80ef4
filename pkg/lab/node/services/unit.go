//go:build linux

package services

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// KillAfter is how long a process has to exit after SIGTERM (Talos v1.13.9 internal/app/machined/pkg/system/runner).
const KillAfter = 10 * time.Second

// Proc is a running process.
type Proc interface {
	Signal(os.Signal) error
	// Done is closed when the process has exited and was reaped.
	Done() <-chan struct{}
}

// child is a process that the node has started.
type child struct {
	*os.Process
	done chan struct{}
}

// Done is closed when the process has exited.
func (c child) Done() <-chan struct{} { return c.done }

// ExitedProc is a process that has exited immediately after its start.
type ExitedProc struct{}

// Signal always fails.
func (ExitedProc) Signal(os.Signal) error { return os.ErrProcessDone }

// Done returns a closed channel.
func (ExitedProc) Done() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}

// Runtime holds the dependencies that a node's components share.
type Runtime struct {
	Config   node.Config
	Truth    truth.Recorder
	Log      *log.Logger // for the lab's own errors, which appear only on the console
	State    *resources.Store
	Services *Services
	Journal  *Journal
	// Launch starts a process that writes to the log. Tests replace it.
	Launch func(cmd *exec.Cmd, log io.Writer) (Proc, error)
	// GoingDown reports whether a reboot or shutdown has begun.
	GoingDown func() bool
}

// Unit supervises a node process and restarts it whenever it should be running.
type Unit struct {
	name  string
	start func(n int) (Proc, error) // starts the process for the nth time
	delay time.Duration             // restart delay after an unexpected exit
	truth truth.Recorder
	log   *log.Logger
	Up    func()            // called after each start
	Down  func(wanted bool) // called after each exit; wanted is true if the process will be restarted

	StopPausing func() // stops the pauses that PausePeriodically started

	mu       sync.Mutex // guards the following fields
	wanted   bool
	held     bool // true while a fault prevents the process from starting
	running  Proc
	draining bool          // true if Drain has already recorded the end of the running process
	starts   int           // number of starts in this boot
	changed  chan struct{} // closed and replaced at each change
}

// NewUnit returns a Unit that restarts its process after the given delay if the process exits unexpectedly.
func (r *Runtime) NewUnit(name string, delay time.Duration, start func(n int) (Proc, error)) *Unit {
	return &Unit{
		name: name, start: start, delay: delay, truth: r.Truth, log: r.Log,
		Up: func() {}, Down: func(bool) {}, StopPausing: func() {}, changed: make(chan struct{}),
	}
}

// await waits until the condition is true. It returns false if ctx is done first.
func (u *Unit) await(ctx context.Context, condition func() bool) bool {
	for ctx.Err() == nil {
		u.mu.Lock()
		holds, changed := condition(), u.changed
		u.mu.Unlock()
		if holds {
			return true
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return false
}

// waitUntilShouldRun waits until the process should run.
func (u *Unit) waitUntilShouldRun(ctx context.Context) bool {
	return u.await(ctx, func() bool { return u.wanted && !u.held })
}

// IsStartRequested reports whether the process should be running, even if a fault is keeping it down.
func (u *Unit) IsStartRequested() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.wanted
}

// ProcessStatus returns the number of starts, whether the process is running, and its PID. The PID is 0 for a
// fake process.
func (u *Unit) ProcessStatus() (starts int, running bool, pid int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if c, ok := u.running.(child); ok {
		pid = c.Pid
	}
	return u.starts, u.running != nil, pid
}

// AwaitRunning waits until the process runs.
func (u *Unit) AwaitRunning(ctx context.Context) error {
	if !u.await(ctx, func() bool { return u.running != nil }) {
		return fmt.Errorf("failed to wait for %s to start: %w", u.name, ctx.Err())
	}
	return nil
}

// AwaitExit waits until the unit has noticed the exit of a stopped process, so that the next start is not
// mistaken for a restart after a crash. It returns false if ctx is done first.
func (u *Unit) AwaitExit(ctx context.Context) bool {
	return u.await(ctx, func() bool { return u.running == nil })
}

// Run starts and restarts the process as needed until ctx is done. It does not stop a running process when it
// returns.
func (u *Unit) Run(ctx context.Context) {
	for u.waitUntilShouldRun(ctx) {
		if u.runOnce(ctx) {
			// Wait for the restart delay, unless the unit is stopped or held first.
			delay, cancel := context.WithTimeout(ctx, u.delay)
			u.await(delay, func() bool { return !u.wanted || u.held })
			cancel()
		}
	}
}

// runOnce starts the process, waits for it to exit, and reports whether it should be restarted.
func (u *Unit) runOnce(ctx context.Context) (again bool) {
	p, err := u.launch()
	if err != nil {
		u.log.Printf("%s: %v", u.name, err) // Run retries after the delay
		return true
	}
	if p == nil {
		return false
	}
	u.Up()
	select {
	case <-p.Done():
	case <-ctx.Done():
		return false
	}
	var wanted bool
	u.updateAndNotify(func() {
		if !u.draining {
			u.truth.Record(truth.Event{Kind: truth.ProcessKilled, Detail: u.name})
		}
		u.running, u.draining, wanted = nil, false, u.wanted
	})
	u.Down(wanted)
	return wanted
}

// launch starts the process. It returns a nil Proc if the unit has been stopped or held.
func (u *Unit) launch() (p Proc, err error) {
	u.updateAndNotify(func() {
		if !u.wanted || u.held {
			return
		}
		if p, err = u.start(u.starts + 1); err == nil {
			u.running, u.starts = p, u.starts+1
			u.truth.Record(truth.Event{Kind: truth.ProcessStarted, Detail: u.name})
		}
	})
	return p, err
}

// updateAndNotify calls do with the lock held and wakes the goroutines that are waiting for a state change.
func (u *Unit) updateAndNotify(do func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	do()
	close(u.changed)
	u.changed = make(chan struct{})
}

// RequestStart marks the process as one that should be running. Run then starts the process.
func (u *Unit) RequestStart() { u.updateAndNotify(func() { u.wanted = true }) }

// SetHeldDown kills the process and prevents restarts if on is true. If on is false, the process can start again.
func (u *Unit) SetHeldDown(on bool) {
	u.updateAndNotify(func() {
		u.held = on
		if on && u.running != nil {
			_ = u.running.Signal(syscall.SIGKILL) // the process may have already exited
		}
	})
}

// Kill kills the process. The process is restarted after the delay unless hold is true.
func (u *Unit) Kill(hold bool) {
	if hold {
		u.SetHeldDown(true)
		return
	}
	_ = u.Signal(syscall.SIGKILL)
}

// Signal sends a signal to the process. It returns an error if the process is not running or is about to stop.
func (u *Unit) Signal(sig syscall.Signal) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.wanted || u.running == nil {
		return fmt.Errorf("%s is not running", u.name)
	}
	return u.running.Signal(sig)
}

// Stop sends SIGTERM, followed by SIGKILL after KillAfter, and waits for the process to exit. The process is
// not restarted until RequestStart is called.
func (u *Unit) Stop() {
	var p Proc
	u.updateAndNotify(func() { u.wanted, p = false, u.running })
	terminate(p, syscall.SIGTERM, KillAfter)
}

// Drain is like Stop for a server that closes its port on sig and keeps running for up to grace. The event
// log shows the server as down from the time of the signal.
func (u *Unit) Drain(sig syscall.Signal, grace time.Duration) {
	var p Proc
	u.updateAndNotify(func() {
		u.wanted, p = false, u.running
		if p != nil {
			u.draining = true
			u.truth.Record(truth.Event{Kind: truth.ProcessKilled, Detail: u.name})
		}
	})
	terminate(p, sig, grace)
}

// terminate sends sig, followed by SIGKILL after grace, and waits for the process to exit. p can be nil.
func terminate(p Proc, sig syscall.Signal, grace time.Duration) {
	if p == nil {
		return
	}
	_ = p.Signal(sig)             // the process may have already exited
	_ = p.Signal(syscall.SIGCONT) // a paused process cannot handle the signal
	select {
	case <-p.Done():
		return
	case <-time.After(grace):
	}
	_ = p.Signal(syscall.SIGKILL)
	<-p.Done()
}

// PausePeriodically pauses the process for the given length once per interval, until StopPausing is called.
// The process does not have to be running.
func (u *Unit) PausePeriodically(length, interval time.Duration) {
	u.StopPausing = background.Start(func(ctx context.Context) {
		defer func() { _ = u.Signal(syscall.SIGCONT) }()
		for {
			_ = u.Signal(syscall.SIGSTOP)
			if !background.Sleep(ctx, length) {
				return
			}
			if length < interval {
				_ = u.Signal(syscall.SIGCONT)
				if !background.Sleep(ctx, interval-length) {
					return
				}
			}
		}
	})
}
