package vips

import (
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
	Requires: []diagnosis.Requirement{diagnosis.HasVIP, requireAgents, diagnosis.Fact("agent status", func(n *cluster.Node) cluster.Fact[bool] { return n.Agent })},
	Rules:    []diagnosis.Rule{checkAgents},
	Details: []string{
		"If the VIP owner crashes, the agent on the etcd leader's node moves the VIP. The failover usually takes " +
			"less than 1s. If the VIP owner was also the etcd leader, it takes 1-2s, because etcd must first elect " +
			"a new leader. `vipctl monitor --fast-failover` does the same without pods, but doctor cannot detect " +
			"the monitor. See [how to install the agent](failover.md#install-the-agent).",
		"If an agent is running but cannot move the VIPs, doctor reports the reason. The agent's log shows when " +
			"the problem started.",
	},
}

var (
	agentMissing = diagnosis.Type{
		Check: AgentsID, Severity: diagnosis.Warn, Needs: diagnosis.Machine | diagnosis.LocalKubelet, IsLatent: true,
		Summary:  "no fast failover agent runs on {nodes}",
		Evidence: "Other control plane nodes run an agent.",
		Impact:   "While {that node|one of these nodes} is the etcd leader, the VIP will be down for up to {lease} if another node owns the VIP and crashes.",
		Fix: []string{
			"Find out why the agent pod is not running:",
			"$ kubectl -n kube-system get pods -o wide -l app=vipctl-agent",
			"$ kubectl -n kube-system describe daemonset vipctl-agent",
		},
	}
	agentNotWorking = diagnosis.Type{
		Check: AgentsID, Severity: diagnosis.Warn,
		Needs: diagnosis.MemberNeeds | diagnosis.LocalEtcd | diagnosis.EtcdQuorum, IsLatent: true,
		Summary:  "the {agent|agents} on {nodes} cannot move the VIPs",
		Evidence: "The {agent reports|agents report}: {error}.",
		Impact:   "If the VIP owner crashes, the VIP may be down for up to {lease}.",
		Fix: []string{
			"Read about this check, then read the agent logs:",
			"$ vipctl doctor explain " + AgentsID,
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
	case d.Nodes.Count(analysis.HasAgent) == 0:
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
	if len(d.VIPs) == 0 || d.Nodes.Count(analysis.HasAgent) == 0 {
		return
	}
	for _, n := range d.Nodes.Each() {
		if n.AgentTrouble != "" {
			found.Add(&agentNotWorking, n.Name).With("error", n.AgentTrouble).With("lease", formatLease(d))
		} else if d.Nodes.LacksAgent(n) {
			found.Add(&agentMissing, n.Name).With("lease", formatLease(d))
		}
	}
}
