package checks

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/safety"
)

// Procedure is the way in which an action is carried out.
type Procedure int

// The procedures.
const (
	// Manual is an action that the user carries out, as with can-i and power.
	Manual = Procedure(safety.Manual)
	// Drill is a measured action of failover-test. It also requires a healthy cluster, and ignores recent failures of
	// other nodes, because consecutive drills cause such failures.
	Drill = Procedure(safety.Drill)
	// Roll is like Drill, but can override BlockerQuorum in a cluster that is too small to tolerate a failure.
	Roll = Procedure(safety.Roll)
)

// Failover is the action that moves a VIP and leaves its owner running. It is not in Actions, which all stop etcd.
var Failover = Action(safety.Failover)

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

// Blockers returns every reason why the request is unsafe now, certain blockers first. Overrides are not an input, but
// a filter on the result (see Override). The rules are in internal/health/safety.
func (a *Assessment) Blockers(r Request) []Blocker {
	return fromSafetyBlockers(a.policy.Blockers(safety.Request{
		Action:    safety.Action(r.Action),
		Procedure: safety.Procedure(r.Procedure),
		Node:      r.Node,
		VIPs:      r.VIPs,
		Owner:     r.Owner,
		ByLease:   r.ByLease,
		Successor: r.Successor,
	}))
}

// runChecksForPolicy implements safety.Doctor.
func (a *Assessment) runChecksForPolicy(ids ...string) (results []safety.CheckResult, problems []safety.Problem) {
	ran := a.Run(slices.DeleteFunc(All(), func(c Check) bool { return !slices.Contains(ids, c.ID) }))
	for _, r := range ran {
		result := safety.CheckResult{ID: r.ID, IsUnknown: r.isMissingFact}
		if r.Status == Skip {
			result.SkipReason = r.Message
		}
		results = append(results, result)
	}
	for _, p := range a.Problems(ran) {
		reason := p.What
		if p.Evidence != "" {
			reason += ". " + strings.TrimSuffix(p.Evidence, ".")
		}
		isActive := p.Severity != string(Note) && !p.isLatent
		problems = append(problems, safety.Problem{ID: p.ID, Nodes: p.Nodes, Reason: reason, Fix: p.Do, Explains: p.Explains, IsActive: isActive})
	}
	return results, problems
}
