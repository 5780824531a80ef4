package safety

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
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

// RemovalSteps returns how to carry out an allowed reset or removal of a node that talosctl cannot reach.
func (p *Policy) RemovalSteps(action Action, name string) (steps []remedy.Step) {
	n := p.snapshot.Node(name)
	isReachable := n != nil && !analysis.IsUnreachable(n)
	if !action.Leaves || isReachable {
		return nil
	}
	if action.Name == Reset.Name {
		steps = append(steps, remedy.Instruction("talosctl reset would fail, because it cannot reach "+name+"."))
	}
	if len(p.checkRemoval(Remove, name)) > 0 || p.nodes.Any(p.etcd.MayHaveForeignData) {
		doctor := remedy.For(p.snapshot).Command("vipctl doctor")
		return append(steps, remedy.Instruction("The node's etcd may be running, or its data may be needed. Run \""+doctor+"\"."))
	}
	m := analysis.FindFirst(p.etcd.Members, func(m *analysis.Member) bool { return m.Name() == name })
	if current := p.etcd.MemberOn(n); current != nil {
		m = current // a stale member can have the same name
	}
	if m != nil {
		steps = append(steps, p.memberRemovalSteps(m)...)
	}
	isWiped := n != nil && n.Reachable.Reason == cluster.Maintenance
	isReplaced := m != nil && m.State == analysis.Replaced // the machine is a working member under another ID
	if !isWiped && !isReplaced {
		steps = append(steps, remedy.Instruction("Wipe the machine before it returns to the cluster, because etcd rejects the data of a removed member."))
	}
	return steps
}

// memberRemovalSteps returns the command that removes a member through a healthy voting member.
func (p *Policy) memberRemovalSteps(m *analysis.Member) []remedy.Step {
	relay := analysis.FindFirst(p.etcd.Members, func(other *analysis.Member) bool {
		return other.Node != nil && analysis.TalosAPIResponds(other.Node) && isHealthyVoter(p.etcd, other.Name())
	})
	if relay == nil {
		return nil
	}
	return remedy.GuardDisruptiveSteps(remedy.OnlyIf("%s will never return with its etcd data", m.Name()), p.etcd.Quorum.CurrentStatus(),
		remedy.Instruction("Remove the member from etcd:"), p.diagnosis.Talosctl(relay.Node, "etcd", "remove-member", m.ID))
}
