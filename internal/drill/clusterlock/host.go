package clusterlock

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// AcquireHostLock excludes other runs on this host until the lock is released and any roll command that inherited it has
// exited. It also deletes the credentials that killed rolls left behind.
func AcquireHostLock(snapshot *cluster.Snapshot, vip netip.Addr) (*hostlock.Lock, error) {
	clusterID := runstate.ClusterID(snapshot)
	if err := checkLegacyRollCommand(clusterID); err != nil {
		return nil, err
	}
	lock, err := hostlock.Acquire(HolderIdentity(), hostLockName(snapshot, vip))
	if err != nil {
		return nil, hostLockError(err)
	}
	for run := range runstate.RollsOfCluster(runs.All(), clusterID) { // the lock proves that their commands have exited
		runstate.RemoveCommandCredentials(run.Path)
	}
	return lock, nil
}

// hostLockName returns the cluster ID, or the VIP if the ID is unknown.
func hostLockName(snapshot *cluster.Snapshot, vip netip.Addr) string {
	return cmp.Or(runstate.ClusterID(snapshot), vip.String())
}

// hostLockError turns a busy lock into a refusal, which names the holder's run directory if it belongs to this user.
func hostLockError(err error) error {
	busy, ok := errors.AsType[*hostlock.BusyError](err)
	if !ok {
		return fmt.Errorf("cannot acquire the lock file on this host: %w", err)
	}
	for run, u := range runstate.UnfinishedRuns() {
		if u.Holder == busy.Holder {
			return &usererr.RefusedError{Err: usererr.WithHint(busy, "%s. The run directory is %s", busy.Hint(), run.Path)}
		}
	}
	return &usererr.RefusedError{Err: busy}
}

// checkLegacyRollCommand refuses while the command of a killed roll from an older release is still running. Those
// commands lock their log file instead of inheriting the host lock.
func checkLegacyRollCommand(clusterID string) error {
	for run, roll := range runstate.RollsOfCluster(runs.All(), clusterID) {
		attempt := roll.Attempt()
		if attempt == nil || !attempt.HasSucceeded {
			continue
		}
		if log := runstate.CommandLogPath(run.Path, attempt.Node.Name); hostlock.IsLocked(log) {
			return usererr.WithHint(usererr.Refusef("the command that roll %s started for %s is still running", run.ID, attempt.Node.Name),
				"wait for the command to exit. The command's output is in %s", log)
		}
	}
	return nil
}
