package checks

import (
	"github.com/vipctl/vipctl/internal/health/safety"
)

// Procedure is the way in which an action is carried out: [Manual] (the zero value), [Drill] or [Roll].
type Procedure = safety.Procedure

// The procedure determines which blockers apply to an action.
const (
	// Manual is an action that the user carries out, as with can-i and power.
	Manual = safety.Manual
	// Drill is a measured action of failover-test. It also requires a healthy cluster, and ignores recent failures of
	// other nodes, because consecutive drills cause such failures.
	Drill = safety.Drill
	// Roll is a step of vipctl roll. It has the blockers of Manual, and also requires that the other nodes are healthy. It
	// can override BlockerQuorum in a cluster that is too small to tolerate a failure, and ignores graceful reboots.
	Roll = safety.Roll
)

// Failover is the action that moves a VIP and leaves its owner running. It is not in Actions, which all stop etcd.
var Failover = safety.Failover

// Request is the input of [Assessment.Blockers]. Its fields are:
//
//   - Action [Action]: the operation to evaluate.
//   - Procedure [Procedure]: how the action is carried out.
//   - Node string: the node's name, or "" if a drill or roll has no target yet.
//   - VIPs []netip.Addr: the addresses that a drill or roll measures, or that a failover moves.
//   - Owner string: if set, the node that must own the first VIP during a drill.
//   - ByLease bool: whether a failover revokes the owner's lease, which requires reading the election.
//   - Successor string: the hostname of the next candidate in that election, if any.
//   - Restarts []Restart: the restarts that a roll has caused.
//   - Repairs []string: the broken nodes that a planned roll processes before Node.
type Request = safety.Request

// Restart is the period in which a roll was processing a node. Its fields are:
//
//   - Node string: the node's name.
//   - From time.Time: when the roll began with the node.
//   - To time.Time: when the node was done.
type Restart = safety.Restart

// Blockers returns every reason why the request is unsafe now, certain blockers first. Overrides are not an input, but
// a filter on the result (see Override). docs/safety.md lists the blockers.
func (a *Assessment) Blockers(r Request) []Blocker { return a.policy.Blockers(r) }
