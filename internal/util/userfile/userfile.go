// Package userfile reads the files that people name, with a flag or in a configuration file. They can be anything:
// the output of <(command) in a shell, a device without an end, or a pipe to which nothing is written.
package userfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"
)

// patience is how long a pipe may have no writer. One that was started together with vipctl needs some milliseconds.
var patience = 5 * time.Second

var errDirectory = errors.New("is a directory")

// Open opens a file for reading. Opening a pipe without a writer would block for ever.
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
	case <-time.After(patience):
		return nil, &fs.PathError{Op: "open", Path: path, Err: errors.New("no process is writing to the pipe")}
	}
}

// Read returns the content of a file of at most limit bytes, in whole MiB.
func Read(path string, limit int64) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	data, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err == nil && int64(len(data)) > limit {
		err = &fs.PathError{Op: "read", Path: path, Err: tooLarge(limit)}
	}
	return data, err
}

// Check returns why a library cannot read a file of at most limit bytes as often as it likes, nil if it can.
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
		err = tooLarge(limit)
	}
	if err != nil {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return err
}

func tooLarge(limit int64) error { return fmt.Errorf("file is larger than %d MiB", limit>>20) }
