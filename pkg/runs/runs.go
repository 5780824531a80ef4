// Package runs keeps the records of failover-test and roll on this host:
//
//	$XDG_STATE_HOME/vipctl/runs/ID/           one directory for each run, sorted by time
//	    journal.ndjson                        each step, on the disk before it is taken
//	    undo.json                             how to undo the current fault; deleted once the cluster has recovered
//	    samples.ndjson                        every probe
//	    report.json                           the result
//	    roll.json                             the nodes of vipctl roll that are done, and those that are left
package runs

import (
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
)

// Run is the directory of a run. Its methods are not safe for concurrent use.
type Run struct {
	ID   string // a ULID
	Path string // its directory

	journal *os.File
}

const (
	journalName = "journal.ndjson"
	undoName    = "undo.json"
	samplesName = "samples.ndjson"
	reportName  = "report.json"
	rollName    = "roll.json"
)

func home() string { return filepath.Join(xdg.StateHome, "vipctl", "runs") }

// Begin creates the directory of a new run.
func Begin() (*Run, error) {
	id := ulid.Make().String()
	dir := filepath.Join(home(), id)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return Open(dir)
}

// Open opens a run for writing, by its ID or the path of its directory.
func Open(run string) (*Run, error) {
	r, err := Find(run)
	if err != nil {
		return nil, err
	}
	r.journal, err = r.file(journalName)
	return r, err
}

// Unfinished lists the IDs of the runs whose fault has not been reported as undone, newest last.
func Unfinished() []string {
	return slices.DeleteFunc(All(), func(id string) bool {
		return !kept(id).Unfinished()
	})
}

// Close closes the journal. The directory stays.
func (r *Run) Close() error { return r.journal.Close() }

// file opens a file of lines for appending. If a crash cut off the last line, it ends that line.
func (r *Run) file(name string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(r.Path, name), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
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

// Journal appends an event to the journal, and returns when it is on the disk.
func (r *Run) Journal(event any) error {
	line, err := json.Marshal(event)
	if err != nil {
		return err
	}
	if _, err := r.journal.Write(append(line, '\n')); err != nil {
		return err
	}
	return r.journal.Sync()
}

// KeepUndo saves how to undo a fault, and returns when it is on the disk.
func (r *Run) KeepUndo(undo any) error { return r.write(undoName, undo) }

// Undo reads what KeepUndo wrote. If there is nothing to undo, the error wraps fs.ErrNotExist.
func (r *Run) Undo(into any) error { return r.read(undoName, into) }

// KeepRoll saves the progress of a roll, and returns when it is on the disk.
func (r *Run) KeepRoll(roll any) error { return r.write(rollName, roll) }

// Roll reads what KeepRoll wrote. If the run is not a roll, the error wraps fs.ErrNotExist.
func (r *Run) Roll(into any) error { return r.read(rollName, into) }

func (r *Run) read(name string, into any) error {
	data, err := os.ReadFile(filepath.Join(r.Path, name))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%s of run %s: %w", name, r.ID, err)
	}
	return nil
}

// DropUndo records that the fault is undone and the cluster has recovered.
func (r *Run) DropUndo() error {
	if err := os.Remove(filepath.Join(r.Path, undoName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Report writes report.json, completely or not at all.
func (r *Run) Report(doc any) error { return r.write(reportName, doc) }

func (r *Run) write(name string, doc any) error {
	data, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		return err
	}
	return maybe.WriteFile(filepath.Join(r.Path, name), append(data, '\n'), 0o600)
}
