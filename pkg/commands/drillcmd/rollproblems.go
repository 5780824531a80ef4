package drillcmd

import (
	"context"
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
	return converted
}
