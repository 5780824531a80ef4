package runs

import (
	"errors"
	"fmt"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
)

// BusyError says that another drill on the same cluster is running on this host.
type BusyError struct{ Lock string }

func (e *BusyError) Error() string {
	return "another drill is running on this cluster (started on this host)"
}

// Hint says what to do.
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

// LockAs takes this host's lock for drills on a cluster, which all users share. The cluster is given by
// its ID. If the lock is taken, the error is a *BusyError. The lock ends with the process at the latest.
// died is the previous holder if that did not unlock it, else "".
func LockAs(holder, cluster string) (unlock func(), died string, err error) {
	lock, err := hostlock.Take(holder, cluster)
	if busy, ok := errors.AsType[*hostlock.BusyError](err); ok {
		return nil, "", &BusyError{busy.Lock}
	}
	if err != nil {
		return nil, "", err
	}
	return lock.Release, lock.Died, nil
}
