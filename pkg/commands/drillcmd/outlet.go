package drillcmd

import (
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/power"
)

// openOutlet opens the power switch that the configuration file names for the node, and checks that it can switch that node
// off and on again. The guardian uses the same outlet.
func (w *drillWorld) openOutlet(ctx context.Context, node cluster.Node) (chaos.PowerSwitch, error) {
	p := w.Settings.Nodes[node.Name].Power
	if p == nil {
		return nil, cli.WithHint(cli.Refusef("no power controller is configured for %s", node.Name),
			"add nodes.%s.power to the config file (--config), or choose a --mode that does not need one", node.Name)
	}
	sw, err := openPower(node.Name, p)
	if err != nil {
		return nil, err
	}
	state, err := sw.Read(ctx)
	if err != nil {
		return nil, cli.Refusef("cannot query the power controller for %s: %w", node.Name, err)
	}
	if power.TakesFailureForOff(ctx, sw) {
		return nil, unusable(node.Name, blind)
	}
	switch verdict, reason := judgePower(state, p.Verified, node); {
	case verdict == "fail":
		return nil, unusable(node.Name, reason)
	case verdict == "unknown" && w.Yes: // then no person compares them
		return nil, cli.WithHint(cli.Refusef("cannot verify that the power controller belongs to %s: %s", node.Name, reason),
			"omit --yes to confirm interactively, or check the controller manually and set nodes.%s.power.verified to true in the config file", node.Name)
	case verdict == "unknown":
		w.unproved = text.Add(w.unproved, node.Name)
	}
	w.outlets[node.Name] = chaos.NewOutlet(drillSwitch{sw}, time.Time{})
	return w.outlets[node.Name], nil
}

// blind is why a switch that power.TakesFailureForOff finds is unusable.
const blind = "statusCommand reports \"off\" even when it cannot query the outlet"

func unusable(node, reason string) error {
	return cli.WithCommand(cli.Refusef("cannot use the power controller for %s: %s", node, reason), "for details, run", "vipctl power test "+text.ShellQuote(node))
}

// drillSwitch makes a power switch a chaos.PowerSwitch.
type drillSwitch struct{ to power.Switch }

// Powered reports whether the machine has power.
func (d drillSwitch) Powered(ctx context.Context) (bool, error) {
	state, err := d.to.Read(ctx)
	return state.On, err
}

// Switch switches the machine on or off.
func (d drillSwitch) Switch(ctx context.Context, on bool) error {
	err := d.to.Set(ctx, on)
	if failed, ok := errors.AsType[*power.Error](err); ok && !failed.Unsure {
		return &chaos.RejectedError{Err: err}
	}
	return err
}

// secrets are the environment variables that hold the passwords of power switches.
func secrets(c *config.Config) (names []string) {
	for _, n := range c.Nodes {
		if n.Power != nil && n.Power.PasswordEnv != "" {
			names = append(names, n.Power.PasswordEnv)
		}
	}
	return names
}
