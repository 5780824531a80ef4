package drillenv

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// FindAgentMove searches the logs of the fast failover agents for the drill's failover. It returns nil if no agent moved the
// VIP, or if the logs are unreadable.
func (e *Env) FindAgentMove(ctx context.Context, snapshot *cluster.Snapshot, out chaos.Outcome) *chaos.AgentMove {
	if out.FaultAt == 0 || out.NewOwner == out.Owner {
		return nil
	}
	// A move that was logged before the fault belongs to an earlier drill. The margin covers clock skew.
	const margin = 2 * time.Second
	faultAt := e.Clock.Start.Add(out.FaultAt + checks.Assess(snapshot).NodeClockOffset())
	for _, n := range snapshot.Nodes {
		if !n.Agent.Value {
			continue
		}
		moves, _ := e.Observer.Talos.AgentMoves(ctx, n)
		if m, ok := agentlog.FindClosestMove(agentlog.MovesSince(moves, faultAt.Add(-margin)), e.VIP, out.Owner, faultAt); ok {
			return &chaos.AgentMove{Node: n.Name, Gone: m.Gone, Reason: m.Reason}
		}
	}
	return nil
}
