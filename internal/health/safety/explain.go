package safety

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// WhySafe explains why an action without blockers is safe, followed by its warnings.
func (p *Policy) WhySafe(action Action, name string) (why string) {
	n, voters, rest := p.snapshot.Node(name), p.etcd.Quorum.Voters, p.etcd.Quorum.VotersAfterRemoval(name)
	certain, _ := p.etcd.Quorum.VotesWithout(name)
	switch {
	case n != nil && p.etcd.MayBeRetired(n):
		why = name + " is unreachable and not an etcd member, so it may have been retired"
	case n != nil && analysis.IsUnreachable(n):
		why = name + " is unreachable, but etcd has quorum without it"
	case p.isRepairOfDowngrade(Request{Action: action, Node: name}):
		why = "etcd on " + name + " is already down, and requires a newer Talos release"
	case action.Leaves:
		why = fmt.Sprintf("etcd will have %s left (quorum %d)", text.Count(len(rest.Votes), "member", "members"), rest.QuorumSize())
	default:
		why = fmt.Sprintf("etcd keeps %d of %s (quorum %d)", certain, text.Count(len(voters.Votes), "member", "members"), voters.QuorumSize())
	}
	if names := p.nodes.Boots.RecentlyBootedNodes(name); len(names) > 0 {
		why += "; " + text.List(names) + " booted recently"
	}
	return strings.Join(append([]string{why}, p.Warnings(action, name)...), "; ")
}

// Warnings returns the risks of an action that do not block it.
func (p *Policy) Warnings(action Action, name string) (warnings []string) {
	n := p.snapshot.Node(name)
	if n == nil {
		return nil
	}
	if !analysis.IsUnreachable(n) {
		warnings = slices.Concat(p.resetWarnings(action, name), p.quorumWarnings(action, name), p.nodeWarnings(action, n))
	}
	for _, s := range []*diagnosis.AnalyzedSymptom{etcd.UnstableLeader(p.diagnosis), p.firewallSymptom()} {
		if s != nil {
			warnings = append(warnings, s.SummaryText())
		}
	}
	for i := range p.diagnosis.VIPs {
		if v := &p.diagnosis.VIPs[i]; v.SoleOwner() == name && analysis.IsInCloud(n) {
			warnings = append(warnings, "moving "+v.Addr.String()+" requires a valid cloud API token, which vipctl cannot verify")
		}
	}
	boots := slices.Contains(diagnosis.WithBoot, action.Name) && !analysis.IsUnreachable(n)
	warnings = slices.Concat(warnings, p.overdueRestarts(name), p.rollbackWarnings(action, n), p.diagnosis.Caveats(name, boots))
	if action.Name == Upgrade.Name {
		warnings = slices.Concat(warnings, imageWarnings(n, action.Image), preUpgradeSteps(n))
	}
	return warnings
}

// quorumWarnings returns the weaknesses of the etcd members that remain without the node.
func (p *Policy) quorumWarnings(action Action, name string) (warnings []string) {
	votes, _ := p.etcd.Quorum.VotesWithout(name)
	unreachable := p.nodes.NamesMatching(func(n *cluster.Node) bool { return analysis.IsUnreachable(n) && p.etcd.MemberOn(n) != nil })
	if len(unreachable) > 0 && !action.Leaves && votes == p.etcd.Quorum.Voters.QuorumSize() {
		warnings = append(warnings, text.List(unreachable)+text.SingularOrPlural(unreachable, " is", " are")+" unreachable, so no other node can be taken down")
	}
	for _, s := range p.diagnosis.Symptoms() {
		interruptsEtcd := s.IsRecurring() && (s.Check == etcd.LeaderID || s.Check == nodes.UpID)
		if s == etcd.UnstableLeader(p.diagnosis) {
			continue // every action has a warning about the elections
		}
		isWeakness := s.MayBePlanned || interruptsEtcd || (s.Check == etcd.VotersID && s.Severity != diagnosis.Note)
		others := slices.DeleteFunc(slices.Clone(s.Nodes), func(node string) bool { return node == name || !isHealthyVoter(p.etcd, node) })
		if isWeakness && slices.Contains(p.etcd.Quorum.NodesNeededWithout(others...), name) {
			warnings = append(warnings, "quorum would depend on "+text.List(others)+", but "+s.Describe())
		}
	}
	return warnings
}

func (p *Policy) nodeWarnings(action Action, n *cluster.Node) (warnings []string) {
	if endpoint := vips.ResolvedClusterEndpoint(p.diagnosis); p.nodes.ClientEndpoints.SoleNodeWithAddress(endpoint.Addresses) == n.Name {
		warnings = append(warnings, describeEndpointOutage(action, endpoint.Name, n.Name))
	}
	if action.Name == Reset.Name && analysis.IsEtcdStopped(n) {
		warnings = append(warnings, "etcd is not running on "+n.Name+", so talosctl reset requires --graceful=false")
	}
	started := analysis.Service(n, "etcd").Since
	if trustd := analysis.Service(n, "trustd").Since; analysis.RestartsEtcdOnChange(n) && !trustd.IsZero() {
		started = trustd // etcd may have restarted since the boot
	}
	isReconfigured := !started.IsZero() && (n.ConfigChangedAt.Value.After(started) || n.EtcdConfig.Value.ChangedAt.After(started))
	if isReconfigured && slices.Contains(diagnosis.WithBoot, action.Name) {
		warnings = append(warnings, n.Name+" has not booted with its latest machine configuration, and some settings fail only during a boot")
	}
	return warnings
}

// describeEndpointOutage states the effect of an action on the only node that serves the cluster endpoint.
func describeEndpointOutage(action Action, endpoint, node string) string {
	outage := "clients of the cluster endpoint " + endpoint + " lose the Kubernetes API "
	switch action.Name {
	case Reconfigure.Name:
		return "if the change restarts the kube-apiserver on " + node + ", it interrupts the clients of " + endpoint
	case Reset.Name:
		return outage + "until " + node + " is reinstalled, so move the endpoint first"
	default:
		return outage + "while " + node + " is down"
	}
}

// preUpgradeSteps returns the steps that must precede a Talos upgrade of the node.
func preUpgradeSteps(n *cluster.Node) (steps []string) {
	removed := analysis.UnsupportedEtcdArgs(n)
	for _, release := range slices.Sorted(maps.Keys(removed)) {
		if !analysis.RunsTalosMinorAtLeast(n, release) {
			steps = append(steps, fmt.Sprintf("before upgrading to Talos 1.%d, remove %s from cluster.etcd.extraArgs, or etcd will not start",
				release, text.List(removed[release])))
		}
	}
	return steps
}
