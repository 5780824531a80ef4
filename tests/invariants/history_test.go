//go:build linux && integration

package invariants

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// role identifies a node by its position in the VIP election when a history starts. Node names would not make
// a history reproducible, because the nodes of a new lab join the election in any order.
type role string

const (
	roleOwner     role = "owner"
	roleSuccessor role = "successor"
	roleLast      role = "last"
	// roleCurrent is the node for which a roll is running its command.
	roleCurrent role = "current"
	roleEvery   role = "every node"
)

// electionOrder lists the roles in the order of the VIP election.
var electionOrder = []role{roleOwner, roleSuccessor, roleLast}

// stage is the point in a history at which a fault is injected.
type stage string

const (
	beforeCommand  stage = "before the command"
	duringPrompt   stage = "during the prompt"
	duringBaseline stage = "during the baseline" // only drills have a baseline
	byRollCommand  stage = "by the roll's command"
)

// faultKind is a lab fault with its arguments, or a machine configuration patch.
type faultKind struct {
	name  string
	fault string
	args  map[string]string
	patch string
	// hiddenFor is how long nothing can show the fault. A history waits that long only as its userDelay.
	hiddenFor time.Duration
}

var (
	apiServerKill    = faultKind{name: "kube-apiserver killed", fault: "apiserver-kill"}
	apiServerHang    = faultKind{name: "kube-apiserver hung", fault: "apiserver-hang"}
	apiServerUnready = faultKind{name: "kube-apiserver unready", fault: "apiserver-unready"}
	apiServerRestart = faultKind{
		name: "kube-apiserver restarted", fault: "apiserver-kill", args: map[string]string{"once": "true"},
	}
	etcdKill    = faultKind{name: "etcd killed", fault: "etcd-kill", args: map[string]string{"hold": "true"}}
	etcdRestart = faultKind{name: "etcd restarted", fault: "etcd-kill"}
	etcdHang    = faultKind{
		name: "etcd hung", fault: "slow-disk", args: map[string]string{"pause": "59s", "every": "60s"},
	}
	powerOff        = faultKind{name: "powered off", fault: "power-off"}
	kubeletStop     = faultKind{name: "kubelet stopped", fault: "kubelet-stop"}
	isolation       = faultKind{name: "isolated", fault: "partition"}
	peerPartition   = faultKind{name: "partitioned", fault: "partition"}
	noTimeServer    = faultKind{name: "time server unreachable", fault: "no-time-server"}
	upgradeRollback = faultKind{name: "upgrade rolled back", fault: "upgrade-rollback"}
)

// plannedFault is a fault in a history.
type plannedFault struct {
	kind  faultKind
	node  role
	peer  role // the other side of a peerPartition
	stage stage
}

const (
	// faultDetectionTime is the age at which vipctl must detect a fault. A check that started before a younger
	// fault can still be in progress.
	faultDetectionTime = 2 * time.Second
	// partitionDetectionTime replaces faultDetectionTime for a partition between two nodes. An idle connection
	// between etcd members shows no sign of a partition until its 5s read timeout (rafthttp.ConnReadTimeout).
	partitionDetectionTime = 6 * time.Second
)

// detectionTime returns how long after its injection the fault must be detected.
func (f plannedFault) detectionTime() time.Duration {
	if f.kind.fault == upgradeRollback.fault { // has no effect until the upgrade
		return 0
	}
	if f.peer != "" {
		return partitionDetectionTime
	}
	return faultDetectionTime
}

func (f plannedFault) String() string {
	if f.peer != "" {
		return fmt.Sprintf("%s: %s from %s %s", f.node, f.kind.name, f.peer, f.stage)
	}
	return fmt.Sprintf("%s: %s %s", f.node, f.kind.name, f.stage)
}

// The commands under test.
const (
	commandCanI     = "can-i"
	commandDrill    = "failover-test"
	commandRoll     = "roll"
	commandFailover = "failover"
	commandPower    = "power"
)

const (
	historyLeaseTTL = 5 * time.Second
	// upgradeVersion is the Talos version that upgrades request. It differs from lab.DefaultTalosVersion.
	upgradeVersion = "v1.14.9"
	upgradeImage   = installer + upgradeVersion
	installer      = "ghcr.io/siderolabs/installer:"
)

// history is one vipctl command and the faults around it, in a new lab.
type history struct {
	// profile is a key of labProfiles, or "" for the default lab with three control plane nodes.
	profile string
	command string
	// variant is the can-i action, the drill mode, the power subcommand, or one of the roll variants.
	variant string
	targets []role
	leader  role // the etcd leader at the start
	faults  []plannedFault
	etcd    etcdState // "" unless the history is a downgrade
	// flags are additional vipctl flags. The word OWNER is replaced by the address of the VIP owner.
	flags []string
	// apiServerStartTime is how long a kube-apiserver takes to become ready. Zero selects the lab's default.
	apiServerStartTime time.Duration
	// userDelay is added to the time between the first faults and the command, so that pod statuses catch up.
	userDelay time.Duration
	// rebootDelay is how long a roll's command runs before it reboots the node.
	rebootDelay time.Duration
	// networkLoss is how long the workstation loses its network, starting networkLossAt after the first confirmation.
	networkLoss, networkLossAt time.Duration

	withoutKubeconfig  bool
	hasWorkingFirewall bool
	// acceptsSuggestion makes the user repeat a refused command with the --accept flag that vipctl suggests.
	acceptsSuggestion bool
	// continues makes the user undo the faults after a stopped roll, and run roll --continue.
	continues bool
	// isTimed gives a roll the shortest node timeout even if it must pass. Only TestTiming sets it.
	isTimed bool
}

func (h history) String() string {
	words := []string{h.command}
	if h.variant != "" {
		words = append(words, h.variant)
	}
	for _, target := range h.targets {
		words = append(words, string(target))
	}
	parts := []string{strings.Join(append(words, h.flags...), " "), "etcd leader " + string(h.leader)}
	if h.profile != "" {
		parts = append(parts, "profile "+h.profile)
	}
	if h.etcd != "" {
		parts = append(parts, "etcd "+string(h.etcd))
	}
	if h.hasWorkingFirewall {
		parts = append(parts, "working firewall")
	}
	for _, f := range h.faults {
		parts = append(parts, f.String())
	}
	if h.userDelay > 0 {
		parts = append(parts, fmt.Sprintf("user waits %s", h.userDelay))
	}
	if h.apiServerStartTime > 0 {
		parts = append(parts, fmt.Sprintf("kube-apiserver starts in %s", h.apiServerStartTime))
	}
	if h.rebootDelay > 0 {
		parts = append(parts, fmt.Sprintf("reboots after %s", h.rebootDelay))
	}
	if h.networkLoss > 0 {
		parts = append(parts, fmt.Sprintf("workstation offline for %s after %s", h.networkLoss, h.networkLossAt))
	}
	if h.continues {
		parts = append(parts, "continues")
	}
	if h.withoutKubeconfig {
		parts = append(parts, "no kubeconfig")
	}
	if h.acceptsSuggestion {
		parts = append(parts, "accepts suggestions")
	}
	return strings.Join(parts, "; ")
}

// faultsAt returns the faults that are injected at a stage.
func (h history) faultsAt(s stage) []plannedFault {
	var faults []plannedFault
	for _, f := range h.faults {
		if f.stage == s {
			faults = append(faults, f)
		}
	}
	return faults
}

// longestDetectionTime returns how long after their injection all the faults must be detected.
func longestDetectionTime(faults []plannedFault) (longest time.Duration) {
	for _, f := range faults {
		longest = max(longest, f.detectionTime())
	}
	return longest
}

// requestTimeout returns the value of --timeout.
func (h history) requestTimeout() time.Duration {
	return cmp.Or(labProfiles[h.profile].requestTimeout, e2etest.ShortTimeout)
}

// bootTime returns the lab's firmware delay.
func (h history) bootTime() time.Duration {
	if len(h.faults) > 0 { // if the cluster depends on a rebooting node, the outage must exceed downtimeTolerance
		return 3 * time.Second
	}
	return 500 * time.Millisecond
}
