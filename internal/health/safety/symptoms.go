package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules"
)

// checkSymptoms returns the blockers for the symptoms that block the action. current holds the blockers of
// ongoing problems, and recent those of past failures that may recur. A symptom of the quorum check is
// omitted if it duplicates one of the given etcd blockers.
func (p *Policy) checkSymptoms(action Action, node string, etcd []Blocker) (current, recent []Blocker) {
	for _, symptom := range p.diagnosis.BlockingSymptoms(action.Name, node) {
		b := Blocker{
			ID:      symptomBlockerID(symptom, action, node),
			Nodes:   symptom.Nodes(),
			Reason:  p.diagnosis.BlockReason(symptom),
			Certain: p.diagnosis.IsCertainBlocker(symptom, node),
		}
		if b.ID == BlockerReturn { // the same symptom on other nodes does not keep this node from starting
			b.Nodes = []string{node}
		}
		covers := func(other Blocker) bool { return other.ID == b.ID && (other.Certain || !b.Certain) }
		if symptom.Check == rules.EtcdQuorum && slices.ContainsFunc(etcd, covers) {
			continue
		}
		if symptom.Severity == rules.Note {
			recent = append(recent, b)
		} else {
			current = append(current, b)
		}
	}
	return current, recent
}

// symptomBlockerID returns the ID under which a symptom blocks the action on the node.
func symptomBlockerID(symptom *rules.Symptom, action Action, node string) string {
	switch {
	case !symptom.Blocks(Reboot.Name):
		return action.Name
	case symptom.Severity == rules.Note:
		return BlockerStability
	case symptom.Check == rules.EtcdAlarms, symptom.Check == rules.TimeServers:
		return symptom.Check
	case symptom.Affects(node):
		return BlockerReturn
	default:
		return BlockerQuorum
	}
}
