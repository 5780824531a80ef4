package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ErrNotRecovered means that the node at which a continued roll had stopped is still down.
var ErrNotRecovered = errors.New("the interrupted node has not recovered")

// resume waits for the node at which an earlier run stopped. The node is done if its action succeeded, and it has since
// rebooted and passes verification. Otherwise the roll repeats the node, which lets a corrected command repair it.
func (r *Roll) resume(ctx context.Context) error {
	if r.Attempt == nil && r.Current == nil {
		return nil
	}
	if err := r.reconnect(ctx); err != nil {
		return err
	}
	if r.Attempt == nil { // an earlier release saved the roll, without the problems that it ignored
		risks := r.latest.policy.Risks(r.Current.Name, r.Env.VIPs)
		r.Attempt = &runstate.Attempt{Node: r.Current, Problems: r.Overrides.Scope.With(risks...)}
	}
	s := r.newStep(r.Attempt.Node.Name, 0)
	s.node = r.Attempt.Node
	return s.awaitInterrupted(ctx)
}

func (s *step) awaitInterrupted(ctx context.Context) error {
	for deadline := time.Now().Add(s.NodeTimeout); ; {
		n := s.latest.find(s.node)
		if n == nil {
			s.showStage("warning: skipping " + s.node.Name + ", which is no longer in the cluster")
			return nil
		}
		if s.isUndisrupted(n) {
			return nil
		}
		switch unmet := s.evaluateInterrupted(n); {
		case unmet == nil:
			s.completeInterrupted(n)
			return nil
		case s.DryRun || s.hasExpired(unmet):
			return nil
		case time.Now().After(deadline) && analysis.TalosAPIResponds(n):
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%w: %w", ErrNotRecovered, unmet.cause(s.latest))
		}
		if err := cmp.Or(pause.For(ctx, pollInterval), s.reconnect(ctx)); err != nil {
			return err
		}
	}
}

// completeInterrupted marks a verified node as done if its action succeeded. A new image proves that for a plain
// talosctl upgrade, whose repetition would overwrite the image for a rollback.
func (s *step) completeInterrupted(n *cluster.Node) {
	hasUpgraded := s.isUpgrade() && s.RunsOnlyTalosctl() && hasImageChanged(s.node, n)
	if s.NoReboot || (s.Current == nil && !hasUpgraded) {
		return
	}
	s.showStage(strings.Join(slices.Concat([]string{s.node.Name + " is done."}, s.describeUnverified(n), s.describeSideEffects(n)), " "))
	s.recordVersions(s.node, n)
	s.Left = text.Without(s.Left, s.node.Name)
	s.Done, s.Attempt, s.Current = append(s.Done, s.node.Name), nil, nil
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
