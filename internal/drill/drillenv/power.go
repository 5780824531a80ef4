package drillenv

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/power"
)

// IsManual reports whether the user cuts the power of the node, because the node has no power controller.
func (e *Env) IsManual(node cluster.Node) bool {
	return e.Options.HasOperator && e.Observer.Settings.Nodes[node.Name].Power == nil
}

// openPowerController opens the node's power controller, and verifies that the controller can power that node
// off and on again. The controller is stored in e.powerControllers, because the heartbeat to the power
// restorer reports its pending cut.
func (e *Env) openPowerController(ctx context.Context, node cluster.Node) (chaos.PowerSwitch, error) {
	p := e.Observer.Settings.Nodes[node.Name].Power
	if p == nil {
		return nil, usererr.WithHint(usererr.Refusef("no power controller is configured for %s", node.Name),
			"add nodes.%s.power to the config file (--config). To cut the power by hand, run --mode hard in a terminal and without --yes", node.Name)
	}
	sw, err := powerctl.Open(node.Name, p)
	if err != nil {
		return nil, err
	}
	state, err := sw.Read(ctx)
	if err != nil {
		return nil, usererr.Refusef("cannot query the power controller for %s: %w", node.Name, err)
	}
	if power.TakesFailureForOff(ctx, sw) {
		return nil, powerctl.VerificationError(node.Name, powerctl.UnreliableStatus)
	}
	switch verdict, reason := powerctl.Verify(state, p.Verified, node); {
	case verdict == powerctl.Fail:
		return nil, powerctl.VerificationError(node.Name, reason)
	case verdict == powerctl.Unknown && e.Options.Yes: // no user is present to verify the controller
		return nil, usererr.WithHint(usererr.Refusef("cannot verify that the power controller belongs to %s: %s", node.Name, reason),
			"omit --yes to confirm interactively, or check the controller manually and set nodes.%s.power.verified to true in the config file", node.Name)
	case verdict == powerctl.Unknown:
		e.UnverifiedNodes = text.AppendUnique(e.UnverifiedNodes, node.Name)
	}
	e.powerControllers[node.Name] = chaos.NewTrackedSwitch(powerctl.AsChaosSwitch(sw), time.Time{})
	e.powerControllers[node.Name].Hint = powerctl.UnresponsiveHint(p.Driver)
	return e.powerControllers[node.Name], nil
}
