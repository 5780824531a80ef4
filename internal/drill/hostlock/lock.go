// Package hostlock has a lock for each cluster, which all users of this host share. It lasts as long as
// the process that took it and the commands that it was lent to. So if vipctl is killed while its command
// still works on a node, the lock remains.
package hostlock

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Lock is a lock held by this process.
type Lock struct {
	// Died is the previous holder if it did not release the lock, else "".
	Died string
	file *os.File
}

// BusyError says that another process has the lock.
type BusyError struct {
	Lock   string // its file
	Holder string // the holder, "" if unknown
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("a drill or roll is running on this cluster (started on this host by %s)", cmp.Or(e.Holder, "another user"))
}

// Hint says what to do.
func (e *BusyError) Hint() string {
	return fmt.Sprintf("wait for the drill or roll to finish. A command that was started by a killed roll holds the lock file %s until the command exits", e.Lock)
}

// othersError says that the lock file belongs to another user and cannot be read.
type othersError struct {
	error
	lock string
}

// Hint says what to do.
func (e *othersError) Hint() string {
	return "another user's drill or roll created the lock file. Wait for that drill or roll to finish. If no drill or roll is running, delete the lock file: sudo rm " + text.ShellQuote(e.lock)
}

// Take takes the lock of that name, such as the ID of a cluster, and records the holder. If another
// process has it, the error is a *BusyError.
func Take(holder, name string) (*Lock, error) {
	path := pathOf(name)
	for {
		file, err := open(path)
		if err != nil {
			return nil, err
		}
		isHeld, err := tryLock(file)
		last, _ := os.ReadFile(path)
		switch {
		case err != nil:
		case !isHeld:
			err = &BusyError{path, string(last)}
		case !isAt(path, file): // it was just released, and another process may have made a new file
			_ = file.Close()
			continue
		default:
			if f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0); err == nil { // another user's file keeps that name
				_, _ = f.WriteString(holder)
				_ = f.Close()
			}
			return &Lock{Died: string(last), file: file}, nil
		}
		_ = file.Close()
		return nil, err
	}
}

// Look changes nothing. If another process has the lock of that name, the error is a *BusyError. died is the
// last holder if it did not release the lock, else "".
func Look(name string) (died string, err error) {
	path := pathOf(name)
	last, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "", &othersError{err, path}
	case IsLocked(path):
		return "", &BusyError{path, string(last)}
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	}
	return string(last), err
}

// IsLocked reports whether another process has the file locked.
func IsLocked(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // which also unlocks it
	isFree, err := tryLock(file)
	return err == nil && !isFree
}

func pathOf(name string) string {
	return filepath.Join(directory(), "vipctl-"+strings.Map(plain, name)+".lock")
}

// open opens the file, and creates it if necessary. Linux refuses to open another user's file with
// O_CREATE (protected_regular in proc_sys_fs(5)).
func open(path string) (*os.File, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o644)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, &othersError{err, path}
	}
	return file, err
}

func isAt(path string, file *os.File) bool {
	is, err := file.Stat()
	there, gone := os.Stat(path)
	return err == nil && gone == nil && os.SameFile(is, there)
}

// Release releases the lock, also for the commands that it was lent to.
func (l *Lock) Release() {
	_ = os.Remove(l.file.Name())
	unlock(l.file)
	_ = l.file.Close()
}

// RemoveAll deletes the lock files of a cluster that no longer exists: the lock named after the cluster, and the locks
// named "CLUSTER.NODE".
func RemoveAll(cluster string) error {
	path := pathOf(cluster)
	nodeLocks, err := filepath.Glob(strings.TrimSuffix(path, ".lock") + ".*.lock")
	if err != nil {
		return err
	}
	var errs []error
	for _, file := range append(nodeLocks, path) {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// directory is the same for every user and shell, unlike $TMPDIR.
func directory() string {
	if runtime.GOOS == "windows" {
		return os.TempDir()
	}
	return "/tmp"
}

// plain keeps the characters that are safe in a file name.
func plain(r rune) rune {
	switch {
	case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z':
		return r
	case r >= '0' && r <= '9', r == '.', r == '-':
		return r
	default:
		return '_'
	}
}
