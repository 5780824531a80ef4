//go:build linux

package e2etest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

const stallProgram = "stall"

func init() { Programs[stallProgram] = runWithStalls }

// runWithStalls runs the command in its arguments, and pauses it for up to a second at random. It passes SIGINT on.
func runWithStalls() int {
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	go func() { _ = cmd.Process.Signal(<-interrupts) }()
	go func() {
		// Most commands finish within 0.2s, so the first stalls follow each other closely.
		for maxRun := 50 * time.Millisecond; ; maxRun = min(maxRun*5/4, 3*time.Second) {
			time.Sleep(rand.N(maxRun))
			_ = cmd.Process.Signal(syscall.SIGSTOP)
			time.Sleep(rand.N(time.Second))
			_ = cmd.Process.Signal(syscall.SIGCONT)
		}
	}()
	_ = cmd.Wait() // the exit code is returned instead
	return cmd.ProcessState.ExitCode()
}

// StartStalling is like Start, but pauses vipctl for up to a second at random.
func (l *Lab) StartStalling(args ...string) *Process {
	l.T.Helper()
	return Start(l.T, "", append([]string{"lab", "exec", "--name", l.Name, "--", ProgramPath(l.T, stallProgram), "vipctl"}, args...)...)
}
