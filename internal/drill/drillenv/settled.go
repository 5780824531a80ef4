package drillenv

import (
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// collectSettled queries the cluster until no node is restarting a core component, which is no reason to refuse a drill.
// The target counts too, because its restart would spoil the measurement. If changes keep coming, the policy decides.
func (e *Env) collectSettled(ctx context.Context) (*checks.Assessment, error) {
	deadline := time.Now().Add(analysis.StartingLimit)
	for isFirst := true; ; isFirst = false {
		isOverdue := time.Now().After(deadline)
		now, err := e.Observer.CollectAndConfirm(ctx)
		if err != nil {
			return nil, err
		}
		nodes := analysis.Analyze(now.Snapshot).Nodes
		restarting := nodes.NamesMatching(func(n *cluster.Node) bool {
			return slices.ContainsFunc(nodes.RestartingComponents(n), analysis.IsCoreComponent)
		})
		if len(restarting) == 0 || isOverdue {
			return now, nil
		}
		if isFirst && e.OnWait != nil {
			e.OnWait("Waiting for a restart on " + text.List(restarting) + " to finish")
		}
		if err := pause.For(ctx, observer.PollInterval); err != nil {
			return nil, err
		}
	}
}

// collectSettledState is CollectState after the wait of collectSettled.
func (e *Env) collectSettledState(ctx context.Context) (chaos.State, error) {
	now, err := e.collectSettled(ctx)
	if err != nil {
		return chaos.State{}, err
	}
	return e.stateFromAssessment(now)
}
