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
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A roll resumes by three rules:
//
//  1. A node is done only while it has the roll's change (see review.go).
//  2. The roll waits only for what time can fix. For any other problem, it runs the command, which may be the repair.
//  3. A printed command names its roll by ID.

// ErrNotRecovered means that the node at which a continued roll had stopped is still down.
var ErrNotRecovered = errors.New("the interrupted node has not recovered")

// resume determines which nodes of a continued roll are done.
func (r *Roll) resume(ctx context.Context) error {
	j := r.newJournal("", 0)
	if err := r.refresh(ctx, &j); err != nil {
		return err
	}
	r.upgradeProgress()
	for _, addr := range r.Env.VIPs {
		if r.isAddingVIP(addr) {
			r.addedVIPs = append(r.addedVIPs, addr)
		}
	}
	r.Env.VIPs = slices.DeleteFunc(slices.Clone(r.Env.VIPs), r.isAddingVIP)
	r.latest = r.compare(ctx, r.latest.State)
	if r.Attempt != nil {
		j.out.Target = r.Attempt.Node.Name
		if err := r.resumeInterrupted(ctx, &j); err != nil {
			return err
		}
	}
	for _, n := range r.latest.Snapshot.Each() {
		switch change := r.changeOf(n); {
		case r.isInterrupted(n):
			if r.examine(ctx, n).isConfigChange {
				r.reconfiguredBefore = n.Name
			}
		case r.isDone(n), change != nil && change.HasSucceeded:
			r.review(ctx, n, &j)
		}
	}
	r.reviewImages()
	r.inherited = r.latest.problems
	return nil
}

// upgradeProgress adds the attempt and the baseline that an earlier release did not save.
func (r *Roll) upgradeProgress() {
	if r.Attempt == nil && r.Current != nil {
		risks := r.latest.policy.Risks(r.Current.Name, r.Env.VIPs)
		r.Attempt = &runstate.Attempt{Node: r.Current, Problems: r.Overrides.Scope.With(risks...)}
	}
	if r.Attempt != nil && r.baseline == nil {
		r.setBaseline(reconstructBaseline(*r.latest.Snapshot, r.Attempt.Node))
	}
}

// isAddingVIP reports whether a VIP is new since the baseline, and lacks an owner or a second node. Only the command can provide
// them, so the roll does not require them, as in its first run.
func (r *Roll) isAddingVIP(addr netip.Addr) bool {
	if r.Baseline == nil || r.Baseline.VIP(addr) != nil {
		return false
	}
	configured := r.latest.nodes.Count(func(n *cluster.Node) bool { return slices.Contains(n.VIPs.Value, addr) })
	return configured < 2 || !r.latest.nodes.Any(func(n *cluster.Node) bool { return analysis.HasAddress(n, addr) })
}

// resumeInterrupted reviews the node at which the earlier run stopped, if its action has succeeded and it passes verification.
// Otherwise the node remains interrupted, and the roll repeats it.
func (r *Roll) resumeInterrupted(ctx context.Context, j *journal) error {
	t := newTurn(r.task(), r.Attempt.Node.Name, r.Attempt, time.Now())
	t.node = r.Attempt.Node
	n, err := r.awaitVerification(ctx, &t, j)
	if n == nil || !r.hasActionSucceeded(ctx, n) {
		return err
	}
	if !r.NoReboot { // the reboot shows that the node had the change
		r.markDone(n)
	}
	if r.review(ctx, n, j); slices.Contains(r.Left, n.Name) {
		return nil
	}
	if r.isDone(n) {
		j.show(strings.Join(slices.Concat([]string{t.target + " is done."}, t.describeUnverified(n), t.describeSideEffects(n)), " "))
	}
	r.recordVersions(t.node, n)
	r.Attempt, r.Current = nil, nil
	return nil
}

// awaitVerification applies the conditions of a turn to the interrupted node. It returns the node once they are met, and nil
// if waiting cannot help.
func (r *Roll) awaitVerification(ctx context.Context, t *turn, j *journal) (*cluster.Node, error) {
	var restartedAt time.Time
	if n := r.latest.find(t.node); n != nil && !r.examine(ctx, n).isConfigChange { // another reboot is no repair
		restartedAt = t.now
	}
	for {
		t.advanceClock(time.Now())
		t.latest = r.latest
		n := t.latest.find(t.node)
		if n == nil || (!t.noReboot && t.isUndisrupted(n)) {
			return nil, nil
		}
		if t.waitingFor = t.evaluateInterrupted(n); t.waitingFor == nil {
			return n, nil
		}
		if t.latest.isInTransition(n) {
			restartedAt = t.now
		}
		isOverdue := t.now.After(t.deadline)
		if r.DryRun || t.now.Sub(restartedAt) >= statusDelay || t.hasExpired(t.waitingFor) || (isOverdue && analysis.TalosAPIResponds(n)) {
			return nil, nil
		}
		j.showWait(t)
		if isOverdue {
			return nil, fmt.Errorf("%w: %w", ErrNotRecovered, t.waitingFor.cause(t.latest))
		}
		if err := cmp.Or(pause.For(ctx, pollInterval), r.refresh(ctx, j)); err != nil {
			return nil, err
		}
	}
}

// isInTransition reports whether the state of a node may change without a repair. A reboot can also end a crash loop.
func (s *state) isInTransition(n *cluster.Node) bool {
	isDownOrGoingDown := !analysis.TalosAPIResponds(n) || analysis.IsShuttingDown(n)
	return isDownOrGoingDown || s.nodes.IsRestarting(n) || s.isUnobserved(n)
}

// evaluateInterrupted is like evaluate, but ignores the other nodes. They may have changed since, and Plan checks them.
func (t *turn) evaluateInterrupted(n *cluster.Node) *condition {
	t.before, t.known = t.latest, t.knownProblems(n)
	return t.evaluate(nil)
}

// hasActionSucceeded reports whether the action on the interrupted node is complete. A single talosctl call is complete if it
// had an effect, even if talosctl lost its connection or vipctl was killed.
func (r *Roll) hasActionSucceeded(ctx context.Context, n *cluster.Node) bool {
	t, change := r.task(), r.changeOf(n)
	switch {
	case r.Current != nil:
		return true
	case !t.runsOnlyTalosctl():
		return false
	case t.isUpgrade():
		return hasImageChanged(r.Attempt.Node, n)
	case change == nil:
		return false
	}
	effect, _ := r.readEffect(ctx, n, *change)
	return effect.HasEffect()
}

// isInterrupted reports whether the roll has already acted on a node that is not done.
func (r *Roll) isInterrupted(n *cluster.Node) bool {
	return r.Attempt != nil && r.latest.find(r.Attempt.Node) == n
}

// ResumeCommand returns the command that continues this roll with the same limits and overrides.
func (r *Roll) ResumeCommand() remedy.Step {
	return remedy.Command("vipctl roll --continue").WithArgs(r.resumeArgs())
}

func (r *Roll) resumeArgs() []string {
	args := []string{r.ID}
	if len(r.Accept) > 0 {
		args = append(args, "--accept", strings.Join(r.Accept, ","))
	}
	if r.NodeTimeout != DefaultNodeTimeout {
		args = append(args, "--node-timeout", text.ExactDuration(r.NodeTimeout))
	}
	for _, addr := range r.NamedVIPs {
		if r.latest == nil || r.latest.Snapshot.VIP(addr) != nil { // --vip rejects a VIP that no node has
			args = append(args, "--vip", addr.String())
		}
	}
	return text.Without(args, "") // a roll has no ID until it starts
}
