package checks

import (
	"github.com/vipctl/vipctl/internal/health/safety"
)

// Procedure is the way in which an action is carried out.
type Procedure = safety.Procedure

// The procedures.
const (
	// Manual is an action that the user carries out, as with can-i and power.
	Manual = safety.Manual
	// Drill is a measured action of failover-test. It also requires a healthy cluster, and ignores recent failures of
	// other nodes, because consecutive drills cause such failures.
	Drill = safety.Drill
	// Roll is a step of vipctl roll. It has the blockers of Manual, and also requires that the other nodes are healthy. It
	// can override BlockerQuorum in a cluster that is too small to tolerate a failure.
	Roll = safety.Roll
)

// Failover is the action that moves a VIP and leaves its owner running. It is not in Actions, which all stop etcd.
var Failover = safety.Failover

// Request is an Action and a Procedure on a Node, for Blockers to evaluate. For a drill, a roll or a failover, it also names
// the VIPs.
type Request = safety.Request

// Blockers returns every reason why the request is unsafe now, certain blockers first. Overrides are not an input, but
// a filter on the result (see Override). The rules are in internal/health/safety.
func (a *Assessment) Blockers(r Request) []Blocker { return a.policy.Blockers(r) }
