package safety

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
)

// checkRemoval blocks the removal of an etcd member that is still running.
func (p *Policy) checkRemoval(action Action, node string) []Blocker {
	if action.Name != Remove.Name {
		return nil
	}
	const crashLoop = "Removing a running member makes etcd crash-loop on that node"
	n := p.snapshot.Node(node)
	switch {
	case isHealthyVoter(p.etcd, node):
		return []Blocker{
			certainBlocker(action.Name, "%s is a healthy etcd member. "+crashLoop+". Use talosctl reset, which removes the member and wipes the node", node),
		}
	case n != nil && p.etcd.Liveness.IsRunningButUnreachable(n):
		return []Blocker{certainBlocker(action.Name, "%s is still running, and only its Talos API is unreachable. "+crashLoop, node)}
	case n != nil && p.etcd.MayHaveRunningMember(n):
		return []Blocker{uncertainBlocker(action.Name, "etcd may still be running on %s. "+crashLoop, node)}
	}
	return nil
}

// resetWarnings returns the conditions of a safe reset. checkQuorum assumes a graceful reset, in which the member leaves
// etcd before it stops.
func (p *Policy) resetWarnings(action Action, node string) (warnings []string) {
	if action.Name != Reset.Name || !isHealthyVoter(p.etcd, node) {
		return nil
	}
	switch p.etcd.Quorum.SurvivesWithout(node) {
	case quorum.Lost:
		warnings = append(warnings, "only a graceful reset is safe, because etcd would lose quorum with --graceful=false")
	case quorum.Pending:
		warnings = append(warnings, "only a graceful reset is safe, because etcd may lose quorum with --graceful=false")
	case quorum.Won:
	}
	for _, other := range p.etcd.NonMembers {
		if analysis.TalosAPIResponds(other.Node) {
			warnings = append(warnings, other.Node.Name+" is not an etcd member")
		}
	}
	return warnings
}
