package safety

import (
	"fmt"
	"slices"
	"strings"
)

// Blocker is one reason why an action on a node is unsafe now.
type Blocker struct {
	// ID is the value that --accept takes. Several blockers can share an ID.
	ID string
	// Nodes are the nodes whose state causes the blocker. It is empty if the cause is cluster-wide.
	Nodes []string
	// Restates is the ID of another blocker on the same nodes, if this blocker is only its consequence.
	Restates string
	// Reason is a lower-case summary. Evidence, impact and fix may follow as sentences, without a final period.
	Reason string
	// Certain is false if the facts are incomplete.
	Certain bool
	// Overridable is true if --accept can override the blocker.
	Overridable bool
	// Fix is the first step to try, if any.
	Fix string
	// Permanent is true if the cluster is too small, so that waiting does not help.
	Permanent bool
}

// Blocker IDs, each with the rules that report it. docs/drills.md describes them for users.
//
// Any other ID is the ID of a doctor check or the name of an action:
//
//	the checks in requiredChecks  requiredCheckBlockers
//	apiserver-ready               also checkAPIServersSeenServing
//	endpoint-not-vip              checkDirectPaths
//	vip-answers                   checkVIPsRespond
//	etcd-alarms                   requiredCheckBlockers, checkSymptoms, checkServesAfterBoot
//	time-server-answers           checkSymptoms
//	upgrade, reset, remove        checkSymptoms, checkRemoval
const (
	// BlockerQuorum means that etcd could lose quorum.
	// Rules: checkEtcd, checkQuorum, onlyVoterBlockers, checkEnoughVotersForDrill, checkFailoverQuorum, checkSymptoms.
	BlockerQuorum = "quorum"

	// BlockerOwner means that the VIP has no undisputed owner, or that the owner cannot release the VIP.
	// Rules: checkOwner, checkHandover, checkMoveWithMultipleOwners, checkFailoverOwner.
	BlockerOwner = "owner"

	// BlockerSuccessor means that no other node would acquire the VIP and serve the Kubernetes API.
	// Rules: checkMove, checkMoveFromOwner, checkLastAPIServer, checkFailoverSuccessor.
	BlockerSuccessor = "successor"

	// BlockerReturn means that etcd or kube-apiserver would not start again after a boot.
	// Rules: checkServicesStartAfterBoot, checkSymptoms.
	BlockerReturn = "return"

	// BlockerStability means that other nodes failed recently. It applies to can-i only, not to drills.
	// Rules: checkCrashLoops, checkSymptoms.
	BlockerStability = "stability"

	// BlockerElection means that a stale election key would delay the next owner.
	// Rules: checkElections.
	BlockerElection = "election"

	// BlockerReachable means that a node is reachable only through another node.
	// Rules: checkDirectPaths.
	BlockerReachable = "reachable"

	// BlockerUptime means that a reboot cannot be detected, or has not happened.
	// Rules: checkTarget, CheckRebooted.
	BlockerUptime = "uptime"

	// BlockerTarget means that the node does not exist.
	// Rules: checkTarget.
	BlockerTarget = "target"

	// BlockerDrill means that a drill or roll is running. It has no rule here: the commands report it when another
	// process holds the drill lock.
	BlockerDrill = "drill"
)

// certainBlocker returns a blocker that the facts prove.
func certainBlocker(id, format string, args ...any) Blocker {
	return Blocker{ID: id, Reason: fmt.Sprintf(format, args...), Certain: true}
}

// uncertainBlocker returns a blocker that the facts cannot rule out.
func uncertainBlocker(id, format string, args ...any) Blocker {
	return Blocker{ID: id, Reason: fmt.Sprintf(format, args...)}
}

func (b Blocker) isDuplicateOf(other Blocker) bool {
	return b.ID == other.ID && b.Reason == other.Reason && slices.Equal(b.Nodes, other.Nodes)
}

// causedBy returns the blocker with the nodes whose state causes it.
func (b Blocker) causedBy(nodes ...string) Blocker {
	b.Nodes = nodes
	return b
}

// withFix returns the blocker with the first step of a fix. A line that ends with a colon continues on the next line.
func (b Blocker) withFix(lines ...string) Blocker {
	for i, line := range lines {
		if !strings.HasSuffix(line, ":") {
			b.Fix = strings.Join(lines[:i+1], " ")
			break
		}
	}
	return b
}
