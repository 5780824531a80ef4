package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
)

// requiredCheckBlockers returns a blocker for each required check that does not pass, causes first. Unlike doctor, it
// also lists the consequences, because accepting a cause must not accept its consequences on other nodes.
func (p *Policy) requiredCheckBlockers() []Blocker {
	var outcomes []diagnosis.Outcome
	for _, id := range vips.RequiredChecks {
		outcomes = append(outcomes, p.diagnosis.Run(id))
	}
	causes := p.activeCauses(outcomes...)
	blockers := p.blockersOf(causes)
	unreachable := nodesWithBlocker(blockers, nodes.ReachableID)
	for _, outcome := range outcomes {
		for _, b := range p.blockersOf(p.activeCauses(outcome)) {
			// No check can evaluate an unreachable node.
			repeatsUnreachable := outcome.IsMissingFact && len(unreachable) > 0 && containsAll(unreachable, b.Nodes())
			if !repeatsUnreachable {
				blockers = appendOrMerge(blockers, b.Restating(causeOnSameNodes(b, causes)))
			}
		}
		isSkipped := outcome.Status == diagnosis.Skip || outcome.Status == diagnosis.Unreadable
		if isSkipped && !outcome.IsPartial && outcome.Check != etcd.PeersID { // older Talos releases do not report connections
			blockers = append(blockers, uncertainBlocker(outcome.Check, "%s", outcome.Message))
		}
	}
	return append(blockers, p.checkAPIServersSeenServing(nodesWithBlocker(blockers, kubernetes.APIServerID))...)
}

// activeCauses returns the root causes of the outcomes that affect the cluster now.
func (p *Policy) activeCauses(outcomes ...diagnosis.Outcome) []diagnosis.Problem {
	return slices.DeleteFunc(p.diagnosis.RootCauses(outcomes), func(s diagnosis.Problem) bool {
		isNearlyFull := s.Check == etcd.AlarmsID && len(p.snapshot.Alarms()) == 0
		return s.Severity == diagnosis.Note || s.IsLatent || isNearlyFull
	})
}

func (p *Policy) blockersOf(causes []diagnosis.Problem) (blockers []Blocker) {
	for _, s := range causes {
		b := Blocker{ID: s.Check, Reason: s.Describe(), Certain: !s.IsMissingFact()}.causedBy(s.Nodes...)
		blockers = append(blockers, b.identifiedBy(s.AnalyzedSymptom).WithFix(p.runDoctor()))
	}
	return blockers
}

// causeOnSameNodes returns the ID of the problem that explains a blocker on all of the blocker's nodes, or "" if there
// is none.
func causeOnSameNodes(b Blocker, causes []diagnosis.Problem) string {
	if len(b.Nodes()) == 0 {
		return ""
	}
	for _, cause := range causes {
		if slices.Contains(cause.OtherAffectedChecks(), b.ID) && containsAll(cause.Nodes, b.Nodes()) {
			return cause.Check
		}
	}
	return ""
}

// nodesWithBlocker returns the nodes that cause a blocker with the given ID.
func nodesWithBlocker(blockers []Blocker, id string) []string {
	var nodes []string
	for _, b := range blockers {
		if b.ID == id {
			nodes = append(nodes, b.Nodes()...)
		}
	}
	return nodes
}

func containsAll(list, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(item string) bool { return !slices.Contains(list, item) })
}
