//go:build linux && integration

package invariants

import (
	"math/rand/v2"
	"slices"
	"time"
)

// weighted is an option of a random choice.
type weighted[T any] struct {
	value  T
	weight int
}

// chooseWeighted returns an option with a probability that is proportional to its weight.
func chooseWeighted[T any](random *rand.Rand, options []weighted[T]) T {
	var values []T
	for _, option := range options {
		values = append(values, slices.Repeat([]T{option.value}, option.weight)...)
	}
	return chooseUniform(random, values...)
}

func chooseUniform[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

// commandWeights makes rolls rare, because they are slow. See generateRollHistory for a run with only rolls.
var commandWeights = []weighted[string]{
	{value: commandCanI, weight: 28},
	{value: commandDrill, weight: 18},
	{value: commandFailover, weight: 24},
	{value: commandPower, weight: 23},
	{value: commandRoll, weight: 7},
}

// faultWeights omits lose-garp and port-security, which cannot be detected before the VIP moves.
var faultWeights = []weighted[faultKind]{
	{value: peerPartition, weight: 16},
	{value: apiServerKill, weight: 10},
	{value: apiServerHang, weight: 8},
	{value: apiServerUnready, weight: 10},
	{value: apiServerRestart, weight: 8},
	{value: etcdKill, weight: 8},
	{value: etcdHang, weight: 6},
	{value: etcdRestart, weight: 3},
	{value: powerOff, weight: 6},
	{value: kubeletStop, weight: 8},
	{value: isolation, weight: 3},
	{value: faultKind{name: "frozen", fault: "freeze"}, weight: 1},
	{value: faultKind{name: "cable unplugged", fault: "link-down"}, weight: 1},
	{value: faultKind{name: "kube-apiserver pod removed", fault: "apiserver-absent"}, weight: 1},
	{value: faultKind{name: "Talos API hung", fault: "api-hang"}, weight: 1},
	{value: faultKind{name: "Talos API closed", fault: "api-refuse"}, weight: 1},
	{value: faultKind{name: "etcd out of space", fault: "etcd-nospace"}, weight: 1},
	{value: faultKind{name: "etcd member removed", fault: "member-removed"}, weight: 1},
	{value: noTimeServer, weight: 1},
}

// generateHistory returns the history of a seed. Any change to the generator changes the meaning of the seeds.
func generateHistory(seed uint64) history {
	random := rand.New(rand.NewPCG(seed, 0))
	h := history{
		command:           chooseWeighted(random, commandWeights),
		leader:            chooseUniform(random, electionOrder...),
		withoutKubeconfig: random.IntN(3) == 0,
	}
	if random.IntN(8) == 0 && h.command != commandCanI {
		h.apiServerStartTime = 10 * time.Second
	}
	// The owner and the etcd leader are the targets with the most ways to go wrong.
	h.targets = []role{chooseUniform(random, roleOwner, roleOwner, h.leader, h.leader, roleSuccessor, roleLast)}
	stages := []stage{beforeCommand, duringPrompt}
	switch h.command {
	case commandCanI:
		h.variant = chooseUniform(random, "reboot", "reboot", "reboot", "reboot", "upgrade", "shutdown", "reset", "remove")
		stages = []stage{beforeCommand}
		if random.IntN(6) == 0 {
			h.planDowngrade(random)
		}
	case commandDrill:
		h.variant = chooseUniform(random, "soft", "soft", "graceful", "graceful", "graceful", "shutdown", "force", "hard")
		h.targets = []role{roleOwner}
		h.acceptsSuggestion = random.IntN(2) == 0
		stages = append(stages, beforeCommand, duringBaseline)
	case commandFailover:
		h.targets = []role{roleOwner}
	case commandPower:
		h.variant = chooseUniform(random, "off", "off", "off", "cycle")
	case commandRoll:
		stages = h.generateRoll(random)
	}
	for count := chooseUniform(random, 0, 1, 1, 1, 1, 2, 2); len(h.faults) < count; {
		if f := generateFault(random, h.leader, chooseUniform(random, stages...)); h.canAdd(f) {
			h.faults = append(h.faults, f)
		}
	}
	if h.command != commandFailover && h.command != commandPower { // these promise nothing about the node's return
		h.planFirewall(random)
	}
	if len(h.faultsAt(beforeCommand)) > 0 && random.IntN(6) == 0 {
		h.userDelay = 3 * time.Second
	}
	return h
}

// generateRoll chooses the variant and the nodes of a roll, and returns the stages at which faults can occur.
func (h *history) generateRoll(random *rand.Rand) []stage {
	h.variant = chooseUniform(random, rollReboot, rollUpgrade, rollPatch)
	h.acceptsSuggestion = random.IntN(2) == 0
	if second := chooseUniform(random, electionOrder...); second != h.targets[0] && random.IntN(2) == 0 {
		h.targets = append(h.targets, second)
	}
	if h.variant == rollReboot && random.IntN(3) == 0 {
		h.planDowngrade(random)
	}
	if h.variant == rollUpgrade && random.IntN(2) == 0 {
		node := chooseUniform(random, h.targets...)
		h.faults = append(h.faults, plannedFault{kind: upgradeRollback, node: node, stage: beforeCommand})
	}
	if h.variant == rollPatch {
		return []stage{beforeCommand, byRollCommand, byRollCommand}
	}
	return []stage{beforeCommand, beforeCommand, duringPrompt, duringPrompt}
}

func generateFault(random *rand.Rand, leader role, s stage) plannedFault {
	f := plannedFault{kind: chooseWeighted(random, faultWeights), stage: s}
	f.node = chooseUniform(random, roleOwner, roleSuccessor, roleSuccessor, roleLast)
	if f.kind.name == peerPartition.name {
		// Half of these partitions separate the two etcd followers, which leaves every member healthy.
		connected := chooseUniform(random, leader, leader, leader, roleOwner, roleSuccessor, roleLast)
		sides := slices.DeleteFunc(slices.Clone(electionOrder), func(r role) bool { return r == connected })
		f.node, f.peer = sides[0], sides[1]
	} else if s == byRollCommand && random.IntN(2) == 0 {
		f.node = roleCurrent
	}
	return f
}

// canAdd reports whether the fault makes sense in the history.
func (h history) canAdd(f plannedFault) bool {
	if h.variant == "cycle" && (f.node == h.targets[0] || f.peer == h.targets[0]) {
		return false // vipctl would wait ten minutes for an unreachable node to boot
	}
	// The lab cannot inject a fault into a node that another fault has stopped.
	return !slices.ContainsFunc(h.faults, func(other plannedFault) bool { return other.node == f.node })
}
