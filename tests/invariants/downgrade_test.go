//go:build linux && integration

package invariants

import (
	"math/rand/v2"

	"github.com/vipctl/vipctl/pkg/lab"
)

const (
	// olderVersion has etcd 3.6, and lab.DefaultTalosVersion has etcd 3.7.
	olderVersion    = "v1.13.9"
	olderImage      = installer + olderVersion
	pinnedEtcdPatch = `{"cluster": {"etcd": {"image": "registry.k8s.io/etcd:v3.7.5"}}}`
)

// The variants that take a node to olderVersion. Only a roll can be asked about a rollback.
const (
	variantDowngrade = "downgrade"
	rollRollback     = "rollback"
)

// etcdState is the state of a cluster before a downgrade. The older etcd starts in every state but etcdUpgraded.
type etcdState string

const (
	etcdUpgraded         etcdState = "is upgraded"
	etcdMidUpgrade       etcdState = "is upgraded only on the target"
	etcdPinned           etcdState = "has a pinned image"
	etcdDowngradeEnabled etcdState = "has a downgrade enabled"
)

func (h history) isHarmfulDowngrade() bool { return h.etcd == etcdUpgraded }

// planDowngrade turns a can-i or a roll of one node into a downgrade.
func (h *history) planDowngrade(random *rand.Rand) {
	h.variant, h.targets = variantDowngrade, h.targets[:1]
	h.etcd = chooseUniform(random, etcdUpgraded, etcdUpgraded, etcdMidUpgrade, etcdPinned, etcdDowngradeEnabled)
	if h.command == commandRoll && random.IntN(2) == 0 {
		h.variant = rollRollback
	}
	if h.etcd == etcdMidUpgrade { // the upgrade's reboot makes its node the last candidate
		h.targets = []role{roleLast}
	}
}

// startsWithOlderVersion reports whether the lab has to be upgraded before the history.
func (h history) startsWithOlderVersion() bool {
	return h.etcd == etcdMidUpgrade || h.variant == rollRollback
}

// requestedVersion returns the Talos version that a roll's command installs, or "".
func (h history) requestedVersion() string {
	if h.etcd != "" {
		return olderVersion
	}
	if h.variant == rollUpgrade {
		return upgradeVersion
	}
	return ""
}

// prepareDowngrade brings etcd into the history's state.
func (l *historyLab) prepareDowngrade() {
	l.T.Helper()
	h, nodes := l.history, l.truth.nodes()
	if h.etcd == etcdMidUpgrade {
		nodes = nodes[:1]
	}
	if h.startsWithOlderVersion() {
		for _, node := range nodes {
			l.rebootWith(node, "upgrade --image "+installer+lab.DefaultTalosVersion)
		}
	}
	if h.etcd == etcdPinned {
		l.mustPatchEveryNode(pinnedEtcdPatch)
	}
	if h.etcd == etcdDowngradeEnabled {
		l.Talosctl(l.bin, "-n "+l.truth.addresses[nodes[0]]+" etcd downgrade enable 3.6")
	}
}
