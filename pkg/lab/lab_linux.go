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

// Lab is a client of the running lab of that name.
type Lab struct{ Name string }

// Environment variables that the lab sets for commands on the workstation.
const (
	EnvName  = "VIPCTL_LAB"       // the lab's name
	EnvVIP   = "VIPCTL_LAB_VIP"   // its VIPs, separated by commas
	EnvNodes = "VIPCTL_LAB_NODES" // its control planes' addresses, separated by commas
	// EnvWorkers has the workers' addresses, and is empty if there are none.
	EnvWorkers = "VIPCTL_LAB_WORKERS"
)

// request sends the request and calls f with every answer.
func (l *Lab) request(ctx context.Context, r request, f func(answer) error) error {
	c, err := dial(l.Name)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err := c.send(r); err != nil {
		return err
	}
	if err := c.each(f); err != nil {
		return errors.Join(ctx.Err(), err)
	}
	return nil
}

// Status asks for the lab's state.
func (l *Lab) Status(ctx context.Context) (s Status, err error) {
	err = l.request(ctx, request{Op: opStatus}, func(a answer) error {
		if a.Status != nil {
			s = *a.Status
		}
		return nil
	})
	return s, err
}

// Events calls f with the events so far, in the order of their times. With follow it calls f in the order of
// their numbers, and goes on with new events until ctx ends or f returns an error. Either way events arrive
// after a delay of truth.HoldBack.
func (l *Lab) Events(ctx context.Context, follow bool, f func(truth.Event) error) error {
	return l.request(ctx, request{Op: opEvents, Follow: follow}, func(a answer) error {
		if a.Event == nil {
			return nil
		}
		return f(*a.Event)
	})
}

// Logs writes the standard output and error of the node's processes: at least the last megabyte.
func (l *Lab) Logs(ctx context.Context, node string, w io.Writer) error {
	return l.request(ctx, request{Op: opLogs, Node: node}, func(a answer) error {
		_, err := w.Write(a.Text)
		return err
	})
}

// Inject injects a fault. It returns the errors of CheckFault, too.
func (l *Lab) Inject(ctx context.Context, r FaultRequest) error {
	return l.request(ctx, request{Op: opInject, Fault: &r}, ignore)
}

// Undo undoes a fault, or all of them. If Node is empty, the fault must be active on the network or on one node
// only.
func (l *Lab) Undo(ctx context.Context, r FaultRequest) error {
	return l.request(ctx, request{Op: opUndo, Fault: &r}, ignore)
}

// Power switches a node's power as its BMC does. Actions are "on", which also works after a shutdown or a
// crash, "off", and "cycle" for off and on. It does not wait for the node to boot.
func (l *Lab) Power(ctx context.Context, node, action string) error {
	if _, ok := powerActions[action]; !ok {
		return withHint(usagef("unknown power action %q", action), "specify on, off or cycle")
	}
	return l.request(ctx, request{Op: opPower, Node: node, Power: action}, ignore)
}

func ignore(answer) error { return nil }

// Faults asks for the faults that were injected and not undone.
func (l *Lab) Faults(ctx context.Context) (active []ActiveFault, err error) {
	err = l.request(ctx, request{Op: opFaults}, func(a answer) error {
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

	Stdin, Stdout, Stderr *os.File `json:"-"`
	// Signals are passed on to the program. It has its own session, so signals from the terminal do not reach
	// it otherwise.
	Signals <-chan os.Signal `json:"-"`
}

// Exec runs a command on the workstation and returns its exit code: 128 plus the signal's number if a signal
// ended it. The command and its session are killed when ctx ends or this process dies.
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
	err = c.each(func(a answer) error {
		code = a.Exit
		if len(a.Text) > 0 { // why it could not be started
			_, err := fmt.Fprintf(cmd.Stderr, "error: %s\n", a.Text)
			return err
		}
		return nil
	})
	return code, errors.Join(ctx.Err(), err)
}

// downTime is how long Down waits before it uses force.
const downTime = 10 * time.Second

// Down ends the lab. When it returns, nothing of the lab is left. A supervisor that does not answer is killed,
// which has the same effect.
func (l *Lab) Down(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, downTime)
	defer cancel()
	err := l.request(ctx, request{Op: opDown}, ignore)
	if err != nil && !errors.Is(err, errGone) {
		if errors.Is(err, errNoLab) {
			return err
		}
		if killErr := killSupervisor(l.Name); killErr != nil {
			return fmt.Errorf("failed to stop lab %s: %w", l.Name, errors.Join(err, killErr))
		}
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), downTime)
	defer cancel()
	for {
		if _, err := supervisorPID(l.Name); errors.Is(err, errNoLab) {
			return nil
		}
		if !sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("lab %s did not stop within %v", l.Name, downTime)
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

// supervisorPID returns the process that listens to the lab's socket.
func supervisorPID(name string) (int, error) {
	c, err := dial(name)
	if err != nil {
		return 0, err
	}
	return c.pid, c.Close()
}

// sleep waits for d and returns false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
