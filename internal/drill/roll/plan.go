package roll

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/drill/settle"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// planAttempts is how many queries in a row must find a blocker for a refusal, because one lost packet can cause a blocker.
const planAttempts = 3

// Plan selects the remaining nodes, orders them, and refuses the roll if it is unsafe. It returns the cluster state and the
// overridden blockers. From then on, --accept covers only those blockers.
func (r *Roll) Plan(ctx context.Context) (now chaos.State, accepted []checks.Blocker, err error) {
	j := r.newJournal("", 0)
	r.setBaseline(r.Baseline) // that of a continued roll
	if r.Continue {
		if err := r.newResumption().resume(ctx); err != nil {
			return now, nil, err
		}
	}
	if r.Attempt() != nil { // a second attempt would take the loss for granted
		if err := r.task().checkLoss(r.Attempt().Node, r.latest.find(r.Attempt().Node)); err != nil {
			return now, nil, &usererr.RefusedError{Err: err}
		}
	}
	query := func() (*analysis.Nodes, error) {
		if err := r.refresh(ctx, &j); err != nil {
			return nil, err
		}
		return r.latest.nodes, nil
	}
	deadline := time.Now().Add(min(r.NodeTimeout, settle.Limit))
	for attempt := 1; ; attempt++ {
		if err := settle.Wait(ctx, deadline, query, func(message string) { j.show(message) }); err != nil {
			return now, nil, err
		}
		broken := r.brokenNodes()
		if err := cmp.Or(r.orderNodes(broken), r.rejectOtherTargets()); err != nil {
			return now, nil, err
		}
		overrides := r.Overrides
		accepted = overrides.Bind(drillenv.MergeBlockers(r.Left(), func(node string) []checks.Blocker { return r.blockers(node) }), r.Accept)
		expected := drillenv.MergeBlockers(r.Left(), func(node string) []checks.Blocker { return r.expectedBlockers(node, broken) })
		remaining := overrides.Scope.Remaining(expected, r.Accept)
		if r.latest.requireObserved(remaining, nil) != nil && time.Now().Before(deadline) {
			j.show(awaitingResponses)
			_ = pause.For(ctx, pollInterval) // the next query reports an interrupt
			continue
		}
		if len(remaining) == 0 || attempt >= planAttempts {
			r.Overrides = overrides
			return r.latest.State, accepted, drillenv.ErrorForBlockers(remaining)
		}
	}
}

// blockers returns the reasons why the roll cannot act on a node, once it has repaired the given nodes.
func (r *Roll) blockers(node string, repairs ...string) []checks.Blocker {
	return r.task().plannedBlockers(r.latest, node, repairs...)
}

// expectedBlockers returns the blockers of a node, except those that may be resolved before the roll reaches the node.
func (r *Roll) expectedBlockers(node string, broken []string) []checks.Blocker {
	earlier := r.Left()[:slices.Index(r.Left(), node)]
	if len(earlier) > 0 && analysis.IsUnreachable(r.latest.Snapshot.Node(node)) {
		return nil
	}
	repairs := slices.DeleteFunc(slices.Clone(earlier), func(name string) bool { return !slices.Contains(broken, name) })
	return r.blockers(node, repairs...)
}

// brokenNodes returns the nodes that have a failed component, or whose state blocks the action on another node.
func (r *Roll) brokenNodes() []string {
	broken := r.latest.nodes.NamesMatching(func(n *cluster.Node) bool { return r.latest.downComponent(n) != "" })
	for _, n := range r.latest.Snapshot.Each() {
		if r.latest.etcd.IsRetired(n) {
			continue
		}
		for _, b := range r.blockers(n.Name) {
			if b.Certain && b.ID != checks.BlockerSuccessor && !slices.Contains(b.Nodes(), n.Name) {
				broken = append(broken, b.Nodes()...)
			}
		}
	}
	return broken
}

// requestedNodes resolves the names of the remaining nodes, and skips those that a continued roll has lost.
func (r *Roll) requestedNodes(assessment *checks.Assessment) (requested []string, err error) {
	if r.All { // the remaining nodes are only the result of an earlier query
		return nil, nil
	}
	skip := func(record *runstate.Record, reason string) {
		if record.Attempt == nil || r.latest.find(record.Attempt.Node) == nil { // the node may only have been renamed or wiped
			r.SetStatus(record, runstate.Omitted)
			record.Remark = remark(record.Name, reason)
		}
	}
	for _, name := range r.Left() {
		matches, err := assessment.ResolveNodeOrMember(name)
		isRetired := err == nil && r.latest.isRetired(matches[len(matches)-1])
		switch {
		case err != nil && r.Continue:
			skip(r.Record(name), reasonRemoved)
		case err != nil:
			return nil, &usererr.UsageError{Err: err}
		case isRetired && r.Continue:
			skip(r.Record(name), reasonRetired)
		case isRetired:
			return nil, usererr.WithHint(usererr.Refusef("%s has left the cluster: it is unreachable and not an etcd member", name),
				"omit a retired node. If %s should rejoin, check its power and network", name)
		default: // a hostname that nodes share selects the last node, regardless of its health
			requested = append(requested, matches[len(matches)-1])
		}
	}
	return requested, nil
}

// orderNodes makes the requested nodes remain. The interrupted node, the broken nodes and the repeated nodes come first, and
// the VIP owners after the other nodes. An unreachable node comes last, because the roll must stop there.
func (r *Roll) orderNodes(broken []string) error {
	assessment := checks.Assess(r.latest.Snapshot)
	requested, err := r.requestedNodes(assessment)
	if err != nil {
		return err
	}
	all, err := assessment.InOrder(checks.Reboot)
	// InOrder omits a wiped target that has yet to return. The roll must not go past that node.
	first := r.latest.nodes.NamesMatching(func(n *cluster.Node) bool { return r.isInterrupted(n) && r.latest.etcd.IsRetired(n) })
	var repeated, healthy, unreachable []string
	for _, p := range all {
		n := r.latest.Snapshot.Node(p.Node)
		isRequested := r.All || slices.Contains(requested, n.Name) || r.isInterrupted(n)
		switch {
		case !isRequested:
		case analysis.IsUnreachable(n):
			unreachable = append(unreachable, n.Name)
		case r.isInterrupted(n):
			first = slices.Insert(first, 0, n.Name)
		case slices.Contains(broken, n.Name):
			first = append(first, n.Name)
		case r.isRepeated(n.Name):
			repeated = append(repeated, n.Name)
		default:
			healthy = append(healthy, n.Name)
		}
	}
	r.Cluster = runstate.ClusterID(r.latest.Snapshot)
	left := slices.Concat(first, repeated, healthy, unreachable)
	for _, name := range left {
		if record := r.recordOf(r.latest.Snapshot.Node(name)); record != nil && r.Find(name) == nil {
			record.Name = name
		}
	}
	r.SetLeft(left...)
	r.IsForAllNodes = r.IsForAllNodes || r.All
	r.skipUnlistedNodes()
	return err
}
