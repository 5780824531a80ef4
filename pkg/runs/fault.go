package runs

import (
	"bufio"
	"encoding/json"
	"iter"
	"os"
	"path/filepath"
	"time"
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

// events yields the events in the journal. It yields nothing if the journal cannot be read.
func (r *Run) events() iter.Seq[event] {
	return func(yield func(event) bool) {
		f, err := os.Open(filepath.Join(r.Path, journalName))
		if err != nil {
			return
		}
		defer func() { _ = f.Close() }()
		for lines := bufio.NewScanner(f); lines.Scan(); {
			var e event
			isTruncated := json.Unmarshal(lines.Bytes(), &e) != nil // a crash can truncate a line
			e.at = r.Began().Add(time.Duration(e.RunSeconds * float64(time.Second)))
			if !isTruncated && !yield(e) {
				return
			}
		}
	}
}

// OpenFault returns the last fault in the journal and reports whether that fault has yet to be undone. It
// supports runs of older vipctl releases, which did not write undo.json.
func (r *Run) OpenFault() (last Fault, open bool) {
	for e := range r.events() {
		switch {
		case e.Kind == "injecting":
			last, open = e.Fault, true
		case e.Kind == "recovered", e.Kind == "forgotten", e.Phase == "whole", e.Phase == "refused", e.Phase == "aborted":
			open = false
		}
	}
	return last, open
}
