// Package statefile opens the files that vipctl writes for itself: run directories, monitor records and locks. Other
// programs can damage or replace these files, so the package accepts only regular files, and detects content that
// vipctl cannot have written. The size of a file that grows with use is not limited.
//
// Package userfile is the counterpart for files that a user specifies, which may be pipes.
package statefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

var (
	// ErrNotRegular indicates a directory, named pipe, socket or device in place of a file.
	ErrNotRegular = errors.New("not a regular file")
	// ErrDamaged indicates content that vipctl cannot have written, and that would exhaust the memory if it were decoded.
	ErrDamaged = errors.New("is damaged")
)

// IsRefused reports whether err is caused by a file that is not regular or is damaged.
func IsRefused(err error) bool { return errors.Is(err, ErrNotRegular) || errors.Is(err, ErrDamaged) }

// newDamageError returns an error that wraps ErrDamaged and names the file and the damage.
func newDamageError(path, damage string) error {
	return fmt.Errorf("%s %w: %s", path, ErrDamaged, damage)
}

// Stat is like os.Stat, but returns an error unless the file is regular.
func Stat(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	return info, checkRegular(path, info)
}

func checkRegular(path string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is %w", path, ErrNotRegular)
	}
	return nil
}

// Open opens a regular file for reading.
func Open(path string) (*os.File, error) { return OpenFile(path, os.O_RDONLY, 0) }

// OpenFile is like os.OpenFile, but returns an error unless the file is regular. It never waits for a named pipe.
func OpenFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	if _, err := Stat(path); errors.Is(err, ErrNotRegular) { // opening a device can have side effects
		return nil, err
	}
	file, err := os.OpenFile(path, flag|syscall.O_NONBLOCK, perm) // the file may have been replaced since Stat
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil {
		err = checkRegular(path, info)
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// Read returns the content of a regular file of at most limit bytes. A larger file is refused without being read. Use
// Read only for files that do not grow.
func Read(path string, limit int64) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > limit {
		return nil, newDamageError(path, fmt.Sprintf("the file is larger than %d MiB", limit>>20))
	}
	data := make([]byte, info.Size())
	n, err := file.ReadAt(data, 0)
	if err != nil && !errors.Is(err, io.EOF) { // EOF means that the file was truncated since Stat
		return nil, err
	}
	return data[:n], nil
}

// Write replaces the content of a regular file, or creates the file with the given permissions.
func Write(path string, data []byte, perm fs.FileMode) error {
	file, err := OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Close())
}
