// Package userfile reads files that a user specifies in a flag or configuration file. It handles special
// files: process substitution with <(command), endless devices, and pipes without a writer.
package userfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"
)

// pipeTimeout limits the wait for a writer on a named pipe. A writer that starts together with vipctl needs a
// few milliseconds.
var pipeTimeout = 5 * time.Second

var errDirectory = errors.New("is a directory")

// Open opens a file for reading. Unlike os.Open, it times out on a named pipe without a writer, and rejects
// directories.
func Open(path string) (*os.File, error) {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return nil, &fs.PathError{Op: "open", Path: path, Err: errDirectory}
	case err != nil || info.Mode()&fs.ModeNamedPipe == 0:
		return os.Open(path)
	}
	opened := make(chan error, 1)
	var file *os.File
	go func() {
		var err error
		file, err = os.Open(path)
		opened <- err
	}()
	select {
	case err := <-opened:
		return file, err
	case <-time.After(pipeTimeout):
		return nil, &fs.PathError{Op: "open", Path: path, Err: errors.New("no process is writing to the pipe")}
	}
}

// Read returns the content of a file, or an error if the file exceeds limit bytes. The limit must be a
// multiple of 1 MiB.
func Read(path string, limit int64) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = &fs.PathError{Op: "read", Path: path, Err: newTooLargeError(limit)}
	}
	return data, err
}

// Check returns an error unless path is os.DevNull or a regular file of at most limit bytes. Use it before
// passing the path to a library that may read the file more than once.
func Check(path string, limit int64) error {
	info, err := os.Stat(path)
	switch {
	case err != nil || path == os.DevNull:
		return err
	case info.IsDir():
		err = errDirectory
	case !info.Mode().IsRegular():
		err = errors.New("not a regular file")
	case info.Size() > limit:
		err = newTooLargeError(limit)
	}
	if err != nil {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return err
}

func newTooLargeError(limit int64) error { return fmt.Errorf("file is larger than %d MiB", limit>>20) }

// StripPath removes the operation and path from an *fs.PathError, for a message that already names the file.
func StripPath(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}
