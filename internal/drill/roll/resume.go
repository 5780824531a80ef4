package roll

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ErrNotRecovered means that the node at which a continued roll had stopped is still down.
var ErrNotRecovered = errors.New("the interrupted node has not recovered")

// resume waits for the node at which an earlier run stopped. The node is done if its action succeeded, and it has since
// rebooted and passes verification. Otherwise the roll repeats the node, which lets a corrected command repair it.
func (r *Roll) resume(ctx context.Context) error {
	if r.Attempt == nil && r.Current != nil { // an earlier release saved the roll
		r.Attempt = &runstate.Attempt{Node: r.Current, Problems: r.Overrides.Scope}
	}
	if r.Attempt == nil {
		return nil
	}
	s := r.newStep(r.Attempt.Node.Name, 0)
	s.node = r.Attempt.Node
	for deadline := time.Now().Add(r.NodeTimeout); ; {
		if err := r.refresh(ctx); err != nil {
			return err
		}
		n := r.latest.find(s.node)
		if n == nil || s.isUndisrupted(n) {
			return nil
		}
		unmet := s.evaluateInterrupted(n)
		switch {
		case unmet == nil && r.Current != nil && !r.NoReboot:
			r.recordVersions(s.node, n)
			r.Left = slices.DeleteFunc(r.Left, func(name string) bool { return name == s.node.Name })
			r.Done, r.Attempt, r.Current = append(r.Done, s.node.Name), nil, nil
			return nil
		case unmet == nil || r.DryRun || s.hasExpired(unmet):
			return nil
		case time.Now().After(deadline) && analysis.TalosAPIResponds(n):
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%w: %w", ErrNotRecovered, unmet.cause(r.latest))
		}
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// evaluateInterrupted is like evaluate, but ignores the other nodes. They may have changed since, and Plan checks them.
func (s *step) evaluateInterrupted(n *cluster.Node) *condition {
	s.before, s.known = s.latest, s.knownProblems(n)
	unmet := s.evaluate()
	hasBootedLongAgo := n.BootedSince(s.node) && !s.latest.nodes.Boots.HasBootedWithin(chaos.RebootLimit, n)
	if unmet != nil && hasBootedLongAgo {
		unmet.limit = statusDelay
	}
	return unmet
}

// isInterrupted reports whether the roll has already acted on a node that is not done.
func (r *Roll) isInterrupted(n *cluster.Node) bool {
	return r.Attempt != nil && r.latest.find(r.Attempt.Node) == n
}

// knownProblems returns the problems that do not count against a node: those that the cluster has now, except for the
// problems of the node that an earlier attempt caused.
func (s *step) knownProblems(n *cluster.Node) checks.Scope {
	policy := s.latest.policy
	known := checks.Scope{}.With(policy.Failures(s.Env.VIPs)...).With(policy.Risks(n.Name, s.Env.VIPs)...)
	if !s.isInterrupted(n) {
		return known
	}
	return slices.DeleteFunc(known, func(e checks.ScopeEntry) bool {
		isOfNode := e.Node == n.Name
		e.Node = s.Attempt.Node.Name
		return isOfNode && !slices.Contains(s.Attempt.Problems, e)
	})
}
