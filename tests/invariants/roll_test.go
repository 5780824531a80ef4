//go:build linux && integration

package invariants

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// The variants of a roll that reboot each node.
const (
	rollReboot     = "reboot"      // no command
	rollLateReboot = "late-reboot" // talosctl reboot after history.rebootDelay
	rollUpgrade    = "upgrade"     // talosctl upgrade to another version
	rollSchematic  = "schematic"   // talosctl upgrade to another schematic of the same version
)

// The variants of a roll with --no-reboot.
const (
	rollPatch            = "patch"  // has no effect besides the byRollCommand faults
	rollRepair           = "repair" // undoes the node's faults
	rollAPIServerFlag    = "apiserver-flag"
	rollBadAPIServerFlag = "bad-apiserver-flag"
	rollBadKubeletFlag   = "bad-kubelet-flag"
	rollBadKubeletField  = "bad-kubelet-field" // Talos accepts the patch, and a controller rejects it
	rollBadEtcdFlag      = "bad-etcd-flag"
	rollBadFirewall      = "bad-firewall"
)

// rollCommands holds the shell command of each variant, which runs after rollScript.
var rollCommands = map[string]string{
	rollLateReboot:       "sleep " + lateRebootDelay.String() + "; talosctl -n {} reboot",
	rollUpgrade:          "talosctl -n {} upgrade --image " + upgradeImage,
	rollSchematic:        "talosctl -n {} upgrade --image " + e2etest.OtherSchematicImage,
	variantDowngrade:     "talosctl -n {} upgrade --image " + olderImage,
	rollRollback:         "talosctl -n {} rollback",
	rollBadFirewall:      e2etest.PatchCommand(peerPortPatch),
	rollPatch:            "true",
	rollRepair:           "true",
	rollAPIServerFlag:    e2etest.PatchCommand(e2etest.ApiServerFlagPatch),
	rollBadAPIServerFlag: e2etest.PatchCommand(e2etest.BadAPIServerFlagPatch),
	rollBadKubeletFlag:   e2etest.PatchCommand(e2etest.BadKubeletFlagPatch),
	rollBadKubeletField:  e2etest.PatchCommand(e2etest.BadKubeletFieldPatch),
	rollBadEtcdFlag:      e2etest.PatchCommand(e2etest.BadEtcdFlagPatch),
}

const (
	// lateRebootDelay gives vipctl time to confirm a fault and terminate the command.
	lateRebootDelay = 12 * time.Second
	// historyKubeletDelay is half of a real kubelet's delay, and exceeds the 5s of health that complete a node.
	historyKubeletDelay = 11 * time.Second
	// podRestartTime covers the termination of a kube-apiserver, which takes 15s at that scale, and the next start.
	podRestartTime = 22 * time.Second
)

func (h history) isNoRebootRoll() bool {
	rebooting := []string{rollReboot, rollLateReboot, rollUpgrade, rollSchematic, variantDowngrade, rollRollback}
	return h.command == commandRoll && !slices.Contains(rebooting, h.variant)
}

// isBadChange reports whether the roll's command does lasting harm to every node that the command reaches.
func (h history) isBadChange() bool {
	return strings.HasPrefix(h.variant, "bad-") || slices.ContainsFunc(h.faults, func(f plannedFault) bool {
		return f.node == roleCurrent && f.kind.name == noTimeServer.name
	})
}

// mustRollPass reports whether neither the faults so far nor the roll's own change may stop the roll.
func (l *historyLab) mustRollPass() bool {
	isUndisturbed := l.isFaultFree() || l.isContinuing || l.history.variant == rollRepair
	return isUndisturbed && !l.history.isBadChange()
}

// nodeTimeout returns the --node-timeout of the next roll. A roll that must pass does not wait for its timeout, so a short
// one would also measure the speed of this machine. TestTiming applies that limit.
func (l *historyLab) nodeTimeout() time.Duration {
	hasPendingFault := len(l.injections) < len(l.history.faults)
	if l.mustRollPass() && !hasPendingFault && !l.history.isTimed {
		return 2 * time.Minute
	}
	return l.history.shortestNodeTimeout()
}

// shortestNodeTimeout is as short as a successful node allows, because a history with lasting damage waits that long.
func (h history) shortestNodeTimeout() time.Duration {
	const recovery, reboot = 15 * time.Second, 10 * time.Second
	timeout := recovery + 2*h.apiServerStartTime // the pod status lags behind the server
	if labProfiles[h.profile].hasSlowChecks {
		timeout += recovery
	}
	if h.networkLoss == briefNetworkLoss {
		timeout += 3 * briefNetworkLoss // the node must be stable again afterward
	}
	if h.variant == rollAPIServerFlag {
		return timeout + historyKubeletDelay + podRestartTime
	}
	if h.variant == rollBadAPIServerFlag {
		return timeout + podRestartTime
	}
	if h.isNoRebootRoll() {
		return timeout
	}
	return timeout + h.rebootDelay + reboot
}

func (l *historyLab) rollArguments() []string {
	h := l.history
	args := []string{"--node-timeout", l.nodeTimeout().String()}
	if l.isContinuing {
		return append(args, "--continue")
	}
	for _, target := range h.targets {
		args = append(args, l.nodes[target])
	}
	if h.variant == rollReboot {
		return args
	}
	if h.isNoRebootRoll() {
		args = append(args, "--no-reboot")
	}
	if h.etcd != "" { // vipctl cannot know what a shell script is going to install
		return slices.Concat(args, []string{"--"}, strings.Fields(rollCommands[h.variant]))
	}
	return append(args, "--", "sh", "-c", rollScript+"; "+rollCommands[h.variant])
}

// repair undoes the faults of a node.
func (l *historyLab) repair(node string) {
	l.T.Helper()
	for _, i := range l.injections {
		if i.nodeName != node {
			continue
		}
		if err := l.Undo(l.T.Context(), lab.FaultRequest{Fault: i.kind.fault, Node: node}); err != nil {
			l.T.Error(err)
		}
	}
}

// continueRoll undoes every fault, and resumes the stopped roll when the cluster is healthy.
func (l *historyLab) continueRoll() decision {
	l.T.Helper()
	l.Fault("undo", "--all")
	l.waitUntilHealthy()
	l.isContinuing = true
	// Talos reports a recovery a few seconds after the probes succeed.
	l.WaitForExitCode(0, "doctor")
	return l.runDrillOrRoll()
}

// waitForDelayedEffects waits until nothing that the roll started can still disrupt a node.
func (l *historyLab) waitForDelayedEffects(d decision) {
	for _, start := range l.commandStarts {
		sleepUntil(start.at + l.history.rebootDelay + faultDetectionTime)
	}
	if l.history.variant != rollAPIServerFlag && l.history.variant != rollBadAPIServerFlag {
		return
	}
	for _, action := range d.actions {
		waitUntil(action.at+historyKubeletDelay+podRestartTime-truth.Now(), func() bool {
			_, isReady := l.truth.firstEvent(action.node, truth.APIServerReady, action.at)
			return isReady
		})
	}
}

// rollWeights keeps the slowest variants rare.
var rollWeights = []weighted[string]{
	{value: rollReboot, weight: 4},
	{value: rollLateReboot, weight: 2},
	{value: rollUpgrade, weight: 3},
	{value: rollSchematic, weight: 2},
	{value: rollPatch, weight: 3},
	{value: rollRepair, weight: 3},
	{value: rollAPIServerFlag, weight: 2},
	{value: rollBadAPIServerFlag, weight: 1},
	{value: rollBadKubeletFlag, weight: 1},
	{value: rollBadKubeletField, weight: 2},
	{value: rollBadEtcdFlag, weight: 1},
	{value: rollBadFirewall, weight: 1},
	{value: variantDowngrade, weight: 3},
}

// generateRollHistory returns the history of a seed with -rolls.
func generateRollHistory(seed uint64) history {
	random := rand.New(rand.NewPCG(seed, 1))
	h := history{
		profile:           chooseProfile(seed),
		command:           commandRoll,
		variant:           chooseWeighted(random, rollWeights),
		leader:            chooseUniform(random, electionOrder...),
		withoutKubeconfig: random.IntN(3) == 0,
		acceptsSuggestion: random.IntN(3) > 0,
	}
	for slices.Contains(labProfiles[h.profile].excludes, h.variant) {
		h.variant = chooseWeighted(random, rollWeights)
	}
	nodes := slices.Clone(electionOrder)
	random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	h.targets = nodes[:2] // a bad change needs a second node to spread to
	if (h.variant == rollReboot || h.variant == rollPatch) && random.IntN(2) == 0 {
		h.planNetworkLoss(random)
		return h
	}
	switch h.variant {
	case rollReboot:
		h.targets = nodes[:1+random.IntN(2)]
		if random.IntN(4) > 0 {
			h.faults = []plannedFault{generateFault(random, h.leader, chooseUniform(random, beforeCommand, beforeCommand, duringPrompt))}
		}
		if !slices.Contains(labProfiles[h.profile].excludes, rollBadFirewall) {
			h.planFirewall(random)
		}
	case variantDowngrade:
		h.planDowngrade(random)
	case rollLateReboot:
		h.planLateReboot(random, nodes[0], nodes[1])
	case rollUpgrade, rollSchematic:
		switch random.IntN(3) {
		case 0:
			h.planLateReboot(random, nodes[0], nodes[1])
		case 1:
			h.faults = []plannedFault{{kind: upgradeRollback, node: nodes[0], stage: beforeCommand}}
			h.continues = random.IntN(3) > 0
		}
	case rollPatch:
		latent := plannedFault{kind: noTimeServer, node: roleCurrent, stage: byRollCommand}
		other := generateFault(random, h.leader, byRollCommand)
		h.faults = []plannedFault{chooseUniform(random, latent, other, other)}
		h.continues = h.faults[0].node != roleCurrent
	case rollRepair:
		kind := chooseUniform(random, apiServerKill, apiServerUnready, etcdKill, kubeletStop, noTimeServer)
		h.faults = []plannedFault{{kind: kind, node: nodes[0], stage: beforeCommand}}
		h.acceptsSuggestion, h.userDelay = true, 3*time.Second
	}
	return h
}

// planLateReboot delays the reboot of target, and usually makes the other node fail during the delay.
func (h *history) planLateReboot(random *rand.Rand, target, other role) {
	h.targets, h.rebootDelay = []role{target}, lateRebootDelay
	if random.IntN(4) > 0 {
		kind := chooseUniform(random, powerOff, isolation, etcdKill, apiServerKill)
		h.faults = []plannedFault{{kind: kind, node: other, stage: byRollCommand}}
		h.continues = random.IntN(3) == 0
	}
}
