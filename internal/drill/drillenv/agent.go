package drillenv

import (
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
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

const (
	// agentStartLimit is how long a run waits for an agent. The kubelet normally starts the agent within 10s.
	agentStartLimit = 30 * time.Second
	// fastFailoverLimit exceeds the downtime after any crash that an agent handles.
	fastFailoverLimit = 5 * time.Second
)

// CheckAgents waits for the agent that the target ran before the latest disruption. It returns a sentence for each agent that
// was missed. notify receives the progress.
func (e *Env) CheckAgents(ctx context.Context, out chaos.Outcome, notify func(message string)) (caveats []string) {
	if e.before == nil || out.Phase != chaos.Recovered {
		return nil
	}
	if leader := findLeaderWithoutAgent(e.before, out); leader != "" {
		caveats = append(caveats, "Fast failover was unavailable, because the etcd leader "+leader+" had no working agent.")
	}
	if n := e.before.Node(out.Target); n != nil && n.Agent.Value && !awaitAgent(ctx, n, e.Observer.Collect, notify) && ctx.Err() == nil {
		doctor := remedy.For(e.before).Command("vipctl doctor")
		caveats = append(caveats, "The agent on "+n.Name+" did not return within "+text.Seconds(agentStartLimit)+". For the reason, run: "+doctor)
	}
	return caveats
}

// awaitAgent reports whether an agent was seen running on the node within agentStartLimit.
func awaitAgent(ctx context.Context, was *cluster.Node, collect func(context.Context) (*checks.Assessment, error), notify func(string)) bool {
	ctx, cancel := context.WithTimeout(ctx, agentStartLimit)
	defer cancel()
	for isFirst := true; ctx.Err() == nil; isFirst = false {
		if now, err := collect(ctx); err == nil {
			if n := analysis.FindSameNode(now.Snapshot, was); n != nil && n.Agent.Value {
				return true
			}
		}
		if isFirst {
			notify("Waiting for the agent on " + was.Name)
		}
		_ = pause.For(ctx, observer.PollInterval)
	}
	return false
}

// findLeaderWithoutAgent returns the etcd leader during a slow failover after a power cut, if that node lacked a working agent
// in a cluster with agents. Otherwise it returns "".
func findLeaderWithoutAgent(before *cluster.Snapshot, out chaos.Outcome) string {
	isSlow := out.Mode.CutsPower && out.Agent == nil && out.Record().Downtime().Lower > fastFailoverLimit
	if !isSlow || !slices.ContainsFunc(before.Each(), analysis.HasAgent) {
		return ""
	}
	leader := out.Leader
	for _, m := range out.Moments {
		if m.What == chaos.LeadsEtcd && leader == out.Target {
			leader = m.Node
		}
	}
	n := before.Node(leader)
	if n == nil || leader == out.Target || !n.Agent.Known() || analysis.HasWorkingAgent(n) {
		return ""
	}
	return leader
}
