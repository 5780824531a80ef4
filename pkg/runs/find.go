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

	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Last is the name that Find resolves to the newest run that is not a dry run, or else to the newest dry run.
const Last = "last"

// All lists the IDs of the runs on this host, newest last.
func All() []string {
	entries, _ := os.ReadDir(runsDir()) // the directory may not exist yet
	var ids []string
	for _, e := range entries {
		if _, err := ulid.ParseStrict(e.Name()); err == nil && e.IsDir() {
			ids = append(ids, e.Name())
		}
	}
	return ids // ReadDir sorts by name, and ULIDs sort by time
}

// runByID returns the run with the given ID, without checking that the run exists.
func runByID(id string) *Run { return &Run{ID: id, Path: filepath.Join(runsDir(), id)} }

// UnreadableError indicates that runs on this host belong to another user, such as root after a drill run
// with sudo. Whether those runs left a fault in effect is unknown.
type UnreadableError struct{ Path string }

func (e *UnreadableError) Error() string {
	return fmt.Sprintf("cannot check for unfinished runs: permission denied on %s", e.Path)
}

// Unwrap returns fs.ErrPermission.
func (e *UnreadableError) Unwrap() error { return fs.ErrPermission }

// Hint explains how to undo any remaining fault and how to make the runs readable.
func (e *UnreadableError) Hint() string {
	undo, own := "sudo vipctl recover "+text.ShellQuote(e.Path), e.Path
	switch {
	case filepath.Dir(e.Path) == runsDir():
		own = runsDir()
	case strings.HasPrefix(runsDir(), e.Path): // e.Path is the runs directory or one of its parents
		undo = fmt.Sprintf("sudo env XDG_STATE_HOME=%s vipctl recover", text.ShellQuote(xdg.StateHome))
	}
	return fmt.Sprintf(`to undo any remaining fault, run: %s. Then, to make the run directories readable, run: sudo chown -R "$USER" %s`,
		undo, text.ShellQuote(own))
}

// Unreadable returns an *UnreadableError if the current user cannot read some run, and nil otherwise.
func Unreadable() error {
	if _, err := os.ReadDir(runsDir()); errors.Is(err, fs.ErrPermission) {
		return newUnreadableError(runsDir())
	}
	for _, id := range slices.Backward(All()) {
		if err := runByID(id).checkReadable(); err != nil {
			return err
		}
	}
	return nil
}

// checkReadable returns an *UnreadableError if the current user is not permitted to read the run's undo file
// or journal.
func (r *Run) checkReadable() error {
	for _, name := range []string{undoName, journalName} {
		f, err := statefile.Open(r.pathOf(name))
		if errors.Is(err, fs.ErrPermission) {
			return newUnreadableError(r.Path)
		}
		if err == nil {
			_ = f.Close()
		}
	}
	return nil
}

// newUnreadableError returns an *UnreadableError for path. If path cannot be accessed at all, the error names
// the parent directory that denies access.
func newUnreadableError(path string) error {
	for {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrPermission) {
			return &UnreadableError{path}
		}
		path = filepath.Dir(path)
	}
}

// Find locates a run for reading. The argument is a run ID, the path of a run directory, or Last.
func Find(run string) (*Run, error) {
	if run == Last {
		all := All()
		if len(all) == 0 {
			return nil, cmp.Or(Unreadable(), errors.New("no runs found"))
		}
		slices.Reverse(all)
		run = all[max(0, slices.IndexFunc(all, func(id string) bool { return !runByID(id).isDryRun() }))]
	}
	dir := run
	isID := run == filepath.Base(run) && run != "." && filepath.IsLocal(run)
	if isID {
		dir = filepath.Join(runsDir(), run)
	}
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrPermission) {
		return nil, newUnreadableError(dir)
	}
	if err != nil || !info.IsDir() {
		return nil, fmt.Errorf("run %s not found", run)
	}
	if dir, err = filepath.Abs(dir); err != nil { // the last element of the absolute path is the ID
		return nil, err
	}
	r := &Run{ID: filepath.Base(dir), Path: dir}
	if err := r.checkReadable(); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Run) isDryRun() bool {
	var report struct {
		DryRun bool `json:"dryRun"`
	}
	return r.ReadReport(&report) == nil && report.DryRun
}

func (r *Run) hasFailedToStart() bool {
	var report struct {
		NotStarted bool `json:"notStarted"`
	}
	return r.ReadReport(&report) == nil && report.NotStarted
}

// Began returns the start time of the run with millisecond precision, or the zero time if the ID is not a
// ULID.
func (r *Run) Began() time.Time {
	id, err := ulid.ParseStrict(r.ID)
	if err != nil {
		return time.Time{}
	}
	return id.Timestamp()
}

// Unfinished reports whether the run has a fault that is not recorded as undone. A run whose journal is not a
// regular file or is damaged counts as unfinished.
func (r *Run) Unfinished() bool {
	if _, err := os.Stat(r.pathOf(undoName)); err == nil {
		return true
	}
	_, open, err := r.LastFault()
	return open || statefile.IsRefused(err)
}

// ReadReport decodes report.json. If the run is still in progress or ended without a report, the error wraps
// fs.ErrNotExist.
func (r *Run) ReadReport(into any) error { return r.readJSON(reportName, into) }

// Remove deletes the run's directory.
func (r *Run) Remove() error { return os.RemoveAll(r.Path) }

// Outdated returns the runs that are not among the newest keep runs or that began earlier than before. A
// negative keep or a zero before disables the respective limit. The result never includes a run that is
// unreadable, is still in progress, or has a fault that is not recorded as undone. A run that failed to start does
// not count toward keep, so that connection errors cannot displace results.
func Outdated(keep int, before time.Time) (list []*Run) {
	all := All()
	slices.Reverse(all)
	newer := 0
	for _, id := range all {
		r := runByID(id)
		isTooMany := keep >= 0 && newer >= keep
		if !isTooMany && !r.hasFailedToStart() {
			newer++
		}
		isTooOld := r.Began().Before(before)
		mayBeRemoved := r.checkReadable() == nil && r.hasEnded() && !r.Unfinished()
		if mayBeRemoved && (isTooMany || isTooOld) {
			list = append(list, r)
		}
	}
	return list
}

// inactivityTimeout is how long the journal and samples of a run without a report must be unmodified before
// the run counts as ended. The timeout is long because a user may be slow to confirm a drill, and the
// cooldown between drills can be long.
const inactivityTimeout = 24 * time.Hour

// hasEnded reports whether the run has written its report or has been inactive for inactivityTimeout.
func (r *Run) hasEnded() bool {
	if _, err := os.Stat(r.pathOf(reportName)); err == nil {
		return true
	}
	return !slices.ContainsFunc([]string{journalName, samplesName}, func(name string) bool {
		info, err := os.Stat(r.pathOf(name))
		return err == nil && time.Since(info.ModTime()) < inactivityTimeout
	})
}
