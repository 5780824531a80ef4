// Package hostlock provides named file locks that are shared by all users of this host. A lock is held by the
// process that acquired it and by any commands that inherited it. If vipctl is killed while one of its
// commands is still working on a node, the lock therefore remains held.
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
	"time"

	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
)

// maxHolderSize limits a lock file, which holds the name of a user, a host and a process.
const maxHolderSize = 1 << 20

// maxCheckDuration limits how long Acquire waits for the shared locks of IsLocked, whose process may be paused.
const maxCheckDuration = 5 * time.Second

// Lock is a lock held by this process.
type Lock struct {
	// DeadHolder is the previous holder if that holder exited without releasing the lock, and "" otherwise.
	DeadHolder string
	file       *os.File
}

// BusyError indicates that another process holds the lock.
type BusyError struct {
	Lock   string // the path of the lock file
	Holder string // "" if unknown
}

func (e *BusyError) Error() string {
	return fmt.Sprintf("a drill or roll is running on this cluster (started on this host by %s)", cmp.Or(e.Holder, "another user"))
}

// Hint returns the suggested fix.
func (e *BusyError) Hint() string {
	return fmt.Sprintf("wait for the drill or roll to finish. "+
		"A command that was started by a killed roll holds the lock file %s until the command exits", e.Lock)
}

// permissionError indicates that the lock file belongs to another user and cannot be read.
type permissionError struct {
	error
	lock string
}

// Hint returns the suggested fix.
func (e *permissionError) Hint() string {
	return "another user's drill or roll created the lock file. Wait for that drill or roll to finish. " +
		"If no drill or roll is running, delete the lock file: sudo rm " + text.ShellQuote(e.lock)
}

// Acquire acquires the named lock and records the holder in the lock file. The name is typically a cluster
// ID. If another process holds the lock, the error is a *BusyError.
func Acquire(holder, name string) (*Lock, error) {
	path := lockPath(name)
	deadline := time.Now().Add(maxCheckDuration)
	for {
		file, err := openOrCreate(path)
		if err != nil {
			return nil, err
		}
		acquired, err := tryLock(file, exclusive)
		last, _ := statefile.Read(path, maxHolderSize)
		switch {
		case err != nil:
		case !acquired && !IsLocked(path) && time.Now().Before(deadline): // another process is only checking the lock
			_ = file.Close()
			time.Sleep(time.Millisecond)
			continue
		case !acquired:
			err = &BusyError{path, string(last)}
		case !isSameFile(path, file): // the file was deleted on release, and another process may have created a new one
			_ = file.Close()
			continue
		default:
			if f, err := statefile.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0); err == nil { // another user's file is not writable and keeps the old holder
				_, _ = f.WriteString(holder)
				_ = f.Close()
			}
			return &Lock{DeadHolder: string(last), file: file}, nil
		}
		_ = file.Close()
		return nil, err
	}
}

// Check returns a *BusyError if another process holds the named lock. It does not modify the lock file.
// deadHolder is the last holder if that holder exited without releasing the lock, and "" otherwise.
func Check(name string) (deadHolder string, err error) {
	path := lockPath(name)
	last, err := statefile.Read(path, maxHolderSize)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "", &permissionError{err, path}
	case IsLocked(path):
		return "", &BusyError{path, string(last)}
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	}
	return string(last), err
}

// IsLocked reports whether another process holds an exclusive lock on the file. It briefly takes a shared lock, which
// neither Acquire nor another IsLocked mistakes for a holder.
func IsLocked(path string) bool {
	file, err := statefile.Open(path)
	if err != nil {
		return false
	}
	defer file.Close() // closing the file releases the lock
	isFree, err := tryLock(file, shared)
	return err == nil && !isFree
}

func lockPath(name string) string {
	return filepath.Join(lockDir(), "vipctl-"+strings.Map(sanitizeRune, name)+".lock")
}

// openOrCreate opens the lock file, creating it if necessary. It first tries without O_CREATE, because Linux
// refuses to open another user's file with that flag (protected_regular in proc_sys_fs(5)).
func openOrCreate(path string) (*os.File, error) {
	file, err := statefile.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = statefile.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o644)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, &permissionError{err, path}
	}
	return file, err
}

// isSameFile reports whether path still refers to the open file.
func isSameFile(path string, file *os.File) bool {
	opened, err := file.Stat()
	current, pathErr := os.Stat(path)
	return err == nil && pathErr == nil && os.SameFile(opened, current)
}

// Release releases the lock, including for any commands that inherited it.
func (l *Lock) Release() {
	_ = os.Remove(l.file.Name())
	unlock(l.file)
	_ = l.file.Close()
}

// RemoveAll deletes the lock files of a cluster that no longer exists: the lock named after the cluster, and the locks
// named "CLUSTER.NODE".
func RemoveAll(cluster string) error {
	path := lockPath(cluster)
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

// lockDir returns the directory of the lock files. Unlike $TMPDIR, /tmp is the same for every user and shell.
func lockDir() string {
	if runtime.GOOS == "windows" {
		return os.TempDir()
	}
	return "/tmp"
}

// sanitizeRune replaces a character that is not safe in a file name with an underscore.
func sanitizeRune(r rune) rune {
	switch {
	case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z':
		return r
	case r >= '0' && r <= '9', r == '.', r == '-':
		return r
	default:
		return '_'
	}
}
