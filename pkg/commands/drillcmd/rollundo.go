package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
)

func reportUndos(renderer remedy.Renderer, undos []undo.Undo) (converted []report.RollUndo) {
	for _, u := range undos {
		converted = append(converted, report.RollUndo{Nodes: u.Nodes, Settings: u.Settings, Fix: reportSteps(renderer, u.Steps)})
	}
	return converted
}

func reportSteps(renderer remedy.Renderer, steps []remedy.Step) []report.FixStep {
	converted := []report.FixStep{}
	lines, commands := renderer.Steps(steps...)
	for _, line := range lines {
		converted = append(converted, report.FixStep{Text: line, IsCommand: slices.Contains(commands, line)})
	}
	return converted
}

// printUndos warns that nodes still have the changes of stopped rolls.
func printUndos(streams *cli.Streams, now *cluster.Snapshot, undos []undo.Undo) {
	for _, u := range undos {
		streams.Errorf("warning: roll %s has left a change on %s.", u.RollID, text.List(u.Nodes))
		printSteps(streams, reportSteps(remedy.For(now), u.Steps))
	}
}

func printSteps(streams *cli.Streams, steps []report.FixStep) {
	for _, step := range steps {
		if step.IsCommand {
			streams.WriteLines([]string{"$ " + step.Text})
		} else {
			streams.Errorf("%s", step.Text)
		}
	}
}

// printUndoOfKilledRoll prints the undo for a run without a report, if that run is a roll.
func printUndoOfKilledRoll(ctx context.Context, f *factory.Factory, run *runs.Run) {
	var roll report.Roll
	refreshRoll(ctx, f, run, &roll)
	for _, u := range roll.Undo {
		printSteps(f.Streams, u.Fix)
	}
}

// printUndosAndResume also prints the command that resumes the roll of each undo, unless a later roll has replaced that roll.
func printUndosAndResume(streams *cli.Streams, now *cluster.Snapshot, undos []undo.Undo) {
	if len(undos) == 0 {
		return
	}
	printUndos(streams, now, undos)
	clusterID := runstate.ClusterID(now)
	id := runstate.FindStoppedRoll(clusterID)
	if !slices.ContainsFunc(undos, func(u undo.Undo) bool { return u.RollID == id }) {
		return
	}
	resume := remedy.For(now).Command("vipctl roll --continue %s", id)
	var doc report.DrillReport
	if run, _ := runstate.FindRoll(id, clusterID); run != nil && run.ReadReport(&doc) == nil && doc.Roll != nil {
		resume = cmp.Or(doc.Roll.ResumeCommand, resume) // the report has the flags of the roll
	}
	streams.Errorf("Once the cause is fixed, resume the roll:")
	streams.WriteLines([]string{"$ " + resume})
}

// warnOfEarlierChanges prints the undo for the changes that stopped rolls have left, because the command would merge with them.
func (o *rollOptions) warnOfEarlierChanges(ctx context.Context, d *session) {
	reader, now := d.env.Observer.Talos, d.initial.Snapshot
	undos := undo.Find(ctx, reader, now, &o.Progress, undo.IsStoppedAt)
	if len(undos) == 0 {
		undos = slices.DeleteFunc(undo.FindAll(ctx, reader, now, o.ID), func(u undo.Undo) bool { return u.IsRunBy(o.Command) })
	}
	printUndos(d.streams, now, undos)
}

// refreshRoll updates the stored report of a roll, so that it has no command that has become unsafe. It queries the cluster only
// if a node may still have a change to undo.
func refreshRoll(ctx context.Context, f *factory.Factory, run *runs.Run, stored *report.Roll) {
	var progress runstate.Progress
	if stored == nil || run.Roll(&progress) != nil {
		return
	}
	if len(stored.Left) > 0 {
		stored.ReplacedBy = runstate.FindReplacement(run, progress)
	}
	if latestRun, latest := runstate.FindRoll(run.Path, progress.Cluster); latestRun != nil {
		run, progress = latestRun, latest
	}
	isSelected := func(record *runstate.Record) bool {
		return undo.IsSuspect(record) && record.Change.MayHaveChangedConfig() && !undo.IsSuperseded(run, &progress, record)
	}
	if !slices.ContainsFunc(progress.Records, isSelected) {
		stored.SetUndo(nil)
		return
	}
	o, now, err := connectToRoll(ctx, f, run, progress)
	if err != nil {
		if len(stored.Undo) > 0 {
			f.Streams.Errorf("warning: cannot verify that the undo in this report still applies: %v", err)
		}
		return
	}
	now.Selection = progress.Selection
	stored.SetUndo(reportUndos(remedy.For(now), undo.Find(ctx, o.Talos, now, &progress, isSelected)))
}

// connectToRoll queries the nodes of a roll with the connection flags of that roll.
func connectToRoll(ctx context.Context, f *factory.Factory, run *runs.Run, roll runstate.Progress) (*observer.Observer, *cluster.Snapshot, error) {
	if local, err := runs.Find(run.ID); err != nil || local.Path != run.Path || roll.Baseline == nil || roll.Talosconfig == "" {
		return nil, nil, errors.New("the run does not record a talosconfig of this host") // another host must not select the endpoints
	}
	s := roll.Selection
	f.Flags.Talosconfig, f.Flags.Contexts = roll.Talosconfig, text.Without([]string{roll.Baseline.Context}, "")
	f.Flags.Endpoints, f.Flags.Nodes, f.Flags.Cluster, f.Flags.KeysDir = s.Endpoints, s.Nodes, s.Cluster, s.KeysDir
	defer f.Streams.Waiting("Querying the cluster")()
	o, err := f.NewObserver(observer.CollectOptions{Facts: talos.Everything, NodesOnly: true})
	if err != nil {
		return nil, nil, err
	}
	assessment, err := o.Collect(ctx)
	if err != nil {
		return nil, nil, err
	}
	if runstate.ClusterID(assessment.Snapshot) != roll.Cluster {
		return nil, nil, errors.New("the talosconfig is for another cluster")
	}
	return o, assessment.Snapshot, nil
}
