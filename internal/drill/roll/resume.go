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

// resumption does the I/O with which a continued roll starts. The function decide makes all decisions.
type resumption struct {
	*Roll
	journal
	// isRecovered is true if the node at which the earlier run stopped passes verification.
	isRecovered bool
}

func (r *Roll) newResumption() *resumption { return &resumption{Roll: r, journal: r.newJournal("", 0)} }

// resume determines which nodes of a continued roll are done.
func (r *resumption) resume(ctx context.Context) error {
	if err := r.refresh(ctx, &r.journal); err != nil {
		return err
	}
	r.upgradeProgress()
	for _, n := range r.latest.Snapshot.Each() {
		r.Merge(r.namesOf(n)...)
	}
	for _, addr := range r.Env.VIPs {
		if r.isAddingVIP(addr) {
			r.addedVIPs = append(r.addedVIPs, addr)
		}
	}
	r.Env.VIPs = slices.DeleteFunc(slices.Clone(r.Env.VIPs), r.isAddingVIP)
	r.latest = r.compare(ctx, r.latest.State)

	var interrupted turn
	if attempt := r.Attempt(); attempt != nil {
		r.out.Target = attempt.Node.Name
		interrupted = newTurn(r.task(), attempt.Node.Name, attempt, time.Now())
		interrupted.node = attempt.Node
		var err error
		if r.isRecovered, err = r.awaitVerification(ctx, &interrupted); err != nil {
			return err
		}
	}
	for _, n := range r.latest.Snapshot.Each() {
		if record := r.recordOf(n); record.IsTouched() {
			e := r.examine(ctx, n, *record)
			r.apply(decide(*record, e), n, record, &interrupted)
			if record.Attempt != nil && e.isConfigChange {
				r.reconfiguredBefore = n.Name
			}
		}
	}
	r.reviewImages()
	r.reviewChanges()
	r.inherited = r.latest.problems
	return nil
}

// apply updates the record of a node. t is the turn that has verified the interrupted node.
func (r *resumption) apply(d decision, n *cluster.Node, record *runstate.Record, t *turn) {
	if d.status == runstate.Remaining {
		if d.isRepeated {
			record.Name = n.Name
			r.Reopen(record)
		}
		if d.reason != "" {
			r.show(remark(n.Name, d.reason))
		}
		return
	}
	if record.Status != d.status {
		record.Name = n.Name
	}
	if r.SetStatus(record, d.status); d.reason != "" {
		record.Remark = remark(n.Name, d.reason)
	}
	if record.Attempt == nil {
		return
	}
	if d.status == runstate.Done {
		r.show(strings.Join(slices.Concat([]string{t.target + " is done."}, t.describeUnverified(n), t.describeSideEffects(n)), " "))
	}
	record.Versions, record.Attempt = versionsOf(t.node, n), nil
}

// upgradeProgress adds the problems and the baseline that an earlier release did not save.
func (r *resumption) upgradeProgress() {
	attempt := r.Attempt()
	if attempt == nil {
		return
	}
	if attempt.LacksProblems {
		attempt.Problems = r.Overrides.Scope.With(r.latest.policy.Risks(attempt.Node.Name, r.Env.VIPs)...)
	}
	r.setBaseline(reconstructBaseline(*r.latest.Snapshot, attempt.Node))
}

// isAddingVIP reports whether a VIP is new since the baseline, and lacks an owner or a second node. Only the command can provide
// them, so the roll does not require them, as in its first run.
func (r *resumption) isAddingVIP(addr netip.Addr) bool {
	if r.Baseline == nil || r.Baseline.VIP(addr) != nil {
		return false
	}
	configured := r.latest.nodes.Count(func(n *cluster.Node) bool { return slices.Contains(n.VIPs.Value, addr) })
	return configured < 2 || !r.latest.nodes.Any(func(n *cluster.Node) bool { return analysis.HasAddress(n, addr) })
}

// awaitVerification applies the conditions of a turn to the interrupted node. It returns true once they are met, and false if
// waiting cannot help.
func (r *resumption) awaitVerification(ctx context.Context, t *turn) (bool, error) {
	var restartedAt time.Time
	if n := r.latest.find(t.node); n != nil && !r.examine(ctx, n, *r.recordOf(n)).isConfigChange { // another reboot is no repair
		restartedAt = t.now
	}
	for {
		t.advanceClock(time.Now())
		t.latest = r.latest
		n := t.latest.find(t.node)
		if n == nil || (!t.noReboot && t.isUndisrupted(n)) {
			return false, nil
		}
		if t.waitingFor = t.evaluateInterrupted(n); t.waitingFor == nil {
			return true, nil
		}
		if t.latest.isInTransition(n) {
			restartedAt = t.now
		}
		isOverdue := t.now.After(t.deadline)
		if r.DryRun || t.now.Sub(restartedAt) >= statusDelay || t.hasExpired(t.waitingFor) || (isOverdue && analysis.TalosAPIResponds(n)) {
			return false, nil
		}
		r.showWait(t)
		if isOverdue {
			return false, fmt.Errorf("%w: %w", ErrNotRecovered, t.waitingFor.cause(t.latest))
		}
		if err := cmp.Or(pause.For(ctx, pollInterval), r.refresh(ctx, &r.journal)); err != nil {
			return false, err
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
