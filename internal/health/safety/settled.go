package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// checkSettled blocks an action while another node restarts a component that must replace the target's. The other rules
// see only the present, in which that component may still work.
func (p *Policy) checkSettled(node string) (blockers []Blocker) {
	target := p.snapshot.Node(node)
	if target == nil || p.etcd.Liveness.IsDown(target) {
		return nil
	}
	for _, n := range p.nodes.Each() {
		components := slices.DeleteFunc(p.nodes.RestartingComponents(n), func(name string) bool {
			if name == "kubelet" && p.isToleratedKubeletCrash(n, target) {
				return true
			}
			return !p.reliesOnOthers(target, name)
		})
		if n.Name != node && len(components) > 0 {
			b := certainBlocker(BlockerRestart, "%s has not finished restarting its %s", n.Name, text.List(components))
			blockers = append(blockers, b.causedBy(n.Name).WithFix("wait until the restart has finished, which can take up to 2m"))
		}
	}
	return blockers
}

// isToleratedKubeletCrash reports whether the node's kubelet has just exited unexpectedly, and a node other than the target
// still has a healthy kubelet. Unlike a configuration change, a crash gives no reason to expect further restarts.
func (p *Policy) isToleratedKubeletCrash(n, target *cluster.Node) bool {
	if p.nodes.RecentExits(n, analysis.Service(n, "kubelet")) == 0 {
		return false
	}
	return p.nodes.Any(func(other *cluster.Node) bool { return other.Name != target.Name && analysis.IsKubeletHealthy(other) })
}

// reliesOnOthers reports whether taking the target down makes the cluster rely on a component of the other nodes.
func (p *Policy) reliesOnOthers(target *cluster.Node, component string) bool {
	switch component {
	case "etcd":
		return !analysis.IsEtcdStopped(target)
	case "kubelet": // a node without a healthy kubelet cannot acquire a VIP
		return len(p.ExpectedFailovers(target.Name)) > 0
	case "kube-apiserver": // a reboot can repair a broken kube-apiserver, but only delays a restart
		return !p.nodes.APIServers.HasFailed(target) || slices.Contains(p.nodes.RestartingComponents(target), component)
	}
	return false
}

// overdueRestarts returns a warning for each other node whose kube-apiserver checkSettled no longer waits for.
func (p *Policy) overdueRestarts(node string) (warnings []string) {
	for _, name := range text.Without(p.nodes.NamesMatching(p.nodes.HasOverdueAPIServerRestart), node) {
		warnings = append(warnings, "the kube-apiserver on "+name+" has not restarted since its configuration changed, and may restart at any time")
	}
	return warnings
}
