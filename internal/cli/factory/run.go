package factory

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/talos"
)

// ConfigureRoot adds the subcommands to root, and sets up its streams, output flags, error handling and help.
func (f *Factory) ConfigureRoot(root *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SuggestionsMinimumDistance = 2
	root.Args = cobrautil.RejectUnknownCommand
	root.SetIn(f.Streams.In)
	root.SetOut(f.Streams.Out)
	root.SetErr(f.Streams.Err)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); len(args) > 0 && cmd.HasSubCommands() { // the flag may belong to the intended command
			return cobrautil.RejectUnknownCommand(cmd, args)
		}
		return usererr.WithHint(&usererr.UsageError{Err: err}, "%s", flagHint(cmd, err))
	})
	f.Flags.bindFormat(root, root.PersistentFlags(), nil)
	root.PersistentFlags().BoolVar(&f.Flags.NoColor, "no-color", false, "disable colored output (same as setting NO_COLOR)")

	root.AddCommand(commands...)
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil && help != root {
		rejectUnknownTopics(root, help)
		completeTopics(root, help)
	}
	wrapHelp(root)
	return root
}

// flagHint returns the hint for a flag parsing error.
func flagHint(cmd *cobra.Command, err error) string {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && len(unknown.GetSpecifiedName()) > 2 {
		if cmd.Name() == "roll" && unknown.GetSpecifiedName() == "image" {
			return "put -- before an upgrade command: vipctl roll NODE... -- talosctl -n {} upgrade --image IMAGE"
		}
		var names []string
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if !flag.Hidden {
				names = append(names, flag.Name)
			}
		})
		if near := typo.Closest(unknown.GetSpecifiedName(), names); near != "" {
			return "did you mean --" + near + "?"
		}
	}
	if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok && bad.GetFlag().Value.Type() == "duration" {
		return "durations require a unit, for example 200ms, 5s or 2m"
	}
	if cmd.Flags().NArg() > 0 && strings.Contains(cmd.Use, "-- COMMAND") {
		return "if the flag belongs to your own command, put -- before that command"
	}
	return `run "` + cmd.CommandPath() + ` --help" for usage`
}

// rejectUnknownTopics makes "vipctl help ownr" a usage error, like "vipctl ownr".
func rejectUnknownTopics(root, help *cobra.Command) {
	help.Args = func(_ *cobra.Command, args []string) error {
		found, rest, err := root.Find(args)
		switch {
		case err != nil || found == root:
			return cobrautil.RejectUnknownCommand(root, args)
		case found.HasSubCommands():
			return cobrautil.RejectUnknownCommand(found, rest)
		}
		return nil
	}
}

// completeTopics adds the help topics to the completions of "vipctl help". Cobra only completes commands.
func completeTopics(root, help *cobra.Command) {
	commands := help.ValidArgsFunction
	help.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		offers, directive := commands(cmd, args, typed)
		parent, rest, err := root.Find(args)
		if err != nil || len(rest) > 0 {
			return offers, directive
		}
		for _, topic := range parent.Commands() {
			if topic.IsAdditionalHelpTopicCommand() && strings.HasPrefix(topic.Name(), typed) {
				offers = append(offers, cobra.CompletionWithDesc(topic.Name(), topic.Short))
			}
		}
		return offers, directive
	}
}

// Execute runs root with args and returns the exit code. An error is printed to stderr. With JSON or YAML
// output, it is also written to stdout as a document, unless the command has printed its result.
func (f *Factory) Execute(ctx context.Context, root *cobra.Command, args []string) cli.ExitCode {
	f.stdout = &documentState{}
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return cli.ExitOK
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = cli.Exitf(cli.ExitInterrupted, "interrupted")
	}
	if _, none := errors.AsType[*talos.MissingError](err); none && f.LabExec() != "" {
		err = usererr.WithCommandHint(err, "to use the lab that is running on this machine, run", f.LabExec()+" vipctl "+text.ShellJoin(args))
	}
	code := cli.CodeOf(err)
	var silent *cli.CodeError
	if errors.As(err, &silent) && silent.Err == nil {
		return code // the command has already printed the reason
	}
	err = f.Flags.Renderer().Hint(err)
	f.writeErrorDocument(requestedFormat(f.Flags.Output, args), err)
	f.Streams.Report(err)
	return code
}

// requestedFormat returns the value of --output in args, even if other flags are invalid.
func requestedFormat(parsed string, args []string) string {
	if i := slices.Index(args, "--"); i >= 0 {
		args = args[:i] // the remaining arguments belong to another command
	}
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.ParseErrorsAllowlist.UnknownFlags = true
	fs.SetOutput(io.Discard)
	format := fs.StringP("output", "o", parsed, "")
	_ = fs.Parse(args) // only --output matters here
	return *format
}

// Interrupts tracks requests to stop. The first request cancels the context, the second closes Abandon, and
// the third terminates the process. Only Ctrl-C counts as a second request.
//
// Signals within a second of the first request are ignored, because a closing terminal, timeout(1) and a
// repeated key press all send several signals.
type Interrupts struct {
	First   <-chan struct{} // closed on the first request
	Abandon chan struct{}
	Stop    func()
}

const signalDebounce = time.Second

// CatchInterrupts installs the signal handlers and returns a context that is canceled by the first request to
// stop.
func CatchInterrupts(parent context.Context) (context.Context, *Interrupts) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	if !signal.Ignored(syscall.SIGHUP) { // nohup(1) ignores SIGHUP
		signal.Notify(signals, syscall.SIGHUP)
	}
	i := &Interrupts{First: ctx.Done(), Abandon: make(chan struct{})}
	i.Stop = func() { signal.Stop(signals); cancel() }
	go func() {
		<-signals
		first := time.Now()
		cancel()
		for s := range signals {
			if s == os.Interrupt && time.Since(first) > signalDebounce {
				break
			}
		}
		signal.Stop(signals)
		close(i.Abandon)
	}()
	return ctx, i
}

// CancelOnClosedOutput returns a context that is canceled within a second after the reader of stdout exits.
// Otherwise the closed pipe would only be detected by the next write, which can take days on a stable
// cluster.
func CancelOnClosedOutput(ctx context.Context, streams *cli.Streams) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancel(ctx)
	go func() {
		defer end()
		for !streams.Abandoned() && pause.For(ctx, time.Second) == nil {
		}
	}()
	return ctx, end
}
