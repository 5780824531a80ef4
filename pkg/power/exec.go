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

// execSession controls power through user-supplied commands, for controllers that have no built-in driver.
type execSession struct {
	Settings
	password string
	noPath   bool // run the commands with an unusable $PATH
}

func openExec(_ context.Context, s Settings, password string) (session, error) {
	return execSession{Settings: s, password: password}, nil
}

// TakesFailureForOff reports whether a controller wrongly reports "off" when it cannot determine the power
// state. Call it only after the controller has reported "on". Only a statusCommand can have this defect. The
// command is run with an unusable $PATH, so that the programs it calls to query the device fail.
func TakesFailureForOff(ctx context.Context, s Switch) bool {
	d, ok := s.(*device)
	if !ok || len(d.StatusCommand) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	state, err := execSession{d.Settings, d.password, true}.readState(ctx)
	return err == nil && !state.On
}

func (c execSession) close(context.Context) {}

// readState runs the status command. The last word of the output must be "on" or "off", ignoring case. For
// example, ipmitool prints "Chassis Power is on".
func (c execSession) readState(ctx context.Context) (State, error) {
	out, detail, err := c.run(ctx, c.StatusCommand)
	if err != nil {
		return State{}, err
	}
	words := strings.Fields(strings.ToLower(out))
	if len(words) == 0 || (words[len(words)-1] != "on" && words[len(words)-1] != "off") {
		return State{}, &rejectedError{`the output of statusCommand does not end with "on" or "off"` + detail, "for the expected output, see " + guide}
	}
	return State{On: words[len(words)-1] == "on", CanOn: true, CanOff: true}, nil
}

func (c execSession) setPower(ctx context.Context, on bool) error {
	command := c.OffCommand
	if on {
		command = c.OnCommand
	}
	_, _, err := c.run(ctx, command)
	return err
}

// inheritedEnv lists the environment variables that are passed to commands. Other variables are withheld
// because they may contain the passwords of power controllers.
var inheritedEnv = []string{"PATH", "HOME", "USER", "LANG", "TMPDIR", "SSH_AUTH_SOCK", "SYSTEMROOT"}

func commandEnv() []string {
	variables := []string{}
	for _, name := range inheritedEnv {
		if value, ok := os.LookupEnv(name); ok {
			variables = append(variables, name+"="+value)
		}
	}
	return variables
}

// run executes a command with the password on stdin. It returns the command's stdout, and the reason that the
// command printed to stderr, formatted by reasonSuffix.
func (c execSession) run(ctx context.Context, command []string) (printed, detail string, err error) {
	var out, errs child.Tail
	cmd := child.Command(ctx, command[0], command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.password), &out, &errs
	cmd.WaitDelay = time.Second // background processes may keep the output pipes open
	cmd.Env = commandEnv()
	if c.noPath {
		cmd.Env = append(cmd.Env, "PATH=/nonexistent")
	}
	if err := cmd.Start(); err != nil {
		return "", "", &rejectedError{err.Error(), "the command must start with the name of a program in $PATH or the path to an executable"}
	}
	err = cmd.Wait()
	if ctx.Err() != nil {
		return "", "", ctx.Err()
	}
	detail = c.reasonSuffix(errs.String())
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", "", fmt.Errorf("%w%s", err, cmp.Or(detail, c.reasonSuffix(out.String())))
	}
	return out.String(), detail, err
}

// reasonSuffix extracts the reason from a command's output and prefixes it with a colon. It returns "" if
// there is no reason or the reason contains the password.
func (c execSession) reasonSuffix(text string) string {
	reason := child.FailureReason(text)
	if reason == "" || (c.password != "" && strings.Contains(reason, c.password)) {
		return ""
	}
	return ": " + reason
}
