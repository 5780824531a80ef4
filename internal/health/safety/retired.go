package safety

import (
	"github.com/vipctl/vipctl/internal/health/rules"
)

// RetiredError reports that the user has named a retired node.
type RetiredError struct {
	Node string
	Err  error // the error that the name will cause once discovery has dropped the node
}

func (e *RetiredError) Error() string {
	return e.Node + " has left the cluster: it is unreachable and not an etcd member, although discovery still lists it"
}

// Hint returns the next step.
func (e *RetiredError) Hint() string {
	return "a retired node needs no further action. If " + e.Node + " should rejoin, check its power and network"
}

func (e *RetiredError) Unwrap() error { return e.Err }

// excludeRetiredNodes returns the policy for the cluster without its retired nodes.
func (p *Policy) excludeRetiredNodes() *Policy {
	remaining := p.etcd.WithoutRetiredNodes()
	if remaining == p.snapshot {
		return p
	}
	return NewPolicy(rules.Diagnose(remaining)).WithoutVIPs(p.removedVIPs)
}

// forTarget returns the policy that evaluates an action on a node. That policy ignores retired nodes, unless the target
// itself appears to be retired, as it does after a roll has wiped it.
func (p *Policy) forTarget(node string) *Policy {
	if p.etcd.IsRetired(p.snapshot.Node(node)) {
		return p
	}
	return p.withoutRetired()
}
