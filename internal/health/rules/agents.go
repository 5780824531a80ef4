package rules

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/vip"
)

// VIPAgents is a check.
const VIPAgents = "vip-agents"

var vipAgentsCheck = Check{
	ID:       VIPAgents,
	Category: CategoryVIP,
	Title:    "a working agent runs on every control plane node",
	Impact:   "fast failover requires an agent on the etcd leader's node",
	Requires: ofVIP(knowsAgents),
	Rules:    []Rule{findAgents},
	Details: []string{
		"If the node that has the VIP crashes, the agent on the node that leads etcd moves the VIP within " +
			"about 2s. `vipctl monitor --fast-failover` does the same without pods, which doctor cannot see. To " +
			"[switch on the agent](failover.md):",
		"```\n" +
			"kubectl apply -f https://github.com/vipctl/vipctl/releases/latest/download/agent.yaml\n" +
			"```",
		"An agent that is unable to move the VIPs runs, but lacks what doctor names. Its log says since when.",
	},
}

// Agents, of which only the one beside etcd's leader acts.
var (
	agentMissing = &symptomType{Check: VIPAgents, Grade: Warn, needs: machine | localKubelet, IsLatent: true,
		what:  "no agent runs on {nodes}, unlike the others",
		means: "if another node has the VIP and crashes while {it leads|one of them leads} etcd, the VIP is gone for up to {1}",
		do:    lookAtAgents}
	agentMissingNow = &symptomType{Check: VIPAgents, Grade: Warn, needs: machine | localKubelet, IsLatent: true,
		what:  "{2} leads etcd without an agent: if {3} crashes, the VIP is gone for up to {1}",
		means: "only the agent on the node that leads etcd acts, and none runs on {nodes}",
		do:    lookAtAgents}
	agentUnable = &symptomType{Check: VIPAgents, Grade: Warn, needs: memberNeeds | localEtcd | majority, IsLatent: true,
		what:  "the {agent|agents} on {nodes} {is|are} unable to move the VIPs: {2}",
		means: "if the node that has the VIP crashes, the VIP can be gone for up to {1}",
		do:    []remedy.Step{remedy.Run("vipctl doctor explain %s", VIPAgents), remedy.Run("kubectl -n kube-system logs --prefix --tail=-1 -l app=vipctl-agent")}}
	lookAtAgents = []remedy.Step{remedy.Run("kubectl -n kube-system get pods -o wide -l app=vipctl-agent"), remedy.Run("kubectl -n kube-system describe daemonset vipctl-agent")}
)

// findAgents finds the nodes without an agent, or with one that does not work. If no node has one, that is a choice.
func findAgents(d *Diagnosis, found *Symptoms) {
	if len(d.VIPs) == 0 || d.Nodes.Count(analysis.HasAgent) == 0 {
		return
	}
	lease, leader := text.Seconds(cmp.Or(d.Nodes.Timing().Lease, vip.DefaultLease)), d.Etcd.Leader
	for _, n := range d.Snapshot.Each() {
		if n.AgentTrouble != "" {
			found.add(agentUnable, []string{n.Name}, lease, n.AgentTrouble)
		}
	}
	without := d.Nodes.NamesOf(d.Nodes.LacksAgent)
	if len(without) == 0 {
		return
	}
	for _, v := range d.VIPs {
		isAtRisk := leader != nil && leader.Node != nil && slices.Contains(without, leader.Node.Name) && v.Ownership == vip.Owned && v.Holder() != leader.Node.Name
		if isAtRisk {
			found.add(agentMissingNow, without, lease, leader.Node.Name, v.Holder())
			return
		}
	}
	found.add(agentMissing, without, lease)
}
