package drillcmd

import (
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/roll"
	"github.com/vipctl/vipctl/internal/health/regression"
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
func (d *session) reportProblems(problems []regression.Problem) (converted []report.RollProblem) {
	for _, p := range problems {
		problem := report.RollProblem{ID: p.Check, Message: p.Message(), Nodes: p.Nodes, Expected: p.Expected != nil}
		lines, commands := d.env.Observer.Renderer().Steps(p.Advice()...)
		for _, line := range lines {
			problem.Fix = append(problem.Fix, report.FixStep{Text: line, IsCommand: slices.Contains(commands, line)})
		}
		converted = append(converted, problem)
	}
	return converted
}
