package safety

import (
	"github.com/vipctl/vipctl/internal/health/rules"
)

// excludeRetiredNodes returns the policy for the cluster without its retired nodes.
func (p *Policy) excludeRetiredNodes() *Policy {
	remaining := p.etcd.WithoutRetiredNodes()
	if remaining == p.snapshot {
		return p
	}
	return NewPolicy(rules.Diagnose(remaining)).WithoutVIPs(p.removedVIPs)
}

// ForTarget returns the policy that evaluates an action on a node. That policy ignores retired nodes, unless the target
// itself appears to be retired, as it does after a roll has wiped it.
func (p *Policy) ForTarget(node string) *Policy {
	if p.etcd.IsRetired(p.snapshot.Node(node)) {
		return p
	}
	return p.withoutRetired()
}
