package drillcmd

import (
	"cmp"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
)

// rollOptions are the flags of roll.
type rollOptions struct {
	disturbOptions
	rollRecord
	All, Continue bool
	runIDs        []string // of the rolls to continue; if empty, the last one
	NodeTimeout   time.Duration
	Until         string    // when the last node must be back, as in a change window; "" for no limit
	until         time.Time // the same, zero for no limit
}

// rollRecord is the progress of a roll. It is in the run's directory, for --continue.
type rollRecord struct {
	report.Roll          // the next node first
	Cluster     string   `json:"cluster"`           // its ID
	Command     []string `json:"command,omitempty"` // in place of the reboot
	NoReboot    bool     `json:"noReboot,omitempty"`
	// Current is the node whose turn it is, as it was before: if it has booted since, it is done. It is nil between two
	// turns, and until the command has succeeded.
	Current *cluster.Node `json:"current,omitempty"`
	// LongestTurn is how many seconds the longest turn so far took, 0 before the first has ended.
	LongestTurn float64 `json:"longestTurnSeconds,omitempty"`
}

func newRollCommand(f *factory.Factory) *cobra.Command {
	opts := &rollOptions{disturbOptions: disturbOptions{Limits: chaos.Limits{
		Interval: 20 * time.Millisecond, Timeout: 200 * time.Millisecond, Baseline: 5 * time.Second, Settle: 15 * time.Second, Outage: 150 * time.Second,
	}}}
	cmd := &cobra.Command{
		Use:   "roll NODE...|--all|--continue [-- COMMAND...]",
		Short: "Reboot, upgrade or change control-plane nodes, one after the other",
		Long: `roll reboots control-plane nodes, one after the other, the one with the VIP last. It
goes on only if the node has booted and the cluster has recovered. Otherwise it stops
and lists the nodes that are left; --continue does them.

A COMMAND after -- replaces the reboot, such as an upgrade. It runs once for each node,
with the node's address in place of {}, and with a talosconfig that has only this
cluster and this node. If it does not reboot the node, add --no-reboot.

Ctrl-C stops after the current node, a second one at once. docs/roll.md has more to copy.`,
		Example: `  # reboot all control-plane nodes; first see what would happen
  vipctl roll --all --dry-run
  vipctl roll --all

  # upgrade Talos on all of them
  vipctl roll --all -- talosctl -n {} upgrade --image factory.talos.dev/metal-installer/SCHEMATIC:v1.14.1

  # do the rest of a roll that stopped
  vipctl roll --continue`,
		ValidArgsFunction: cli.CompleteArgs(5, f.NodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			_, err := f.Format(&report.DrillReport{})
			if err := cmp.Or(opts.complete(args, cmd.ArgsLenAtDash()), factory.RefuseEmpty(cmd.Flags(), choosing...), err); err != nil {
				return err
			}
			return opts.run(cmd.Context(), f)
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&opts.All, "all", false, "all control-plane nodes")
	fs.BoolVar(&opts.Continue, "continue", false, "do the nodes that are left of this cluster's last roll, or of the run named")
	fs.BoolVar(&opts.NoReboot, "no-reboot", false, "the command does not reboot the node")
	fs.DurationVar(&opts.NodeTimeout, "node-timeout", 30*time.Minute, "time for each node to come back and the cluster to recover, the command included")
	fs.StringVar(&opts.Until, "until", "", "start no node that would not be back by then, such as 04:00, or 2026-05-01T04:00:00Z; --continue does the rest")
	fs.BoolVar(&opts.DryRun, "dry-run", false, "check the cluster and show the order, but disturb no node")
	fs.BoolVarP(&opts.Yes, "yes", "y", false, "do not ask")
	fs.StringSliceVar(&opts.Accept, "accept", nil, "IDs of the blockers to override, as listed in a refusal; quorum only with one or two control plane nodes")
	_ = cmd.RegisterFlagCompletionFunc("accept", cli.CompleteList(func(*cobra.Command) []string { return rollAcceptable() }))
	return cmd
}

// rollAcceptable returns the IDs that --accept takes. Quorum is overridable only with one or two control plane nodes.
func rollAcceptable() []string { return append(checks.Acceptable(), checks.BlockerQuorum) }

// complete validates the flags. The arguments from dash on are the command; -1 means that there is none.
func (o *rollOptions) complete(args []string, dash int) error {
	o.Left = args
	if dash >= 0 {
		o.Left, o.Command = args[:dash], args[dash:]
	}
	named, hasCommand := len(o.Left) > 0, len(o.Command) > 0
	for _, wrong := range []struct {
		is         bool
		what, hint string
	}{
		{o.Continue && (len(o.Left) > 1 || o.All || dash >= 0 || o.NoReboot), "--continue takes the nodes and the command from the earlier roll", "vipctl roll --continue, or with the ID of a run"},
		{o.All && named, "give either --all or names of nodes", "a command comes after --, such as vipctl roll --all -- talosctl -n {} upgrade --image IMAGE"},
		{!o.All && !named && !o.Continue, "no node is named", "vipctl roll cp-1 cp-3, or --all for all control-plane nodes"},
		{dash >= 0 && !hasCommand, "there is no command after --", "leave out -- to reboot the nodes"},
		{hasCommand && !strings.Contains(strings.Join(o.Command, " "), "{}"), "the command does not name the node", "put {} in place of its address, such as talosctl -n {} upgrade --image IMAGE"},
		{o.NoReboot && !hasCommand, "--no-reboot needs a command", "vipctl roll --all --no-reboot -- COMMAND {}"},
		{o.NodeTimeout < time.Second, "--node-timeout is too short", "such as --node-timeout 30m"},
	} {
		if wrong.is {
			return cli.WithHint(cli.Usagef("%s", wrong.what), "%s", wrong.hint)
		}
	}
	var err error
	if o.until, err = parseUntil(o.Until, time.Now()); err != nil {
		return err
	}
	if hasCommand {
		if _, err := exec.LookPath(o.Command[0]); err != nil {
			return cli.WithHint(cli.Usagef("the command cannot run: %v", err), "for a line of the shell: -- sh -c '...'")
		}
	}
	if o.Continue {
		o.runIDs, o.Left = o.Left, nil
	}
	o.Recovery = o.NodeTimeout + 10*time.Second // if the cluster has recovered, turn.recovered gives up first
	return checkAccept(o.Accept, rollAcceptable())
}
