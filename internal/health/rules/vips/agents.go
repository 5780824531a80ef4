package vips

import (
	"strings"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// AgentsID is the ID of AgentsCheck.
const AgentsID = "vip-agents"

// AgentsCheck verifies that a working agent runs on every control plane node.
var AgentsCheck = diagnosis.Check{
	ID:       AgentsID,
	Category: diagnosis.CategoryVIP,
	Title:    "a working agent runs on every control plane node",
	Impact:   "Fast failover requires an agent on the etcd leader's node.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.Condition(requireAgents),
		diagnosis.FromEachNode("agent status", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent }).Required(),
		diagnosis.FromEachNode("agent status", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent }),
	},
	Rules: []diagnosis.Rule{checkAgents},
	Details: []string{
		"If the VIP owner crashes, the agent on the etcd leader's node moves the VIP. Without that agent, the VIP " +
			"is down for up to 60s. `vipctl monitor --fast-failover` also moves the VIP, but doctor cannot detect the " +
			"monitor. See [how to install the agent](failover.md#install-the-agent).",
		"The check is skipped if no node runs an agent. It warns if an agent is running but cannot move the VIPs. " +
			"It also warns if the agents have reached their limit of three moves in ten minutes away from a node whose " +
			"kube-apiserver keeps failing. Failover after a crash still works at that limit.",
	},
}

var (
	agentMissing = diagnosis.Type{
		Check: AgentsID, Severity: diagnosis.Warn,
		Needs: diagnosis.Machine | diagnosis.LocalKubelet | diagnosis.EtcdQuorum | diagnosis.EtcdData, IsLatent: true,
		Summary:  "no fast failover agent runs on {nodes}",
		Evidence: "Other control plane nodes run an agent.",
		Impact:   "While {that node|one of these nodes} is the etcd leader, the VIP will be down for up to {lease} if another node owns the VIP and crashes.",
		Fix: []string{
			"Find out why the agent pod is not running:",
			"$ kubectl -n kube-system get pods -o wide -l app=vipctl-agent",
			"$ kubectl -n kube-system describe daemonset vipctl-agent",
		},
	}
	moveLimitReached = diagnosis.Type{
		Check: AgentsID, Severity: diagnosis.Warn, IsLatent: true,
		Summary:  "the agents have reached their limit of moves away from {nodes}",
		Evidence: "They moved {vip} away from a failing kube-apiserver on {nodes} three times in the last ten minutes.",
		Impact:   "If that kube-apiserver fails again while its node owns the VIP, the VIP stays there. Failover after a crash still works.",
		Fix:      []string{"Find out why the kube-apiserver stops. The limit ends ten minutes after the first of these moves:", "$ vipctl owner --history"},
	}
	agentNotWorking = diagnosis.Type{
		Check: AgentsID, Severity: diagnosis.Warn,
		Needs: diagnosis.MemberNeeds | diagnosis.LocalEtcd | diagnosis.EtcdQuorum, IsLatent: true,
		Summary:  "the {agent|agents} on {nodes} cannot move the VIPs",
		Evidence: "The {agent reports|agents report}: {error}.",
		Impact:   "If the VIP owner crashes, the VIP may be down for up to {lease}.",
		Fix: []string{
			"Read the agent logs:",
			"$ kubectl -n kube-system logs --prefix --tail=-1 -l app=vipctl-agent",
		},
	}
)

// requireAgents skips the check unless an agent is known to run.
func requireAgents(d *diagnosis.Diagnosis) diagnosis.Outcome {
	queried := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Agent.Known() })
	starting := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Agent.Known() && !n.Agent.Value && !d.Nodes.LacksAgent(n) })
	switch {
	case len(queried) == 0:
		return diagnosis.Skipped("the agent status is unknown")
	case !d.Nodes.Any(analysis.HasAgent):
		return diagnosis.Skipped("no agent is running on " + text.List(queried))
	case len(starting) > 0:
		return diagnosis.Skipped(text.List(starting) + " booted recently, so the agent may still be starting")
	default:
		return diagnosis.Met
	}
}

// checkAgents reports nodes whose agent is missing or not working. A cluster without any agent does
// not use fast failover, which is not a problem.
func checkAgents(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if len(d.VIPs) == 0 || !d.Nodes.Any(analysis.HasAgent) {
		return
	}
	for _, n := range d.Nodes.Each() {
		checkMoveLimit(d, found, n)
		if n.AgentTrouble != "" {
			found.Add(&agentNotWorking, n.Name).With("error", n.AgentTrouble).With("lease", formatLease(d))
		} else if d.Nodes.LacksAgent(n) {
			s := found.Add(&agentMissing, n.Name).With("lease", formatLease(d))
			if len(d.Etcd.Members) == 0 { // the kubelet cannot get its pods from any other node either
				s.Needs |= diagnosis.LocalEtcd
			}
			if n.AgentPodReason != "" {
				s.With("reason", n.AgentPodReason).Evidence = "Kubernetes reports the pod's status as {reason}."
			}
		}
	}
}

// checkMoveLimit reports a node whose next kube-apiserver failure would not move a VIP.
func checkMoveLimit(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	for _, v := range d.Snapshot.VIPs {
		moves := 0
		for _, m := range v.History {
			if m.From == n.Name && strings.Contains(m.Reason, agentlog.NotServing) && d.Nodes.Clocks.Since(n, m.At) < analysis.MoveWindow {
				moves++
			}
		}
		if moves >= analysis.MaxMoves {
			found.Add(&moveLimitReached, n.Name).On(v.Addr)
		}
	}
}
