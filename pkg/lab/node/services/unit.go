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

// Runtime is what the parts of a node that run processes share.
type Runtime struct {
	Config   node.Config
	Truth    truth.Recorder
	Log      *log.Logger // for errors of the lab, which only the console shows
	State    *resources.Store
	Services *Services
	Journal  *Journal
	// Launch starts a process that writes to the log. Tests replace it.
	Launch func(cmd *exec.Cmd, log io.Writer) (Proc, error)
	// GoingDown reports whether a reboot or shutdown has begun.
	GoingDown func() bool
}

// Unit keeps a process of the node running while it is wanted.
type Unit struct {
	name  string
	start func(n int) (Proc, error) // for the nth time
	delay time.Duration             // before a process that exited by itself is started again
	truth truth.Recorder
	log   *log.Logger
	Up    func()            // called after each start
	Down  func(wanted bool) // called after each exit; wanted: the process will be started again

	Steady func() // ends Stutter

	mu      sync.Mutex // guards what follows
	wanted  bool
	held    bool // a fault keeps it down
	running Proc
	starts  int           // so far
	changed chan struct{} // closed and replaced at each change
}

// NewUnit returns a unit that waits for the delay before it starts a process again that exited by itself.
func (r *Runtime) NewUnit(name string, delay time.Duration, start func(n int) (Proc, error)) *Unit {
	return &Unit{
		name: name, start: start, delay: delay, truth: r.Truth, log: r.Log,
		Up: func() {}, Down: func(bool) {}, Steady: func() {}, changed: make(chan struct{}),
	}
}

// await waits until the condition holds, and returns false if the context ends first.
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

// awaitWanted waits until the process should run.
func (u *Unit) awaitWanted(ctx context.Context) bool {
	return u.await(ctx, func() bool { return u.wanted && !u.held })
}

// IsWanted reports whether the process should run, even if a fault keeps it down.
func (u *Unit) IsWanted() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.wanted
}

// Last returns how often the process was started, whether it is running, and its ID if it is a real one.
func (u *Unit) Last() (starts int, running bool, pid int) {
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

// Run starts the process whenever it is wanted, until the context ends. A process that is running then keeps running.
func (u *Unit) Run(ctx context.Context) {
	for u.awaitWanted(ctx) {
		if u.once(ctx) {
			// Wait for the delay, or until it is not wanted.
			delay, cancel := context.WithTimeout(ctx, u.delay)
			u.await(delay, func() bool { return !u.wanted || u.held })
			cancel()
		}
	}
}

// once runs the process once and reports whether it is still wanted.
func (u *Unit) once(ctx context.Context) (again bool) {
	p, err := u.launch()
	if err != nil {
		u.log.Printf("%s: %v", u.name, err) // and try again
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
	u.change(func() { u.running, wanted = nil, u.wanted })
	u.truth.Record(truth.Event{Kind: truth.ProcessKilled, Detail: u.name})
	u.Down(wanted)
	return wanted
}

// launch starts the process unless it is not wanted any more.
func (u *Unit) launch() (p Proc, err error) {
	u.change(func() {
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

// change changes the unit and wakes the goroutines that wait for a change.
func (u *Unit) change(do func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	do()
	close(u.changed)
	u.changed = make(chan struct{})
}

// Want makes the process run from now on.
func (u *Unit) Want() { u.change(func() { u.wanted = true }) }

// Hold kills the process and keeps it down, or lets it start again.
func (u *Unit) Hold(on bool) {
	u.change(func() {
		u.held = on
		if on && u.running != nil {
			_ = u.running.Signal(syscall.SIGKILL) // it can have exited in the meantime
		}
	})
}

// Kill kills the process. It is started again after the delay, unless hold keeps it down.
func (u *Unit) Kill(hold bool) {
	if hold {
		u.Hold(true)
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

// Stop ends the process by SIGTERM, or by SIGKILL after KillAfter, and waits for its exit. It is not started again
// until it is wanted.
func (u *Unit) Stop() {
	var p Proc
	u.change(func() { u.wanted, p = false, u.running })
	if p == nil {
		return
	}
	_ = p.Signal(syscall.SIGTERM) // it can have exited in the meantime
	_ = p.Signal(syscall.SIGCONT) // a stopped process does not exit
	select {
	case <-p.Done():
		return
	case <-time.After(KillAfter):
	}
	_ = p.Signal(syscall.SIGKILL)
	<-p.Done()
}

// Stutter stops the process for that length in each interval, until Steady is called. It can be down meanwhile.
func (u *Unit) Stutter(length, interval time.Duration) {
	u.Steady = background.Start(func(ctx context.Context) {
		defer func() { _ = u.Signal(syscall.SIGCONT) }()
		for {
			_ = u.Signal(syscall.SIGSTOP)
			if !background.Pause(ctx, length) {
				return
			}
			if length < interval {
				_ = u.Signal(syscall.SIGCONT)
				if !background.Pause(ctx, interval-length) {
					return
				}
			}
		}
	})
}
