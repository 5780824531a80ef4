//go:build linux && integration

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creack/pty"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// invocation is one run of vipctl. Its stderr is the text on the terminal.
type invocation struct {
	result
	started, ended time.Duration
	confirmed      time.Duration // when the user last confirmed a prompt; 0 if there was no prompt
	timedOut       bool
}

// invocationTimeout ends a command that keeps waiting for a cluster that cannot recover.
const invocationTimeout = 100 * time.Second

// promptPattern matches a confirmation prompt. Its group is the text to type, unless that text is "yes".
var promptPattern = regexp.MustCompile(`Type (\S+) to continue: |Continue\? \[y/N\] `)

// userTerminal is a pseudoterminal that records its output.
type userTerminal struct {
	user, program *os.File
	drained       chan struct{}

	mu     sync.Mutex // guards output
	output strings.Builder
}

func openUserTerminal() (*userTerminal, error) {
	user, program, err := pty.Open()
	if err != nil {
		return nil, err
	}
	terminal := &userTerminal{user: user, program: program, drained: make(chan struct{})}
	go func() {
		defer close(terminal.drained)
		for buffer := make([]byte, 4096); ; {
			n, err := user.Read(buffer)
			if err != nil {
				return
			}
			terminal.mu.Lock()
			terminal.output.Write(buffer[:n])
			terminal.mu.Unlock()
		}
	}()
	return terminal, nil
}

func (u *userTerminal) text() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return strings.ReplaceAll(u.output.String(), "\r", "")
}

// close closes the terminal after its output has been read.
func (u *userTerminal) close() {
	_ = u.program.Close()
	select {
	case <-u.drained:
	case <-time.After(time.Second): // a background process of vipctl still has the terminal open
	}
	_ = u.user.Close()
}

// rollScript precedes the command of a roll. It lets the test inject faults while the command runs.
const rollScript = `touch "$HOME/{}.started"; while [ -e "$HOME/{}.started" ]; do sleep 0.05; done`

// invoke runs vipctl on a terminal, confirms its prompts, and injects each fault when vipctl reaches the
// fault's stage.
func (l *historyLab) invoke(args []string) invocation {
	l.t.Helper()
	home := l.home
	stdout, stdoutErr := os.Create(filepath.Join(home, "stdout"))
	terminal, terminalErr := openUserTerminal()
	if err := errors.Join(stdoutErr, terminalErr); err != nil {
		l.t.Fatal(err)
	}
	defer stdout.Close()
	args = append([]string{"vipctl"}, args...)
	if l.history.withoutKubeconfig {
		args = append([]string{"env", "-u", "KUBECONFIG"}, args...)
	}
	cmd := lab.Command{
		Args: args, Dir: "/", Stdin: terminal.program, Stdout: stdout, Stderr: terminal.program,
		Env: []string{"HOME=" + home, "XDG_STATE_HOME=" + home, "TMPDIR=" + home, l.pathVariable()},
	}

	timeout := invocationTimeout
	if l.history.command == commandRoll {
		timeout += l.history.nodeTimeout()
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	run := invocation{result: result{args: args}, started: truth.Now()}
	exited := make(chan error, 1)
	go func() {
		var err error
		run.code, err = l.Exec(ctx, cmd)
		run.ended = truth.Now()
		exited <- err
	}()
	for answered := 0; len(exited) == 0; time.Sleep(20 * time.Millisecond) {
		if prompts := promptPattern.FindAllStringSubmatch(terminal.text(), -1); len(prompts) > answered {
			time.Sleep(l.injectFaults(duringPrompt))
			run.confirmed = truth.Now()
			l.confirm(terminal, prompts[answered][1])
			answered++
		}
		if !l.injected[duringBaseline] && hasStartedBaseline(home) {
			l.injectFaults(duringBaseline)
		}
		l.serveRollScript(home)
	}
	err := <-exited
	if run.timedOut = errors.Is(err, context.DeadlineExceeded); err != nil && !run.timedOut {
		l.t.Fatalf("%q: %v", args, err)
	}
	if run.timedOut {
		run.code = -1 // as in os.ProcessState for a killed process
	}
	terminal.close()
	output, err := os.ReadFile(stdout.Name())
	if err != nil {
		l.t.Fatal(err)
	}
	run.stdout, run.stderr = string(output), terminal.text()
	return run
}

func (l *historyLab) confirm(terminal *userTerminal, answer string) {
	l.t.Helper()
	if answer == "" {
		answer = "yes"
	}
	if _, err := terminal.user.WriteString(answer + "\n"); err != nil {
		l.t.Error(err)
	}
}

// hasStartedBaseline reports whether a drill's journal has reached the baseline.
func hasStartedBaseline(stateDir string) bool {
	journals, _ := filepath.Glob(filepath.Join(stateDir, "vipctl", "runs", "*", "journal.ndjson"))
	return slices.ContainsFunc(journals, func(path string) bool {
		text, _ := os.ReadFile(path)
		return strings.Contains(string(text), `"phase":"baseline"`)
	})
}

// serveRollScript injects the faults of a rollScript that has started, and then lets the script exit.
func (l *historyLab) serveRollScript(home string) {
	l.t.Helper()
	for node, address := range l.truth.addresses {
		started := filepath.Join(home, address+".started")
		if _, err := os.Stat(started); err != nil {
			continue
		}
		l.commandStarts = append(l.commandStarts, nodeAction{node: node, at: truth.Now()})
		l.nodes[roleCurrent] = node
		l.injectFaults(byRollCommand)
		if l.history.variant == rollRepair {
			l.repair(node)
		}
		if err := os.Remove(started); err != nil {
			l.t.Error(err)
		}
	}
}
