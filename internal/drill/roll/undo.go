package roll

import (
	"context"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Undos returns the undo for the nodes whose change may be a mistake: those with a new problem or an outdated change, and every
// node if the roll has stopped at a change, or the user has interrupted it by canceling ctx. It saves that selection.
func (r *Roll) Undos(ctx context.Context) []undo.Undo {
	select {
	case <-r.Env.Abandon: // the user does not wait for another request
		return nil
	default:
	}
	if r.latest == nil {
		return nil
	}
	var suspects []*runstate.Record
	for _, p := range r.Problems() {
		for _, n := range r.latest.nodes.FilterByNames(p.NodesToUndo()) {
			suspects = append(suspects, r.recordOf(n))
		}
	}
	hasStoppedAtChange := slices.ContainsFunc(r.Records, func(record *runstate.Record) bool {
		return undo.IsStoppedAt(record) && record.Change.MayHaveChangedConfig()
	})
	suspectsAll := hasStoppedAtChange || (ctx.Err() != nil && len(r.Left()) > 0)
	for _, record := range r.Records {
		if record.Change != nil {
			record.Change.IsSuspect = suspectsAll || record.IsOutdated || slices.Contains(suspects, record)
		}
	}
	_ = r.save() // Run has reported any error of the same file
	return undo.Find(context.WithoutCancel(ctx), r.Env.Configs, r.latest.Snapshot, &r.Progress, undo.IsSuspect)
}

// Advice returns the steps for a new problem, ending with those of the undos that repair it.
func (r *Roll) Advice(p regression.Problem, undos []undo.Undo) (steps []remedy.Step) {
	remaining := p.NodesToUndo()
	for _, u := range undos {
		if rest := text.Without(remaining, u.Nodes...); len(rest) < len(remaining) {
			steps, remaining = append(steps, u.Steps...), rest
		}
	}
	isExact := len(steps) > 0 && len(remaining) == 0 && !slices.ContainsFunc(undos, func(u undo.Undo) bool { return u.IsManual })
	if p.Repair != nil && p.Expected == nil && !isExact {
		return slices.Concat(p.Advice(), p.Repair)
	}
	if len(remaining) > 0 {
		steps = append(steps, remedy.Instruction("If the configuration of "+text.List(remaining)+" has changed, undo that change:"))
	}
	for _, n := range r.latest.nodes.FilterByNames(remaining) {
		steps = append(steps, undo.Talosctl(r.latest.Snapshot, n).WithArgs([]string{"edit", "machineconfig"}))
	}
	return slices.Concat(p.Advice(), steps)
}
