package talos

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// agentContainer is the name of the container in which an agent runs, whichever pod that belongs to.
const agentContainer = "vipctl-agent"

// agentLines is how many lines of an agent's log are read, the latest ones. It logs little but its moves.
const agentLines = 1000

// ofAgent reads whether an agent runs, and from its log why it is unable to move the VIPs. An older agent does not log that, and
// counts as able.
func ofAgent() question {
	return question{Agents, Complete, func(ctx context.Context, c *connection) (func(*cluster.Node), error) {
		var last agentlog.State
		runs := fact(Agents, Complete, func(n *cluster.Node) *cluster.Fact[bool] { return &n.Agent }, func(ctx context.Context, c *connection) (bool, error) {
			agents, err := containersOf(ctx, c, agentContainer)
			if errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded {
				return false, missing(cluster.Silent, "the request to list containers timed out")
			}
			agents = slices.DeleteFunc(agents, func(a *machineapi.ContainerInfo) bool { return a.GetStatus() != "CONTAINER_RUNNING" })
			for _, a := range agents {
				_ = c.readAgentLog(ctx, a, func(line []byte) { // it runs, even if its log cannot be read
					if state, ok := agentlog.ParseState(string(line)); ok && !state.At.Before(last.At) {
						last = state
					}
				})
			}
			return len(agents) > 0, err
		})
		note, err := runs.ask(ctx, c)
		return func(n *cluster.Node) {
			note(n)
			n.AgentTrouble = last.Problem
		}, err
	}}
}

// readAgentLog passes on the last lines of an agent's log.
func (c *connection) readAgentLog(ctx context.Context, agent *machineapi.ContainerInfo, add func(line []byte)) error {
	return c.readLog(ctx, add, func(ctx context.Context) (logStream, error) {
		return c.Logs(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI, agent.GetId(), false, agentLines)
	})
}

// containersOf returns the containers of Kubernetes with that name, including those that have ended. Talos calls them
// NAMESPACE/POD:NAME, and newer releases add the beginning of an ID: NAMESPACE/POD:NAME:0123abcd.
func containersOf(ctx context.Context, c *connection, name string) ([]*machineapi.ContainerInfo, error) {
	m, err := first(c.Containers(ctx, constants.K8sContainerdNamespace, common.ContainerDriver_CRI))
	isOther := func(container *machineapi.ContainerInfo) bool {
		parts := strings.Split(container.GetId(), ":")
		return len(parts) < 2 || parts[1] != name
	}
	return slices.DeleteFunc(slices.Clone(m.GetContainers()), isOther), err
}

// AgentMoves reads from the log of a node's agent which VIPs it has moved, the latest last. There are none if no agent runs
// there. It requires the role os:reader.
func (c *Client) AgentMoves(ctx context.Context, n cluster.Node) (moves []agentlog.Move, err error) {
	ctx, cancel := context.WithTimeout(ctx, logLimit)
	defer cancel()
	conn, ctx, err := c.reach(ctx, n)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	asked, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	agents, err := containersOf(asked, conn, agentContainer)
	if err != nil {
		return nil, conn.explain(err)
	}
	add := func(line []byte) {
		if m, ok := agentlog.Parse(string(line)); ok {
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
