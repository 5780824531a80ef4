package drillcmd

import (
	"context"
	"slices"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// describeBlockedDrains returns a warning for each remaining node whose drain a PodDisruptionBudget would delay. A budget is no
// blocker, because it can allow the eviction by the time of the node's turn.
func (o *rollOptions) describeBlockedDrains(ctx context.Context, live *observer.Observer, snapshot *cluster.Snapshot) (warnings []string) {
	drained := slices.DeleteFunc(slices.Clone(o.Left()), func(node string) bool { return len(o.Drains(snapshot.Node(node))) == 0 })
	budgets, err := live.BlockingBudgets(ctx, snapshot, drained)
	for _, node := range drained {
		if len(budgets[node]) == 0 {
			continue
		}
		n := snapshot.Node(node)
		for _, drain := range o.Drains(n) {
			warnings = text.AppendUnique(warnings, "warning: "+safety.DescribeBlockedDrain(drain, n, budgets[node]))
		}
	}
	if err != nil {
		warnings = append(warnings, "warning: "+err.Error())
	}
	return warnings
}
