package safety

import (
	"cmp"
	"fmt"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdDowngradeSince is the first minor release of Talos 1 that has "talosctl etcd downgrade".
const etcdDowngradeSince = 11

// checkEtcdDowngrade blocks an upgrade or a rollback to a Talos release whose etcd cannot start in this cluster.
func (p *Policy) checkEtcdDowngrade(action Action, node string) []Blocker {
	n, release := p.snapshot.Node(node), cmp.Or(ParseImage(action.Image).Version, action.DefaultRelease)
	next, required := analysis.EtcdVersionOfTalos(release), p.etcd.ClusterVersion()
	if n == nil || !next.IsOlderThan(required) || hasPinnedEtcd(n, required) {
		return nil
	}
	b := certainBlocker(BlockerReturn, "etcd would not start on %s, because Talos %s has etcd %s and the cluster's version is %s", node, release, next, required)
	if !n.ConfigLayout.Known() {
		b.Certain = false
		b.Reason += ". A pinned etcd image would prevent that, but vipctl cannot read the machine configuration"
	}
	fix := p.downgradeFix(n, next, required)
	if action.DefaultRelease != "" {
		fix = "pass --image, because talosctl otherwise installs its own version"
	}
	b.concernsImage, b.concernsEtcd, b.followsConfig = true, true, true
	return []Blocker{b.causedBy(node).withFaults("etcd downgrade").WithFix(fix)}
}

// hasPinnedEtcd reports whether the node keeps an etcd that is not known to be too old, whichever Talos release it boots.
func hasPinnedEtcd(n *cluster.Node, required analysis.EtcdVersion) bool {
	if layout, isKnown := n.ConfigLayout.Get(); isKnown {
		return layout.EtcdImage != "" && !analysis.EtcdVersionOfImage(layout.EtcdImage).IsOlderThan(required)
	}
	return analysis.OverriddenEtcdVersion(n) >= required
}

// downgradeFix returns the way to a downgrade that works. etcd lowers the cluster's version by one minor version, and only while
// its members run.
func (p *Policy) downgradeFix(n *cluster.Node, next, required analysis.EtcdVersion) string {
	const pin = "pin the current etcd image in the machine configuration"
	if !analysis.RunsTalosMinorAtLeast(n, etcdDowngradeSince) || next != required-1 || p.nodes.Any(p.etcd.IsDowngradedTooFar) {
		return "to downgrade Talos, first " + pin
	}
	renderer := remedy.For(p.snapshot)
	enable := remedy.Command("talosctl -n %s etcd downgrade enable %s", n.At(), next.String()).After(remedy.Command("vipctl etcd backup"))
	return "to downgrade Talos, first " + pin + ", or lower the cluster's version with: " + renderer.Line(enable)
}

// rollbackWarnings returns the risk of a rollback to an unknown release, if the previous minor release has an older etcd.
func (p *Policy) rollbackWarnings(action Action, n *cluster.Node) []string {
	current, _ := analysis.ParseRelease(n.Version.Value.Tag)
	previous, required := analysis.DefaultEtcdVersion(int(current.Minor)-1), p.etcd.ClusterVersion()
	if action != Rollback || !previous.IsOlderThan(required) || hasPinnedEtcd(n, required) || p.etcd.IsDowngradedTooFar(n) {
		return nil
	}
	return []string{fmt.Sprintf("cannot determine the release to which %s rolls back. With Talos 1.%d or older, its etcd would not start", n.Name, current.Minor-1)}
}

// isRepairOfDowngrade reports whether a request replaces the image of a node whose etcd is too old to start. That node has no
// vote, no VIP and no working kube-apiserver to lose, so the state of the other nodes does not matter.
func (p *Policy) isRepairOfDowngrade(r Request) bool {
	n := p.snapshot.Node(r.Node)
	replacesImage := r.Action.Name == Upgrade.Name || r.Action.Does == Rollback.Does
	return replacesImage && n != nil && p.etcd.IsDowngradedTooFar(n) && !analysis.IsShuttingDown(n)
}
