package power

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/child"
)

// commands are a user's own programs, for a switch without a driver.
type commands struct {
	Settings
	password string
	noPath   bool // run them with an empty $PATH
}

func openExec(_ context.Context, s Settings, password string) (session, error) {
	return commands{Settings: s, password: password}, nil
}

// TakesFailureForOff tests whether a switch that has just reported on reports off if it cannot ask. Only a
// statusCommand can make that mistake. It is run with an empty $PATH, so that the programs that it calls to ask the
// outlet fail.
func TakesFailureForOff(ctx context.Context, s Switch) bool {
	d, ok := s.(*device)
	if !ok || len(d.StatusCommand) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, d.limit)
	defer cancel()
	state, err := commands{d.Settings, d.password, true}.read(ctx)
	return err == nil && !state.On
}

func (c commands) close(context.Context) {}

// read expects on or off, in any case, as the last word that the program prints: ipmitool prints "Chassis Power is on".
func (c commands) read(ctx context.Context) (State, error) {
	out, said, err := c.run(ctx, c.StatusCommand)
	if err != nil {
		return State{}, err
	}
	words := strings.Fields(strings.ToLower(out))
	if len(words) == 0 || words[len(words)-1] != "on" && words[len(words)-1] != "off" {
		return State{}, &refusal{`the output of statusCommand does not end with "on" or "off"` + said, "see docs/power.md for the expected output"}
	}
	return State{On: words[len(words)-1] == "on", CanOn: true, CanOff: true}, nil
}

func (c commands) set(ctx context.Context, on bool) error {
	command := c.OffCommand
	if on {
		command = c.OnCommand
	}
	_, _, err := c.run(ctx, command)
	return err
}

// inherited are the environment variables that a program gets. Others can contain the passwords of switches.
var inherited = []string{"PATH", "HOME", "USER", "LANG", "TMPDIR", "SSH_AUTH_SOCK", "SYSTEMROOT"}

func environment() []string {
	variables := []string{}
	for _, name := range inherited {
		if value, ok := os.LookupEnv(name); ok {
			variables = append(variables, name+"="+value)
		}
	}
	return variables
}

// run returns the output of a program, and the reason that it gave on stderr, after a colon. The program gets the
// password on stdin.
func (c commands) run(ctx context.Context, command []string) (printed, said string, err error) {
	var out, errs child.Tail
	cmd := child.Command(ctx, command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.password), &out, &errs
	cmd.WaitDelay = time.Second // for processes in the background that still have its output open
	cmd.Env = environment()
	if c.noPath {
		cmd.Env = append(cmd.Env, "PATH=/nonexistent")
	}
	if err := cmd.Start(); err != nil {
		return "", "", &refusal{err.Error(), "the command must start with the name of a program in $PATH or the path to an executable"}
	}
	err = cmd.Wait()
	if ctx.Err() != nil {
		return "", "", ctx.Err()
	}
	said = c.said(errs.String())
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", "", fmt.Errorf("%w%s", err, cmp.Or(said, c.said(out.String())))
	}
	return out.String(), said, err
}

// said returns the reason in the output of a program, unless that contains the password.
func (c commands) said(text string) string {
	reason := child.Reason(text)
	if reason == "" || c.password != "" && strings.Contains(reason, c.password) {
		return ""
	}
	return ": " + reason
}
