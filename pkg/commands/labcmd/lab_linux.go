package labcmd

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/process"
	"github.com/vipctl/vipctl/pkg/report"
)

const labDescription = `Run an emulated Talos control plane on this host. Each node has its own
network namespace with a real etcd, the VIP operator, the Talos API and a
simulated kube-apiserver. Commands run on an emulated workstation in the same
network.

The lab does not change the host's network and leaves nothing behind when it
stops. It requires root or unprivileged user namespaces.

Addresses:
  Network      10.5.0.0/24
  Workstation  10.5.0.1
  Nodes        10.5.0.2 and up
  VIP          10.5.0.50
  BMCs         10.5.0.102 and up`

// New returns the `vipctl lab` command.
func New(streams *cli.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lab",
		Short: "Run an emulated control plane on this host",
		Long:  labDescription,
		Example: `  # Run the main commands and compare failover times
  vipctl lab demo

  # Run one command in a temporary lab
  vipctl lab run -- vipctl owner

  # Keep a lab running for several commands
  vipctl lab up
  vipctl lab exec -- vipctl doctor
  vipctl lab down`,
		Args: cobrautil.RejectUnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	name := cmd.PersistentFlags().String("name", defaultName(), "name of the lab")
	_ = cmd.RegisterFlagCompletionFunc("name", cobrautil.CompleteList(completeLabNames)) // fails only for an unknown flag
	s := &session{streams: streams, name: name}
	cmd.PersistentPreRunE = s.validateFlags
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if inherited := cmd.InheritedFlags().Lookup("output"); inherited != nil { // validateFlags rejects the inherited flag
			inherited.Hidden = true
		}
		cmd.Root().HelpFunc()(cmd, args)
	})
	cmd.AddCommand(
		newDemoCommand(s), newRunCommand(s), newUpCommand(s), newExecCommand(s), newDownCommand(s),
		newStatusCommand(s), newListCommand(s), newLogsCommand(s), newEventsCommand(s), newFaultCommand(s), newPowerCommand(s),
	)
	return cmd
}

// session holds the state that the `vipctl lab` commands share.
type session struct {
	streams *cli.Streams
	name    *string
}

func (s *session) lab() *lab.Lab { return &lab.Lab{Name: *s.name} }

// defaultName returns the name of the lab that this process runs in, or lab.DefaultName outside a lab.
func defaultName() string { return cmp.Or(os.Getenv(lab.EnvName), lab.DefaultName) }

// noArgs rejects positional arguments. The hint suggests --name, because such an argument is usually a lab
// name.
func noArgs(cmd *cobra.Command, args []string) error {
	if err := cobrautil.NoArgs(cmd, args); err != nil {
		return usererr.WithHint(err, "to select a lab, run `%s --name %s`", cmd.CommandPath(), text.ShellQuote(args[0]))
	}
	return nil
}

// validateFlags rejects an invalid lab name and an output format that the command does not support. It also
// applies --no-color.
func (s *session) validateFlags(cmd *cobra.Command, _ []string) error {
	if noColor, _ := cmd.Flags().GetBool("no-color"); noColor {
		s.streams.Color = false
	}
	if err := lab.CheckName(*s.name); err != nil {
		return convertUsageError(err)
	}
	if cmd.HasSubCommands() || !cmd.Flags().Changed("output") {
		return nil
	}
	switch flag := cmd.LocalNonPersistentFlags().Lookup("output"); {
	case flag == nil:
		return usererr.WithHint(usererr.Usagef("%s does not support --output", cmd.CommandPath()), "usage: %s", cmd.UseLine())
	case strings.HasPrefix(flag.Value.String(), "jsonpath"):
		if err := report.CheckFormat(flag.Value.String(), nil); err != nil {
			return usererr.Usagef("--output: %w", err)
		}
	case !slices.Contains(flag.Annotations[formatsKey], flag.Value.String()):
		return usererr.Usagef("--output: %w", &report.FormatError{Format: flag.Value.String(), Known: flag.Annotations[formatsKey]})
	}
	return nil
}

// formatsKey is the annotation of the --output flag that lists the formats that a command supports.
const formatsKey = "formats"

// addOutputFlag adds --output to cmd. The flag accepts table, json, yaml, jsonpath and the formats in more.
func addOutputFlag(cmd *cobra.Command, more ...string) *string {
	formats := append([]string{report.Table, report.JSON, report.YAML}, more...)
	format := cmd.Flags().StringP("output", "o", report.Table, "output format: "+strings.Join(formats, ", ")+", jsonpath=TEMPLATE")
	// Both fail only for an unknown flag.
	_ = cmd.Flags().SetAnnotation("output", formatsKey, formats)
	_ = cmd.RegisterFlagCompletionFunc("output", cobrautil.CompleteWord(formats...))
	return format
}

// NewProcess returns the hidden command that runs one process of the lab.
func NewProcess() *cobra.Command {
	return &cobra.Command{
		Use:                process.Command + " ROLE ARG",
		Short:              "Run an internal lab process",
		Hidden:             true,
		DisableFlagParsing: true,
		Args:               cobrautil.RangeArgs(2, 2, "a process role and one argument for that role", "etcd ARG"),
		RunE: func(_ *cobra.Command, args []string) error {
			return cli.Exit(cli.ExitCode(lab.RunProcess(args[0], args[1:])))
		},
	}
}

// printProgress prints a progress message during lab startup.
func (s *session) printProgress(line string) { s.streams.Errorf("%s", line) }
