package safety

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// apiServers is the state of the kube-apiservers from the point of view of one node.
type apiServers struct {
	own          analysis.ServerState // the node's own kube-apiserver
	hasReliable  bool                 // another kube-apiserver serves and is not crash-looping
	crashLooping []string             // other nodes whose kube-apiserver serves but keeps exiting
	unverified   []string             // other nodes whose kube-apiserver is in an unknown state
	failed       []string             // other nodes whose kube-apiserver does not serve
}

func (p *Policy) classifyAPIServers(r Request) apiServers {
	servers := apiServers{own: analysis.ServerDown}
	for _, n := range p.nodes.Each() {
		pod := n.StaticPod.Value
		isOwnRestart := r.hasRestarted(n.Name, p.nodes.Clocks.ToLocalTime(n, pod.Ended.At))
		hasCrashed := slices.Contains([]string{cluster.ContainerOOMKilled, cluster.ContainerError}, pod.Ended.Reason) && !isOwnRestart
		isRecent := p.nodes.Clocks.Since(n, pod.Ended.At) < analysis.CrashLoopWindow
		switch state := p.nodes.APIServers.State(n); {
		case n.Name == r.Node:
			servers.own = state
		case state.HasFailed():
			servers.failed = append(servers.failed, n.Name)
		case state != analysis.ServerServing:
			servers.unverified = append(servers.unverified, n.Name)
		case pod.Restarts >= analysis.CrashLoopRestarts && hasCrashed && isRecent:
			servers.crashLooping = append(servers.crashLooping, n.Name)
		default:
			servers.hasReliable = true
		}
	}
	return servers
}

// checkLastAPIServer blocks an action unless another kube-apiserver was seen serving. An unreachable node may still
// serve, which makes the blocker uncertain unless isOnlyConcern reports that all other facts are known to be safe.
func (p *Policy) checkLastAPIServer(servers apiServers, isOnlyConcern bool) []Blocker {
	if servers.hasReliable || len(servers.crashLooping) > 0 || servers.own.HasFailed() {
		return nil
	}
	others := slices.Concat(servers.failed, servers.unverified)
	if len(servers.unverified) > 0 {
		b := uncertainBlocker(BlockerSuccessor, "cannot verify that the kube-apiserver on %s is serving", text.List(servers.unverified))
		return []Blocker{b.causedBy(others...)}
	}
	isObserved := func(n *cluster.Node) bool { return analysis.TalosAPIResponds(n) || p.etcd.Liveness.IsDown(n) }
	allObserved := p.nodes.Count(isObserved) == len(p.snapshot.Nodes)
	b := Blocker{
		ID:      BlockerSuccessor,
		Reason:  "no other kube-apiserver is serving. The Kubernetes API would be down. Repair kube-apiserver on another node first",
		Certain: servers.own == analysis.ServerServing && (allObserved || isOnlyConcern),
	}
	return []Blocker{b.causedBy(others...)}
}

// checkAPIServersSeenServing returns a blocker for each reachable node whose kube-apiserver is not known to serve. A
// starting kube-apiserver causes no symptom, so a passing check is not enough. The nodes in reported already have a
// blocker.
func (p *Policy) checkAPIServersSeenServing(reported []string) []Blocker {
	var blockers []Blocker
	for _, n := range p.nodes.Each() {
		isServing := p.nodes.APIServers.IsServing(n)
		if isServing || analysis.IsUnreachable(n) || slices.Contains(reported, n.Name) {
			continue
		}
		b := uncertainBlocker(kubernetes.APIServerID, "the kube-apiserver on %s has not reported that it is ready", n.Name)
		blockers = append(blockers, b.causedBy(n.Name).WithFix("retry in 30s, or pass --kubeconfig so that vipctl can query /readyz"))
	}
	return blockers
}

// checkCrashLoops blocks an action that would leave only crash-looping kube-apiservers.
func checkCrashLoops(servers apiServers) []Blocker {
	if servers.hasReliable || len(servers.crashLooping) == 0 {
		return nil
	}
	b := uncertainBlocker(BlockerStability,
		"kube-apiserver is crash-looping on %s. No other node has a reliable kube-apiserver", text.List(servers.crashLooping))
	return []Blocker{b.causedBy(servers.crashLooping...)}
}
