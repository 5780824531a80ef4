package roll

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A roll compares each query with its baseline, the cluster before the roll first changed anything. Unintended harm fails
// the turn. Possibly intended harm qualifies the pass, and needs a confirmation before the next node. A harmless problem
// qualifies only the pass of the last node, because no later node can complete the change.

// confirmationPeriod is how long a new problem must last to count, if no other failure can explain it.
const confirmationPeriod = 10 * time.Second

// ErrDeclined means that the user has stopped the roll because of a new problem.
var ErrDeclined = errors.New("stopped because of a new problem")

// setBaseline sets the baseline, unless the roll already has one. snapshot may be nil.
func (r *Roll) setBaseline(snapshot *cluster.Snapshot) {
	if r.baseline == nil && snapshot != nil && len(snapshot.Nodes) > 0 {
		r.Baseline, r.baseline = snapshot, newState(chaos.State{Snapshot: snapshot})
	}
}

// inBaseline returns a node as it was before the roll, or nil.
func (r *Roll) inBaseline(n *cluster.Node) *cluster.Node {
	if r.Baseline == nil {
		return nil
	}
	return analysis.FindSameNode(r.Baseline, n)
}

// compare analyzes the result of a query, and compares it with the baseline if there is one yet.
func (r *Roll) compare(ctx context.Context, collected chaos.State) *state {
	if r.baseline == nil {
		return newState(collected)
	}
	var removed []netip.Addr
	for _, addr := range regression.LostVIPs(r.Baseline, collected.Snapshot) {
		if r.mayRemove(addr) {
			removed = append(removed, addr)
		}
	}
	probes := map[string]regression.EndpointProbe{}
	for _, endpoint := range regression.ChangedEndpoints(r.Baseline, collected.Snapshot) {
		probes[endpoint] = r.Env.ProbeEndpoint(ctx, collected.Snapshot, endpoint)
	}
	now := newState(collected)
	comparison := regression.Comparison{
		Before: r.baseline.diagnosis, After: now.diagnosis, RequiredVIPs: r.Env.VIPs, RemovedVIPs: removed, Endpoints: probes,
		RolledNodes: slices.Concat(r.Done(), r.Left()), ResumeArgs: r.resumeArgs(),
	}
	now.problems, now.removedVIPs, now.policy = comparison.Problems(), removed, now.policy.WithoutVIPs(slices.Concat(removed, r.addedVIPs))
	if slices.ContainsFunc(now.problems, func(p regression.Problem) bool { return p.IsDueToSetting }) {
		comparison.After = rules.Diagnose(r.withLayouts(ctx, collected.Snapshot))
		now.problems = comparison.Problems()
	}
	return now
}

// withLayouts returns a copy of a snapshot with the layout of each readable configuration, which the patches of a repair must fit.
// The regular queries omit the layouts, because the configuration contains the cluster's keys.
func (r *Roll) withLayouts(ctx context.Context, snapshot *cluster.Snapshot) *cluster.Snapshot {
	extended := *snapshot
	extended.Nodes = slices.Clone(snapshot.Nodes)
	var wg sync.WaitGroup
	for _, n := range extended.Each() {
		if analysis.TalosAPIResponds(n) && !n.ConfigLayout.Known() {
			wg.Go(func() { n.ConfigLayout = cluster.See(r.Env.ReadLayout(ctx, *n)) })
		}
	}
	wg.Wait()
	return &extended
}

// mayRemove reports whether the user has accepted the loss of a VIP, or doctor has found that VIP to be a mistake.
func (r *Roll) mayRemove(addr netip.Addr) bool {
	isMistake := func(s *diagnosis.AnalyzedSymptom) bool { return s.WrongVIP == addr }
	return slices.Contains(slices.Concat(r.Accept, r.Overrides.IDs), vips.ConfiguredID) || slices.ContainsFunc(r.baseline.diagnosis.Symptoms(), isMistake)
}

// HasRemoved reports whether the roll has removed a VIP from every node, with the user's consent. The result is false while the
// cluster endpoint points at that VIP, because its removal is then an outage.
func (r *Roll) HasRemoved(addr netip.Addr) bool {
	if r.latest == nil || !slices.Contains(r.latest.removedVIPs, addr) {
		return false
	}
	mayHaveVIP := func(n *cluster.Node) bool {
		isKnown := n.VIPs.Known() && n.Addresses.Known() && n.Endpoint.Known()
		return !r.latest.isRetired(n.Name) && (!isKnown || slices.Contains(n.VIPs.Value, addr) || analysis.HasAddress(n, addr))
	}
	return !r.latest.nodes.Any(mayHaveVIP) && !slices.ContainsFunc(r.latest.problems, regression.Problem.IsEndpointRemoved)
}

// reconstructBaseline returns the baseline for a roll of an earlier release, which saved only the interrupted node.
func reconstructBaseline(now cluster.Snapshot, interrupted *cluster.Node) *cluster.Snapshot {
	now.Nodes = slices.Clone(now.Nodes)
	if n := analysis.FindSameNode(&now, interrupted); n != nil {
		n.VIPs, n.Endpoint, n.Tokens = interrupted.VIPs, interrupted.Endpoint, interrupted.Tokens
	}
	return &now
}

// requireNoUnintendedHarm keeps harm that nobody intends from reaching the next node.
func (t *turn) requireNoUnintendedHarm() *condition {
	if len(t.latest.problems) == 0 || t.latest.problems[0].Harm != diagnosis.Unintended {
		return nil
	}
	worst := t.latest.problems[0]
	err := usererr.WithHint(errors.New(worst.SummaryText()), "follow the steps in the report")
	unmet := &condition{kind: harmFound, subject: worst.Check, message: awaitingCheck(worst.Check), limit: confirmationPeriod, err: err}
	switch {
	case worst.Breaks&diagnosis.VIPOwner != 0: // an election may have to wait for a stale lease
		unmet.limit = restartLimit
	case worst.Needs != 0:
		unmet.limit = statusDelay
	}
	if !worst.IsDueToSetting {
		unmet.err = withDoctorHint(errors.New(worst.Describe()))
	}
	return unmet
}

// attributeToHarm replaces the cause of an outage with the setting that has caused unintended harm, if there is one. Such an
// outage gets only the time of a normal restart. outage may be nil.
func (t *turn) attributeToHarm(outage *condition, n *cluster.Node) *condition {
	harm := t.requireNoUnintendedHarm()
	if outage == nil || harm == nil || t.isRunning() || !t.isUndisrupted(n) {
		return outage
	}
	if worst := t.latest.problems[0]; !worst.IsDueToSetting || worst.Needs != 0 {
		return outage
	}
	return &condition{kind: harmCausedOutage, message: awaitingRecovery, limit: restartLimit, err: harm.err, isOutage: true}
}

// mayProblemBeTransient reports whether the verification should continue, because a problem such as a stale ARP entry may end.
func (t *turn) mayProblemBeTransient() bool {
	isUnconfirmed := func(p regression.Problem) bool {
		return p.Harm == diagnosis.PossiblyIntended && !slices.ContainsFunc(t.before.problems, p.IsSameAs)
	}
	hasTime := t.now.Sub(t.since) < confirmationPeriod && t.deadline.Sub(t.now) > confirmationPeriod
	return hasTime && slices.ContainsFunc(t.latest.problems, isUnconfirmed)
}

// Problems returns the new problems that the result must name.
func (r *Roll) Problems() []regression.Problem {
	if r.latest == nil {
		return nil
	}
	problems := slices.Clone(r.latest.problems)
	if r.Attempt() == nil {
		return slices.DeleteFunc(problems, func(p regression.Problem) bool { return p.Harm == diagnosis.Harmless && len(r.Left()) > 0 })
	}
	// The node has failed, and its error has the root cause. The operator needs a repair, not the next step.
	for i := range problems {
		problems[i].Expected = nil
	}
	return slices.DeleteFunc(problems, func(p regression.Problem) bool { return !p.IsDueToSetting })
}

// confirmProblems lets the user decide on each new problem once, before it reaches the next node. The problems of an earlier run
// need no confirmation before a repeated node, because the command may now be their repair.
func (r *Roll) confirmProblems(ctx context.Context, next string) error {
	tolerated := r.confirmed
	if r.isRepeated(next) {
		tolerated = slices.Concat(tolerated, r.inherited)
	}
	unconfirmed := slices.DeleteFunc(r.Problems(), func(p regression.Problem) bool { return slices.ContainsFunc(tolerated, p.IsSameAs) })
	if len(unconfirmed) == 0 || r.Attempt() != nil || ctx.Err() != nil {
		return ctx.Err()
	}
	r.confirmed = append(r.confirmed, unconfirmed...)
	err := r.Env.Confirm(ctx, next, unconfirmed)
	if err != nil {
		if n := r.lastDone(); n != nil && r.isRepeated(n.Name) && r.recordOf(n).Change.MayHaveChangedConfig() {
			r.Reopen(r.recordOf(n)) // the user has declined the change of that node
		}
		return cmp.Or(r.save(), err)
	}
	return nil
}
