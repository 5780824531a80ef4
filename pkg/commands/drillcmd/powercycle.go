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
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// powerReturns is how long to try to switch a node back on. After that, the power restorer keeps trying.
	powerReturns = 5 * time.Minute
	// bootsWithin is how long a node can take to boot, most of it in its firmware.
	bootsWithin = 10 * time.Minute
)

// cyclePower cuts a node's power, restores it, and waits until the node has booted. before is the cluster, nil if it cannot
// be seen.
func cyclePower(ctx context.Context, f *factory.Factory, sw *powerSwitch, before *cluster.Snapshot) error {
	outlet := chaos.NewTrackedSwitch(powerctl.Adapt(sw.Switch), time.Time{})
	end, err := restorer.ProtectPowerCycle(ctx, sw.file, sw.node, before, outlet)
	if err != nil {
		return err
	}
	back, cancel := context.WithTimeout(context.WithoutCancel(ctx), powerReturns)
	defer cancel()
	go func() { // the second Ctrl-C
		select {
		case <-f.Interrupts.Abandon:
			cancel()
		case <-back.Done():
		}
	}()
	f.Streams.Errorf("Cutting power to %s", sw.node)
	defer f.Streams.Waiting("Waiting for " + sw.node)()
	cutErr, restoreErr := chaos.PowerCycle(ctx, back, outlet)
	end(restoreErr == nil) // before writing anything, because a write can block
	if restoreErr != nil {
		return cli.WithCommand(&cli.CodeError{Code: cli.ExitNotWhole, Err: fmt.Errorf("%s may still be powered off: %w", sw.node, restoreErr)}, "to restore power, run", "vipctl power on "+text.ShellQuote(sw.node))
	}
	if until := outlet.MayCutUntil(); !until.IsZero() {
		f.Streams.Errorf("%s", pendingCutMessage(sw.node, until))
	}
	if cutErr != nil && ctx.Err() != nil {
		return &cli.CodeError{Code: cli.ExitInterrupted, Err: fmt.Errorf("the power cycle was interrupted, and %s is powered on", sw.node)}
	}
	if no, ok := errors.AsType[*chaos.RejectedError](cutErr); ok {
		return no.Err
	}
	if cutErr != nil {
		return cutErr
	}
	return awaitBoot(ctx, f, sw.node, before)
}

// pendingCutMessage says that a node can still lose its power.
func pendingCutMessage(node string, until time.Time) string {
	return fmt.Sprintf("%s has a pending power-off request that may take effect until %s. If power is cut, vipctl will power the node back on.", node, until.Format(time.TimeOnly))
}

// awaitBoot waits until the node shows that it has booted.
func awaitBoot(ctx context.Context, f *factory.Factory, node string, before *cluster.Snapshot) error {
	if before == nil {
		return nil
	}
	f.Streams.Errorf("Power restored. Waiting for %s to boot", node)
	answers := func(s *cluster.Snapshot) bool { n := s.Node(node); return n != nil && n.Reachable.Known() }
	for end := time.Now().Add(bootsWithin); time.Now().Before(end); {
		if now, err := queryNodes(ctx, f); err == nil {
			answersAgain := answers(now) && !answers(before)
			if answersAgain || chaos.HasBooted(before, now, node) {
				f.Streams.Errorf("%s has booted", node)
				return nil
			}
		}
		if pause.For(ctx, observer.PollInterval) != nil {
			return &cli.CodeError{Code: cli.ExitInterrupted, Err: fmt.Errorf("the power cycle was interrupted. %s is powered on but may not have booted yet", node)}
		}
	}
	return cli.WithHint(&cli.CodeError{Code: cli.ExitNotWhole, Err: fmt.Errorf("%s did not boot within %s, although the power controller reports that power is on", node, text.Setting(bootsWithin))}, "%s", chaos.MainsOnly)
}
