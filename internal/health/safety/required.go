package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules"
)

// requiredChecks are the doctor checks that must pass before and after a drill. A warning or an unknown result is a
// blocker too.
var requiredChecks = []string{
	rules.NodesAnswer,
	rules.NodesUp,
	rules.NodesReady,
	rules.Hostnames,
	rules.EtcdOldMembers,
	rules.EtcdLearners,
	rules.EtcdAlarms,
	rules.EtcdMembersAgree,
	rules.EtcdPlaces,
	rules.EtcdPeers,
	rules.EtcdVoters,
	rules.EtcdOneLeader,
	rules.APIServerReady,
}

// Doctor runs the doctor checks with the given IDs. It returns their results in display order, and the problems behind
// the results, the most severe first.
type Doctor func(ids ...string) ([]CheckResult, []Problem)

// CheckResult is the part of a doctor check's result that the policy requires.
type CheckResult struct {
	ID string
	// IsUnknown is true if a fact is missing and the check found nothing else wrong.
	IsUnknown bool
	// SkipReason is the reason why the check was skipped, or "" if the check ran.
	SkipReason string
}

// Problem is the part of a problem in doctor's report that the policy requires.
type Problem struct {
	// ID is the ID of the check that found the problem.
	ID     string
	Nodes  []string
	Reason string
	Fix    []string
	// Explains lists the other checks that fail because of the problem.
	Explains []string
	// IsActive is false for a note, and for a problem that does not affect the cluster yet.
	IsActive bool
}

// requiredCheckBlockers returns a blocker for each required check that does not pass, causes first. Unlike doctor, it
// also lists the consequences, because accepting a cause must not accept its consequences on other nodes.
func (p *Policy) requiredCheckBlockers() []Blocker {
	results, causes := p.doctor(requiredChecks...)
	blockers := p.problemBlockers(results, causes)
	unreachable := nodesWithBlocker(blockers, rules.NodesAnswer)
	for _, r := range results {
		for _, b := range p.problemBlockers(p.doctor(r.ID)) {
			// No check can evaluate an unreachable node.
			repeatsUnreachable := r.IsUnknown && len(unreachable) > 0 && containsAll(unreachable, b.Nodes)
			if repeatsUnreachable || slices.ContainsFunc(blockers, b.isDuplicateOf) {
				continue
			}
			b.Restates = causeOnSameNodes(b, causes)
			blockers = append(blockers, b)
		}
		isOptional := r.ID == rules.EtcdPeers // older Talos releases do not report connections
		if r.SkipReason != "" && !isOptional {
			blockers = append(blockers, uncertainBlocker(r.ID, "%s", r.SkipReason))
		}
	}
	return append(blockers, p.checkAPIServersSeenServing(nodesWithBlocker(blockers, rules.APIServerReady))...)
}

// causeOnSameNodes returns the ID of the problem that explains a blocker on all of the blocker's nodes, or "" if there
// is none.
func causeOnSameNodes(b Blocker, causes []Problem) string {
	if len(b.Nodes) == 0 {
		return ""
	}
	for _, cause := range causes {
		if cause.IsActive && slices.Contains(cause.Explains, b.ID) && containsAll(cause.Nodes, b.Nodes) {
			return cause.ID
		}
	}
	return ""
}

// nodesWithBlocker returns the nodes that cause a blocker with the given ID.
func nodesWithBlocker(blockers []Blocker, id string) []string {
	var nodes []string
	for _, b := range blockers {
		if b.ID == id {
			nodes = append(nodes, b.Nodes...)
		}
	}
	return nodes
}

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(item string) bool { return !slices.Contains(list, item) })
}

// problemBlockers returns a blocker for each problem that affects the cluster now.
func (p *Policy) problemBlockers(results []CheckResult, problems []Problem) []Blocker {
	var blockers []Blocker
	for _, problem := range problems {
		isNearlyFull := problem.ID == rules.EtcdAlarms && len(p.snapshot.Alarms()) == 0
		if !problem.IsActive || isNearlyFull {
			continue
		}
		isUnknown := slices.ContainsFunc(results, func(r CheckResult) bool { return r.ID == problem.ID && r.IsUnknown })
		b := Blocker{ID: problem.ID, Nodes: problem.Nodes, Reason: problem.Reason, Certain: !isUnknown}
		blockers = append(blockers, b.withFix(problem.Fix...))
	}
	return blockers
}
