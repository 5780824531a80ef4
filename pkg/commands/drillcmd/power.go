package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/cobrautil"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/power"
	"github.com/vipctl/vipctl/pkg/report"
)

func newPowerCommand(f *factory.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "power",
		Short: "Control node power and test power controllers",
		Long: `power operates the power controllers in the config file, such as BMCs and
hypervisors. NODE is a hostname from that file. Use "vipctl power test" to check
a controller before a drill.`,
		Example: `  vipctl power status
  vipctl power test cp-1
  vipctl power cycle cp-1`,
		SuggestionsMinimumDistance: 2,
		Args:                       cobrautil.RejectUnknownCommand,
		RunE:                       func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(f.WithOutputFormats(&report.PowerTest{}, newPowerTestCommand(f)))
	for _, command := range []func(*factory.Factory) *cobra.Command{newPowerStatusCommand, newPowerOnCommand, newPowerOffCommand, newPowerCycleCommand} {
		cmd.AddCommand(f.WithOutputFormats(&report.PowerStates{}, command(f)))
	}
	for _, command := range cmd.Commands() {
		command.ValidArgsFunction = cobrautil.CompleteArgs(1, func(*cobra.Command) []string {
			cfg, err := f.Config()
			if err != nil {
				return nil
			}
			return nodesWithPowerController(cfg)
		})
	}
	return cmd
}

func newPowerStatusCommand(f *factory.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status [NODE]",
		Short:   "Show the power state of nodes",
		Long:    "status queries the power controller of one node, or of all configured nodes.\nIt does not change the power state.",
		Example: "  vipctl power status\n  vipctl power status cp-1 -o json",
		Args:    cobrautil.RangeArgs(0, 1, "one node as an argument, without -n", "NODE"),
		RunE: func(cmd *cobra.Command, nodes []string) error {
			cfg, err := f.Config()
			if err != nil {
				return err
			}
			one := len(nodes) == 1
			if !one {
				nodes = nodesWithPowerController(cfg)
			}
			if len(nodes) == 0 {
				printNoControllers(f)
			}
			var switches []*powerController
			for _, node := range nodes {
				sw, err := openPowerController(f, node)
				if err != nil {
					return err
				}
				switches = append(switches, sw)
			}
			return printPowerStates(cmd.Context(), f, one, switches...)
		},
	}
	f.Flags.BindConfig(cmd.Flags())
	return cmd
}

// printNoControllers explains that no power controllers are configured.
func printNoControllers(f *factory.Factory) {
	path, _ := factory.ConfigPath(f.Flags.Config)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		f.Streams.Errorf("No power controllers are configured: %s does not exist.", path)
	} else {
		f.Streams.Errorf("No power controllers are configured in %s.", path)
	}
	f.Streams.Errorf("hint: select a different file with --config, or see https://github.com/vipctl/vipctl/blob/main/docs/power.md")
}

// printPowerStates queries the power controllers in parallel and prints their states. The exit code is 1 if
// any query fails.
func printPowerStates(ctx context.Context, f *factory.Factory, one bool, switches ...*powerController) error {
	doc := &report.PowerStates{One: one, Items: make([]report.PowerState, len(switches))}
	stop := f.Streams.Waiting("Querying power controllers")
	var queries sync.WaitGroup
	for i, sw := range switches {
		queries.Go(func() {
			state, err := sw.Read(ctx)
			if doc.Items[i] = sw.toReport(state); err != nil {
				doc.Items[i] = report.PowerState{Node: sw.node, Driver: sw.config.Driver, Error: err.Error(), Hint: usererr.HintOf(err)}
			}
		})
	}
	queries.Wait()
	stop()
	if err := f.WriteDocument(doc); err != nil {
		return err
	}
	code := cli.ExitOK
	for _, state := range doc.Items {
		if state.Hint != "" {
			f.Streams.Errorf("hint: %s: %s", state.Node, state.Hint)
		}
		if state.Error != "" {
			code = cli.ExitFailed
		}
	}
	return cli.Exit(code)
}

// powerController is the configured power controller of a node.
type powerController struct {
	power.Switch
	node   string
	config *config.Power
	file   *config.Config // the config file that defines the controller
}

// openPowerController opens the power controller that the config file defines for the node.
func openPowerController(f *factory.Factory, node string) (*powerController, error) {
	cfg, err := f.Config()
	if err != nil {
		return nil, err
	}
	p := cfg.Nodes[node].Power
	if p == nil {
		return nil, usererr.WithHint(usererr.Usagef("the config file has no power controller under the hostname %s", node),
			"use a configured hostname, or add nodes.HOSTNAME.power to the config file (--config). Configured nodes: %s",
			cmp.Or(strings.Join(nodesWithPowerController(cfg), ", "), "none"))
	}
	sw, err := powerctl.Open(node, p)
	return &powerController{sw, node, p, cfg}, err
}

// toReport converts the controller's state to its report form.
func (p *powerController) toReport(s power.State) report.PowerState {
	return report.PowerState{Node: p.node, Driver: p.config.Driver, Power: formatPowerState(s.On), CanOn: s.CanOn, CanOff: s.CanOff, Machine: s.Machine}
}

func formatPowerState(on bool) string { return map[bool]string{true: "on", false: "off"}[on] }

// nodesWithPowerController returns the sorted names of the nodes that have a power controller in the config file.
func nodesWithPowerController(cfg *config.Config) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(cfg.Nodes)), func(name string) bool { return cfg.Nodes[name].Power == nil })
}

func newPowerTestCommand(f *factory.Factory) *cobra.Command {
	return f.WithClusterFlags(&cobra.Command{
		Use:   "test NODE",
		Short: "Check that a node's power controller is safe to use in a drill",
		Long: `test checks a node's power controller without changing the power state:

  - The controller must report the power state, and support both power-on and
    immediate power-off.
  - Its machine UUID or serial number must match what Talos reports.
  - A statusCommand must not report "off" when the programs that it calls are
    unavailable.

The exit code is 0 if all checks pass, 3 if one fails, and 7 if vipctl cannot
verify that the controller belongs to the node. In that case, verify it manually
and add "verified: true" to the controller in the config file.`,
		Example: "  vipctl power test cp-1",
		Args:    cobrautil.RangeArgs(1, 1, "one node as an argument, without -n", "NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			sw, err := openPowerController(f, args[0])
			if err != nil {
				return err
			}
			stop := f.Streams.Waiting("Querying the power controller and the nodes")
			defer stop()
			state, readErr := sw.Read(cmd.Context())
			if readErr != nil && !state.CanOff {
				return readErr
			}
			snapshot, err := collectNodeSnapshot(cmd.Context(), f)
			if err != nil {
				return err
			}
			node := cluster.Node{} // stays empty if the node is not in the snapshot
			if n := snapshot.Node(sw.node); n != nil {
				node = *n
			}
			doc := report.NewPowerTest(sw.toReport(state))
			doc.NodeMachine, doc.Verified = node.Machine.Value, sw.config.Verified
			doc.Verdict, doc.Reason = powerctl.Verify(state, sw.config.Verified, node)
			switch {
			case doc.Verdict == powerctl.Fail || !state.On:
			case readErr != nil: // the node is powering off, or the controller reports no power state
				doc.Verdict, doc.Reason = powerctl.Fail, errors.Unwrap(readErr).Error()
			case power.TakesFailureForOff(cmd.Context(), sw.Switch):
				doc.Verdict, doc.Reason = powerctl.Fail, powerctl.UnreliableStatus
			}
			stop()
			return cmp.Or(f.WriteDocument(doc), cli.Exit(cli.VerdictCodes[string]{
				powerctl.Pass: cli.ExitOK, powerctl.Fail: cli.ExitProblemFound, powerctl.Unknown: cli.ExitInconclusive,
			}.Of(doc.Verdict)))
		},
	})
}
