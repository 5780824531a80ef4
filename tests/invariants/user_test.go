//go:build linux && integration

package invariants

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// invocation is one run of vipctl. Its stderr is the text on the terminal.
type invocation struct {
	e2etest.Result
	started, ended time.Duration
	confirmed      time.Duration // when the user last confirmed a prompt; 0 if there was no prompt
	timedOut       bool
}

// invocationTimeout ends a command that keeps waiting for a cluster that cannot recover.
const invocationTimeout = 100 * time.Second

// promptPattern matches a confirmation prompt. Its group is the text to type, unless that text is "yes".
var promptPattern = regexp.MustCompile(`Type (\S+) to continue: |Continue\? \[y/N\] `)

// rollScript precedes the command of a roll. It lets the test inject faults while the command runs.
const rollScript = `touch "$HOME/{}.started"; while [ -e "$HOME/{}.started" ]; do sleep 0.05; done`

// invoke runs vipctl on a terminal, confirms its prompts, and injects each fault when vipctl reaches the
// fault's stage.
func (l *historyLab) invoke(args []string) invocation {
	l.T.Helper()
	home := l.home
	stdout, stdoutErr := os.Create(filepath.Join(home, "stdout"))
	terminal, terminalErr := e2etest.OpenTerminal()
	if err := errors.Join(stdoutErr, terminalErr); err != nil {
		l.T.Fatal(err)
	}
	defer stdout.Close()
	args = slices.Concat(l.accessPrefix, []string{"vipctl"}, args)
	if l.history.withoutKubeconfig {
		args = append([]string{"env", "-u", "KUBECONFIG"}, args...)
	}
	cmd := lab.Command{
		Args: args, Dir: "/", Stdin: terminal.ProgramPath, Stdout: stdout, Stderr: terminal.ProgramPath,
		Env: []string{"HOME=" + home, "XDG_STATE_HOME=" + home, "TMPDIR=" + home, l.pathVariable()},
	}

	timeout := invocationTimeout
	if l.history.command == commandRoll {
		timeout += l.nodeTimeout()
	}
	ctx, cancel := context.WithTimeout(l.T.Context(), timeout)
	defer cancel()
	run := invocation{Args: args, started: truth.Now()}
	exited := make(chan error, 1)
	go func() {
		var err error
		run.Code, err = l.Exec(ctx, cmd)
		run.ended = truth.Now()
		exited <- err
	}()
	for answered := 0; len(exited) == 0; time.Sleep(20 * time.Millisecond) {
		if prompts := promptPattern.FindAllStringSubmatch(terminal.Text(), -1); len(prompts) > answered {
			time.Sleep(l.injectFaults(duringPrompt))
			run.confirmed = truth.Now()
			l.confirm(terminal, prompts[answered][1])
			answered++
		}
		if !l.injected[duringBaseline] && hasStartedBaseline(home) {
			l.injectFaults(duringBaseline)
		}
		l.serveRollScript(home)
		l.setOffline(l.isNetworkLossDue(run.confirmed))
	}
	l.setOffline(false)
	err := <-exited
	if run.timedOut = errors.Is(err, context.DeadlineExceeded); err != nil && !run.timedOut {
		l.T.Fatalf("%q: %v", args, err)
	}
	if run.timedOut {
		run.Code = -1 // as in os.ProcessState for a killed process
	}
	terminal.Close()
	output, err := os.ReadFile(stdout.Name())
	if err != nil {
		l.T.Fatal(err)
	}
	run.Stdout, run.Stderr = string(output), terminal.Text()
	return run
}

func (l *historyLab) confirm(terminal *e2etest.Terminal, answer string) {
	l.T.Helper()
	if answer == "" {
		answer = "yes"
	}
	if _, err := terminal.User.WriteString(answer + "\n"); err != nil {
		l.T.Error(err)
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
	l.T.Helper()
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
			l.T.Error(err)
		}
	}
}
