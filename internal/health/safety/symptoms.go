package safety

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
)

// checkSymptoms returns the blockers for the symptoms that block the action. current holds the blockers of
// ongoing problems, and recent those of past failures that may recur. A symptom of the quorum check is
// omitted if it duplicates one of the given etcd blockers.
func (p *Policy) checkSymptoms(r Request, ofEtcd []Blocker) (current, recent []Blocker) {
	action, node := r.Action, r.Node
	n := p.nodes.Node(node)
	mayBeDown := n != nil && analysis.IsUnreachable(n) && !p.etcd.Liveness.IsRunningButUnreachable(n) // the action may then change nothing
	for _, symptom := range p.diagnosis.Symptoms() {
		if !isBlockedBy(r, symptom) {
			continue
		}
		isCertain := slices.Contains(symptom.Blocks, action.Name)
		if symptomBlockerID(symptom, action, node) == Upgrade.Name && n != nil {
			if !affectsUpgrade(symptom, n, action.Image) {
				continue
			}
			isCertain = isCertain || (symptom.FirstRelease > 0 && ParseImage(action.Image).Version != "")
		}
		b := Blocker{
			ID:      symptomBlockerID(symptom, action, node),
			Reason:  symptom.BlockReasonText(),
			Certain: isCertain && !mayBeDown,
		}.causedBy(cmp.Or(symptom.Obstacle, symptom.Symptom).Nodes...).identifiedBy(symptom)
		if b.ID == BlockerReturn { // the same symptom on other nodes does not keep this node from starting
			b = b.causedBy(node)
		}
		covers := func(other Blocker) bool { return other.ID == b.ID && (other.Certain || !b.Certain) }
		if symptom.Check == etcd.QuorumID && slices.ContainsFunc(ofEtcd, covers) {
			continue
		}
		if isPastFailure(symptom) {
			recent = append(recent, b)
		} else {
			current = append(current, b)
		}
	}
	return current, recent
}

func isBlockedBy(r Request, symptom *diagnosis.AnalyzedSymptom) bool {
	if symptom.MayBePlanned && r.Procedure == Roll {
		return false
	}
	if symptom.Check == etcd.QuorumID && r.Action.Leaves { // checkQuorum accounts for the smaller quorum
		return false
	}
	return symptom.Prevents(r.Action.Name) && slices.Contains(symptom.BlockedNodes, r.Node)
}

// symptomBlockerID returns the ID under which a symptom blocks the action on the node.
func symptomBlockerID(symptom *diagnosis.AnalyzedSymptom, action Action, node string) string {
	switch {
	case !symptom.Prevents(Reboot.Name):
		return action.Name
	case isPastFailure(symptom):
		return BlockerStability
	case symptom.Check == etcd.AlarmsID, symptom.Check == nodes.TimeServersID:
		return symptom.Check
	case symptom.Affects(node):
		return BlockerReturn
	default:
		return BlockerQuorum
	}
}

// isPastFailure reports whether a symptom blocks actions only because a failure may recur.
func isPastFailure(s *diagnosis.AnalyzedSymptom) bool {
	return s.Severity == diagnosis.Note || (s.IsLatent && len(s.Blocks) == 0)
}
