package runs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/adrg/xdg"
	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Last names the newest run for Find.
const Last = "last"

// All lists the IDs of the runs on this host, newest last.
func All() []string {
	entries, _ := os.ReadDir(home()) // there may be no directory yet
	var ids []string
	for _, e := range entries {
		if _, err := ulid.ParseStrict(e.Name()); err == nil && e.IsDir() {
			ids = append(ids, e.Name())
		}
	}
	return ids // ReadDir sorts by name, and so by time
}

// kept returns the run of that ID on this host.
func kept(id string) *Run { return &Run{ID: id, Path: filepath.Join(home(), id)} }

// UnreadableError says that runs on this host belong to another user, such as root if a drill was done
// with sudo, so that it is unknown whether they left a fault.
type UnreadableError struct{ Path string }

func (e *UnreadableError) Error() string {
	return fmt.Sprintf("cannot check for unfinished runs: permission denied on %s", e.Path)
}

// Unwrap returns fs.ErrPermission.
func (e *UnreadableError) Unwrap() error { return fs.ErrPermission }

// Hint says how to undo the fault, and how to make the runs readable.
func (e *UnreadableError) Hint() string {
	undo, own := "sudo vipctl recover "+text.ShellQuote(e.Path), e.Path
	switch {
	case filepath.Dir(e.Path) == home():
		own = home()
	case strings.HasPrefix(home(), e.Path): // it is the directory of all runs
		undo = fmt.Sprintf("sudo env XDG_STATE_HOME=%s vipctl recover", text.ShellQuote(xdg.StateHome))
	}
	return fmt.Sprintf(`to undo any remaining fault, run: %s. Then, to make the run directories readable, run: sudo chown -R "$USER" %s`, undo, text.ShellQuote(own))
}

// Unreadable returns an *UnreadableError if there are runs that this user may not read, else nil.
func Unreadable() error {
	if _, err := os.ReadDir(home()); errors.Is(err, fs.ErrPermission) {
		return denied(home())
	}
	for _, id := range slices.Backward(All()) {
		if err := kept(id).unreadable(); err != nil {
			return err
		}
	}
	return nil
}

// unreadable returns an *UnreadableError if this user may not read whether the run left a fault, else nil.
func (r *Run) unreadable() error {
	for _, name := range []string{undoName, journalName} {
		f, err := os.Open(filepath.Join(r.Path, name))
		if errors.Is(err, fs.ErrPermission) {
			return denied(r.Path)
		}
		if err == nil {
			_ = f.Close()
		}
	}
	return nil
}

// denied returns the path, or the directory above it, that this user may not read.
func denied(path string) error {
	for {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrPermission) {
			return &UnreadableError{path}
		}
		path = filepath.Dir(path)
	}
}

// Find returns a run to read: by its ID, by the path of its directory, or the newest with Last.
func Find(run string) (*Run, error) {
	if run == Last {
		all := All()
		if len(all) == 0 {
			return nil, cmp.Or(Unreadable(), errors.New("no runs found"))
		}
		run = all[len(all)-1]
	}
	dir := run
	isID := run == filepath.Base(run) && run != "." && filepath.IsLocal(run)
	if isID {
		dir = filepath.Join(home(), run)
	}
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrPermission) {
		return nil, denied(dir)
	}
	if err != nil || !info.IsDir() {
		return nil, fmt.Errorf("run %s not found", run)
	}
	if dir, err = filepath.Abs(dir); err != nil { // its last part is the ID
		return nil, err
	}
	r := &Run{ID: filepath.Base(dir), Path: dir}
	if err := r.unreadable(); err != nil {
		return nil, err
	}
	return r, nil
}

// Began is when the run began, to the millisecond; the zero time if its ID does not show it.
func (r *Run) Began() time.Time {
	id, err := ulid.ParseStrict(r.ID)
	if err != nil {
		return time.Time{}
	}
	return id.Timestamp()
}

// Unfinished says that the run's fault has not been reported as undone.
func (r *Run) Unfinished() bool {
	if _, err := os.Stat(filepath.Join(r.Path, undoName)); err == nil {
		return true
	}
	_, open := r.OpenFault()
	return open
}

// ReadReport reads what Report wrote. If the run is still going on or ended without a report, the error
// wraps fs.ErrNotExist.
func (r *Run) ReadReport(into any) error { return r.read(reportName, into) }

// Remove deletes the run's directory.
func (r *Run) Remove() error { return os.RemoveAll(r.Path) }

// Outdated returns the runs other than the newest keep, unless keep is negative, and those that began
// before that time, unless it is zero. It never returns a run that is still going on, or whose fault has
// not been reported as undone.
func Outdated(keep int, before time.Time) (list []*Run) {
	all := All()
	slices.Reverse(all)
	for i, id := range all {
		r := kept(id)
		isTooMany := keep >= 0 && i >= keep
		isTooOld := r.Began().Before(before)
		mayBeRemoved := r.unreadable() == nil && r.ended() && !r.Unfinished()
		if mayBeRemoved && (isTooMany || isTooOld) {
			list = append(list, r)
		}
	}
	return list
}

// cutOff is how old the last line of a run's journal or samples must be for a run without a report to
// count as ended. A user can take a while to confirm a drill, and the pause between two drills can be
// long.
const cutOff = 24 * time.Hour

// ended says that the run has ended: it has a report, or was interrupted.
func (r *Run) ended() bool {
	if _, err := os.Stat(filepath.Join(r.Path, reportName)); err == nil {
		return true
	}
	return !slices.ContainsFunc([]string{journalName, samplesName}, func(name string) bool {
		info, err := os.Stat(filepath.Join(r.Path, name))
		return err == nil && time.Since(info.ModTime()) < cutOff
	})
}
