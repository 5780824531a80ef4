package labcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/node"
)

// labStatusForCompletion returns the lab status for shell completion. The status is empty if the lab is
// unreachable.
func (s *session) labStatusForCompletion(cmd *cobra.Command) lab.Status {
	ctx, cancel := context.WithTimeout(cmd.Context(), cobrautil.CompletionTimeout)
	defer cancel()
	st, _ := s.lab().Status(ctx)
	return st
}

// completeLabNames returns the names of the running labs.
func completeLabNames(*cobra.Command) []string {
	names, _ := lab.List()
	return names
}

func (s *session) completeNodeNames(cmd *cobra.Command) (names []string) {
	for _, n := range s.labStatusForCompletion(cmd).Nodes {
		names = append(names, n.Name)
	}
	return names
}

// completeInject completes the fault name, and then the node if the fault targets a node.
func (s *session) completeInject(cmd *cobra.Command, args []string, _ string) (offers []string, _ cobra.ShellCompDirective) {
	switch len(args) {
	case 0:
		for _, f := range lab.Faults() {
			offers = append(offers, f.Name+"\t"+f.What)
		}
	case 1:
		takesNode := func(f lab.Fault) bool { return f.Name == args[0] && f.Target != lab.TargetNone }
		if names := s.completeNodeNames(cmd); len(names) > 0 && slices.ContainsFunc(lab.Faults(), takesNode) {
			offers = append(offers, names...)
			offers = append(offers, lab.Owner+"\tthe node that owns the VIP")
		}
	}
	return offers, cobra.ShellCompDirectiveNoFileComp
}

// completeUndo completes the name of an active fault, and then a node on which that fault is active.
func (s *session) completeUndo(cmd *cobra.Command, args []string, _ string) (offers []string, _ cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), cobrautil.CompletionTimeout)
	defer cancel()
	active, _ := s.lab().Faults(ctx) // empty if the lab is unreachable
	for _, a := range active {
		switch {
		case len(args) == 0 && !slices.Contains(offers, a.Fault):
			offers = append(offers, a.Fault)
		case len(args) == 1 && args[0] == a.Fault && a.Node != "":
			offers = append(offers, a.Node)
		}
	}
	return offers, cobra.ShellCompDirectiveNoFileComp
}

// completeFlags registers a completion function for every flag of cmd. A flag that is not in values completes
// to true or false if it is boolean, and to nothing otherwise.
func completeFlags(cmd *cobra.Command, values map[string]cobra.CompletionFunc) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		complete := values[f.Name]
		switch {
		case complete != nil:
		case f.Value.Type() == "bool" || lab.IsSwitch(f.Name):
			complete = cobrautil.CompleteWord("true", "false")
		default:
			complete = cobra.NoFileCompletions
		}
		if _, done := cmd.GetFlagCompletionFunc(f.Name); !done {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, complete) // fails only for an unknown flag
		}
	})
}

// completeFaultFlags completes the flags of `lab fault inject`.
func (s *session) completeFaultFlags(cmd *cobra.Command) {
	completeFlags(cmd, map[string]cobra.CompletionFunc{
		"direction": cobrautil.CompleteWord("both", "in", "out"),
		"after":     cobrautil.CompleteWord("accept", "handshake"),
		"as":        cobrautil.CompleteList(s.completeNodeNames),
		"vip": cobrautil.CompleteList(func(cmd *cobra.Command) (vips []string) {
			for _, v := range s.labStatusForCompletion(cmd).VIPs {
				vips = append(vips, v.Address)
			}
			return vips
		}),
		lab.FlagFrom: cobrautil.CompleteList(func(cmd *cobra.Command) []string { return append(s.completeNodeNames(cmd), "workstation") }),
	})
}

// completeSpecFlags completes the flags of a command that starts a lab.
func completeSpecFlags(cmd *cobra.Command, f *specFlags) {
	nodes := func(*cobra.Command) (names []string) {
		for i := range f.spec.ControlPlanes {
			names = append(names, fmt.Sprintf("cp-%d", i+1))
		}
		for i := range f.spec.Workers {
			names = append(names, fmt.Sprintf("worker-%d", i+1))
		}
		return names
	}
	links := func(cmd *cobra.Command) (offers []string) {
		for _, n := range nodes(cmd) {
			offers = append(offers, n+"=eth0")
		}
		return append(offers, "eth0")
	}
	vips := func(*cobra.Command) []string { return []string{lab.DefaultVIP.String(), "fd10:5::50", "10.6.0.50"} }
	completeFlags(cmd, map[string]cobra.CompletionFunc{
		"vip":            cobrautil.CompleteList(vips),
		"vip-link":       cobrautil.CompleteList(links),
		"config-style":   cobrautil.CompleteWord(node.StyleLegacy, node.StyleDocuments),
		"control-planes": cobrautil.CompleteWord("1", "2", "3", "4", "5"),
		"workers":        cobrautil.CompleteWord("0", "1", "2", "3", "4", "5"),
		"network-cards":  cobrautil.CompleteWord("1", "2"),
		"subnets":        cobrautil.CompleteWord("1", "2"),
		"apiserver-port": cobrautil.CompleteWord("6443", "443", "7443"),
		"etcd-arg":       cobrautil.CompleteWord("heartbeat-interval=100", "election-timeout=1000"),
		"vip-nodes":      cobrautil.CompleteList(nodes),
		// These releases differ in behavior. See "Versions" in the lab's README.
		"talos-version":  cobrautil.CompleteWord(lab.DefaultTalosVersion, "v1.15.0", "v1.13.12", "v1.13.7", "v1.12.0", "v1.11.6", "v1.11.2", "v1.8.0"),
		"kube-apiserver": cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault), // complete file names
	})
}
