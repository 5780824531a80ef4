package labcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

func newHeader(kind string) report.Meta {
	return report.Meta{APIVersion: report.APIVersion, Kind: kind}
}

func (s *session) print(format string, doc any) error {
	return report.Style{Color: s.streams.Color, Width: s.streams.Width()}.Write(s.streams.Out, format, doc)
}

func newStatusCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show a lab's nodes, power states, VIP owners and active faults",
		Example: `  vipctl lab status
  vipctl lab status -o json`,
		Args:              noArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	format := addOutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return s.printStatus(cmd.Context(), s.lab(), *format)
	}
	return cmd
}

func (s *session) printStatus(ctx context.Context, l *lab.Lab, format string) error {
	st, err := l.Status(ctx)
	if err != nil {
		return err
	}
	return s.print(format, labStatus{newHeader("LabStatus"), st})
}

type labStatus struct {
	report.Meta
	lab.Status
}

// Grids implements report.Tabular.
func (st labStatus) Grids(bool) []report.Grid {
	setting := func(seconds float64) string { return text.ExactDuration(time.Duration(seconds * float64(time.Second))) }
	about := report.Grid{Rows: [][]string{
		{"Lab:", st.Name},
		{"Talos version:", st.TalosVersion},
		{"Config style:", st.ConfigStyle},
		{"Lease TTL:", setting(st.LeaseTTLSeconds)},
		{"Boot time:", setting(st.BootTimeSeconds)},
	}}
	for _, v := range st.VIPs {
		ownership := v.Address + " has no owner"
		if len(v.Holders) > 0 {
			ownership = v.Address + " on " + strings.Join(v.Holders, ", ")
		}
		about.Rows = append(about.Rows, []string{"VIP:", ownership})
		if v.Note != "" {
			about.Rows = append(about.Rows, []string{"Note:", v.Note})
		}
	}
	if len(st.Faults) > 0 {
		about.Rows = append(about.Rows, []string{"Network faults:", strings.Join(st.Faults, ", ")})
	}
	nodes := report.Grid{Header: []string{"NODE", "ROLE", "ADDRESS", "BMC", "POWER", "VIP", "FAULTS"}}
	for _, n := range st.Nodes {
		nodes.Rows = append(nodes.Rows, []string{n.Name, n.Role, n.Address, n.BMC, string(n.Power), strings.Join(n.VIPs, ", "), strings.Join(n.Faults, ", ")})
	}
	return []report.Grid{about, nodes}
}

func newListCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "list",
		Short:             "List your running labs",
		Example:           "  vipctl lab list",
		Args:              noArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	format := addOutputFlag(cmd, report.Name)
	_ = cmd.Flags().MarkHidden("output") // meant for scripts; "vipctl lab status" is more useful interactively
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		names, err := lab.List()
		if err != nil {
			return err
		}
		slices.Sort(names)
		if *format != report.Table && *format != report.Name {
			return s.print(*format, struct {
				report.Meta
				Labs []labSummary `json:"labs"`
			}{newHeader("LabList"), summarizeLabs(cmd.Context(), names)})
		}
		for _, name := range names {
			fmt.Fprintln(s.streams.Out, name)
		}
		return nil
	}
	return cmd
}

// labSummary is an entry in the output of "lab list".
type labSummary struct {
	Name  string          `json:"name"`
	Ready bool            `json:"ready"`
	Nodes []string        `json:"nodes"`
	VIPs  []lab.VIPStatus `json:"vips"`
}

// summarizeLabs queries the status of each lab. If a lab is unreachable because it is starting or stopping,
// only its name is set.
func summarizeLabs(ctx context.Context, names []string) []labSummary {
	labs := []labSummary{}
	for _, name := range names {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		st, _ := (&lab.Lab{Name: name}).Status(ctx)
		cancel()
		l := labSummary{Name: name, Ready: st.Ready, Nodes: []string{}, VIPs: append([]lab.VIPStatus{}, st.VIPs...)}
		for _, n := range st.Nodes {
			l.Nodes = append(l.Nodes, n.Name)
		}
		labs = append(labs, l)
	}
	return labs
}

func newLogsCommand(s *session) *cobra.Command {
	return &cobra.Command{
		Use:               "logs NODE",
		Short:             "Print the logs of a node's processes",
		Example:           "  vipctl lab logs cp-1",
		Args:              cobrautil.RangeArgs(1, 1, "one node", "cp-1"),
		ValidArgsFunction: cobrautil.CompleteArgs(1, s.completeNodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			return convertUsageError(s.lab().Logs(cmd.Context(), args[0], s.streams.Out))
		},
	}
}

func newEventsCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Print the lab's event log",
		Long: `Print the lab's event log, which records interface and address changes, process
exits, and etcd lease renewals and expirations. Timestamps are in seconds of
CLOCK_MONOTONIC.

Events are buffered for 0.1s so that they can be printed in order. An event
that arrives after that delay is marked as late. With -o json, each event is
one line. With -o yaml, each event is one document.`,
		Example: `  vipctl lab events
  vipctl lab events -o json`,
		Args:              noArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	format := addOutputFlag(cmd)
	follow := cmd.Flags().BoolP("follow", "f", false, "keep printing new events")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
		defer stop()
		err := s.lab().Events(ctx, *follow, func(e truth.Event) error { return s.printEvent(*format, e) })
		if *follow && ctx.Err() != nil {
			return cli.Exit(cli.ExitInterrupted)
		}
		return err
	}
	return cmd
}

// printEvent prints one event in the given format.
func (s *session) printEvent(format string, e truth.Event) error {
	if format != report.Table {
		return report.Style{}.WriteLine(s.streams.Out, format, e)
	}
	seconds := float64(e.At) / float64(time.Second)
	detail := e.Detail
	if e.Late {
		detail += " (late)"
	}
	line := fmt.Sprintf("%14.6f  %-12s  %-16s  %s", seconds, cmp.Or(e.Node, "-"), e.Kind, detail)
	_, err := fmt.Fprintln(s.streams.Out, strings.TrimRight(line, " "))
	return err
}
