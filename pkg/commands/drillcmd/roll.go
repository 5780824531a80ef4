package drillcmd

import (
	"cmp"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/roll"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// rollOptions are the flags of roll.
type rollOptions struct {
	roll.Roll
	runName  string // the roll that --continue resumes; "" for the most recent roll
	renderer remedy.Renderer
	Until    string // the end of the change window; "" for no limit
}

func newRollCommand(f *factory.Factory) *cobra.Command {
	opts := &rollOptions{}
	opts.Limits = chaos.Limits{Interval: 20 * time.Millisecond, Timeout: timeout.Connect, Settle: outage.Apart}
	cmd := &cobra.Command{
		Use:        "roll NODE...|--all|--continue [-- COMMAND...]",
		Short:      "Reboot, upgrade or reconfigure control plane nodes one at a time",
		SuggestFor: []string{"reboot", "upgrade", "patch", "apply-config"},
		Long: `roll reboots control plane nodes one at a time: broken nodes first, and the VIP
owner last. A node is done when it has booted, runs its current static pods,
serves, and has no new problem. Otherwise, roll stops, and prints the command
that undoes its configuration change on that node. Resume with --continue.
If a migration could intend the problem, such as a new token issuer, roll
prompts before the next node. With --yes, it continues and reports the problem.

A COMMAND after -- replaces the reboot, for example to upgrade Talos. COMMAND
runs once per node, with {} replaced by the node's address and with a
talosconfig that targets only that node. $VIPCTL_NODE_NAME is the node's name.
Add --no-reboot if COMMAND does not reboot the node. If COMMAND runs "talosctl
upgrade --image IMAGE:VERSION", each node must come back with that version and
schematic.

COMMAND can be a script or a task. roll checks each call of the talosctl in PATH
before it runs, and refuses a call that is unsafe or would take down another
control plane node.

Ctrl-C stops after the current node. A second Ctrl-C exits immediately.
For more examples, see
https://github.com/vipctl/vipctl/blob/main/docs/roll.md`,
		Example: `  # Preview, then reboot all control plane nodes
  vipctl roll --all --dry-run
  vipctl roll --all

  # Upgrade Talos on all control plane nodes
  vipctl roll --all -- talosctl -n {} upgrade \
    --image factory.talos.dev/metal-installer/SCHEMATIC:v1.14.1

  # Remove a VIP on purpose
  vipctl roll --all --no-reboot --accept vip-configured-alike -- \
    talosctl -n {} patch machineconfig --mode no-reboot --patch @remove-vip.yaml

  # Resume a stopped roll
  vipctl roll --continue`,
		ValidArgsFunction: cobrautil.CompleteArgs(5, f.CompleteNodeNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.renderer = f.Flags.Renderer()
			if err := cmp.Or(opts.validateAndDerive(args, cmd.ArgsLenAtDash()), factory.RejectEmpty(cmd.Flags(), nonEmptyFlags...)); err != nil {
				return err
			}
			return opts.run(cmd.Context(), f)
		},
	}
	fs := cmd.Flags()
	fs.BoolVar(&opts.All, "all", false, "roll all control plane nodes")
	fs.BoolVar(&opts.Continue, "continue", false, "resume the cluster's most recent roll, or the roll with the specified ID")
	fs.BoolVar(&opts.NoReboot, "no-reboot", false, "do not expect the command to reboot the node")
	fs.DurationVar(&opts.NodeTimeout, "node-timeout", roll.DefaultNodeTimeout, "time limit per node, including the command, the reboot and cluster recovery")
	fs.StringVar(&opts.Until, "until", "",
		"stop before any node that would finish after this time, given as HH:MM or an RFC 3339 timestamp. Resume with --continue")
	fs.BoolVar(&opts.DryRun, "dry-run", false, "run the checks and show the order without disrupting any node")
	fs.BoolVarP(&opts.Yes, "yes", "y", false, "skip the confirmation prompts")
	fs.StringSliceVar(&opts.Accept, "accept", nil,
		"IDs of the blockers to override, as listed in a refusal (quorum requires --no-reboot, or fewer than three control plane nodes)")
	_ = cmd.RegisterFlagCompletionFunc("accept", cobrautil.CompleteList(func(*cobra.Command) []string { return safety.RollOverridableBlockerIDs() }))
	return cmd
}

// validateAndDerive validates the flags and arguments. args[dash:] is the command, and dash is -1 if there is no
// command.
func (o *rollOptions) validateAndDerive(args []string, dash int) error {
	if dash >= 0 {
		args, o.Command = args[:dash], args[dash:]
	}
	err := o.rejectConflicts(args, dash >= 0)
	if err != nil {
		return err
	}
	if o.WindowEnd, err = parseUntil(o.Until, time.Now()); err != nil {
		return err
	}
	if len(o.Command) > 0 {
		if _, err := exec.LookPath(o.Command[0]); err != nil {
			return usererr.WithHint(usererr.Usagef("cannot run the command: %v", err), "to use shell syntax, write: -- sh -c '...'")
		}
	}
	if o.Continue && len(args) > 0 {
		o.runName = args[0]
	} else {
		o.SetLeft(args...)
	}
	return validateAcceptFlag(o.Accept, safety.RollOverridableBlockerIDs())
}

// rejectConflicts rejects flags and arguments that are missing or contradict each other.
func (o *rollOptions) rejectConflicts(operands []string, hasDash bool) error {
	named, hasCommand := len(operands) > 0, len(o.Command) > 0
	namesNode := func(arg string) bool {
		return strings.Contains(arg, "{}") || strings.Contains(arg, roll.NodeNameVariable)
	}
	lacksPlaceholder := hasCommand && !slices.ContainsFunc(o.Command, namesNode)
	upgradesKubernetes := slices.ContainsFunc(talosctl.Find(o.Command), func(c talosctl.Call) bool { return c.Verb == talosctl.UpgradeKubernetes })
	nodesFlag := o.renderer.Selection.Nodes
	selectsNothing := !o.All && !named && !o.Continue
	for _, wrong := range []struct {
		applies       bool
		message, hint string
	}{
		{
			o.Continue && (len(operands) > 1 || o.All || hasDash || o.NoReboot),
			"--continue cannot be combined with nodes, --all, --no-reboot or a command",
			"the nodes and command come from the earlier roll: " + o.renderer.Command("vipctl roll --continue"),
		},
		{
			o.All && named,
			"--all cannot be combined with node names",
			"to run a command, put it after --: " + o.renderer.Command("vipctl roll --all -- talosctl -n {} upgrade --image IMAGE"),
		},
		{
			selectsNothing && len(nodesFlag) > 0, drillenv.NodesFlagMeaning + ", and selects none",
			`pass the nodes as arguments, as in "` + o.renderer.Line(remedy.Command("vipctl roll").WithArgs(nodesFlag)) + `", or use --all`,
		},
		{selectsNothing, "no nodes specified", `list the nodes, as in "` + o.renderer.Command("vipctl roll cp-1 cp-3") + `", or use --all`},
		{hasDash && !hasCommand, "no command specified after --", "omit -- to reboot the nodes"},
		{lacksPlaceholder && upgradesKubernetes, "a Kubernetes upgrade needs no roll", roll.KubernetesUpgradeHint(o.renderer)},
		{
			lacksPlaceholder && !roll.MayOmitPlaceholder(o.Command),
			"the command must contain the {} placeholder",
			"use {} for the node's address, as in: talosctl -n {} upgrade --image IMAGE",
		},
		{
			o.NoReboot && !hasCommand,
			"--no-reboot requires a command",
			"put the command after --: " + o.renderer.Command("vipctl roll --all --no-reboot -- COMMAND {}"),
		},
		{o.NodeTimeout < time.Second, "--node-timeout must be at least 1s", "for example, --node-timeout 30m"},
	} {
		if wrong.applies {
			return usererr.WithHint(usererr.Usagef("%s", wrong.message), "%s", wrong.hint)
		}
	}
	return nil
}
