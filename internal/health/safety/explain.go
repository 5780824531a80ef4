package safety

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// WhySafe explains why an action without blockers is safe.
func (p *Policy) WhySafe(action Action, name string) (why string) {
	n, voters, rest := p.snapshot.Node(name), p.etcd.Quorum.Voters, p.etcd.Quorum.VotersAfterRemoval(name)
	certain, _ := p.etcd.Quorum.VotesWithout(name)
	switch {
	case n != nil && analysis.IsUnreachable(n):
		why = name + " is unreachable, but etcd has quorum without it"
	case action.Leaves:
		why = fmt.Sprintf("etcd will have %s left (quorum %d)", text.Count(len(rest.Votes), "member", "members"), rest.QuorumSize())
	default:
		why = fmt.Sprintf("etcd keeps %d of %s (quorum %d)", certain, text.Count(len(voters.Votes), "member", "members"), voters.QuorumSize())
	}
	if n != nil && !analysis.IsUnreachable(n) {
		why += p.describeCaveats(n, action, certain == voters.QuorumSize())
	}
	if names := p.nodes.Boots.RecentlyBootedNodes(name); len(names) > 0 {
		why += "; " + text.List(names) + " booted recently"
	}
	for i := range p.diagnosis.VIPs {
		if v := &p.diagnosis.VIPs[i]; v.SoleOwner() == name && analysis.IsInCloud(n) {
			why += "; moving " + v.Addr.String() + " requires a valid cloud API token, which vipctl cannot verify"
		}
	}
	if action.Name == Upgrade.Name && n != nil {
		why += describePreUpgradeSteps(n)
	}
	return why
}

// describeCaveats returns the warnings that accompany a safe action. isLast is true if etcd needs all remaining
// members for quorum after the action.
func (p *Policy) describeCaveats(n *cluster.Node, action Action, isLast bool) (notes string) {
	unreachable := p.nodes.NamesMatching(analysis.IsUnreachable)
	if len(unreachable) > 0 && !action.Leaves && isLast {
		notes = "; " + text.List(unreachable) + text.SingularOrPlural(unreachable, " is", " are") + " unreachable, so no other node can be taken down"
	}
	if endpoint := vips.ResolvedClusterEndpoint(p.diagnosis); p.nodes.ClientEndpoints.SoleNodeWithAddress(endpoint.Addresses) == n.Name {
		notes += "; clients of the cluster endpoint " + endpoint.Name + " lose the Kubernetes API while " + n.Name + " is down"
	}
	if action.Name == Reset.Name && analysis.IsEtcdStopped(n) {
		notes += "; etcd is not running on " + n.Name + ", so talosctl reset requires --graceful=false"
	}
	return notes
}

// describePreUpgradeSteps returns the steps that must precede a Talos upgrade of the node, or "" if there are none.
func describePreUpgradeSteps(n *cluster.Node) (steps string) {
	removed := analysis.UnsupportedEtcdArgs(n)
	for _, release := range slices.Sorted(maps.Keys(removed)) {
		if !analysis.RunsTalosMinorAtLeast(n, release) {
			steps += fmt.Sprintf("; before upgrading to Talos 1.%d, remove %s from cluster.etcd.extraArgs, or etcd will not start",
				release, text.List(removed[release]))
		}
	}
	return steps
}
