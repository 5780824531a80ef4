package drillcmd

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/checks"
)

const (
	// powerChangeTimeout is how long to wait for an accepted power request to take effect.
	powerChangeTimeout = 30 * time.Second
	// powerPollInterval is how often the power state is polled during that wait.
	powerPollInterval = 500 * time.Millisecond
)

func newPowerOnCommand(f *factory.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "on NODE",
		Short:   "Power on a node",
		Long:    "on powers on a node and waits until its power controller confirms the change.",
		Example: "  vipctl power on cp-1",
		Args:    cobrautil.RangeArgs(1, 1, "one node as an argument, without -n", "NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			sw, err := openPowerController(f, args[0])
			if err != nil {
				return err
			}
			if err := sw.setAndWait(cmd.Context(), true); err != nil {
				return err
			}
			return printPowerStates(cmd.Context(), f, true, sw)
		},
	}
	f.Flags.BindConfig(cmd.Flags())
	return cmd
}

func newPowerOffCommand(f *factory.Factory) *cobra.Command {
	return newPowerCutCommand(f, &cobra.Command{
		Use:   "off NODE",
		Short: "Cut power to a node",
		Long: `off cuts power to a node immediately, without a shutdown, and leaves the node
off. vipctl asks for confirmation first.

off refuses if the power controller belongs to a different machine, or while a
drill or roll is running.`,
		Example: "  vipctl power off cp-1",
	}, "This will cut power to %s without a shutdown and leave the node off.", false)
}

func newPowerCycleCommand(f *factory.Factory) *cobra.Command {
	return newPowerCutCommand(f, &cobra.Command{
		Use:   "cycle NODE",
		Short: "Power a node off and on again",
		Long: `cycle cuts power to a node immediately, without a shutdown. It then restores
power and waits for the node to boot. vipctl asks for confirmation first.

cycle refuses if the power controller belongs to a different machine or cannot
power the node back on, or while a drill or roll is running.

Ctrl-C restores power immediately. If vipctl crashes, a background process
restores power.`,
		Example: "  vipctl power cycle cp-1",
	}, "This will cut power to %s without a shutdown and then restore power.", true)
}

// newPowerCutCommand completes cmd as a command that cuts a node's power, after verifying the power
// controller and prompting for confirmation. consequence is the format string of the warning and takes the
// node's name. restores is true for a power cycle.
func newPowerCutCommand(f *factory.Factory, cmd *cobra.Command, consequence string, restores bool) *cobra.Command {
	var (
		yes    bool
		accept []string
	)
	f.WithClusterFlags(cmd)
	cmd.Args = cobrautil.RangeArgs(1, 1, "one node as an argument, without -n", "NODE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !yes && !f.Streams.Interactive {
			return missingYesError("cut power without a prompt")
		}
		if err := validateAcceptFlag(accept, []string{checks.BlockerDrill}); err != nil {
			return err
		}
		sw, err := openPowerController(f, args[0])
		if err != nil {
			return err
		}
		WarnOfUnfinished(f.Streams, sw.node)
		cut := &powerCut{Factory: f, controller: sw, restores: restores}
		if err := cut.checkAndConfirm(cmd.Context(), fmt.Sprintf(consequence, sw.node), yes); err != nil {
			return err
		}
		if len(accept) == 0 { // lock only after the prompt, because the Lease could be lost while waiting for input
			unlock, err := cut.lockCluster(cmd.Context())
			if err != nil {
				return err
			}
			defer unlock()
		}
		if restores {
			err = cyclePower(cmd.Context(), f, sw, cut.snapshot)
		} else {
			err = sw.setAndWait(cmd.Context(), false)
		}
		if err != nil {
			return err
		}
		return printPowerStates(cmd.Context(), f, true, sw)
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().StringSliceVar(&accept, "accept", nil,
		"set to "+checks.BlockerDrill+" to cut power while a drill or roll is running, which can take two nodes down at once")
	_ = cmd.RegisterFlagCompletionFunc("accept", cobrautil.CompleteList(func(*cobra.Command) []string { return []string{checks.BlockerDrill} }))
	return cmd
}

// setAndWait changes a node's power state at the user's request and waits for the controller to confirm the
// change. Any power restorer ignores the node from before it is powered off until after it is powered on again.
// Otherwise the restorer would mistake the user's request for its pending power cut.
func (sw *powerController) setAndWait(ctx context.Context, on bool) error {
	if on {
		defer runstate.SetLeaveOff(sw.node, sw.config, false)
	} else {
		runstate.SetLeaveOff(sw.node, sw.config, true)
	}
	if err := sw.Set(ctx, on); err != nil {
		return err
	}
	return sw.awaitState(ctx, on)
}

// awaitState waits until the controller reports the requested power state.
func (sw *powerController) awaitState(ctx context.Context, on bool) error {
	waiting, cancel := context.WithTimeout(ctx, powerChangeTimeout)
	defer cancel()
	last := fmt.Errorf("the power controller for %s accepted the request, but power is still %s", sw.node, formatPowerState(!on))
	for {
		state, err := sw.Read(waiting)
		if err == nil && state.On == on {
			return nil
		}
		if err != nil && waiting.Err() == nil {
			last = err
		}
		if pause.For(waiting, powerPollInterval) != nil {
			return cmp.Or(ctx.Err(), last)
		}
	}
}
