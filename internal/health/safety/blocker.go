package safety

import (
	"fmt"
	"strings"

	"github.com/vipctl/vipctl/internal/health/remedy"
)

// Blocker is one reason why an action on a node is unsafe now.
type Blocker struct {
	// ID is the value that --accept takes. Several blockers can share an ID.
	ID     string `json:"id"`
	Reason string `json:"reason"`
	// Certain is false if the facts are incomplete.
	Certain bool `json:"certain"`
	// Overridable is true if --accept can override the blocker.
	Overridable bool `json:"overridable"`

	nodes         string // joined by nodeSeparator, to keep Blocker comparable
	restates      string
	fix           string
	isPermanent   bool
	faults        string // see FaultsOf
	isWarning     bool
	followsConfig bool // see FollowsConfig
	concernsImage bool // see ConcernsImage
	concernsEtcd  bool // see ConcernsEtcd
}

// runDoctor returns the fix of a blocker that doctor diagnoses. A part of a longer fix would lead back to the same refusal.
func (p *Policy) runDoctor() string {
	return "to see how to fix this, run: " + remedy.For(p.snapshot).Command("vipctl doctor")
}

const nodeSeparator = "\x00"

// Nodes returns the nodes whose state causes the blocker, or nil if the cause is cluster-wide.
func (b Blocker) Nodes() []string {
	if b.nodes == "" {
		return nil
	}
	return strings.Split(b.nodes, nodeSeparator)
}

// Restates returns the ID of another blocker on the same nodes if this blocker is only its consequence, and otherwise "".
func (b Blocker) Restates() string { return b.restates }

// Fix returns the first step to try, or "" if there is none.
func (b Blocker) Fix() string { return b.fix }

// IsPermanent reports whether the cluster is too small, so that waiting does not help.
func (b Blocker) IsPermanent() bool { return b.isPermanent }

// Blocker IDs, each with the rules that report it. docs/safety.md describes them for users.
//
// Any other ID is the ID of a doctor check or the name of an action:
//
//	vips.RequiredChecks           requiredCheckBlockers
//	apiserver-ready               also checkAPIServersSeenServing
//	etcd-peers-connected          also checkFirewall
//	endpoint-not-vip              checkDirectPaths
//	vip-answers                   checkVIPsRespond
//	etcd-alarms                   requiredCheckBlockers, checkSymptoms, checkServesAfterBoot
//	time-server-answers           checkSymptoms
//	upgrade, reset, remove        checkSymptoms, checkRemoval, checkUpgrade
const (
	// BlockerQuorum means that etcd could lose quorum.
	// Rules: checkEtcd, checkQuorum, onlyVoterBlockers, checkEnoughVotersForDrill, checkFailoverQuorum, checkSymptoms, checkReconfiguration.
	BlockerQuorum = "quorum"

	// BlockerOwner means that the VIP has no undisputed owner, or that the owner cannot release the VIP.
	// Rules: checkOwner, checkHandover, checkMoveWithMultipleOwners, checkFailoverOwner.
	BlockerOwner = "owner"

	// BlockerSuccessor means that no other node would acquire the VIP and serve the Kubernetes API.
	// Rules: checkMove, checkMoveFromOwner, checkLastAPIServer, checkFailoverSuccessor, checkReconfiguration, CheckOwnersAsSuccessors.
	BlockerSuccessor = "successor"

	// BlockerReturn means that the kubelet, etcd or kube-apiserver would not start again after a boot. Most causes are
	// symptoms in internal/health/rules that block diagnosis.WithBoot.
	// Rules: checkServicesStartAfterBoot, checkUnreadFirewalls, checkEtcdDowngrade, checkSymptoms, Risks.
	BlockerReturn = "return"

	// BlockerStability means that other nodes failed recently. It does not apply to drills.
	// Rules: checkCrashLoops, checkSymptoms.
	BlockerStability = "stability"

	// BlockerRestart means that another node has not settled. The blocker ends with the restart, or when that is overdue.
	// Rules: checkSettled, checkReconfiguration.
	BlockerRestart = "restart"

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
	return b.ID == other.ID && b.Reason == other.Reason && b.nodes == other.nodes
}

// causedBy returns the blocker with the nodes whose state causes it.
func (b Blocker) causedBy(nodes ...string) Blocker {
	b.nodes = strings.Join(nodes, nodeSeparator)
	return b
}

// Restating returns the blocker as a consequence of the blocker with the given ID.
func (b Blocker) Restating(id string) Blocker {
	b.restates = id
	return b
}

// WithFix returns the blocker with the first step of a fix. A line that ends with a colon continues on the next line.
func (b Blocker) WithFix(lines ...string) Blocker {
	for i, line := range lines {
		if !strings.HasSuffix(line, ":") {
			b.fix = strings.Join(lines[:i+1], " ")
			break
		}
	}
	return b
}
