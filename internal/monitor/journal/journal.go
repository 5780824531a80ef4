// Package journal keeps entries on disk for years, one a line of JSON. One process writes, and any number can read. Entries
// survive a crash of the writer and a full disk.
package journal

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
	"github.com/google/renameio/v2/maybe"
)

// The files in the directory of a journal.
const (
	entriesFile = "events.jsonl"
	markFile    = "alive" // when the writer was last seen at work
	lockFile    = "lock"
)

// markLayout always has the same length, so that a mark can replace the last one even on a full disk.
const markLayout = "2006-01-02T15:04:05.000Z"

// Header is the first line of the file. A later format gets another version.
type Header struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
}

// line is the header as it is written.
func (h Header) line() []byte {
	line, _ := json.Marshal(h) // strings always can be
	return append(line, '\n')
}

// ErrInUse says that another process writes this journal.
var ErrInUse = errors.New("the monitor's journal is locked by another process")

// VersionError says that a newer release has written the journal.
type VersionError struct{ Path, Has, Want string }

func (e *VersionError) Error() string {
	return fmt.Sprintf("%s: unsupported journal version %q (this release supports %q)", e.Path, e.Has, e.Want)
}

// Journal is a journal that this process writes. Only one goroutine can use it.
type Journal[E any] struct {
	dir    string
	header Header
	file   *os.File
	mark   *os.File
	lock   *flock.Flock
	size   int64    // of the complete lines in file
	behind [][]byte // lines that could not be written yet
}

// Open opens the journal in a directory, and creates it if there is none. Only one process can have it open: others get
// ErrInUse.
func Open[E any](dir string, header Header) (*Journal[E], error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock := flock.New(filepath.Join(dir, lockFile))
	switch locked, err := lock.TryLock(); {
	case err != nil:
		return nil, err
	case !locked:
		return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
	}
	j := &Journal[E]{dir: dir, header: header, lock: lock}
	if err := j.open(); err != nil {
		_ = j.release()
		return nil, err
	}
	return j, nil
}

func (j *Journal[E]) open() (err error) {
	if j.mark, err = os.OpenFile(filepath.Join(j.dir, markFile), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	if j.file, err = os.OpenFile(filepath.Join(j.dir, entriesFile), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	if j.size, err = scan(j.file, j.header, func([]byte, E, bool) {}); err != nil {
		return err
	}
	if j.size == 0 {
		return j.write(j.header.line())
	}
	return j.file.Truncate(j.size) // a line that was cut off was never reported as kept
}

// inPlace reports whether the files in the directory are still the open ones. A file that was deleted or replaced can be
// written as well, but that would be lost in the end.
func (j *Journal[E]) inPlace() bool {
	same := func(name string, open interface{ Stat() (fs.FileInfo, error) }) bool {
		has, err := open.Stat()
		there, missing := os.Stat(filepath.Join(j.dir, name))
		return err == nil && missing == nil && os.SameFile(has, there) && (name != entriesFile || there.Size() >= j.size)
	}
	return j.lock.Locked() && same(lockFile, j.lock) && same(markFile, j.mark) && same(entriesFile, j.file)
}

// putBack opens the journal again. If it is gone, it is restored from the old file, which is still open.
func (j *Journal[E]) putBack() error {
	if err := j.lock.Unlock(); err != nil {
		return err
	}
	had := make([]byte, j.size)
	_, lost := j.file.ReadAt(had, 0)
	again, err := Open[E](j.dir, j.header)
	if err != nil {
		return err
	}
	if isEmpty := again.size == int64(len(j.header.line())); isEmpty && lost == nil {
		again.size = 0
		if err := again.write(had); err != nil {
			return errors.Join(err, again.release())
		}
	}
	again.behind = j.behind
	_ = j.release()
	*j = *again
	return nil
}

func (j *Journal[E]) release() error {
	return errors.Join(j.file.Close(), j.mark.Close(), j.lock.Unlock())
}

// Add keeps an entry, and returns once it is on disk. If that fails, the entry is not lost: the next call of Add or Mark
// that can writes it.
func (j *Journal[E]) Add(entry E) error {
	line, err := json.Marshal(entry)
	if err != nil {
		return err
	}
	j.behind = append(j.behind, append(line, '\n'))
	return j.catchUp()
}

// Mark notes that the writer is at work now.
func (j *Journal[E]) Mark(now time.Time) error {
	late := j.catchUp()
	_, err := j.mark.WriteAt([]byte(now.UTC().Format(markLayout)), 0)
	return errors.Join(err, late)
}

func (j *Journal[E]) catchUp() error {
	if !j.inPlace() {
		if err := j.putBack(); err != nil {
			return err
		}
	}
	for len(j.behind) > 0 {
		if err := j.write(j.behind[0]); err != nil {
			return err
		}
		j.behind = j.behind[1:]
	}
	return nil
}

func (j *Journal[E]) write(line []byte) error {
	_, err := j.file.WriteAt(line, j.size)
	if err == nil {
		err = j.file.Sync()
	}
	if err != nil {
		_ = j.file.Truncate(j.size)
		return err
	}
	j.size += int64(len(line))
	return nil
}

// Prune deletes the entries that are not to be kept. The other lines stay as they are, even broken ones and those that only
// a newer release understands. Whoever reads meanwhile reads the old file.
func (j *Journal[E]) Prune(keep func(E) bool) error {
	if err := j.catchUp(); err != nil {
		return err
	}
	if _, err := j.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	kept, dropped := bytes.NewBuffer(j.header.line()), false
	if _, err := scan(j.file, j.header, func(line []byte, e E, ok bool) {
		if ok && !keep(e) {
			dropped = true
		} else {
			kept.Write(line)
		}
	}); err != nil || !dropped {
		return err
	}
	path := filepath.Join(j.dir, entriesFile)
	if err := maybe.WriteFile(path, kept.Bytes(), 0o600); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	_ = j.file.Close()
	j.file, j.size = file, int64(kept.Len())
	return nil
}

// Close lets another process write.
func (j *Journal[E]) Close() error {
	return errors.Join(j.catchUp(), j.release())
}

// Contents is what a journal has.
type Contents[E any] struct {
	Entries []E // in the order in which they were added
	// Broken counts the lines that are not entries: they cannot be parsed, or the entry has a method Valid that returns
	// false.
	Broken int
	// Mark is when the writer was last at work, zero if unknown.
	Mark time.Time
}

// Read returns the contents of the journal in a directory. If there is none, the error is fs.ErrNotExist.
func Read[E any](dir string, header Header) (c Contents[E], err error) {
	file, err := os.Open(filepath.Join(dir, entriesFile))
	if err != nil {
		return c, err
	}
	defer func() { _ = file.Close() }()
	if _, err = scan(file, header, func(_ []byte, e E, ok bool) {
		if ok {
			c.Entries = append(c.Entries, e)
		} else {
			c.Broken++
		}
	}); err != nil {
		return c, err
	}
	text, err := os.ReadFile(filepath.Join(dir, markFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	c.Mark, _ = time.Parse(markLayout, string(text)) // zero if there is no mark yet
	return c, nil
}

// scan calls take with each line and its entry; ok is false if it is broken. It returns how many bytes of the file are
// whole lines.
func scan[E any](file *os.File, want Header, take func(line []byte, e E, ok bool)) (whole int64, err error) {
	lines := bufio.NewReader(file)
	for n := 1; ; n++ {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) { // what follows the last line was cut off
			return whole, nil
		}
		if err != nil {
			return 0, err
		}
		if n == 1 {
			var has Header
			if err := json.Unmarshal(line, &has); err != nil || has != want {
				return 0, &VersionError{file.Name(), has.APIVersion + " " + has.Kind, want.APIVersion + " " + want.Kind}
			}
		} else {
			var e E
			ok := json.Unmarshal(line, &e) == nil
			if checked, can := any(e).(interface{ Valid() bool }); can {
				ok = ok && checked.Valid()
			}
			take(line, e, ok)
		}
		whole += int64(len(line))
	}
}
