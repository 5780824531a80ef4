package drillcmd

import (
	"context"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// describeBlockedDrains returns a warning for each remaining node whose drain a PodDisruptionBudget would block. A budget is no
// blocker, because it can allow the eviction by the time of the node's turn.
func (o *rollOptions) describeBlockedDrains(ctx context.Context, live *observer.Observer, snapshot *cluster.Snapshot) (warnings []string) {
	if !o.Drains() {
		return nil
	}
	budgets, err := live.BlockingBudgets(ctx, snapshot, o.Left)
	for _, node := range o.Left {
		if len(budgets[node]) > 0 {
			warnings = append(warnings, "warning: "+safety.DescribeBlockedDrain(node, budgets[node]))
		}
	}
	if err != nil {
		warnings = append(warnings, "warning: "+err.Error())
	}
	return warnings
}
