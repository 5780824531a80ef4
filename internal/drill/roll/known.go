package roll

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// knownProblems returns the problems that do not count against a node: those that the cluster has now, unless an earlier
// attempt caused them.
func (s *step) knownProblems(n *cluster.Node) checks.Scope {
	risks := s.latest.policy.Risks(n.Name, s.Env.VIPs)
	if s.NoReboot && !slices.Contains(s.Accept, checks.BlockerReturn) { // the check allowed these only as a repair
		risks = slices.DeleteFunc(risks, func(b checks.Blocker) bool { return b.Restates() == checks.BlockerReturn })
	}
	known := checks.Scope{}.With(s.latest.policy.Failures(s.Env.VIPs)...).With(risks...)
	if !s.isInterrupted(n) {
		return known
	}
	return slices.DeleteFunc(known, func(e checks.ScopeEntry) bool {
		isOfOtherNode := e.Node != "" && e.Node != n.Name
		if e.Node == n.Name {
			e.Node = s.Attempt.Node.Name
		}
		return !isOfOtherNode && !slices.Contains(s.Attempt.Problems, e)
	})
}

// requireNoNewRisk keeps a mistake that takes effect only at the next boot or failover from spreading to the other nodes.
func (s *step) requireNoNewRisk(n *cluster.Node) *condition {
	risks := s.withoutKnown(n, s.latest.policy.Risks(n.Name, s.Env.VIPs))
	if len(risks) == 0 {
		return nil
	}
	unmet := &condition{stage: "Waiting for the check " + risks[0].ID + " to pass", limit: statusDelay, problem: &risks[0]}
	if (checks.Scope{}).With(s.before.policy.Risks(s.node.Name, s.Env.VIPs)...).Covers(risks[0]) {
		unmet.limit = repairLimit
	}
	return unmet
}

// withoutKnown removes the problems that existed before the action, and their consequences. n is the target.
func (s *step) withoutKnown(n *cluster.Node, problems []checks.Blocker) []checks.Blocker {
	known := slices.Clone(s.known)
	for i := range known {
		if known[i].Node == s.node.Name {
			known[i].Node = n.Name // the node may have been renamed
		}
	}
	return slices.DeleteFunc(problems, func(b checks.Blocker) bool {
		cause := b
		cause.ID = b.Restates()
		return known.Covers(b) || known.Covers(cause)
	})
}

// isKnownOn reports whether a node certainly had the problem before the action.
func (s *step) isKnownOn(node string, b checks.Blocker) bool {
	return slices.Contains(s.known, checks.ScopeEntry{ID: b.ID, Node: node, Certain: true})
}
