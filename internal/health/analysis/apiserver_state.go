package analysis

import (
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// ServerState is the state of a node's kube-apiserver.
type ServerState int

// The states. The kube-apiserver has failed in ServerNotReady and the states after it.
const (
	// ServerUnverified means that nothing proves readiness or a failure, as during startup or behind a lossy network.
	ServerUnverified ServerState = iota
	// ServerServing requires that /readyz returned 200, or that the pod is ready and the port does not contradict that.
	// The latter is weaker than IsAPIServerReady.
	ServerServing
	ServerEtcdFailing  // it runs without confirming its readiness, and the etcd member on its node is failing
	ServerHidden       // its node reports it as ready, but this machine reaches no kube-apiserver
	ServerNotReady     // it responds, but is not ready
	ServerDown         // it does not respond
	ServerPortFiltered // a firewall blocks its port, but not that of other nodes
	ServerPortInUse    // another program responds on its port
	ServerExpired      // its certificate has expired
)

// HasFailed reports whether the kube-apiserver is known not to serve.
func (s ServerState) HasFailed() bool { return s >= ServerNotReady }

// State evaluates a node's kube-apiserver by its port and its pod.
func (a *APIServers) State(n *cluster.Node) ServerState { return a.states()[n] }

// IsServing reports whether the node's kube-apiserver is in the state ServerServing.
func (a *APIServers) IsServing(n *cluster.Node) bool { return a.State(n) == ServerServing }

// HasFailed reports whether the node's kube-apiserver is known not to serve.
func (a *APIServers) HasFailed(n *cluster.Node) bool { return a.State(n).HasFailed() }

func newAPIServers(nodes *Nodes) *APIServers {
	a := &APIServers{cluster: nodes}
	a.states = sync.OnceValue(func() map[*cluster.Node]ServerState {
		states := map[*cluster.Node]ServerState{}
		for _, n := range nodes.Each() {
			states[n] = a.evaluate(n)
		}
		return states
	})
	return a
}

func (a *APIServers) evaluate(n *cluster.Node) ServerState {
	probe := a.Probe(n)
	switch {
	case a.cluster.Clocks.HasExpired(probe.Certificate):
		return ServerExpired
	case IsForeignServer(probe):
		return ServerPortInUse
	case IsAPIServerReady(n.APIServer):
		return ServerServing
	case a.IsBlockedByFirewall(n):
		return ServerPortFiltered
	case probe.Answered && !IsServingStatus(probe.Status):
		return ServerNotReady
	case !probe.Answered && a.LacksPod(n):
		return ServerDown
	case hasProbeFailed(n):
		return a.evaluateUnresponsive(n)
	case isDownBehindFirewall(n, probe):
		return ServerDown
	case IsAPIServerPodUnready(n):
		return ServerNotReady
	case probe.Answered && IsLocalEtcdFailing(n): // a kube-apiserver that is starting needs its etcd member, too
		return ServerEtcdFailing
	case a.mayBeStarting(n):
		return ServerUnverified
	case IsLocalEtcdFailing(n):
		return ServerEtcdFailing
	default:
		return ServerServing
	}
}

// isDownBehindFirewall reports whether a kube-apiserver whose port is blocked refuses connections at a VIP, or has no pod
// definition. Without a kubelet, a pod keeps running after its definition was removed.
func isDownBehindFirewall(n *cluster.Node, probe cluster.APIServer) bool {
	isUndefined := n.APIServerPort.Reason == cluster.Absent && n.StaticPod.Reason == cluster.Absent && IsKubeletHealthy(n)
	return IsAPIServerBlocked(n) && (probe.Reason == cluster.Refused || isUndefined)
}

// hasProbeFailed reports whether a kube-apiserver was probed directly and did not respond.
func hasProbeFailed(n *cluster.Node) bool {
	wasProbed := KubeAPILayerReached(n.APIServer) != NotQueried && n.Via == "" && !IsAPIServerBlocked(n)
	return wasProbed && !n.APIServer.Value.Answered && !n.APIServer.Value.HandshakeOnly()
}

// evaluateUnresponsive distinguishes a failed kube-apiserver from a network problem between this machine and the node.
// Talos polls the pod status every 15s, so a refused connection is newer information, unless all nodes refuse
// connections. That can also be caused by a firewall.
func (a *APIServers) evaluateUnresponsive(n *cluster.Node) ServerState {
	isInconclusive := a.cluster.Paths.mayCauseTimeouts(n) || (hasTimedOut(n.APIServer.Value) && a.cluster.IsOverloaded())
	if isInconclusive && !IsAPIServerPodUnready(n) {
		return ServerUnverified
	}
	isReportedReady := n.StaticPod.Value.Ready || (!n.StaticPod.Known() && n.KubernetesReady.Value)
	if len(a.cluster.nodes) < 2 || !isReportedReady {
		return ServerDown
	}
	// If another kube-apiserver is already unready, all of them may be restarting, and the ready status is stale.
	mayAllRestart := KubeAPILayerReached(n.APIServer) == HostReached && a.cluster.Any(IsAPIServerPodUnready)
	if mayAllRestart || a.cluster.Any(func(other *cluster.Node) bool { return other.APIServer.Value.Answered }) {
		return ServerDown
	}
	return ServerHidden
}

// apiServerStartup is the longest time that a kube-apiserver took to become ready on Talos's own code.
const apiServerStartup = 25 * time.Second

// mayBeStarting reports whether nothing shows that a kube-apiserver has finished starting. During startup it returns 403
// until it has loaded the RBAC rules. Without anonymous authentication it returns 401 and its pod is ready from the
// start, so only the age of the pod is evidence.
func (a *APIServers) mayBeStarting(n *cluster.Node) bool {
	const statusForbidden = 403
	pod, hasPodStatus := n.StaticPod.Get()
	switch {
	case n.APIServer.Value.Status == statusForbidden:
		return true
	case hasPodStatus:
		return !pod.StartedAt.IsZero() && a.cluster.Clocks.Since(n, pod.StartedAt) < apiServerStartup
	default: // the pod status is usually only late, but some clusters never report it
		return !n.APIServer.Value.Answered || !a.AreAllPodsUnreported()
	}
}

// AreAllPodsUnreported reports whether Talos lists no static pod on any node of a running cluster.
func (a *APIServers) AreAllPodsUnreported() bool {
	nodes := a.cluster
	if len(nodes.nodes) == 0 || nodes.Count(IsAPIServerPodUnreported) < len(nodes.nodes) {
		return false
	}
	hasJustBooted := func(n *cluster.Node) bool { return nodes.Boots.HasBootedWithin(StartingLimit, n) }
	return nodes.hasLeader && nodes.Count(hasJustBooted) == 0
}
