package talos

import (
	"context"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// agentContainer is the name of the agent's container in any pod.
const agentContainer = "vipctl-agent"

// agentLogLines is the number of lines to read from the end of an agent's log. An agent logs little besides
// its VIP moves.
const agentLogLines = 1000

// agentQuery returns a query that checks whether an agent is running, and reads from its log whether it is
// unable to move the VIPs. Older agents do not log their state and are assumed to be working.
func agentQuery(n *cluster.Node) query {
	return query{Complete, func(ctx context.Context, c *connection) (func(), error) {
		var last agentlog.State
		runs := factQuery(Complete, &n.Agent, func(ctx context.Context, c *connection) (bool, error) {
			agents, err := listContainers(ctx, c, agentContainer)
			if isTimeout(err) {
				return false, newMissingError(cluster.Silent, "the request to list containers timed out")
			}
			agents = slices.DeleteFunc(agents, func(a *machineapi.ContainerInfo) bool { return a.GetStatus() != containerRunning })
			for _, a := range agents {
				_ = c.readAgentLog(ctx, a, func(line []byte) { // the agent counts as running even if its log is unreadable
					if state, ok := agentlog.ParseState(string(line)); ok && !state.At.Before(last.At) {
						last = state
					}
				})
			}
			return len(agents) > 0, err
		})
		store, err := runs.run(ctx, c)
		return func() {
			store()
			n.AgentTrouble = last.Problem
		}, err
	}}
}

// readAgentLog calls add for each of the last lines of an agent's log.
func (c *connection) readAgentLog(ctx context.Context, agent *machineapi.ContainerInfo, add func(line []byte)) error {
	return c.readLog(ctx, add, func(ctx context.Context) (logStream, error) {
		return c.Logs(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, agent.GetId(), false, agentLogLines)
	})
}

// listContainers returns the Kubernetes containers with the given name, including exited containers. Talos
// identifies a container as NAMESPACE/POD:NAME, and newer releases append an ID prefix:
// NAMESPACE/POD:NAME:0123abcd.
func listContainers(ctx context.Context, c *connection, name string) ([]*machineapi.ContainerInfo, error) {
	m, err := firstMessage(c.Containers(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI))
	isOther := func(container *machineapi.ContainerInfo) bool {
		parts := strings.Split(container.GetId(), ":")
		return len(parts) < 2 || parts[1] != name
	}
	return slices.DeleteFunc(slices.Clone(m.GetContainers()), isOther), err
}

// AgentMoves returns the VIP moves in the log of a node's agent, oldest first. The result is empty if the
// node has no agent. It requires the os:reader role.
func (c *Client) AgentMoves(ctx context.Context, n cluster.Node) (moves []agentlog.Move, err error) {
	ctx, cancel := stall.WithTimeout(ctx, logTimeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	queryCtx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	agents, err := listContainers(queryCtx, conn, agentContainer)
	if err != nil {
		return nil, conn.classifyError(err)
	}
	add := func(line []byte) {
		if m, ok := agentlog.Parse(string(line)); ok {
			m.Reason = redact.Text(m.Reason)
			moves = append(moves, m)
		}
	}
	for _, a := range agents {
		if err := conn.readAgentLog(ctx, a, add); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(moves, func(a, b agentlog.Move) int { return a.At.Compare(b.At) })
	return moves, nil
}
