package diagnosis

import (
	"cmp"
	"slices"
)

// causeGraph maps each consequence to its direct cause. It has no cycles.
type causeGraph map[*AnalyzedSymptom]*AnalyzedSymptom

// findCauses visits the symptoms in reverse order, so that the earlier of two that explain each other becomes the cause.
func (all analyzedSymptoms) findCauses() causeGraph {
	causes := causeGraph{}
	for _, s := range slices.Backward(all) {
		causes[s] = causes.findCause(s, all)
	}
	return causes
}

// root returns the root cause of a symptom, which may be the symptom itself.
func (causes causeGraph) root(s *AnalyzedSymptom) *AnalyzedSymptom {
	for causes[s] != nil {
		s = causes[s]
	}
	return s
}

// findCause returns the cause of a symptom on its first node. It returns nil unless the symptom is
// explained on each of its nodes, or on every node if it is cluster-wide.
func (causes causeGraph) findCause(s *AnalyzedSymptom, candidates analyzedSymptoms) (first *AnalyzedSymptom) {
	if slices.Contains(candidates, s.resourceFault) {
		return s.resourceFault
	}
	nodes := s.Nodes
	if len(nodes) == 0 {
		nodes = s.d.Nodes.Names()
	}
	for _, node := range nodes {
		cause := causes.findCauseOnNode(s, node, candidates)
		if cause == nil {
			return nil
		}
		first = cmp.Or(first, cause)
	}
	return first
}

// findCauseOnNode returns the first candidate that explains a symptom on a node, or nil. For a missing fact it
// prefers a failure, which tells the user more than another missing fact does.
func (causes causeGraph) findCauseOnNode(s *AnalyzedSymptom, node string, candidates analyzedSymptoms) (first *AnalyzedSymptom) {
	for _, other := range candidates {
		wouldFormCycle := causes.root(other) == s
		if wouldFormCycle || !other.explains(s.Symptom, node) {
			continue
		}
		if !s.IsMissingFact() || other.Severity == Fail {
			return other
		}
		first = cmp.Or(first, other)
	}
	return first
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
	if other.IsMissingFact() {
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
