package runs

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"time"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

// Fault identifies the disruption of a node by a drill.
type Fault struct {
	Mode   string `json:"mode"`   // the drill's mode
	Target string `json:"target"` // the node's name
}

// event holds the fields of a journal line that this package uses.
type event struct {
	Fault
	Phase      string  `json:"phase"`
	Kind       string  `json:"kind"`
	Cluster    string  `json:"cluster"`
	RunSeconds float64 `json:"runSeconds"`

	at time.Time
}

// events yields the events in the journal. It yields an error for each damaged line, and ends after any other error.
func (r *Run) events() iter.Seq2[event, error] {
	return func(yield func(event, error) bool) {
		began := r.Began()
		for line, err := range r.lines(journalName) {
			var e event
			err = cmp.Or(err, line.Damage)
			if err == nil && json.Unmarshal(line.Text, &e) != nil { // a crash can truncate a line
				continue
			}
			e.at = began.Add(secondsToDuration(e.RunSeconds))
			if !yield(e, err) {
				return
			}
		}
	}
}

// lines yields the lines of a file of the run. An error, if any, is yielded last.
func (r *Run) lines(name string) iter.Seq2[statefile.Line, error] {
	return func(yield func(statefile.Line, error) bool) {
		f, err := statefile.Open(r.pathOf(name))
		if err != nil {
			yield(statefile.Line{}, err)
			return
		}
		defer func() { _ = f.Close() }()
		statefile.Lines(f.Name(), f)(yield)
	}
}

// OpenFault is like LastFault, but ignores the part of the journal that cannot be read.
func (r *Run) OpenFault() (last Fault, open bool) {
	last, open, _ = r.LastFault()
	return last, open
}

// LastFault returns the last fault in the journal and reports whether that fault has yet to be undone. It
// supports runs of older vipctl releases, which did not write undo.json. If a part of the journal that could
// change the result is unreadable, LastFault also returns an error. A missing journal is not an error.
func (r *Run) LastFault() (last Fault, open bool, err error) {
	for e, readErr := range r.events() {
		switch {
		case errors.Is(readErr, fs.ErrNotExist):
		case readErr != nil:
			err = withRefusalHint(readErr)
		case e.Kind == "injecting":
			last, open, err = e.Fault, true, nil
		case e.Kind == "recovered", e.Kind == "forgotten", e.Phase == "whole", e.Phase == "refused", e.Phase == "aborted":
			open, err = false, nil
		}
	}
	return last, open, err
}
