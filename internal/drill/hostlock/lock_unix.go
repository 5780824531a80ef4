//go:build unix

package hostlock

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
)

func tryLock(f *os.File) (held bool, err error) {
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

func unlock(f *os.File) { _ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }

// LendTo makes a command that has not started yet hold the lock too, with all processes that it starts.
// Its input must be empty.
func (l *Lock) LendTo(cmd *exec.Cmd) error {
	_, err := l.file.Seek(0, io.SeekEnd) // so that the command reads nothing
	cmd.Stdin = l.file                   // ssh and sudo close all files but the first three
	cmd.ExtraFiles = append(cmd.ExtraFiles, l.file)
	return err
}
