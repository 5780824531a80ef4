package checks

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules"
)

// Procedure is the way in which an action is carried out.
type Procedure int

// The procedures.
const (
	// Manual is an action that the user carries out, as with can-i and power.
	Manual Procedure = iota
	// Drill is a measured action of failover-test. It also requires a healthy cluster, and ignores recent failures of
	// other nodes, because consecutive drills cause such failures.
	Drill
	// Roll is like Drill, but can override BlockerQuorum in a cluster that is too small to tolerate a failure.
	Roll
)

// Failover is the action that moves a VIP and leaves its owner running. It is not in Actions, which all stop etcd.
var Failover = Action{Name: "failover", Does: "vipctl failover"}

// Request is an action on a node for Blockers to evaluate.
type Request struct {
	Action    Action
	Procedure Procedure
	// Node is the name of the node. A drill or roll that has no target yet leaves Node empty.
	Node string
	// VIPs are the addresses that a drill or roll measures, or that a failover moves.
	VIPs []netip.Addr
	// Owner, if set, is the node that must own the first of VIPs during a drill or roll.
	Owner string
	// ByLease is true if a failover revokes the owner's lease, which requires reading the election.
	ByLease bool
	// Successor is the hostname of the next candidate in that election, if any.
	Successor string
}

// Blockers returns every reason why the request is unsafe now, certain blockers first. It is the only safety policy:
// overrides are not an input, but a filter on the result (see Override).
func (a *Assessment) Blockers(r Request) []Blocker {
	var found []Blocker
	switch {
	case r.Action == Failover:
		found = a.checkFailover(r)
	case r.Procedure == Manual:
		found = a.checkDisruption(r)
	default:
		found = a.checkDrill(r)
	}

	var blockers []Blocker
	for _, b := range found {
		b.Overridable = a.isOverridable(r, b.ID)
		isDuplicate := func(other Blocker) bool { return other.ID == b.ID && other.Reason == b.Reason }
		if !slices.ContainsFunc(blockers, isDuplicate) {
			blockers = append(blockers, b)
		}
	}
	rank := func(b Blocker) int {
		if b.Certain {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(blockers, func(x, y Blocker) int { return rank(x) - rank(y) })
	return blockers
}

// isOverridable reports whether --accept can override a blocker. For a manual action, the result is that of a roll.
func (a *Assessment) isOverridable(r Request, id string) bool {
	if r.Action == Failover || r.Action.Leaves {
		return false
	}
	if id == BlockerQuorum {
		return r.Procedure != Drill && len(a.Snapshot.Nodes) < rules.MinVoters
	}
	return slices.Contains(Acceptable(), id)
}

// checkDisruption returns the blockers of any action that stops a node's etcd member.
func (a *Assessment) checkDisruption(r Request) []Blocker {
	etcd := a.checkEtcd(r.Action, r.Node)
	current, recent := a.checkSymptoms(r.Action, r.Node, etcd)
	blockers := slices.Concat(etcd, current, a.checkReturn(r.Action, r.Node))
	isOnlyNode := len(a.Snapshot.Nodes) == 1 && slices.ContainsFunc(blockers, func(b Blocker) bool { return b.permanent })
	if isOnlyNode { // the quorum blocker already reports that nothing can take over
		return blockers
	}

	var moves []Blocker
	for i := range a.diagnosis.VIPs {
		_, found := a.checkMove(&a.diagnosis.VIPs[i], r.Node)
		moves = append(moves, found...)
	}
	servers := a.apiServersWithout(r.Node)
	isOnlyConcern := len(blockers)+len(moves) == 0
	lastServer := a.checkLastAPIServer(servers, isOnlyConcern)
	if len(lastServer) > 0 && lastServer[0].Certain {
		blockers = slices.Concat(blockers, lastServer, moves)
	} else {
		blockers = slices.Concat(blockers, moves, lastServer)
	}
	if r.Procedure != Manual {
		return blockers
	}
	return slices.Concat(blockers, recent, checkCrashLoops(servers))
}

// checkSymptoms returns the blockers that doctor's findings declare. The recent blockers come from failures that are
// over but may recur. A finding of the quorum check is left out if it only repeats one of the etcd blockers.
func (a *Assessment) checkSymptoms(action Action, node string, etcd []Blocker) (current, recent []Blocker) {
	for _, symptom := range a.diagnosis.Blocking(action.Name, node) {
		b := Blocker{
			ID:      symptomBlockerID(symptom, action, node),
			Reason:  a.diagnosis.BlockReason(symptom),
			Certain: a.diagnosis.BlocksCertainly(symptom, node),
		}
		covers := func(other Blocker) bool { return other.ID == b.ID && (other.Certain || !b.Certain) }
		if symptom.Check == rules.EtcdQuorum && slices.ContainsFunc(etcd, covers) {
			continue
		}
		if symptom.Grade == rules.Note {
			recent = append(recent, b)
		} else {
			current = append(current, b)
		}
	}
	return current, recent
}

func symptomBlockerID(symptom *rules.Symptom, action Action, node string) string {
	switch {
	case !symptom.Blocks(Reboot.Name):
		return action.Name
	case symptom.Grade == rules.Note:
		return BlockerStability
	case symptom.Check == rules.EtcdAlarms, symptom.Check == rules.TimeServers:
		return symptom.Check
	case symptom.Affects(node):
		return BlockerReturn
	default:
		return BlockerQuorum
	}
}
