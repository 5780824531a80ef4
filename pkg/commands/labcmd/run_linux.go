package labcmd

import (
	"context"
	"crypto/rand"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lab"
)

func newRunCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run [flags] -- COMMAND [ARG...]",
		Short: "Start a lab, run a command in it, and stop the lab",
		Long: `Start a lab, run COMMAND in the lab's network, and stop the lab. TALOSCONFIG,
KUBECONFIG and VIPCTL_CONFIG point to the lab, and "vipctl" runs this binary.
vipctl exits with the exit code of COMMAND.`,
		Example: `  vipctl lab run -- vipctl owner
  vipctl lab run --lease-ttl 5s -- vipctl failover-test --mode hard --yes`,
		Args: cobrautil.RangeArgs(1, -1, "a command to run", "-- vipctl owner"),
	}
	cmd.Flags().SetInterspersed(false) // arguments after the command's name belong to the command
	flags := addSpecFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		spec, err := flags.toSpec(temporaryLabName(cmd, *s.name))
		if err != nil {
			return err
		}
		return s.run(cmd.Context(), spec, flags.timeout, args)
	}
	return cmd
}

// temporaryLabName returns the value of --name if the flag is set, and otherwise a random name, so that several
// temporary labs can run concurrently. The PID is not unique enough, because processes in different
// containers can share a PID.
func temporaryLabName(cmd *cobra.Command, name string) string {
	if cmd.Flags().Changed("name") {
		return name
	}
	return "run-" + strings.ToLower(rand.Text()[:8])
}

func (s *session) run(ctx context.Context, spec lab.Spec, timeout time.Duration, args []string) (err error) {
	signals, stop := catchSignals()
	defer stop()
	var l *lab.Lab
	err = runUntilSignal(ctx, signals, func(ctx context.Context) (err error) {
		defer s.streams.Waiting("Starting the lab")()
		l, err = lab.Up(ctx, spec, lab.Options{Progress: s.printProgress, Timeout: timeout, Bound: true})
		return err
	})
	if l == nil {
		return err
	}
	// From here on, signals are forwarded to the command, and the lab runs until the command exits.
	ctx = context.WithoutCancel(ctx)
	defer func() {
		defer s.streams.Waiting("Stopping the lab")()
		if down := l.Down(ctx); err == nil {
			err = down
		}
	}()
	if err != nil {
		return err
	}
	return s.exec(ctx, l, args, signals)
}

// catchSignals delivers terminalSignals on the returned channel until stop is called.
func catchSignals() (signals chan os.Signal, stop func()) {
	signals = make(chan os.Signal, 8)
	signal.Notify(signals, terminalSignals...)
	return signals, func() { signal.Stop(signals) }
}

// runUntilSignal runs f and cancels its context on the first signal. That signal counts as an interrupt even
// if f has just returned. Later signals remain in the channel for the caller.
func runUntilSignal(ctx context.Context, signals <-chan os.Signal, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-signals:
			cancel()
		case <-done:
		}
	})
	err := f(ctx)
	close(done)
	watch.Wait()
	return startupError(ctx, err)
}

// startupError returns an error with ExitInterrupted if ctx was canceled during lab startup, and err
// otherwise. An interrupted startup removes the lab.
func startupError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return cli.Exitf(cli.ExitInterrupted, "lab startup was interrupted, and the lab was removed")
	}
	return err
}

// terminalSignals are the signals that a command in the lab would receive from its terminal.
var terminalSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT}

// workingDirectory returns the working directory, or the root if it cannot be determined, because the directory
// was removed or this user cannot read it.
func workingDirectory() string {
	dir, err := os.Getwd()
	if err != nil {
		return "/"
	}
	return dir
}

// exec runs a command in the lab, forwards signals to it, and returns its exit code as an error.
func (s *session) exec(ctx context.Context, l *lab.Lab, args []string, signals <-chan os.Signal) error {
	code, err := l.Exec(ctx, lab.Command{
		Args: args, Env: os.Environ(), Dir: workingDirectory(),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Signals: signals,
	})
	if err != nil {
		return err
	}
	return cli.Exit(cli.ExitCode(code))
}

// Exec returns the command prefix that runs commands in a running lab of this user, or "" if there is none.
func Exec() string {
	names, _ := lab.List()
	switch {
	case len(names) == 0:
		return ""
	case slices.Contains(names, defaultName()):
		return execPrefix(defaultName())
	default:
		return execPrefix(names[0])
	}
}

// execPrefix returns the command prefix that runs commands in the named lab.
func execPrefix(name string) string {
	if name == defaultName() {
		return "vipctl lab exec --"
	}
	return "vipctl lab exec --name " + text.ShellQuote(name) + " --"
}

func newExecCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "exec [flags] [-- COMMAND [ARG...]]",
		Short: "Run a command or a shell in a running lab",
		Long: `Run COMMAND in the network of a running lab. TALOSCONFIG, KUBECONFIG and
VIPCTL_CONFIG point to the lab, and "vipctl" runs the binary that started the
lab. vipctl exits with the exit code of COMMAND.

Without COMMAND, open a shell. The shell reads no startup files, which could
point these variables at another cluster.`,
		Example: `  vipctl lab exec
  vipctl lab exec -- vipctl owner
  vipctl lab exec -- sh -c 'echo "$VIPCTL_LAB_VIP $VIPCTL_LAB_NODES"'`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return s.openShell(cmd.Context(), s.lab())
			}
			signals, stop := catchSignals()
			defer stop()
			return s.exec(context.WithoutCancel(cmd.Context()), s.lab(), args, signals)
		},
	}
	cmd.Flags().SetInterspersed(false) // arguments after the command's name belong to the command
	return cmd
}
