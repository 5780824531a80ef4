package labcmd

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/report"
)

func newFaultCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "fault",
		Short: "Inject, undo and list node and network faults",
		Example: `  vipctl lab fault list
  vipctl lab fault inject power-off cp-2
  vipctl lab fault undo power-off cp-2`,
		Args: cobrautil.RejectUnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		SuggestionsMinimumDistance: 2,
	}
	cmd.AddCommand(newInjectCommand(s), newUndoCommand(s), newFaultListCommand(s))
	return cmd
}

func newInjectCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "inject NAME [NODE]",
		Short: "Inject a fault on a node or on the network",
		Long: `Inject a fault on a node or on the network. NODE is a node name, or "owner" for
the node that owns the VIP. Omit NODE for network faults.

Run "vipctl lab fault list" to list the faults and their flags.`,
		Example: `  vipctl lab fault inject freeze owner
  vipctl lab fault inject partition cp-1 --from cp-2,cp-3 --direction in
  vipctl lab fault inject delay cp-2 --delay 20ms --jitter 5ms
  vipctl lab fault inject clock-skew cp-2 --offset -90s
  vipctl lab fault inject foreign-host`,
		Args:              cobrautil.RangeArgs(1, 2, "a fault name and a node (omit the node for network faults)", "freeze cp-1"),
		ValidArgsFunction: s.completeInject,
	}
	names := addFaultFlags(cmd.Flags())
	s.completeFaultFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := parseFaultRequest(args)
		cmd.Flags().Visit(func(f *pflag.Flag) {
			if slices.Contains(names, f.Name) {
				req.Args[f.Name] = f.Value.String()
			}
		})
		if err := lab.CheckFault(req); err != nil {
			return withFaultSuggestion(req.Fault, convertUsageError(err))
		}
		if err := s.lab().Inject(cmd.Context(), req); err != nil || req.Node != lab.Owner {
			return convertUsageError(err)
		}
		active, err := s.lab().Faults(cmd.Context())
		for _, a := range slices.Backward(active) {
			if a.Fault == req.Fault { // the most recent match is the fault that was just injected
				s.streams.Errorf("Injected %s on %s.", a.Fault, a.Node)
				break
			}
		}
		return err
	}
	return cmd
}

// addFaultFlags adds the flags of all faults and returns their names. If several faults share a flag, its
// help text describes the meaning for each fault.
func addFaultFlags(flags *pflag.FlagSet) []string {
	faults, meanings := lab.Faults(), make(map[string][]string)
	for _, f := range faults {
		for name, meaning := range f.Flags {
			meanings[name] = text.AppendUnique(meanings[name], meaning)
		}
	}
	names := slices.Sorted(maps.Keys(meanings))
	for _, name := range names {
		var parts []string
		for _, meaning := range meanings[name] {
			parts = append(parts, strings.Join(faultsWithFlag(faults, name, meaning), ", ")+": "+meaning)
		}
		flags.String(name, "", strings.Join(parts, "; "))
		if lab.IsSwitch(name) {
			flags.Lookup(name).NoOptDefVal = "true"
		}
	}
	return names
}

// faultsWithFlag returns the names of the faults in which flag has the given meaning.
func faultsWithFlag(faults []lab.Fault, flag, meaning string) (names []string) {
	for _, f := range faults {
		if f.Flags[flag] == meaning {
			names = append(names, f.Name)
		}
	}
	return names
}

// withFaultSuggestion adds a "did you mean" hint to err if name looks like a misspelled fault name.
func withFaultSuggestion(name string, err error) error {
	var names []string
	for _, f := range lab.Faults() {
		names = append(names, f.Name)
	}
	if near := typo.Closest(name, names); near != "" && near != name {
		return usererr.WithHint(err, "did you mean %s?", near)
	}
	return err
}

// convertUsageError wraps a lab.UsageError in a usererr.UsageError. Other errors are returned unchanged.
func convertUsageError(err error) error {
	if _, ok := errors.AsType[*lab.UsageError](err); ok {
		return &usererr.UsageError{Err: err}
	}
	return err
}

func newUndoCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "undo {NAME [NODE] | --all}",
		Short: "Undo one fault or all faults",
		Long: `Undo an injected fault. NODE is optional if the fault is active on only one
node. "owner" selects the node that owns the VIP, or that owned it when the
fault was injected.

Undoing power-off also powers on a node that was shut down or has crashed.`,
		Example: `  vipctl lab fault undo freeze
  vipctl lab fault undo power-off cp-2
  vipctl lab fault undo --all`,
		ValidArgsFunction: s.completeUndo,
	}
	all := cmd.Flags().Bool("all", false, "undo all faults, newest first")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *all {
			if len(args) == 0 {
				return nil
			}
			return usererr.WithHint(usererr.Usagef("--all cannot be combined with a fault name (got %q)", args[0]), "usage: %s", cmd.UseLine())
		}
		return cobrautil.RangeArgs(1, 2, "a fault name and a node (omit the node for network faults)", "freeze cp-1")(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req := lab.FaultRequest{All: true}
		if !*all {
			req = parseFaultRequest(args)
			if err := lab.CheckUndo(req); err != nil {
				return withFaultSuggestion(req.Fault, convertUsageError(err))
			}
		}
		return convertUsageError(s.lab().Undo(cmd.Context(), req))
	}
	return cmd
}

func parseFaultRequest(args []string) lab.FaultRequest {
	req := lab.FaultRequest{Fault: args[0], Args: make(map[string]string)}
	if len(args) > 1 {
		req.Node = args[1]
	}
	return req
}

func newFaultListCommand(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List available and active faults",
		Example: `  vipctl lab fault list
  vipctl lab fault list -o json`,
		Args:              noArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	format := addOutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		// The available faults can be listed even if no lab is running.
		active, err := s.activeFaults(cmd)
		if err != nil {
			return err
		}
		return s.print(*format, faultList{newHeader("LabFaults"), lab.Faults(), active})
	}
	return cmd
}

type faultList struct {
	report.Meta
	Faults []lab.Fault       `json:"faults"`
	Active []lab.ActiveFault `json:"active"`
}

// Grids implements report.Tabular.
func (f faultList) Grids(bool) []report.Grid {
	all, active := report.Grid{Header: []string{"FAULT", "DESCRIPTION"}}, report.Grid{Header: []string{"ACTIVE FAULT", "TARGET"}}
	for _, f := range f.Faults {
		all.Rows = append(all.Rows, []string{f.Name, f.What + formatFaultFlags(f)})
	}
	for _, a := range f.Active {
		active.Rows = append(active.Rows, []string{a.String(), cmp.Or(a.Node, "network")})
	}
	if len(active.Rows) == 0 {
		active = report.Grid{Title: "No active faults."}
	}
	return []report.Grid{all, active}
}

// activeFaults returns the lab's active faults, or none if the lab is not running.
func (s *session) activeFaults(cmd *cobra.Command) ([]lab.ActiveFault, error) {
	names, err := lab.List()
	if err != nil || !slices.Contains(names, *s.name) {
		return []lab.ActiveFault{}, err
	}
	active, err := s.lab().Faults(cmd.Context())
	return append([]lab.ActiveFault{}, active...), err
}

// formatFaultFlags lists the flags of a fault, as in " (--delay, --jitter)".
func formatFaultFlags(f lab.Fault) string {
	if len(f.Flags) == 0 {
		return ""
	}
	return " (--" + strings.Join(slices.Sorted(maps.Keys(f.Flags)), ", --") + ")"
}
