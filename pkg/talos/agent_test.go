package talos

import (
	"context"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// Container IDs in the format of Talos v1.13 and of older releases.
const (
	agentID      = "kube-system/vipctl-agent-x8k2p:vipctl-agent:0123abcd4567"
	olderAgentID = "kube-system/vipctl-agent-x8k2p:vipctl-agent"
)

func TestReadDetectsRunningAgent(t *testing.T) {
	for _, tt := range []struct {
		name string
		pods []string
		hook func(context.Context, string) error
		want cluster.Fact[bool]
	}{
		{
			name: "the agent is running",
			pods: []string{"kube-system/vipctl-agent-x8k2p", agentID},
			want: cluster.Got(true),
		},
		{
			name: "the agent is running on an older Talos release",
			pods: []string{olderAgentID},
			want: cluster.Got(true),
		},
		{
			name: "only the agent's sandbox and similarly named pods exist",
			pods: []string{
				"kube-system/vipctl-agent-x8k2p",
				"default/vipctl-agent:web:01",
				"vipctl/vipctl-agent-check:vipctl-agent-check:01",
			},
			want: cluster.Got(false),
		},
		{name: "no containers are running", want: cluster.Got(false)},
		{
			name: "permission denied",
			pods: []string{agentID},
			hook: failRequest("Containers", status.Error(codes.PermissionDenied, "not authorized")),
			want: cluster.Fact[bool]{Reason: cluster.Unauthorized, Detail: "not authorized"},
		},
		{
			name: "Talos does not implement the call",
			hook: failRequest("Containers", status.Error(codes.Unimplemented, "unknown method Containers")),
			want: cluster.Fact[bool]{Reason: cluster.Unsupported, Detail: "not supported by this Talos version"},
		},
		{
			name: "the container runtime hangs",
			pods: []string{agentID},
			hook: hangRequest("Containers"),
			want: cluster.Fact[bool]{Reason: cluster.Silent, Detail: "the request to list containers timed out"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				n := w.StartNode("cp-1", "10.5.0.2")
				n.SetContainers(tt.pods...)
				n.SetResponseHook(tt.hook)
				c := newTestClient(t, w, "10.5.0.2")
				if got := readNode(t, c, Direct(cp1), Agents).Agent; got != tt.want {
					t.Errorf("Agent = %+v; want %+v", got, tt.want)
				}
				if got := readNode(t, c, Direct(cp1), Everything).Agent; got.Reason != cluster.NotAsked {
					t.Errorf("Agent = %+v without talos.Agents; want no query", got)
				}
			})
		})
	}
}

func TestReadReportsAgentProblem(t *testing.T) {
	at := time.Date(2026, 12, 23, 5, 43, 2, 0, time.UTC)
	unhealthy, healthy := agentlog.State{At: at, Problem: "etcd does not answer"}, agentlog.State{At: at.Add(time.Minute)}
	for _, tt := range []struct{ name, log, want string }{
		{"the agent has a problem", unhealthy.String() + "\n", unhealthy.Problem},
		{"the agent has recovered", unhealthy.String() + "\n" + healthy.String() + "\n", ""},
		{"an older agent does not log its state", "this node leads etcd\n", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
				n := w.StartNode("cp-1", "10.5.0.2")
				n.SetContainers(agentID)
				n.SetLog(agentID, tt.log)
				got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Agents)
				if !got.Agent.Value || got.AgentTrouble != tt.want {
					t.Errorf("agent running: %t, problem: %q; want %q", got.Agent.Value, got.AgentTrouble, tt.want)
				}
			})
		})
	}
}

func TestAgentMoves(t *testing.T) {
	move := agentlog.Move{
		At: time.Date(2026, 12, 23, 5, 43, 2, 123e6, time.UTC), VIP: netip.MustParseAddr("10.5.0.50"),
		From: "cp-3", To: "cp-2", Gone: 357 * time.Millisecond, Reason: "cp-3 was dead or cut off",
	}
	later := move
	later.At, later.From, later.To = move.At.Add(time.Hour), "cp-2", "cp-3"
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		c, node := newTestClient(t, w, "10.5.0.2"), cluster.Node{Name: "cp-1", Addr: cp1}
		if got, err := c.AgentMoves(t.Context(), node); got != nil || err != nil {
			t.Errorf("without an agent: %v, %v; want no moves", got, err)
		}
		n.SetContainers("kube-system/coredns-1:coredns:01", agentID, olderAgentID)
		n.SetLog(agentID, "cp-1 leads etcd\n"+later.String()+"\n")
		n.SetLog(olderAgentID, "2026-12-23T05:43:02.124Z stderr F "+move.String()+"\n")
		if got, err := c.AgentMoves(t.Context(), node); !reflect.DeepEqual(got, []agentlog.Move{move, later}) || err != nil {
			t.Errorf("moves: %v, %v; want %v and %v", got, err, move, later)
		}
		n.SetResponseHook(failRequest("Logs", status.Error(codes.PermissionDenied, "not authorized")))
		if got, err := c.AgentMoves(t.Context(), node); got != nil || err == nil {
			t.Errorf("with permission denied: %v, %v; want an error", got, err)
		}
	})
}
