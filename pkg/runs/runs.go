// Package runs stores the records of failover-test and roll on this host:
//
//	$XDG_STATE_HOME/vipctl/runs/ID/           one directory per run; IDs sort by time
//	    journal.ndjson                        each step, synced to disk before it is taken
//	    undo.json                             how to undo the current fault; deleted once the cluster has recovered
//	    samples.ndjson                        every probe sample
//	    report.json                           the result
//	    roll.json                             the completed and remaining nodes of vipctl roll
package runs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/adrg/xdg"
	"github.com/google/renameio/v2/maybe"
	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

// Run is the directory of a run. Its methods are not safe for concurrent use.
type Run struct {
	ID   string // a ULID
	Path string // the run directory

	journal    *os.File
	journalErr error // why the journal was refused, in which case journal is nil
}

const (
	journalName = "journal.ndjson"
	undoName    = "undo.json"
	samplesName = "samples.ndjson"
	reportName  = "report.json"
	rollName    = "roll.json"
)

func runsDir() string { return filepath.Join(xdg.StateHome, "vipctl", "runs") }

// Begin creates the directory of a new run.
func Begin() (*Run, error) {
	id := ulid.Make().String()
	dir := filepath.Join(runsDir(), id)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return Open(dir)
}

// Open opens a run for writing. The argument is a run ID or the path of a run directory. If the journal is
// not a regular file, Open succeeds, so that the fault can still be undone, and Journal fails.
func Open(run string) (*Run, error) {
	r, err := Find(run)
	if err != nil {
		return nil, err
	}
	r.journal, err = r.openForAppend(journalName)
	if statefile.IsRefused(err) {
		r.journalErr, err = withRefusalHint(err), nil
	}
	return r, err
}

// Unfinished returns the IDs of the runs that have a fault that is not recorded as undone, oldest first.
func Unfinished() []string {
	return slices.DeleteFunc(All(), func(id string) bool {
		return !runByID(id).Unfinished()
	})
}

// Close closes the journal. It does not remove the run directory.
func (r *Run) Close() error {
	if r.journal == nil { // the journal was refused
		return nil
	}
	return r.journal.Close()
}

// openForAppend opens a line-oriented file for appending. If a crash truncated the last line, openForAppend
// terminates that line first.
func (r *Run) openForAppend(name string) (*os.File, error) {
	f, err := statefile.OpenFile(r.pathOf(name), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	last := []byte{'\n'}
	if info, err := f.Stat(); err == nil && info.Size() > 0 {
		_, _ = f.ReadAt(last, info.Size()-1)
	}
	if last[0] != '\n' {
		_, err = f.Write([]byte{'\n'})
	}
	return f, err
}

// Journal appends an event to the journal and syncs the journal to disk.
func (r *Run) Journal(event any) error {
	line, err := json.Marshal(event)
	if err != nil {
		return err
	}
	line = append(line, '\n')
	if err := cmp.Or(r.journalErr, statefile.CheckLineSize(r.pathOf(journalName), line)); err != nil {
		return err
	}
	if _, err := r.journal.Write(line); err != nil {
		return err
	}
	return r.journal.Sync()
}

// KeepUndo durably saves the instructions for undoing a fault to undo.json.
func (r *Run) KeepUndo(undo any) error { return r.writeJSON(undoName, undo) }

// Undo decodes undo.json. If there is nothing to undo, the error wraps fs.ErrNotExist.
func (r *Run) Undo(into any) error { return r.readJSON(undoName, into) }

// KeepRoll durably saves the progress of a roll to roll.json.
func (r *Run) KeepRoll(roll any) error { return r.writeJSON(rollName, roll) }

// Roll decodes roll.json. If the run is not a roll, the error wraps fs.ErrNotExist.
func (r *Run) Roll(into any) error { return r.readJSON(rollName, into) }

func (r *Run) readJSON(name string, into any) error {
	data, err := r.readFile(name)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%s of run %s: %w", name, r.ID, err)
	}
	return nil
}

// DropUndo deletes undo.json, which records that the fault is undone and the cluster has recovered.
func (r *Run) DropUndo() error {
	if err := os.Remove(r.pathOf(undoName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Report writes report.json atomically.
func (r *Run) Report(doc any) error { return r.writeJSON(reportName, doc) }

func (r *Run) writeJSON(name string, doc any) error {
	data, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	return maybe.WriteFile(r.pathOf(name), append(data, '\n'), 0o600)
}
