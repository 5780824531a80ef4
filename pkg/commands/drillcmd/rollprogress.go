package drillcmd

import (
	"context"
	"os"
	"path/filepath"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

// reportProgress updates the roll's part of the report.
func (o *rollOptions) reportProgress(d *session, undos ...undo.Undo) {
	r := rollReport(o.Progress)
	r.CommandAffectsOtherNodes = d.doc.Roll != nil && d.doc.Roll.CommandAffectsOtherNodes
	renderer := d.env.Observer.Renderer()
	r.NewProblems, r.Undo = o.reportProblems(renderer, undos), reportUndos(renderer, undos)
	switch {
	case r.CommandAffectsOtherNodes:
		r.SetResumeCommand(d.initial.Snapshot)
	case o.ID != "" && len(o.Left()) > 0:
		r.ResumeCommand = remedy.For(d.initial.Snapshot).Line(o.ResumeCommand())
	}
	d.doc.Roll = r
}

// rollReport returns the part of a roll's progress that the report contains.
func rollReport(p runstate.Progress) *report.Roll {
	r := &report.Roll{Done: p.Done(), Left: p.Left()}
	for _, record := range p.Records {
		if record.Remark != "" {
			r.Skipped = append(r.Skipped, report.SkippedNode{Node: record.Name, Reason: record.Remark})
		}
		if v := record.Versions; v != nil {
			r.Versions = append(r.Versions, report.NodeVersions{Node: record.Name, Before: v.Before, After: v.After})
		}
	}
	return r
}

// loadProgress loads the progress of the specified roll, or of the most recent roll on this cluster, and returns its latest run.
func (o *rollOptions) loadProgress(ctx context.Context, f *factory.Factory) (*runs.Run, error) {
	snapshot, err := collectNodeSnapshot(ctx, f)
	if err != nil {
		return nil, err
	}
	clusterID, renderer := runstate.ClusterID(snapshot), remedy.For(snapshot)
	name, candidates := o.runName, []string{o.runName}
	if name == "" || name == runs.Last { // the newest run may be a drill, or an attempt that was refused
		name, candidates = "", runs.All()
	}
	if err := checkLatestRollReadable(candidates, clusterID); err != nil {
		return nil, err
	}
	run, progress := runstate.FindRoll(name, clusterID)
	if run == nil {
		return nil, usererr.WithHint(usererr.Usagef("no matching roll to continue on this cluster"),
			`list past runs with "vipctl runs list", or start a new roll with "%s"`, renderer.Command("vipctl roll --all"))
	}
	// A command that names an earlier run may be repeated until it succeeds, and afterward.
	if isLatestRun := name == "" || filepath.Base(name) == run.ID; isLatestRun && len(progress.Left()) == 0 {
		return nil, newFinishedError(run.ID, runstate.FindStoppedRoll(clusterID), renderer)
	}
	if _, err := os.Stat(progress.Directory); progress.Directory != "" && err != nil {
		return nil, usererr.WithHint(usererr.Refusef("cannot use the working directory of roll %s: %w", run.ID, err),
			"restore the directory, or start a new roll of %s", text.List(progress.Left()))
	}
	o.Progress = progress
	return run, nil
}

// newFinishedError rejects --continue for a finished roll. stoppedID is that of a roll with remaining nodes, or "".
func newFinishedError(id, stoppedID string, renderer remedy.Renderer) error {
	err := usererr.Usagef("roll %s has no remaining nodes", id)
	if stoppedID == "" {
		return usererr.WithCommandHint(err, "to resume an earlier roll, specify its ID from", "vipctl runs list")
	}
	return usererr.WithCommandHint(err, "to resume the most recent roll that has stopped, run", renderer.Command("vipctl roll --continue %s", stoppedID))
}

// describeReplacement returns a warning if a later roll has replaced a stopped roll. run is a run of the stopped roll.
func describeReplacement(run *runs.Run, stopped runstate.Progress) (warnings []string) {
	id := runstate.FindReplacement(run, stopped)
	if id == "" || len(stopped.Left()) == 0 {
		return nil
	}
	return []string{"warning: roll " + id + " has run since this roll stopped. Resuming can revert the change of that roll."}
}
