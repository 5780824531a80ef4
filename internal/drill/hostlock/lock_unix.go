//go:build unix

package hostlock

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
)

const (
	shared    = syscall.LOCK_SH
	exclusive = syscall.LOCK_EX
)

func tryLock(f *os.File, mode int) (held bool, err error) {
	err = syscall.Flock(int(f.Fd()), mode|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

func unlock(f *os.File) { _ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }

// LendTo makes a command and its descendants inherit the lock. The command must not have started yet and must
// not need stdin, because the lock file is passed as stdin.
func (l *Lock) LendTo(cmd *exec.Cmd) error {
	_, err := l.file.Seek(0, io.SeekEnd) // the command must read EOF from stdin
	cmd.Stdin = l.file                   // ssh and sudo close all descriptors except stdin, stdout and stderr
	cmd.ExtraFiles = append(cmd.ExtraFiles, l.file)
	return err
}
