package safety

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// checkServesAfterBoot returns the reasons why the node could not own and serve a VIP again after the action.
func (p *Policy) checkServesAfterBoot(action Action, node string) []Blocker {
	n := p.snapshot.Node(node)
	if n != nil && p.etcd.Liveness.IsDown(n) { // the node is already down
		return nil
	}
	var blockers []Blocker
	if n != nil && !action.Leaves {
		for _, b := range slices.Concat(p.checkServicesStartAfterBoot(n), p.checkUnreadFirewalls(n)) {
			blockers = append(blockers, b.causedBy(n.Name))
		}
	}
	if p.nodes.AreAlarmsForbidden() {
		blockers = append(blockers, uncertainBlocker(etcd.AlarmsID, "%s", etcd.AlarmsHidden))
	}
	return blockers
}

// checkServicesStartAfterBoot returns the reasons why etcd or kube-apiserver might not start after a boot.
func (p *Policy) checkServicesStartAfterBoot(n *cluster.Node) []Blocker {
	var blockers []Blocker
	// The services substitute for the stage, and show whether a controller failure was part of a normal boot.
	needsServices := analysis.IsRequestFailure(n.Stage) || len(n.FailingControllers.Value) > 0
	isStateUnknown := needsServices && !n.Services.Known()
	isConfigUnknown := analysis.IsRequestFailure(n.EtcdConfig) || analysis.IsRequestFailure(n.NodeIPSubnets) || isStateUnknown
	if isConfigUnknown && p.etcd.HasHealthyMember(n) { // a reboot cannot make an unhealthy member worse
		blockers = append(blockers, uncertainBlocker(BlockerReturn, "cannot verify that etcd and kube-apiserver would start again on %s after a boot", n.Name))
	}
	if analysis.IsRequestFailure(n.FailingControllers) && analysis.TalosAPIResponds(n) {
		blockers = append(blockers, uncertainBlocker(BlockerReturn, "cannot read the controller log of %s: %s", n.Name, n.FailingControllers.Why()))
	}
	if !p.needsKubelet(n) {
		return blockers
	}
	isServerRunning := n.APIServer.Value.Answered || n.StaticPod.Value.Ready
	if isServerRunning && n.Services.Known() && !analysis.MayRebootUnnoticed(n) {
		b := certainBlocker(BlockerReturn, "kube-apiserver would not start again on %s because the kubelet is not running", n.Name)
		b.faults = faultKubeletStopped
		return append(blockers, b)
	}
	return append(blockers, uncertainBlocker(BlockerReturn, "kube-apiserver may not start again on %s because the kubelet is not running", n.Name))
}

// needsKubelet reports whether a node's kube-apiserver is serving without a running kubelet. Such a kube-apiserver would
// not start again, unless a boot is known to repair the kubelet.
func (p *Policy) needsKubelet(n *cluster.Node) bool {
	if analysis.IsUnreachable(n) || !analysis.IsServiceStopped(n, "kubelet") {
		return false
	}
	trouble := analysis.ServiceFailureCause(analysis.Service(n, "kubelet"))
	isCuredByBoot := slices.Contains([]analysis.FailureCause{analysis.KernelLimit, analysis.NoContainer}, trouble)
	return !isCuredByBoot && !p.nodes.Boots.IsInTransition(n) && !p.nodes.APIServers.HasFailed(n)
}

// jointStart is the longest gap between nodes that start together.
const jointStart = 10 * time.Second

// checkMaintenance blocks a manual action until earlier maintenance has finished. For drills and rolls, the required checks do so.
func (p *Policy) checkMaintenance(r Request) (blockers []Blocker) {
	target := p.snapshot.Node(r.Node)
	if target == nil {
		return nil
	}
	if stage := target.Stage.Value.Stage; !r.Action.Leaves && (stage == cluster.StageResetting || stage == cluster.StageUpgrading) {
		return []Blocker{certainBlocker(nodes.UpID, "%s is %s, and may not boot if it is interrupted", r.Node, stage).causedBy(r.Node)}
	}
	if p.nodes.APIServers.HasFailed(target) { // the action stops no kube-apiserver
		return nil
	}
	for _, n := range p.nodes.Each() {
		age := p.timeSinceStart(n)
		hasRestarted := age < analysis.StartingLimit && age < p.timeSinceStart(target)-jointStart
		if hasRestarted && p.etcd.HasHealthyMember(n) && !p.nodes.APIServers.IsServing(n) {
			b := uncertainBlocker(kubernetes.APIServerID, "%s started recently, and its kube-apiserver is not ready yet", n.Name)
			blockers = append(blockers, b.causedBy(n.Name))
		}
	}
	return blockers
}

// timeSinceStart returns the time since the node booted or its etcd started, whichever was later.
func (p *Policy) timeSinceStart(n *cluster.Node) time.Duration {
	return min(p.snapshot.TakenAt.Sub(n.BootTime.Value), p.nodes.Clocks.Since(n, analysis.Service(n, "etcd").Since))
}
