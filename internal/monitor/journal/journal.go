// Package journal stores entries on disk as JSON lines for long-term retention. A journal has one writer
// process and any number of readers. Entries survive a writer crash and a temporarily full disk.
package journal

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/gofrs/flock"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

// The files in a journal directory.
const (
	entriesFile = "events.jsonl"
	markFile    = "alive" // the time until which the journal is complete
	lockFile    = "lock"
	prunedFile  = "events.jsonl.tmp" // replaces entriesFile once Prune has written it
)

// maxMarkSize limits the mark file, which holds one timestamp.
const maxMarkSize = 1 << 20

// Prune writes at most pruneBufferSize bytes at a time. On a full volume, each write waits for the disk, so Prune
// requires enough expired entries for writes of minPruneStep bytes.
const (
	pruneBufferSize = 1 << 20
	minPruneStep    = 16 << 10
)

// markLayout has a fixed length, so that a mark can be overwritten in place even on a full disk.
const markLayout = "2006-01-02T15:04:05.000Z"

// Header is the first line of the entries file. An incompatible format requires a new version.
type Header struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
}

// marshalLine returns the header as a JSON line.
func (h Header) marshalLine() []byte {
	line, _ := json.Marshal(h) // marshaling strings cannot fail
	return append(line, '\n')
}

// conflictsWith reports whether h names another version or kind than want. A missing field is no conflict.
func (h Header) conflictsWith(want Header) bool {
	return (h.APIVersion != "" && h.APIVersion != want.APIVersion) || (h.Kind != "" && h.Kind != want.Kind)
}

// ErrInUse is returned when another process has the journal open for writing.
var ErrInUse = errors.New("the monitor's journal is locked by another process")

// VersionError is returned when the journal has an unexpected header, usually because a newer release wrote
// it.
type VersionError struct{ Path, Has, Want string }

func (e *VersionError) Error() string {
	return fmt.Sprintf("%s: unsupported journal version %q (this release supports %q)", e.Path, e.Has, e.Want)
}

// Journal is a journal that is open for writing. It is not safe for concurrent use.
type Journal[E any] struct {
	dir     string
	header  Header
	file    *os.File
	mark    *os.File
	lock    *flock.Flock
	size    int64    // of the complete lines in file, in bytes
	pending [][]byte // lines that could not be written yet
}

// Open opens or creates the journal in a directory. It returns ErrInUse if another process has the journal
// open.
func Open[E any](dir string, header Header) (*Journal[E], error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	j := &Journal[E]{dir: dir, header: header, lock: lock}
	if err := j.open(); err != nil {
		_ = j.closeAndUnlock()
		return nil, err
	}
	return j, nil
}

// lockDir acquires the writer's lock on a journal directory.
func lockDir(dir string) (*flock.Flock, error) {
	path := filepath.Join(dir, lockFile)
	if _, err := statefile.Stat(path); statefile.IsRefused(err) { // flock would wait for a named pipe
		return nil, err
	}
	lock := flock.New(path)
	switch locked, err := lock.TryLock(); {
	case err != nil:
		return nil, err
	case !locked:
		return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
	}
	return lock, nil
}

func (j *Journal[E]) open() (err error) {
	_ = os.Remove(filepath.Join(j.dir, prunedFile)) // a killed writer's copy may fill the volume
	if j.mark, err = statefile.OpenFile(filepath.Join(j.dir, markFile), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	if info, err := j.mark.Stat(); err == nil && info.Size() > int64(len(markLayout)) {
		_ = j.mark.Truncate(int64(len(markLayout))) // trailing data would make every later mark unreadable
	}
	if j.file, err = statefile.OpenFile(filepath.Join(j.dir, entriesFile), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	isTerminated := true
	if j.size, err = scan(j.file, j.header, func(line statefile.Line) bool {
		isTerminated = line.IsTerminated
		return true
	}); err != nil {
		return err
	}
	if err := j.file.Truncate(j.size); err != nil { // a partial line was never reported as stored
		return err
	}
	switch {
	case j.size == 0:
		return j.write(j.header.marshalLine())
	case !isTerminated: // the last line is damaged, and must not absorb the next entry
		return j.write([]byte("\n"))
	}
	return nil
}

// areFilesIntact reports whether the open files are still the files in the directory. Writes to a deleted or
// replaced file would succeed, but the data would be lost.
func (j *Journal[E]) areFilesIntact() bool {
	same := func(name string, open interface{ Stat() (fs.FileInfo, error) }) bool {
		has, err := open.Stat()
		onDisk, statErr := os.Stat(filepath.Join(j.dir, name))
		return err == nil && statErr == nil && os.SameFile(has, onDisk) && (name != entriesFile || onDisk.Size() >= j.size)
	}
	return j.lock.Locked() && same(lockFile, j.lock) && same(markFile, j.mark) && same(entriesFile, j.file)
}

// reopen opens the journal again. If the entries file is missing or empty, reopen restores it from the old
// file, which is still open.
func (j *Journal[E]) reopen() error {
	if err := j.lock.Unlock(); err != nil {
		return err
	}
	_, readErr := j.file.ReadAt(make([]byte, 1), j.size-1) // fails if the old file was truncated
	reopened, err := Open[E](j.dir, j.header)
	if err != nil {
		return err
	}
	if isEmpty := reopened.size == int64(len(j.header.marshalLine())); isEmpty && readErr == nil {
		reopened.size = 0
		if err := reopened.writeFrom(io.NewSectionReader(j.file, 0, j.size)); err != nil {
			return errors.Join(err, reopened.closeAndUnlock())
		}
	}
	reopened.pending = j.pending
	_ = j.closeAndUnlock()
	*j = *reopened
	return nil
}

func (j *Journal[E]) closeAndUnlock() error {
	return errors.Join(j.file.Close(), j.mark.Close(), j.lock.Unlock())
}

// Add appends an entry and returns once the entry is on disk. If the write fails, the entry stays queued and
// the next call to Add or Flush retries it.
func (j *Journal[E]) Add(entry E) error {
	line, err := json.Marshal(entry)
	if err != nil {
		return err
	}
	line = append(line, '\n')
	if err := statefile.CheckLineSize(j.file.Name(), line); err != nil {
		return err
	}
	j.pending = append(j.pending, line)
	return j.Flush()
}

// Mark records that the journal is complete until the given time. It succeeds even on a full disk.
func (j *Journal[E]) Mark(complete time.Time) error {
	_, err := j.mark.WriteAt([]byte(complete.UTC().Format(markLayout)), 0)
	return err
}

// Queued returns the entries that could not be written yet.
func (j *Journal[E]) Queued() (entries []E) {
	for _, line := range j.pending {
		if e, ok := decode[E](statefile.Line{Text: line}); ok {
			entries = append(entries, e)
		}
	}
	return entries
}

// Flush writes the queued entries.
func (j *Journal[E]) Flush() error {
	if !j.areFilesIntact() {
		if err := j.reopen(); err != nil {
			return err
		}
	}
	for len(j.pending) > 0 {
		if err := j.write(j.pending[0]); err != nil {
			return err
		}
		j.pending = j.pending[1:]
	}
	return nil
}

// write appends complete lines to the file.
func (j *Journal[E]) write(lines []byte) error { return j.writeFrom(bytes.NewReader(lines)) }

func (j *Journal[E]) writeFrom(lines io.Reader) error {
	written, err := io.Copy(io.NewOffsetWriter(j.file, j.size), lines)
	if err == nil {
		err = j.file.Sync()
	}
	if err != nil {
		_ = j.file.Truncate(j.size)
		return err
	}
	j.size += written
	return nil
}

// Prune deletes the first count entries, except those for which keep returns true. All other lines are preserved
// unchanged, including corrupted lines and lines that only a newer release can parse. Concurrent readers continue to
// read the old file, unless the volume has no space for a copy.
func (j *Journal[E]) Prune(count int, keep func(E) bool) error {
	if !j.areFilesIntact() { // count may refer to another file
		return j.reopen()
	}
	write := func(to io.Writer, bufferSize int) (int64, error) {
		return j.writePruned(bufio.NewWriterSize(to, bufferSize), count, keep)
	}
	size, err := write(io.Discard, pruneBufferSize)
	if err != nil || size >= j.size {
		return err
	}
	err = j.replace(write)
	// Without space for a copy, move the lines within the file. Each step is durable before a later step overwrites its
	// source, so a crash can repeat lines, but loses none that follow the deleted entries.
	isFull, step := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT), min((j.size-size)/2, pruneBufferSize)
	if !isFull || step < minPruneStep {
		return err
	}
	file, err := statefile.OpenFile(j.file.Name(), os.O_WRONLY|os.O_SYNC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	if _, err := write(file, int(step)); err != nil {
		return err
	}
	if err := file.Truncate(size); err != nil {
		return err
	}
	j.size = size
	return file.Sync()
}

// replace atomically replaces the entries file with a file that write fills.
func (j *Journal[E]) replace(write func(to io.Writer, bufferSize int) (int64, error)) error {
	path, pruned := filepath.Join(j.dir, entriesFile), filepath.Join(j.dir, prunedFile)
	file, err := statefile.OpenFile(pruned, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(pruned) }()
	if info, err := j.file.Stat(); err == nil {
		_ = file.Chmod(info.Mode().Perm()) // some file systems have no permissions
	}
	size, err := write(file, pruneBufferSize)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	_ = j.file.Close() // Windows cannot replace an open file. After an error, the next write reopens the journal.
	if err := os.Rename(pruned, path); err != nil {
		return err
	}
	if file, err = statefile.OpenFile(path, os.O_RDWR, 0o600); err != nil {
		return err
	}
	j.file, j.size = file, size
	return nil
}

// writePruned writes the lines that Prune preserves, and returns their size.
func (j *Journal[E]) writePruned(out *bufio.Writer, count int, keep func(E) bool) (size int64, err error) {
	if j.hasHeader() { // within one file, an added header would overwrite lines that have not been read yet
		headerSize, _ := out.Write(j.header.marshalLine()) // Flush returns write errors
		size = int64(headerSize)
	}
	var copyErr error
	_, err = scan(j.file, j.header, func(line statefile.Line) bool {
		if count > 0 {
			if e, ok := decode[E](line); ok {
				if count--; !keep(e) {
					return true
				}
			}
		}
		size += line.Size
		if line.Damage == nil {
			_, _ = out.Write(line.Text)
		} else {
			_, copyErr = io.CopyN(out, io.NewSectionReader(j.file, line.Offset, line.Size), line.Size)
		}
		return copyErr == nil
	})
	return size, errors.Join(err, copyErr, out.Flush())
}

// hasHeader reports whether the first line is an intact header.
func (j *Journal[E]) hasHeader() bool {
	isIntact := true
	_, _ = scan(j.file, j.header, func(line statefile.Line) bool { // the caller's own scan returns the error
		isIntact = line.Offset > 0
		return false
	})
	return isIntact
}

// Close writes any queued entries and releases the lock.
func (j *Journal[E]) Close() error {
	return errors.Join(j.Flush(), j.closeAndUnlock())
}

// Status describes a journal that has been read.
type Status struct {
	// Broken counts the lines that cannot be parsed or whose entry has a Valid method that returns false.
	Broken int
	// Mark is the time until which the journal is complete, or zero if unknown.
	Mark time.Time
	// MarkErr is the reason why an existing mark file could not be read.
	MarkErr error
}

// Read calls visit with each entry of the journal in a directory, oldest first, until visit returns false. It returns
// fs.ErrNotExist if there is no journal.
func Read[E any](dir string, header Header, visit func(E) bool) (c Status, err error) {
	file, err := statefile.Open(filepath.Join(dir, entriesFile))
	if err != nil {
		return c, err
	}
	defer func() { _ = file.Close() }()
	if _, err = scan(file, header, func(line statefile.Line) bool {
		if e, ok := decode[E](line); ok {
			return visit(e)
		}
		c.Broken++
		return true
	}); err != nil {
		return c, err
	}
	text, err := statefile.Read(filepath.Join(dir, markFile), maxMarkSize)
	if !errors.Is(err, fs.ErrNotExist) {
		c.MarkErr = err
	}
	c.Mark, _ = time.Parse(markLayout, string(text)) // zero if there is no mark yet
	return c, nil
}

// scan checks the header and calls visit with each other line, until visit returns false. A damaged header is visited
// like any other line. scan ignores a partial last line that an interrupted write may have left, and returns the size
// of the file without that line.
func scan(file *os.File, want Header, visit func(statefile.Line) bool) (size int64, err error) {
	for line, err := range statefile.Lines(file.Name(), io.NewSectionReader(file, 0, math.MaxInt64)) {
		if err != nil {
			return 0, err
		}
		if !line.IsTerminated && line.Damage == nil {
			break
		}
		size += line.Size
		if line.Offset == 0 {
			var has Header
			_ = json.Unmarshal(line.Text, &has) // a damaged header leaves the fields empty
			if has == want {
				continue
			}
			if has.conflictsWith(want) {
				return 0, &VersionError{Path: file.Name(), Has: has.APIVersion + " " + has.Kind, Want: want.APIVersion + " " + want.Kind}
			}
		}
		if !visit(line) {
			break
		}
	}
	return size, nil
}

// decode returns the entry in a line. ok is false for a corrupted line.
func decode[E any](line statefile.Line) (e E, ok bool) {
	if json.Unmarshal(line.Text, &e) != nil {
		return e, false
	}
	checked, canValidate := any(&e).(interface{ Valid() bool })
	return e, !canValidate || checked.Valid()
}
