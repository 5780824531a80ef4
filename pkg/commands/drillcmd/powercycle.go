package drillcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/restorer"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/detach"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// powerOnTimeout is how long this process tries to power a node back on. The power restorer keeps trying
	// after that.
	powerOnTimeout = 5 * time.Minute
	// bootTimeout is how long a node may take to boot. Most of that time is spent in firmware.
	bootTimeout = 10 * time.Minute
)

// cyclePower cuts a node's power, restores it, and waits until the node has booted. before is a snapshot
// taken before the cut, or nil if the cluster is unreachable.
func cyclePower(ctx context.Context, f *factory.Factory, sw *powerController, before *cluster.Snapshot) error {
	tracked := chaos.NewTrackedSwitch(powerctl.AsChaosSwitch(sw.Switch), time.Time{})
	end, err := restorer.ArmPowerCycleRecovery(ctx, sw.file, sw.node, before, tracked)
	if err != nil {
		return err
	}
	back, leave := detach.Until(ctx, f.Interrupts.Abandon)
	defer leave()
	back, cancel := context.WithTimeout(back, powerOnTimeout)
	defer cancel()
	f.Streams.Errorf("Cutting power to %s", sw.node)
	defer f.Streams.Waiting("Waiting for " + sw.node)()
	cutErr, restoreErr := chaos.PowerCycle(ctx, back, tracked)
	end(restoreErr == nil) // call this before any output, because a write can block
	if restoreErr != nil {
		return usererr.WithCommandHint(cli.Exitf(cli.ExitNotRecovered, "%s may still be powered off: %w", sw.node, restoreErr),
			"to restore power, run", "vipctl power on "+text.ShellQuote(sw.node))
	}
	if until := tracked.MayCutUntil(); !until.IsZero() {
		f.Streams.Errorf("%s", pendingCutMessage(sw.node, until))
	}
	if cutErr != nil && ctx.Err() != nil {
		return cli.Exitf(cli.ExitInterrupted, "the power cycle was interrupted, and %s is powered on", sw.node)
	}
	if rejected, ok := errors.AsType[*chaos.RejectedError](cutErr); ok {
		return rejected.Err
	}
	if cutErr != nil {
		return cutErr
	}
	return awaitBoot(ctx, f, sw, before)
}

// pendingCutMessage returns the warning that a node may still lose power.
func pendingCutMessage(node string, until time.Time) string {
	return fmt.Sprintf("%s has a pending power-off request that may take effect until %s. If power is cut, vipctl will power the node back on.",
		node, until.Format(time.TimeOnly))
}

// awaitBoot waits until the node reports a new boot or becomes reachable again. It returns immediately if
// before is nil.
func awaitBoot(ctx context.Context, f *factory.Factory, sw *powerController, before *cluster.Snapshot) error {
	if before == nil {
		return nil
	}
	node := sw.node
	f.Streams.Errorf("Power restored. Waiting for %s to boot", node)
	isReachable := func(s *cluster.Snapshot) bool { n := s.Node(node); return n != nil && n.Reachable.Known() }
	for end := time.Now().Add(bootTimeout); time.Now().Before(end); {
		if now, err := collectNodeSnapshot(ctx, f); err == nil {
			becameReachable := isReachable(now) && !isReachable(before)
			if becameReachable || chaos.HasBooted(before, now, node) {
				f.Streams.Errorf("%s has booted", node)
				return nil
			}
		}
		if pause.For(ctx, observer.PollInterval) != nil {
			return cli.Exitf(cli.ExitInterrupted, "the power cycle was interrupted. %s is powered on but may not have booted yet", node)
		}
	}
	return unresponsiveError(sw)
}

// unresponsiveError does not blame the boot, because a node that has booted may lack its network.
func unresponsiveError(sw *powerController) error {
	err := cli.Exitf(cli.ExitNotRecovered, "%s did not respond within %s, although the power controller reports that power is on",
		sw.node, text.ExactDuration(bootTimeout))
	return usererr.WithHint(err, "%s", powerctl.UnresponsiveHint(sw.config.Driver))
}
