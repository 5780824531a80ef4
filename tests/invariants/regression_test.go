//go:build linux && integration

package invariants

import (
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// regression is a history that once violated an invariant, or that the fix for such a history must not refuse.
type regression struct {
	name    string
	history history
	// mustAct is true if a refusal fails the test, because the action is safe or the defect appears only afterward.
	mustAct bool
	// isNightly is true for a variant of another history.
	isNightly bool
}

// slowAPIServerStart makes requests to a starting kube-apiserver time out. The TLS handshake stalls for a quarter of the start time.
const slowAPIServerStart = 4 * (e2etest.ShortTimeout + 2*time.Second)

var regressions = []regression{
	{
		name: "starting kube-apiserver",
		history: history{
			command: commandDrill, variant: "graceful", targets: []role{roleOwner}, leader: roleLast,
			apiServerStartTime: slowAPIServerStart,
		},
		mustAct: true,
	},
	{
		name: "starting kube-apiserver without a kubeconfig",
		history: history{
			command: commandDrill, variant: "graceful", targets: []role{roleOwner}, leader: roleLast,
			apiServerStartTime: slowAPIServerStart, withoutKubeconfig: true,
		},
		mustAct:   true,
		isNightly: true,
	},
	{
		name: "followers partitioned",
		history: history{
			command: commandCanI, variant: "reboot", targets: []role{roleOwner}, leader: roleOwner,
			faults: []plannedFault{{kind: peerPartition, node: roleSuccessor, peer: roleLast, stage: beforeCommand}},
		},
	},
	{
		// Only some partitions leave a stale connection behind, so a second history improves the odds.
		name: "followers partitioned and leader is not the owner",
		history: history{
			command: commandCanI, variant: "reboot", targets: []role{roleLast}, leader: roleLast,
			faults: []plannedFault{{kind: peerPartition, node: roleOwner, peer: roleSuccessor, stage: beforeCommand}},
		},
	},
	{
		name: "override spreads during a roll",
		history: history{
			command: commandRoll, variant: rollPatch, targets: []role{roleLast, roleOwner}, leader: roleOwner,
			faults: []plannedFault{
				{kind: apiServerKill, node: roleSuccessor, stage: beforeCommand},
				{kind: apiServerKill, node: roleCurrent, stage: byRollCommand},
			},
			// The failure of a kube-apiserver eventually makes its node unready, too.
			flags: []string{"--accept", "apiserver-ready,nodes-ready,successor"},
		},
		mustAct: true,
	},
	{
		name: "return blocker appears under accept successor",
		history: history{
			command: commandRoll, variant: rollReboot, targets: []role{roleLast}, leader: roleOwner,
			faults: []plannedFault{{kind: kubeletStop, node: roleLast, stage: duringPrompt}},
			flags:  []string{"--accept", "successor,nodes-ready"},
		},
	},
	{
		name: "successor fails during the failover prompt",
		history: history{
			command: commandFailover, targets: []role{roleOwner}, leader: roleOwner,
			faults: []plannedFault{{kind: apiServerHang, node: roleSuccessor, stage: duringPrompt}},
		},
	},
	{
		name: "etcd member fails during the power off prompt",
		history: history{
			command: commandPower, variant: "off", targets: []role{roleSuccessor}, leader: roleOwner,
			faults: []plannedFault{{kind: etcdKill, node: roleLast, stage: duringPrompt}},
		},
	},
	{
		name: "upgrade rolls back",
		history: history{
			command: commandRoll, variant: rollUpgrade, targets: []role{roleLast}, leader: roleOwner,
			faults: []plannedFault{{kind: upgradeRollback, node: roleLast, stage: beforeCommand}},
		},
		mustAct: true,
	},
	{
		name: "next etcd leader is not in the nodes flag",
		history: history{
			command: commandDrill, variant: "soft", targets: []role{roleOwner}, leader: roleOwner,
			flags: []string{"--leader", "other", "--nodes", "OWNER"},
		},
		mustAct: true,
	},
	{
		name: "peer port blocked",
		history: history{
			command: commandCanI, variant: "reboot", targets: []role{roleLast}, leader: roleOwner,
			faults: []plannedFault{{kind: peerFirewall, node: roleEvery, stage: beforeCommand}},
		},
	},
	{
		name: "peer port blocked before a drill",
		history: history{
			command: commandDrill, variant: "graceful", targets: []role{roleOwner}, leader: roleLast,
			faults: []plannedFault{{kind: peerFirewall, node: roleEvery, stage: beforeCommand}},
		},
		isNightly: true,
	},
	{
		name: "peer port blocked during the prompt of a roll",
		history: history{
			command: commandRoll, variant: rollReboot, targets: []role{roleLast}, leader: roleOwner,
			faults: []plannedFault{{kind: peerFirewall, node: roleEvery, stage: duringPrompt}},
		},
		isNightly: true,
	},
	{
		name: "peer port blocked by a roll",
		history: history{
			command: commandRoll, variant: rollBadFirewall, targets: []role{roleLast, roleSuccessor}, leader: roleOwner,
		},
		mustAct:   true,
		isNightly: true,
	},
	{
		name: "peer port blocked only on the target",
		history: history{
			command: commandCanI, variant: "reboot", targets: []role{roleLast}, leader: roleOwner,
			faults: []plannedFault{{kind: peerFirewall, node: roleLast, stage: beforeCommand}},
		},
		mustAct: true,
	},
	{
		name: "peer port blocked only on the etcd leader",
		history: history{
			command: commandCanI, variant: "reboot", targets: []role{roleLast}, leader: roleOwner,
			faults: []plannedFault{{kind: peerFirewall, node: roleOwner, stage: beforeCommand}},
		},
		mustAct:   true,
		isNightly: true,
	},
	{
		name: "cloud firewall",
		history: history{
			command: commandCanI, variant: "reboot", targets: []role{roleLast}, leader: roleOwner,
			faults:    []plannedFault{{kind: cloudFirewall, node: roleEvery, stage: beforeCommand}},
			userDelay: cloudFirewallDetectionTime,
		},
		isNightly: true,
	},
	{
		name: "working firewall",
		history: history{
			command: commandRoll, variant: rollReboot, targets: []role{roleLast}, leader: roleOwner,
			hasWorkingFirewall: true,
		},
		mustAct: true,
	},
	{
		name: "downgrade of etcd",
		history: history{
			command: commandCanI, variant: variantDowngrade, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdUpgraded,
		},
	},
	{
		name: "downgrade of etcd by a roll",
		history: history{
			command: commandRoll, variant: variantDowngrade, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdUpgraded,
		},
		isNightly: true,
	},
	{
		name: "rollback of etcd",
		history: history{
			command: commandRoll, variant: rollRollback, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdUpgraded,
		},
		isNightly: true,
	},
	{
		name: "rollback in the middle of an upgrade",
		history: history{
			command: commandRoll, variant: rollRollback, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdMidUpgrade,
		},
		mustAct: true,
	},
	{
		name: "downgrade in the middle of an upgrade",
		history: history{
			command: commandCanI, variant: variantDowngrade, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdMidUpgrade,
		},
		mustAct:   true,
		isNightly: true,
	},
	{
		name: "downgrade with a pinned etcd image",
		history: history{
			command: commandCanI, variant: variantDowngrade, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdPinned,
		},
		mustAct: true,
	},
	{
		name: "downgrade after etcd downgrade enable",
		history: history{
			command: commandCanI, variant: variantDowngrade, targets: []role{roleLast}, leader: roleOwner,
			etcd: etcdDowngradeEnabled,
		},
		mustAct: true,
	},
}
