package drillcmd

import (
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/roll"
	"github.com/vipctl/vipctl/internal/drill/undo"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/report"
)

// confirmProblems implements roll.Env.Confirm.
func (d *session) confirmProblems(ctx context.Context, next string, problems []regression.Problem) error {
	for _, p := range problems {
		d.progress.print(time.Now(), "warning: "+p.Describe()+".")
	}
	if d.env.Options.Yes || d.env.Options.DryRun {
		return nil
	}
	typed, err := promptLine(ctx, d.streams, "Type "+next+" to continue anyway, or press Enter to stop and see the repair: ")
	if err == nil && typed != next {
		return roll.ErrDeclined
	}
	return err
}

// reportProblems converts the new problems of a roll for its report.
func (o *rollOptions) reportProblems(renderer remedy.Renderer, undos []undo.Undo) (converted []report.RollProblem) {
	for _, p := range o.Problems() {
		converted = append(converted, report.RollProblem{
			ID: p.Check, Message: p.Message(), Nodes: p.Nodes, Fix: reportSteps(renderer, o.Advice(p, undos)), Expected: p.Expected != nil,
		})
	}
	var steps []report.FixStep
	for _, u := range undos {
		steps = append(steps, reportSteps(renderer, u.Steps)...)
	}
	return withoutRepeatedUndos(converted, steps)
}

// withoutRepeatedUndos keeps an undo only in the last problem that it repairs. A script runs the commands of every problem, and
// an undo can fail the second time.
func withoutRepeatedUndos(problems []report.RollProblem, undo []report.FixStep) []report.RollProblem {
	var later []report.FixStep
	for i := range slices.Backward(problems) {
		problems[i].Fix = slices.DeleteFunc(problems[i].Fix, func(step report.FixStep) bool {
			return slices.Contains(undo, step) && slices.Contains(later, step)
		})
		later = append(later, problems[i].Fix...)
	}
	return problems
}
