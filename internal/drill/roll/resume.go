package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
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
	j := r.newJournal("", 0)
	if err := r.refresh(ctx, &j); err != nil {
		return err
	}
	if r.Attempt == nil { // an earlier release saved the roll, without the problems that it ignored
		risks := r.latest.policy.Risks(r.Current.Name, r.Env.VIPs)
		r.Attempt = &runstate.Attempt{Node: r.Current, Problems: r.Overrides.Scope.With(risks...)}
	}
	if r.baseline == nil {
		r.setBaseline(reconstructBaseline(*r.latest.Snapshot, r.Attempt.Node))
		r.latest = r.compare(ctx, r.latest.State)
	}
	j.out.Target = r.Attempt.Node.Name
	return r.awaitInterrupted(ctx, &j)
}

// awaitInterrupted waits until the interrupted node has recovered, or waiting is futile. Such a wait applies the conditions of
// a turn, but has no action and no result.
func (r *Roll) awaitInterrupted(ctx context.Context, j *journal) error {
	t := newTurn(r.task(), r.Attempt.Node.Name, r.Attempt, time.Now())
	t.node = r.Attempt.Node
	for {
		t.advanceClock(time.Now())
		t.latest = r.latest
		n := t.latest.find(t.node)
		if n == nil {
			return nil
		}
		if t.isUndisrupted(n) && !r.isUnrepeatable(n) {
			return nil
		}
		if t.waitingFor = t.evaluateInterrupted(n); t.waitingFor == nil {
			r.completeInterrupted(&t, n, j)
			return nil
		}
		if r.DryRun {
			return nil
		}
		j.showWait(&t)
		isOverdue := t.now.After(t.deadline)
		if t.hasExpired(t.waitingFor) || (isOverdue && analysis.TalosAPIResponds(n)) {
			return nil
		}
		if isOverdue {
			return fmt.Errorf("%w: %w", ErrNotRecovered, t.waitingFor.cause(t.latest))
		}
		if err := cmp.Or(pause.For(ctx, pollInterval), r.refresh(ctx, j)); err != nil {
			return err
		}
	}
}

// completeInterrupted marks a verified node as done if its action succeeded. A new image proves that for a plain
// talosctl upgrade, whose repetition would overwrite the image for a rollback.
func (r *Roll) completeInterrupted(t *turn, n *cluster.Node, j *journal) {
	hasUpgraded := t.isUpgrade() && t.runsOnlyTalosctl() && hasImageChanged(t.node, n)
	isComplete := !r.NoReboot && (r.Current != nil || hasUpgraded)
	if !isComplete && !r.isUnrepeatable(n) {
		return
	}
	j.show(strings.Join(slices.Concat([]string{t.target + " is done."}, t.describeUnverified(n), t.describeSideEffects(n)), " "))
	if !isComplete {
		j.show("warning: the command was not repeated on " + t.target + ". If you have edited the patch, apply your edits to that node afterward.")
	}
	r.recordVersions(t.node, n)
	r.Left = text.Without(r.Left, t.target)
	r.Done, r.Attempt, r.Current = append(r.Done, t.target), nil, nil
}

// isUnrepeatable reports whether the command has made a change to the interrupted node's VIPs that the roll cannot repeat. A
// patch that deletes a VIP fails the second time. The first node of a new VIP has no successor until the roll has continued.
func (r *Roll) isUnrepeatable(n *cluster.Node) bool {
	if !r.NoReboot || r.Current == nil {
		return false
	}
	lacksSuccessor := func(addr netip.Addr) bool {
		mayHaveVIP := func(n *cluster.Node) bool {
			return !r.latest.isRetired(n.Name) && (!n.VIPs.Known() || slices.Contains(n.VIPs.Value, addr))
		}
		return !mayHaveVIP(r.Current) && r.latest.nodeCount() > 1 && r.latest.nodes.Count(mayHaveVIP) == 1
	}
	isBlocked := slices.ContainsFunc(n.VIPs.Value, lacksSuccessor) && !slices.Contains(r.Accept, checks.BlockerSuccessor)
	return isBlocked || len(r.latest.findVIPsRemovedFrom(r.Current, n)) > 0
}

// evaluateInterrupted is like evaluate, but ignores the other nodes. They may have changed since, and Plan checks them.
func (t *turn) evaluateInterrupted(n *cluster.Node) *condition {
	t.before, t.known = t.latest, t.knownProblems(n)
	unmet := t.evaluate(nil)
	hasBootedLongAgo := n.BootedSince(t.node) && !t.latest.nodes.Boots.HasBootedWithin(chaos.RebootLimit, n)
	if unmet != nil && hasBootedLongAgo {
		unmet.limit = statusDelay
	}
	return unmet
}

// isInterrupted reports whether the roll has already acted on a node that is not done.
func (r *Roll) isInterrupted(n *cluster.Node) bool {
	return r.Attempt != nil && r.latest.find(r.Attempt.Node) == n
}
