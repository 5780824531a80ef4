package runs

import (
	"errors"
	"fmt"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
)

// BusyError indicates that another drill on the same cluster is running on this host.
type BusyError struct{ Lock string }

func (e *BusyError) Error() string {
	return "another drill is running on this cluster (started on this host)"
}

// Hint returns the suggested fix.
func (e *BusyError) Hint() string {
	return fmt.Sprintf("wait for the other drill to finish (lock file: %s)", e.Lock)
}

// Lock is LockAs for a holder without a name.
//
// Deprecated: see LockAs.
func Lock(cluster string) (unlock func(), err error) {
	unlock, _, err = LockAs("", cluster)
	return unlock, err
}

// LockAs acquires this host's drill lock for the cluster with the given ID. The lock is shared by all users
// and is released when the process exits. If another process holds the lock, the error is a *BusyError. died
// names the previous holder if that holder exited without unlocking, and is "" otherwise.
func LockAs(holder, cluster string) (unlock func(), died string, err error) {
	lock, err := hostlock.Acquire(holder, cluster)
	if busy, ok := errors.AsType[*hostlock.BusyError](err); ok {
		return nil, "", &BusyError{busy.Lock}
	}
	if err != nil {
		return nil, "", err
	}
	return lock.Release, lock.DeadHolder, nil
}
