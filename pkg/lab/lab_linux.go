package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Lab is a client for a running lab, which is identified by its name.
type Lab struct{ Name string }

// Environment variables that the lab sets for commands on the workstation.
const (
	EnvName  = "VIPCTL_LAB"       // the lab's name
	EnvVIP   = "VIPCTL_LAB_VIP"   // comma-separated VIPs
	EnvNodes = "VIPCTL_LAB_NODES" // comma-separated addresses of the control plane nodes
	// EnvWorkers holds the comma-separated addresses of the worker nodes, if any.
	EnvWorkers = "VIPCTL_LAB_WORKERS"
)

// call sends a request to the supervisor and calls f for each response.
func (l *Lab) call(ctx context.Context, r request, f func(response) error) error {
	c, err := dial(l.Name)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err := c.send(r); err != nil {
		return err
	}
	if err := c.forEachResponse(f); err != nil {
		return errors.Join(ctx.Err(), err)
	}
	return nil
}

// Status returns the current state of the lab.
func (l *Lab) Status(ctx context.Context) (s Status, err error) {
	err = l.call(ctx, request{Op: opStatus}, func(a response) error {
		if a.Status != nil {
			s = *a.Status
		}
		return nil
	})
	return s, err
}

// Events calls f for each recorded event, in timestamp order. If follow is true, Events delivers the events
// in sequence number order instead, and streams new events until ctx is done or f returns an error. In both
// modes, events are delayed by truth.HoldBack.
func (l *Lab) Events(ctx context.Context, follow bool, f func(truth.Event) error) error {
	return l.call(ctx, request{Op: opEvents, Follow: follow}, func(a response) error {
		if a.Event == nil {
			return nil
		}
		return f(*a.Event)
	})
}

// Logs writes the stdout and stderr of the node's processes to w. The lab retains at least the last 1 MiB.
func (l *Lab) Logs(ctx context.Context, node string, w io.Writer) error {
	return l.call(ctx, request{Op: opLogs, Node: node}, func(a response) error {
		_, err := w.Write(a.Text)
		return err
	})
}

// Inject injects a fault. The request is validated with CheckFault first.
func (l *Lab) Inject(ctx context.Context, r FaultRequest) error {
	return l.call(ctx, request{Op: opInject, Fault: &r}, ignoreResponse)
}

// Undo undoes one fault or all faults. If Node is empty, the fault must be active on the network or on
// exactly one node.
func (l *Lab) Undo(ctx context.Context, r FaultRequest) error {
	return l.call(ctx, request{Op: opUndo, Fault: &r}, ignoreResponse)
}

// Power controls a node's power in the same way as its BMC. The action is "on", "off" or "cycle". The "on"
// action also works after a shutdown or a crash. Power does not wait for the node to boot.
func (l *Lab) Power(ctx context.Context, node, action string) error {
	if _, ok := powerActions[action]; !ok {
		return withHint(usageErrorf("unknown power action %q", action), "specify on, off or cycle")
	}
	return l.call(ctx, request{Op: opPower, Node: node, Power: action}, ignoreResponse)
}

func ignoreResponse(response) error { return nil }

// Faults returns the active faults.
func (l *Lab) Faults(ctx context.Context) (active []ActiveFault, err error) {
	err = l.call(ctx, request{Op: opFaults}, func(a response) error {
		active = append(active, a.Faults...)
		return nil
	})
	return active, err
}

// Command is a program to run on the lab's workstation.
type Command struct {
	// Args are the program and its arguments. A program named vipctl is this binary.
	Args []string `json:"args"`
	Env  []string `json:"env"`
	Dir  string   `json:"dir"`
	// Terminal makes Stdin the program's controlling terminal. No other session may control that terminal.
	Terminal bool `json:"terminal,omitempty"`

	Stdin, Stdout, Stderr *os.File `json:"-"`
	// Signals delivers signals to forward to the program. The program runs in its own session, so it does not
	// receive terminal signals directly.
	Signals <-chan os.Signal `json:"-"`
}

// Exec runs a command on the workstation and returns its exit code, or 128 plus the signal number if the
// command was killed by a signal. All processes in the command's session are killed when ctx is done or the
// calling process exits.
func (l *Lab) Exec(ctx context.Context, cmd Command) (int, error) {
	c, err := dial(l.Name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err := c.send(request{Op: opExec, Exec: &cmd}, cmd.Stdin, cmd.Stdout, cmd.Stderr); err != nil {
		return 0, err
	}
	done := make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case s := <-cmd.Signals:
				if n, ok := s.(syscall.Signal); ok {
					_ = c.out.Encode(request{Signal: int(n)})
				}
			case <-done:
				return
			}
		}
	}()
	code := 0
	err = c.forEachResponse(func(a response) error {
		code = a.Exit
		if len(a.Text) > 0 { // the reason why the command could not be started
			_, err := fmt.Fprintf(cmd.Stderr, "error: %s\n", a.Text)
			return err
		}
		return nil
	})
	return code, errors.Join(ctx.Err(), err)
}

// stopTimeout is how long Down waits before killing the supervisor.
const stopTimeout = 10 * time.Second

// Down stops the lab and waits until all of its resources are released. An unresponsive supervisor is killed,
// which has the same effect.
func (l *Lab) Down(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	err := l.call(ctx, request{Op: opDown}, ignoreResponse)
	if err != nil && !errors.Is(err, errLabStopped) {
		if errors.Is(err, errNoLab) {
			return err
		}
		if killErr := killSupervisor(l.Name); killErr != nil {
			return fmt.Errorf("failed to stop lab %s: %w", l.Name, errors.Join(err, killErr))
		}
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	for {
		if _, err := supervisorPID(l.Name); errors.Is(err, errNoLab) {
			return nil
		}
		if !sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("lab %s did not stop within %v", l.Name, stopTimeout)
		}
	}
}

func killSupervisor(name string) error {
	pid, err := supervisorPID(name)
	if err == nil && pid <= 0 {
		err = errors.New("the lab supervisor runs in another PID namespace")
	}
	if err != nil {
		return err
	}
	return unix.Kill(pid, unix.SIGKILL)
}

// supervisorPID returns the PID of the process that listens on the lab's socket.
func supervisorPID(name string) (int, error) {
	c, err := dial(name)
	if err != nil {
		return 0, err
	}
	return c.pid, c.Close()
}

// sleep waits for d or until ctx is done. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
