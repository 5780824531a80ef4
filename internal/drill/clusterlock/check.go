package clusterlock

import (
	"context"
	"errors"
	"net/netip"
	"os"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
)

// RollVariable is set in the environment of a roll's command.
const RollVariable = "VIPCTL_ROLL"

// CheckAvailable returns an error if Acquire would fail. It does not change any lock.
// leaseFailure corresponds to Lock.LeaseFailure.
func CheckAvailable(ctx context.Context, client *kube.Client, snapshot *cluster.Snapshot, vip netip.Addr) (leaseFailure string, err error) {
	if err := checkLegacyRollCommand(runstate.ClusterID(snapshot)); err != nil {
		return "", err
	}
	deadHolder, err := hostlock.Check(hostLockName(snapshot, vip))
	if err != nil {
		return "", hostLockError(err)
	}
	err = client.CheckLease(ctx, observer.ReachableAPIServers(snapshot))
	switch held, isHeld := errors.AsType[*kube.HeldError](err); {
	case isHeld && !hasExited(held.Holder, deadHolder):
		return "", &usererr.RefusedError{Err: held}
	case err != nil && !isHeld:
		return err.Error(), nil
	}
	return "", nil
}

// CheckNoDrillRunning returns an error that names the drill or roll that is running on the cluster. It
// returns nil if none is known to be running, and also inside a roll's command, because the roll is waiting
// for that command.
func CheckNoDrillRunning(ctx context.Context, client *kube.Client, snapshot *cluster.Snapshot) error {
	_, running := findRun(ctx, client, snapshot)
	return running
}

// Restrict refuses every action while a drill or roll is running, because the run can take another node down at any time.
// It returns the result of CheckNoDrillRunning. If the Kubernetes Lease is unreadable, each permission gets a warning.
func Restrict(ctx context.Context, client *kube.Client, snapshot *cluster.Snapshot, permissions []checks.Permission) (running error) {
	leaseFailure, running := findRun(ctx, client, snapshot)
	for i := range permissions {
		switch p := &permissions[i]; {
		case running != nil:
			p.Block(checks.Blocker{ID: checks.BlockerDrill, Reason: running.Error(), Certain: true})
		case leaseFailure != "":
			warning := "could not check that no drill or roll is running on another host (" + leaseFailure + ")"
			p.Warnings = append(p.Warnings, warning)
			if p.Answer == checks.Yes {
				p.Reason += "; " + warning
			}
		}
	}
	return running
}

// findRun implements CheckNoDrillRunning. leaseFailure is the reason why a run on another host would go unnoticed, or "".
func findRun(ctx context.Context, client *kube.Client, snapshot *cluster.Snapshot) (leaseFailure string, running error) {
	if os.Getenv(RollVariable) != "" {
		return "", nil
	}
	leaseFailure, err := CheckAvailable(ctx, client, snapshot, netip.Addr{})
	if refused, ok := errors.AsType[*usererr.RefusedError](err); ok {
		return "", refused
	}
	if err == nil {
		return leaseFailure, nil
	}
	// The host lock is unreadable, possibly because another user holds it.
	err = client.CheckLease(ctx, observer.ReachableAPIServers(snapshot))
	if held, ok := errors.AsType[*kube.HeldError](err); ok {
		return "", held
	}
	if err != nil {
		leaseFailure = err.Error()
	}
	return leaseFailure, nil
}

// IsRunning reports whether the run that wrote an undo record still holds the lock on this host.
func IsRunning(u runstate.Undo) bool {
	_, err := hostlock.Check(hostLockName(u.Before, u.VIP))
	busy, isBusy := errors.AsType[*hostlock.BusyError](err)
	return isBusy && busy.Holder == u.Holder
}

// IsLocked reports whether a run on this host holds the lock of the cluster.
func IsLocked(snapshot *cluster.Snapshot) bool {
	_, err := hostlock.Check(runstate.ClusterID(snapshot))
	_, isBusy := errors.AsType[*hostlock.BusyError](err)
	return isBusy
}
