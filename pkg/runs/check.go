package runs

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/vipctl/vipctl/internal/util/statefile"
)

// refusedFileError indicates that a file in a run directory is not regular or is damaged.
type refusedFileError struct{ error }

func (e refusedFileError) Unwrap() error { return e.error }

// Hint returns the suggested fix.
func (refusedFileError) Hint() string {
	return `check the cluster with "vipctl doctor", then move the file out of the run directory`
}

// withRefusalHint adds a hint to an error about a refused file, and returns other errors unchanged.
func withRefusalHint(err error) error {
	if statefile.IsRefused(err) {
		return refusedFileError{err}
	}
	return err
}

// Check returns an error that names each file of the run that cannot be read, is not a regular file or is damaged.
// A missing file is not an error. Check does not read the content of the report and the samples.
func (r *Run) Check() error {
	_, _, journalErr := r.LastFault()
	_, undoErr := r.readFile(undoName)
	_, rollErr := r.readFile(rollName)
	_, samplesErr := statefile.Stat(r.pathOf(samplesName))
	_, reportErr := statefile.Stat(r.pathOf(reportName))
	var errs []error
	for _, err := range []error{journalErr, undoErr, rollErr, samplesErr, reportErr} {
		if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return withRefusalHint(errors.Join(errs...))
}

// readFile returns the content of one of the JSON files of the run.
func (r *Run) readFile(name string) ([]byte, error) {
	data, err := statefile.ReadJSON(r.pathOf(name))
	return data, withRefusalHint(err)
}

func (r *Run) pathOf(name string) string { return filepath.Join(r.Path, name) }
