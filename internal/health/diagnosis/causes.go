package diagnosis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
)

// missingFact is the symptom of a check that cannot be evaluated.
var missingFact = Type{
	Severity: Warn, Breaks: TalosAPI,
	Summary: "{reason}",
	Impact:  "vipctl cannot confirm that {title}.",
	Fix:     []string{"$ vipctl doctor --all"},
}

// RootCauses returns the root causes behind the outcomes, each with its consequences. The most harmful comes first.
// It considers only the symptoms that belong to the checks of the outcomes.
func (d *Diagnosis) RootCauses(outcomes []Outcome) Symptoms {
	return d.rootCauses(outcomes, func(s *Symptom) []string { return []string{s.Check} })
}

// Problems is like RootCauses, but also considers the symptoms of other checks that fail one of these checks.
func (d *Diagnosis) Problems(outcomes []Outcome) Symptoms {
	return d.rootCauses(outcomes, func(s *Symptom) []string { return []string{s.Check, s.AlsoFails} })
}

func (d *Diagnosis) rootCauses(outcomes []Outcome, checksOf func(*Symptom) []string) (roots Symptoms) {
	chosen, isChosen := NewReport(d), map[string]bool{}
	for _, o := range outcomes {
		isChosen[o.Check] = true
		if o.IsMissingFact {
			s := chosen.Add(&missingFact, o.Nodes...).With("reason", o.Message).With("title", d.Check(o.Check).Title)
			s.Check, s.IsMissingFact = o.Check, true
		}
	}
	all := chosen.Symptoms
	for _, s := range d.Symptoms() {
		isCovered := s.CoveredBy != nil && isChosen[s.CoveredBy.Check]
		if !isCovered && slices.ContainsFunc(checksOf(s), func(id string) bool { return isChosen[id] }) {
			all = append(all, new(*s)) // callers choose different checks, so the links go into copies
		}
	}
	all.linkCauses()
	for _, s := range all {
		if root := s.root(); root != s {
			root.Consequences = append(root.Consequences, s)
			if s.Severity == Fail && root.CausesFailures {
				root.Severity = Fail
			}
		} else {
			roots = append(roots, s)
		}
	}
	slices.SortStableFunc(roots, func(a, b *Symptom) int { return a.rank() - b.rank() })
	return roots.joinNotes()
}

// linkCauses visits the symptoms in reverse order, so that the earlier of two that explain each other becomes the cause.
func (all Symptoms) linkCauses() {
	for _, s := range slices.Backward(all) {
		s.cause = all.causeOf(s)
	}
}

// unlinkCauses removes the links, because RootCauses links only the checks that its caller selects.
func (all Symptoms) unlinkCauses() {
	for _, s := range all {
		s.cause = nil
	}
}

// rank orders the root causes: failures that cost users something now, other failures, warnings, and notes. The loss of a
// symptom that depends on other components does not count, because an earlier problem may still be its cause.
func (s *Symptom) rank() int {
	hasLoss := func(other *Symptom) bool { return other.Loss != "" }
	causesLoss := slices.ContainsFunc(s.Consequences, hasLoss) || (hasLoss(s) && s.Needs == 0)
	if s.Severity == Fail && causesLoss {
		return -2
	}
	return map[Status]int{Fail: -1, Note: 1}[s.Severity]
}

// causeOf returns the cause of a symptom on its first node. It returns nil unless the symptom is
// explained on each of its nodes, or on every node if it is cluster-wide.
func (all Symptoms) causeOf(s *Symptom) (first *Symptom) {
	for _, other := range all { // these may be copies
		if fault := s.resourceFault; fault != nil && other.Is(fault.origin) && slices.Equal(other.Nodes, fault.Nodes) {
			return other
		}
	}
	nodes := s.Nodes
	if len(nodes) == 0 {
		nodes = s.d.Nodes.Names()
	}
	for _, node := range nodes {
		cause := all.causeOnNode(s, node)
		if cause == nil {
			return nil
		}
		first = cmp.Or(first, cause)
	}
	return first
}

// causeOnNode returns the first symptom that explains another on a node, or nil. For a missing fact it
// prefers a failure, which tells the user more than another missing fact does.
func (all Symptoms) causeOnNode(s *Symptom, node string) (first *Symptom) {
	for _, other := range all {
		wouldFormCycle := other.root() == s
		if wouldFormCycle || !other.explains(s, node) {
			continue
		}
		if !s.IsMissingFact || other.Severity == Fail {
			return other
		}
		first = cmp.Or(first, other)
	}
	return first
}

// root returns the root cause of a symptom, which may be the symptom itself.
func (s *Symptom) root() *Symptom {
	for s.cause != nil {
		s = s.cause
	}
	return s
}

// explains reports whether s breaks a component that the other symptom needs on the node. Only a
// failure explains a failure, unless CausesFailures is set. Any fault on a node explains a missing fact of that node.
func (s *Symptom) explains(other *Symptom, node string) bool {
	if s.Severity == Note || other.Severity == Note {
		return false
	}
	if other.Severity == Fail && s.Severity != Fail && !s.CausesFailures {
		return false
	}
	if s.WrongVIP.IsValid() && s.WrongVIP == other.VIP {
		return true
	}
	if s.VIP.IsValid() && other.VIP.IsValid() && s.VIP != other.VIP {
		return false
	}
	if other.IsMissingFact {
		isFault := s.Severity == Fail || s.Breaks&^Readiness != 0 // a node that is only not ready still reports its facts
		reachesNode := len(other.Nodes) == 0 || s.Affects(node) || s.Breaks&AllOfCluster != 0
		return isFault && reachesNode
	}
	return s.breaksComponentOf(other, node)
}

// breaksComponentOf reports whether s breaks a component that the other symptom needs, in a scope that includes the node.
func (s *Symptom) breaksComponentOf(other *Symptom, node string) bool {
	broken := s.Breaks & other.Needs
	inCluster := broken&AllOfCluster != 0
	onSameVIP := broken&AllOfVIP != 0 && s.VIP == other.VIP
	onSameNode := broken&AllOfNode != 0 && s.Affects(node)
	return inCluster || onSameVIP || onSameNode
}

// OtherAffectedChecks returns the IDs of the other checks that fail because of this root cause.
func (s *Symptom) OtherAffectedChecks() []string {
	others := []string{}
	for _, symptom := range append(Symptoms{s}, s.Consequences...) {
		for _, id := range []string{symptom.Check, symptom.AlsoFails} {
			if id != "" && id != s.Check {
				others = text.AppendUnique(others, id)
			}
		}
	}
	return others
}
