package roll

import (
	"errors"
	"slices"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// knownProblems returns the problems that do not count against a node: those that the cluster has now, unless an earlier
// attempt caused them.
func (t *turn) knownProblems(n *cluster.Node) checks.Scope {
	risks := t.latest.policy.Risks(n.Name, t.vips)
	if t.noReboot && !slices.Contains(t.accept, checks.BlockerReturn) { // the check allowed these only as a repair
		risks = slices.DeleteFunc(risks, func(b checks.Blocker) bool { return b.Restates() == checks.BlockerReturn })
	}
	problems := append(t.latest.policy.Failures(t.vips), risks...)
	known := checks.Scope{}.With(problems...)
	if t.earlier == nil || t.latest.find(t.earlier.Node) != n {
		return known
	}
	added := uncovered(renameNode(t.earlier.Problems, t.earlier.Node.Name, n.Name), problems...)
	return slices.DeleteFunc(known, func(e checks.ScopeEntry) bool {
		isOfOtherNode := e.Node != "" && e.Node != n.Name
		return !isOfOtherNode && slices.Contains(added, e)
	})
}

// requireNoNewRisk keeps a mistake that takes effect only at the next boot or failover from spreading to the other nodes.
func (t *turn) requireNoNewRisk(n *cluster.Node) *condition {
	risks := t.withoutKnown(n, t.latest.policy.Risks(n.Name, t.vips))
	if len(risks) == 0 {
		return t.requireControllerRetries(n)
	}
	unmet := &condition{kind: riskFound, subject: risks[0].ID, message: awaitingCheck(risks[0].ID), limit: statusDelay, problem: &risks[0]}
	if (checks.Scope{}).With(t.before.policy.Risks(t.node.Name, t.vips)...).Covers(risks[0]) {
		unmet.limit = repairLimit
	}
	return unmet
}

// requireControllerRetries waits for the controllers that were already failing. Until its backoff ends, such a controller
// has not read the new configuration.
func (t *turn) requireControllerRetries(n *cluster.Node) *condition {
	for _, f := range n.FailingControllers.Value {
		age := t.latest.nodes.Clocks.Since(n, f.Last)
		if f.RecoveredAt.IsZero() && age > t.now.Sub(t.exitedAt) && age < repairLimit && !n.BootedSince(t.node) {
			err := errors.New("no retry of " + f.Controller + " on " + n.Name)
			return &condition{kind: retryPending, message: "Waiting for Talos to retry " + f.Controller, err: err}
		}
	}
	return nil
}

// withoutKnown removes the problems that existed before the action, and their consequences. n is the target.
func (t *turn) withoutKnown(n *cluster.Node, problems []checks.Blocker) []checks.Blocker {
	known := renameNode(t.known, t.node.Name, n.Name)
	return slices.DeleteFunc(problems, func(b checks.Blocker) bool { return known.Covers(b) || known.Covers(safety.CauseOf(b)) })
}

// isKnownOn reports whether a node had the problem before the action.
func (t *turn) isKnownOn(node string, b checks.Blocker) bool {
	return !slices.ContainsFunc(uncovered(t.known, b), func(e checks.ScopeEntry) bool { return e.Node == node })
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
