package roll

import (
	"errors"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/safety"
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
	problems := append(s.latest.policy.Failures(s.Env.VIPs), risks...)
	known := checks.Scope{}.With(problems...)
	if !s.isInterrupted(n) {
		return known
	}
	added := uncovered(renameNode(s.Attempt.Problems, s.Attempt.Node.Name, n.Name), problems...)
	return slices.DeleteFunc(known, func(e checks.ScopeEntry) bool {
		isOfOtherNode := e.Node != "" && e.Node != n.Name
		return !isOfOtherNode && slices.Contains(added, e)
	})
}

// requireNoNewRisk keeps a mistake that takes effect only at the next boot or failover from spreading to the other nodes.
func (s *step) requireNoNewRisk(n *cluster.Node) *condition {
	risks := s.withoutKnown(n, s.latest.policy.Risks(n.Name, s.Env.VIPs))
	if len(risks) == 0 {
		return s.requireControllerRetries(n)
	}
	unmet := &condition{stage: "Waiting for the check " + risks[0].ID + " to pass", limit: statusDelay, problem: &risks[0]}
	if (checks.Scope{}).With(s.before.policy.Risks(s.node.Name, s.Env.VIPs)...).Covers(risks[0]) {
		unmet.limit = repairLimit
	}
	return unmet
}

// requireControllerRetries waits for the controllers that were already failing. Until its backoff ends, such a controller
// has not read the new configuration.
func (s *step) requireControllerRetries(n *cluster.Node) *condition {
	for _, f := range n.FailingControllers.Value {
		age := s.latest.nodes.Clocks.Since(n, f.Last)
		if f.RecoveredAt.IsZero() && age > time.Since(s.exitedAt) && age < repairLimit && !n.BootedSince(s.node) {
			return &condition{stage: "Waiting for Talos to retry " + f.Controller, err: errors.New("no retry of " + f.Controller + " on " + n.Name)}
		}
	}
	return nil
}

// withoutKnown removes the problems that existed before the action, and their consequences. n is the target.
func (s *step) withoutKnown(n *cluster.Node, problems []checks.Blocker) []checks.Blocker {
	known := renameNode(s.known, s.node.Name, n.Name)
	return slices.DeleteFunc(problems, func(b checks.Blocker) bool { return known.Covers(b) || known.Covers(safety.CauseOf(b)) })
}

// isKnownOn reports whether a node had the problem before the action.
func (s *step) isKnownOn(node string, b checks.Blocker) bool {
	return !slices.ContainsFunc(uncovered(s.known, b), func(e checks.ScopeEntry) bool { return e.Node == node })
}

func uncovered(scope checks.Scope, problems ...checks.Blocker) checks.Scope {
	return scope.With(problems...)[len(scope):]
}

func renameNode(scope checks.Scope, from, to string) checks.Scope {
	scope = slices.Clone(scope)
	for i := range scope {
		if scope[i].Node == from {
			scope[i].Node = to
		}
	}
	return scope
}
