package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
)

const (
	powerPoll  = 200 * time.Millisecond // time between two questions whether the node has power
	powerRetry = 2 * time.Second        // time between two attempts to switch on
	// shutdownLimit is how long a node may take to shut down. Talos drains it first, which a
	// PodDisruptionBudget can delay for five minutes, and then stops the kubelet, pods and services.
	shutdownLimit = 15 * time.Minute
)

// MainsOnly is the advice for a node that does not boot although its switch says that it is on.
const MainsOnly = "a smart plug only restores AC power. Press the node's power button. Then set the node's BIOS to power on after AC power loss"

// CutPower returns the fault that cuts a node's power and restores it.
func CutPower(power PowerSwitch) Fault {
	return Fault{
		Inject: func(ctx context.Context) error {
			if err := power.Switch(ctx, false); err != nil {
				return err
			}
			return awaitPower(ctx, power, false)
		},
		Recover: func(ctx context.Context) error { return switchOn(ctx, power) },
	}
}

// PowerCycle cuts a node's power and restores it. It waits for the cut until ctx ends or the switch has
// had its time, and tries to restore the power until back ends. cutErr says why the power was not cut; it
// is a *RejectedError if nothing was touched. restoreErr says why the node may be without power.
func PowerCycle(ctx, back context.Context, power *Outlet) (cutErr, restoreErr error) {
	fault := CutPower(power)
	cutting, cancel := context.WithTimeout(ctx, CutLimit)
	defer cancel()
	cutErr = fault.Inject(cutting)
	if _, rejected := errors.AsType[*RejectedError](cutErr); rejected {
		return cutErr, nil
	}
	return cutErr, fault.Recover(back)
}

func cutPower(t Target) (Fault, error) { return CutPower(t.Power), nil }

// shutDown has the node shut itself down, and switches it on again. It waits until the node is off,
// because switching it on earlier would have no effect, and it would stay off.
func shutDown(t Target) (Fault, error) {
	return Fault{
		Inject: func(ctx context.Context) error { return t.Talos.Shutdown(ctx) },
		Recover: func(ctx context.Context) error {
			shuttingDown, cancel := context.WithTimeout(ctx, shutdownLimit)
			defer cancel()
			_ = awaitPower(shuttingDown, t.Power, false) // a node that stays on needs nothing
			return switchOn(ctx, t.Power)
		},
	}, nil
}

// SwitchOn restores a node's power as a drill of that mode would have. It tries until ctx ends.
func SwitchOn(ctx context.Context, mode string, power PowerSwitch) error {
	if mode == "shutdown" {
		fault, _ := shutDown(Target{Power: power}) // which never fails
		return fault.Recover(ctx)
	}
	return switchOn(ctx, power)
}

// switchOn tries until ctx ends, because a node must not stay off only because its BMC was busy. It
// repeats an accepted request that had no effect.
func switchOn(ctx context.Context, power PowerSwitch) error {
	var last error
	for {
		err := power.Switch(ctx, true)
		if err == nil {
			once, cancel := context.WithTimeout(ctx, 5*powerRetry)
			err = awaitPower(once, power, true)
			cancel()
		}
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // the end of ctx explains less than the error before it
			last = err
		}
		if pause.For(ctx, powerRetry) != nil {
			return last
		}
	}
}

// awaitPower waits until the switch reports that the power is on, or off.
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
		if pause.For(ctx, powerPoll) != nil {
			return last
		}
	}
}
