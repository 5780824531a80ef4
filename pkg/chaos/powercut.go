package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
)

const (
	powerPollInterval = 200 * time.Millisecond // how often the power state is polled
	powerRetryDelay   = 2 * time.Second        // delay between attempts to power on
	// shutdownTimeout is how long a node may take to shut down. Talos first drains the node, which a
	// PodDisruptionBudget can delay for five minutes, and then stops the kubelet, pods and services.
	shutdownTimeout = 15 * time.Minute
)

// MainsOnly is the hint for a node that stays off although its power controller reports that power is on.
const MainsOnly = "a smart plug only restores AC power. Press the node's power button. Then set the node's BIOS to power on after AC power loss"

// UnresponsiveHint is the hint for a node that does not respond after a power cut, unless its TrackedSwitch has another hint.
const UnresponsiveHint = "check the node's console and network cable. If the node is off, note that " + MainsOnly

// CutPower returns the fault that cuts a node's power and restores it.
func CutPower(power PowerSwitch) Fault {
	return Fault{
		Inject: func(ctx context.Context) error {
			if err := power.Switch(ctx, false); err != nil {
				return err
			}
			return awaitPower(ctx, power, false)
		},
		Recover: func(ctx context.Context) error { return powerOn(ctx, power) },
	}
}

// PowerCycle cuts a node's power and restores it. It waits for the cut until ctx is done or CutLimit has
// elapsed, and then tries to restore power until back is done.
//
// cutErr is the reason why power was not cut. It is a *RejectedError if the node was not affected. restoreErr
// is the reason why the node may still be powered off.
func PowerCycle(ctx, back context.Context, power *TrackedSwitch) (cutErr, restoreErr error) {
	fault := CutPower(power)
	cutting, cancel := context.WithTimeout(ctx, CutLimit)
	defer cancel()
	cutErr = fault.Inject(cutting)
	if _, rejected := errors.AsType[*RejectedError](cutErr); rejected {
		return cutErr, nil
	}
	return cutErr, fault.Recover(back)
}

func newPowerCutFault(t Target) (Fault, error) { return CutPower(t.Power), nil }

// newShutdownFault returns the fault that shuts a node down gracefully and powers it on again. Recovery first
// waits until the node is off, because an earlier power-on request would have no effect and the node would
// stay off.
func newShutdownFault(t Target) (Fault, error) {
	return Fault{
		Inject: func(ctx context.Context) error { return t.Talos.Shutdown(ctx) },
		Recover: func(ctx context.Context) error {
			shuttingDown, cancel := context.WithTimeout(ctx, shutdownTimeout)
			defer cancel()
			_ = awaitPower(shuttingDown, t.Power, false) // a node that stays on needs no recovery
			return powerOn(ctx, t.Power)
		},
	}, nil
}

// SwitchOn restores a node's power in the same way as a drill of the given mode. It retries until ctx is
// done.
func SwitchOn(ctx context.Context, mode string, power PowerSwitch) error {
	if mode == "shutdown" {
		fault, _ := newShutdownFault(Target{Power: power}) // never returns an error
		return fault.Recover(ctx)
	}
	return powerOn(ctx, power)
}

// powerOn powers on a node and waits for the controller to confirm the new state. It retries until ctx is
// done, because a busy BMC must not leave a node powered off. A request that was accepted but had no effect
// is also retried.
func powerOn(ctx context.Context, power PowerSwitch) error {
	var last error
	for {
		err := power.Switch(ctx, true)
		if err == nil {
			once, cancel := context.WithTimeout(ctx, 5*powerRetryDelay)
			err = awaitPower(once, power, true)
			cancel()
		}
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // an earlier error is more informative than the context's error
			last = err
		}
		if pause.For(ctx, powerRetryDelay) != nil {
			return last
		}
	}
}

// awaitPower waits until the power controller reports the requested power state.
func awaitPower(ctx context.Context, power PowerSwitch, on bool) error {
	last := errors.New("the power controller did not respond")
	for {
		is, err := power.Powered(ctx)
		switch {
		case err == nil && is == on:
			return nil
		case err == nil:
			last = fmt.Errorf("the power controller accepted the request, but power is still %s", map[bool]string{true: "on", false: "off"}[is])
		case ctx.Err() == nil:
			last = err
		}
		if pause.For(ctx, powerPollInterval) != nil {
			return last
		}
	}
}
