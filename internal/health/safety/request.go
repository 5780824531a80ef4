package safety

import (
	"net/netip"
	"slices"
	"time"
)

// Action is an operation on a node.
type Action struct {
	Name string
	// Does describes the action to users.
	Does string
	// Leaves is true if the node's member leaves etcd permanently.
	Leaves bool
	// Image is the installer image of an upgrade or a rollback, or "" if it is unknown.
	Image string
	// DefaultRelease is the Talos release that talosctl installs if an upgrade names no image, or "" if it is unknown.
	DefaultRelease string
	// Roles lists the roles of the talosconfig that runs an upgrade, separated by commas. It is "" if they are unknown.
	Roles string
}

// The actions that the policy evaluates. All but Failover and Reconfigure stop the node's etcd member.
var (
	Reboot      = Action{Name: "reboot", Does: "talosctl reboot"}
	Shutdown    = Action{Name: "shutdown", Does: "talosctl shutdown"}
	Rollback    = Action{Name: "reboot", Does: "talosctl rollback"}
	Upgrade     = Action{Name: "upgrade", Does: "talosctl upgrade, which reboots the node"}
	Reset       = Action{Name: "reset", Does: "talosctl reset, which removes the node from etcd and wipes it", Leaves: true}
	Remove      = Action{Name: "remove", Does: "talosctl etcd remove-member, for a permanently lost node", Leaves: true}
	Failover    = Action{Name: "failover", Does: "vipctl failover"}
	Reconfigure = Action{Name: "reconfigure", Does: "vipctl roll --no-reboot, which can restart the kubelet, the static pods and, since Talos 1.15, etcd"}
)

// Procedure is the way in which an action is carried out.
type Procedure int

// The procedure determines which blockers apply to an action.
const (
	// Manual is an action that the user carries out, as with can-i and power.
	Manual Procedure = iota
	// Drill is a measured action of failover-test. It also requires a healthy cluster, and ignores recent failures of
	// other nodes, because consecutive drills cause such failures.
	Drill
	// Roll is a step of vipctl roll. It has the blockers of Manual, and also requires that the other nodes are healthy. It
	// can override BlockerQuorum in a cluster that is too small to tolerate a failure, and ignores graceful reboots.
	Roll
)

// Request is an action on a node for Blockers to evaluate.
type Request struct {
	Action    Action
	Procedure Procedure
	// Node is the name of the node. A drill or roll that has no target yet leaves Node empty.
	Node string
	// VIPs are the addresses that a drill or roll measures, or that a failover moves.
	VIPs []netip.Addr
	// Owner, if set, is the node that must own the first of VIPs during a drill.
	Owner string
	// ByLease is true if a failover revokes the owner's lease, which requires reading the election.
	ByLease bool
	// Successor is the hostname of the next candidate in that election, if any.
	Successor string
	// Restarts are those that a roll has caused. They are no sign of instability.
	Restarts []Restart
	// Repairs are the broken nodes that a planned roll processes before Node. Their problems may be resolved by then.
	Repairs []string
}

// Restart is the period in which a roll was processing a node, on this machine's clock.
type Restart struct {
	Node string    `json:"node"`
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// hasRestarted reports whether the roll was processing a node at the given time.
func (r Request) hasRestarted(node string, at time.Time) bool {
	return slices.ContainsFunc(r.Restarts, func(own Restart) bool { return own.Node == node && at.After(own.From) && at.Before(own.To) })
}
