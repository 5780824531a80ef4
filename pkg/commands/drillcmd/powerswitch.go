package drillcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/factory"
	"github.com/vipctl/vipctl/internal/pause"
	"github.com/vipctl/vipctl/internal/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/power"
)

const (
	// powerSettles is how long a switch can take to do what it has accepted.
	powerSettles = 30 * time.Second
	// powerAgain is the time between two questions to it.
	powerAgain = 500 * time.Millisecond
)

func newPowerOnCommand(f *factory.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "on NODE",
		Short:   "Switch a node on",
		Long:    "on switches a node on and returns once its switch says that it has power.",
		Example: "  vipctl power on cp-1",
		Args:    cli.Args(1, 1, "one node", "cp-1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			sw, err := openSwitch(f, args[0])
			if err != nil {
				return err
			}
			if err := sw.set(cmd.Context(), true); err != nil {
				return err
			}
			return showPower(cmd.Context(), f, true, sw)
		},
	}
	f.Flags.BindConfig(cmd.Flags())
	return cmd
}

func newPowerOffCommand(f *factory.Factory) *cobra.Command {
	return newPowerCutCommand(f, &cobra.Command{
		Use:   "off NODE",
		Short: "Cut a node's power",
		Long: `off cuts a node's power at once, without a shutdown, and leaves it off. It asks first, and
refuses if the switch turns out to belong to another machine, or while a drill or a roll runs.`,
		Example: "  vipctl power off cp-1",
	}, "loses its power at once, without a shutdown, and stays off", false)
}

func newPowerCycleCommand(f *factory.Factory) *cobra.Command {
	return newPowerCutCommand(f, &cobra.Command{
		Use:   "cycle NODE",
		Short: "Cut a node's power and restore it",
		Long: `cycle cuts a node's power at once, without a shutdown, restores it, and waits until the node
has booted. It asks first, and refuses if the switch turns out to belong to another machine or
cannot switch the node back on, or while a drill or a roll runs.

Ctrl-C restores the power at once. If vipctl dies, a second process restores it.`,
		Example: "  vipctl power cycle cp-1",
	}, "loses its power at once, without a shutdown, and gets it back", true)
}

// newPowerCutCommand makes a command that cuts a node's power. The command checks whose switch it is, and asks for
// confirmation. consequence is what happens to the node, and restores says that it gets its power back.
func newPowerCutCommand(f *factory.Factory, cmd *cobra.Command, consequence string, restores bool) *cobra.Command {
	var (
		yes    bool
		accept []string
	)
	f.OnCluster(cmd)
	cmd.Args = cli.Args(1, 1, "one node", "cp-1")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !yes && !f.Streams.Interactive {
			return cli.WithHint(cli.Usagef("%s must be confirmed, but there is no terminal to ask on", cmd.CommandPath()), "add --yes")
		}
		if err := checkAccept(accept, []string{checks.BlockerDrill}); err != nil {
			return err
		}
		sw, err := openSwitch(f, args[0])
		if err != nil {
			return err
		}
		snapshot, err := mayCut(cmd.Context(), f, sw, restores)
		if err != nil {
			return err
		}
		WarnOfUnfinished(f.Streams, sw.node)
		warnOfBlockers(f.Streams, snapshot, sw.node)
		if !yes {
			f.Streams.Errorf("%s %s.", sw.node, consequence)
			if err := confirm(cmd.Context(), f.Streams, sw.node); err != nil {
				return err
			}
		}
		if len(accept) == 0 { // only now, because a Lease can be lost while a person is asked
			unlock, err := lockForCut(cmd.Context(), f, snapshot, sw.node)
			if err != nil {
				return err
			}
			defer unlock()
		}
		if restores {
			err = cyclePower(cmd.Context(), f, sw, snapshot)
		} else {
			err = sw.set(cmd.Context(), false)
		}
		if err != nil {
			return err
		}
		return showPower(cmd.Context(), f, true, sw)
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().StringSliceVar(&accept, "accept", nil, checks.BlockerDrill+" cuts the power even while a drill or a roll is running: two nodes can be down at once")
	_ = cmd.RegisterFlagCompletionFunc("accept", cli.CompleteList(func(*cobra.Command) []string { return []string{checks.BlockerDrill} }))
	return cmd
}

// warnOfBlockers prints the blockers of a reboot of the node. They do not refuse a power cut, which is the last resort
// for a broken cluster. The snapshot is nil if the cluster is unreachable.
func warnOfBlockers(streams *cli.Streams, snapshot *cluster.Snapshot, node string) {
	if snapshot == nil || snapshot.Node(node) == nil {
		return
	}
	for _, b := range checks.Assess(snapshot).Blockers(checks.Request{Action: checks.Reboot, Node: node}) {
		streams.Errorf("warning: %s: %s", b.ID, b.Reason)
	}
}

// mayCut refuses if the switch belongs to another machine, or if restores is true and it cannot switch the node back on. If
// it cannot tell whose switch it is, it warns. It returns the cluster as it is, nil if that cannot be seen.
func mayCut(ctx context.Context, f *factory.Factory, sw *powerSwitch, restores bool) (*cluster.Snapshot, error) {
	defer f.Streams.Waiting("asking the power switch and the nodes")()
	state, err := sw.Read(ctx)
	if err != nil && !state.CanOff { // otherwise the machine is neither on nor off, such as one that hangs
		return nil, err
	}
	if restores && power.TakesFailureForOff(ctx, sw.Switch) {
		return nil, unusable(sw.node, blind)
	}
	snapshot, lookErr := lookAtNodes(ctx, f)
	if !restores {
		state.CanOn = true // this is not needed
	}
	node := cluster.Node{Name: sw.node, Machine: cluster.Fact[cluster.Machine]{Detail: "the cluster cannot be seen"}}
	if snapshot != nil {
		for _, n := range snapshot.Nodes {
			if n.Name == sw.node {
				node = n
			} else if same, _ := state.Machine.Is(n.Machine.Value); same {
				return nil, cli.WithHint(cli.Refusef("the power switch configured for %s belongs to %s", sw.node, n.Name), "vipctl power test %s", text.ShellQuote(sw.node))
			}
		}
	}
	switch verdict, reason := judgePower(state, sw.config.Verified, node); verdict {
	case "fail":
		return nil, unusable(sw.node, reason)
	case "unknown":
		switch {
		case lookErr != nil:
			reason = lookErr.Error()
		case !node.Reachable.Known():
			reason = "the node does not answer"
		}
		f.Streams.Errorf("warning: cannot tell whether this power switch belongs to %s: %s", sw.node, reason)
	}
	return snapshot, nil
}

// set switches a node as a person wants it, and waits until the switch reports that.
func (sw *powerSwitch) set(ctx context.Context, on bool) error {
	setLeaveOff(sw, !on)
	if err := sw.Set(ctx, on); err != nil {
		return err
	}
	return sw.await(ctx, on)
}

// await waits until the switch reports that the power is on, or off.
func (sw *powerSwitch) await(ctx context.Context, on bool) error {
	waiting, cancel := context.WithTimeout(ctx, powerSettles)
	defer cancel()
	last := fmt.Errorf("the power switch of %s accepted the request, but the power is still %s", sw.node, onOff(!on))
	for {
		state, err := sw.Read(waiting)
		if err == nil && state.On == on {
			return nil
		}
		if err != nil && waiting.Err() == nil {
			last = err
		}
		if pause.For(waiting, powerAgain) != nil {
			return cmp.Or(ctx.Err(), last)
		}
	}
}
