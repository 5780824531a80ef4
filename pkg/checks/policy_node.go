package checks

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// checkReturn returns the reasons why the node could not own and serve a VIP again after the action.
func (a *Assessment) checkReturn(action Action, node string) []Blocker {
	n := a.Snapshot.Node(node)
	if n != nil && a.diagnosis.Etcd.IsGone(n) { // the node is already down
		return nil
	}
	var blockers []Blocker
	if n != nil && !action.Leaves {
		blockers = a.checkBoot(n)
	}
	if a.diagnosis.Nodes.HidesAlarms() {
		blockers = append(blockers, uncertain(rules.EtcdAlarms, "%s", rules.AlarmsHidden))
	}
	return blockers
}

// checkBoot returns the reasons why etcd or kube-apiserver might not start after a boot.
func (a *Assessment) checkBoot(n *cluster.Node) []Blocker {
	var blockers []Blocker
	isConfigUnknown := analysis.IsUnanswered(n.EtcdConfig) || (analysis.IsUnanswered(n.Stage) && !n.Services.Known())
	if isConfigUnknown && a.diagnosis.Etcd.HasHealthyMember(n) { // a reboot cannot make an unhealthy member worse
		blockers = append(blockers, uncertain(BlockerReturn, "cannot verify that etcd and kube-apiserver would start again on %s", n.Name))
	}
	if !a.needsKubelet(n) {
		return blockers
	}
	if n.Services.Known() && !analysis.MayGoDown(n) {
		return append(blockers, certain(BlockerReturn, "the kubelet is not running on %s, so kube-apiserver would not start again", n.Name))
	}
	return append(blockers, uncertain(BlockerReturn, "the kubelet is not running on %s, so kube-apiserver may not start again", n.Name))
}

// needsKubelet reports whether a node's kube-apiserver serves although its kubelet does not run, and a boot is not known to help:
// it would not start again.
func (a *Assessment) needsKubelet(n *cluster.Node) bool {
	if analysis.Silent(n) || !analysis.IsStopped(n, "kubelet") {
		return false
	}
	trouble := analysis.TroubleOf(analysis.Service(n, "kubelet"))
	isCuredByBoot := slices.Contains([]analysis.Trouble{analysis.KernelFull, analysis.NoContainer}, trouble)
	return !isCuredByBoot && !a.diagnosis.IsInTransition(n) && a.diagnosis.ServerOf(n).Serves != rules.Fail
}

// apiServers is the state of the kube-apiservers from the point of view of one node.
type apiServers struct {
	own          rules.Grade // whether the node's own kube-apiserver serves
	hasReliable  bool        // another kube-apiserver may serve and is not crash-looping
	crashLooping []string    // other nodes whose kube-apiserver may serve but keeps exiting
}

func (a *Assessment) apiServersWithout(node string) apiServers {
	servers := apiServers{own: rules.Fail}
	for _, n := range a.Snapshot.Each() {
		pod := n.StaticPod.Value
		hasCrashed := slices.Contains([]string{"OOMKilled", "Error"}, pod.Ended.Reason)
		isRecent := a.diagnosis.Nodes.Ago(n, pod.Ended.At) < analysis.QuietAfterFailure
		switch serves := a.diagnosis.ServerOf(n).Serves; {
		case n.Name == node:
			servers.own = serves
		case serves == rules.Fail:
		case pod.Restarts >= analysis.ManyRestarts && hasCrashed && isRecent:
			servers.crashLooping = append(servers.crashLooping, n.Name)
		default:
			servers.hasReliable = true
		}
	}
	return servers
}

// checkLastAPIServer blocks an action on the node with the last serving kube-apiserver. An unreachable node may still
// serve, which makes the blocker uncertain unless isOnlyConcern reports that all other facts are known to be safe.
func (a *Assessment) checkLastAPIServer(servers apiServers, isOnlyConcern bool) []Blocker {
	if servers.hasReliable || len(servers.crashLooping) > 0 || servers.own == rules.Fail {
		return nil
	}
	isObserved := func(n *cluster.Node) bool { return analysis.Responds(n) || a.diagnosis.Etcd.IsGone(n) }
	allObserved := a.diagnosis.Nodes.Count(isObserved) == len(a.Snapshot.Nodes)
	return []Blocker{{
		ID:      BlockerSuccessor,
		Reason:  "no other kube-apiserver is serving, so the Kubernetes API would be down; repair another kube-apiserver first",
		Certain: servers.own == rules.Pass && (allObserved || isOnlyConcern),
	}}
}

// checkCrashLoops blocks an action that would leave only crash-looping kube-apiservers.
func checkCrashLoops(servers apiServers) []Blocker {
	if servers.hasReliable || len(servers.crashLooping) == 0 {
		return nil
	}
	return []Blocker{uncertain(BlockerStability, "kube-apiserver is crash-looping on %s, and no other node has a reliable kube-apiserver", text.List(servers.crashLooping))}
}
