package labcmd

import (
	"context"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/creack/pty"
	"golang.org/x/term"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
)

// openShell runs an interactive shell in the lab. The shell has its own session, so job control requires a new pseudoterminal.
func (s *session) openShell(ctx context.Context, l *lab.Lab) error {
	if !s.streams.Interactive {
		return usererr.WithCommandHint(usererr.Usagef("a shell requires a terminal"), "specify a command, as in", execPrefix(l.Name)+" vipctl owner")
	}
	if _, err := l.Status(ctx); err != nil {
		return err
	}
	user, program, err := pty.Open()
	if err != nil {
		return err
	}
	defer func() { _ = user.Close() }()
	s.streams.Errorf(`Opened a shell in lab %s. Try "vipctl dashboard", and type "exit" to leave.`, l.Name)
	restore, err := relayTerminal(user)
	if err != nil {
		return err
	}
	defer restore()
	defer func() { _ = program.Close() }()

	args := []string{"sh"}
	if _, err := exec.LookPath("bash"); err == nil {
		args = []string{"bash", "--norc"}
	}
	code, err := l.Exec(ctx, lab.Command{
		Args: args, Env: append(os.Environ(), "PS1=lab$ ", "ENV="), Dir: workingDirectory(),
		Stdin: program, Stdout: program, Stderr: program, Terminal: true,
	})
	if err != nil {
		return err
	}
	return cli.Exit(cli.ExitCode(code))
}

// relayTerminal connects the user's terminal to a pseudoterminal until restore is called.
func relayTerminal(pseudo *os.File) (restore func(), err error) {
	stdin := int(os.Stdin.Fd())
	settings, err := term.MakeRaw(stdin)
	if err != nil {
		return nil, err
	}
	resized, drained := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(resized, syscall.SIGWINCH)
	_ = pty.InheritSize(os.Stdin, pseudo)
	go func() {
		for range resized {
			_ = pty.InheritSize(os.Stdin, pseudo)
		}
	}()
	go func() { _, _ = io.Copy(pseudo, os.Stdin) }()
	go func() {
		defer close(drained)
		_, _ = io.Copy(os.Stdout, pseudo)
	}()
	return func() {
		signal.Stop(resized)
		close(resized)
		select {
		case <-drained:
		case <-time.After(time.Second): // a background process still has the pseudoterminal open
		}
		_ = term.Restore(stdin, settings)
	}, nil
}
