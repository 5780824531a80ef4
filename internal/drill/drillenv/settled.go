package drillenv

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/drill/settle"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// collectSettled queries the cluster until it has settled. The target counts too, because its restart would spoil the
// measurement.
func (e *Env) collectSettled(ctx context.Context) (now *checks.Assessment, err error) {
	query := func() (*analysis.Nodes, error) {
		if now, err = e.Observer.CollectAndConfirm(ctx); err != nil {
			return nil, err
		}
		return analysis.Analyze(now.Snapshot).Nodes, nil
	}
	onWait := func(message string) {
		if e.OnWait != nil {
			e.OnWait(message)
		}
	}
	if err := settle.Wait(ctx, time.Now().Add(settle.Limit), query, onWait); err != nil {
		return nil, err
	}
	return now, nil
}

// collectSettledState is CollectState after the wait of collectSettled.
func (e *Env) collectSettledState(ctx context.Context) (chaos.State, error) {
	now, err := e.collectSettled(ctx)
	if err != nil {
		return chaos.State{}, err
	}
	return e.stateFromAssessment(now)
}
