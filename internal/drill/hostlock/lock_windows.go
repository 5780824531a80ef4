package hostlock

import (
	"errors"
	"os"
	"os/exec"

	"golang.org/x/sys/windows"
)

const (
	shared    = 0
	exclusive = windows.LOCKFILE_EXCLUSIVE_LOCK
)

func tryLock(f *os.File, mode uint32) (held bool, err error) {
	// Lock a byte past the end of the file, so that other processes can still read the holder.
	err = windows.LockFileEx(windows.Handle(f.Fd()), mode|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &windows.Overlapped{OffsetHigh: 1})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return false, nil
	}
	return err == nil, err
}

func unlock(*os.File) {} // closing the file unlocks it

// LendTo does nothing on Windows, where a lock is released when the process that acquired it exits.
func (l *Lock) LendTo(*exec.Cmd) error { return nil }
