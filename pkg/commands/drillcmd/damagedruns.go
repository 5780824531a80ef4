package drillcmd

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/pkg/runs"
)

// checkUnfinishedRunsReadable returns an error if an unfinished run has a refused file, which may hide a pending power cut.
func checkUnfinishedRunsReadable() error {
	for run := range runstate.UnfinishedRuns() {
		if err := run.Check(); statefile.IsRefused(err) {
			return err
		}
	}
	return nil
}

// checkRecoveryRecords returns an error for each of the given runs that has an unreadable file or a corrupted undo
// record. It skips the runs of other users, which runs.Unreadable reports.
func checkRecoveryRecords(ids ...string) (errs []error) {
	for _, id := range ids {
		run, err := runs.Find(id)
		if err != nil {
			continue
		}
		if err = run.Check(); err == nil {
			err = run.Undo(&runstate.Undo{})
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errs
}

// checkLatestRollReadable returns an error if a run that is newer than the cluster's latest roll has an unreadable roll.json.
// That run may be the roll that the user wants to continue.
func checkLatestRollReadable(ids []string, clusterID string) error {
	for _, id := range slices.Backward(ids) {
		run, err := runs.Find(id)
		if err != nil {
			continue
		}
		var roll runstate.Progress
		switch err := run.Roll(&roll); {
		case statefile.IsRefused(err):
			return err
		case err == nil && roll.Cluster == clusterID:
			return nil
		}
	}
	return nil
}
