package analysis

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/readyz"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// APIServers analyzes the kube-apiserver of each node and its static pod.
type APIServers struct {
	cluster *Nodes
	states  func() map[*cluster.Node]ServerState
}

// IsServingStatus reports whether a /readyz status is one that a working kube-apiserver returns. It does not prove
// readiness (see IsAPIServerReady).
func IsServingStatus(status int) bool { return readyz.IsServingStatus(status) }

// IsAPIServerReady reports whether a kube-apiserver confirmed its readiness. With anonymous authentication disabled, a
// kube-apiserver returns 401 whether or not it is ready. Its pod then has no readiness probe either, so the Ready
// condition only shows that the container runs (Talos internal/app/machined/pkg/controllers/k8s/internal/k8stemplates/
// apiserver.go).
func IsAPIServerReady(server cluster.Fact[cluster.APIServer]) bool { return server.Value.Status == 200 }

// IsLocalEtcdFailing reports whether the etcd member on a node is stopped, has no leader, or failed a request. On Talos
// a kube-apiserver uses only the member on its own node. Listing the members is a linearizable read, like the
// readiness check of a kube-apiserver.
func IsLocalEtcdFailing(n *cluster.Node) bool {
	if !TalosAPIResponds(n) {
		return false
	}
	if status, known := n.LatestEtcd().Get(); known && status.Leader == "" {
		return true
	}
	return IsEtcdStopped(n) || IsRequestFailure(n.Members)
}

// IsPortBlocked reports whether connections to a kube-apiserver time out while the node's Talos API responds.
// A firewall or VPN then blocks the port, and the kube-apiserver's state is unknown.
func IsPortBlocked(server cluster.Fact[cluster.APIServer], talosResponds bool) bool {
	return talosResponds && KubeAPILayerReached(server) == NoResponse
}

// IsAPIServerBlocked is IsPortBlocked for the node's own address.
func IsAPIServerBlocked(n *cluster.Node) bool { return IsPortBlocked(n.APIServer, TalosAPIResponds(n)) }

// Probe returns the response of the node's kube-apiserver. If the port is blocked at the node's own address, Probe returns
// the response at a VIP that the node owns and at which a certificate names the node.
func (a *APIServers) Probe(n *cluster.Node) cluster.APIServer {
	if !IsAPIServerBlocked(n) {
		return n.APIServer.Value
	}
	for _, v := range a.cluster.VIPs {
		named := slices.Concat(v.APIServer.Value.Certificate.Addresses, v.Apid.Value.Addresses)
		if _, isOwner := n.Holds(v.Addr); isOwner && slices.Contains(named, n.Addr) {
			return v.APIServer.Value
		}
	}
	return n.APIServer.Value
}

// IsBlockedByFirewall reports whether a firewall blocks the node's kube-apiserver: connections from this machine time out, while
// another node's kube-apiserver is reachable.
func (a *APIServers) IsBlockedByFirewall(n *cluster.Node) bool {
	isReached := func(other *cluster.Node) bool { return KubeAPILayerReached(other.APIServer) >= CertificateReceived }
	return IsAPIServerBlocked(n) && n.Via == "" && a.cluster.Any(isReached)
}

// LacksPod reports whether the node's kubelet is running but has not started the kube-apiserver pod, or has given up on
// the pod (kubernetes/kubernetes#138391).
func (a *APIServers) LacksPod(n *cluster.Node) bool {
	kubelet, phase := Service(n, "kubelet"), n.StaticPod.Value.Phase
	isAbsent := n.StaticPod.Reason == cluster.Absent &&
		!a.cluster.IsKubeletRestarting(n) &&
		(a.cluster.Count(IsAPIServerPodUnreported) < len(a.cluster.nodes) || lacksAPIServerLog(n))
	isKubeletUp := kubelet.State == cluster.ServiceRunning && !IsUnhealthy(kubelet)
	isOverdue := isKubeletUp && !a.cluster.Boots.IsStarting(n) && KubeAPILayerReached(n.APIServer) == HostReached
	return phase == cluster.PodFailed || (isOverdue && (isAbsent || phase == cluster.PodPending))
}

// lacksAPIServerLog reports whether the node's logs were read, and no kube-apiserver container had one.
func lacksAPIServerLog(n *cluster.Node) bool {
	hasLog := func(name string) bool {
		return slices.ContainsFunc(n.Digests, func(d cluster.LogDigest) bool { return d.Log == name })
	}
	return hasLog(cluster.KernelLog) && !hasLog("kube-apiserver")
}

// IsAPIServerPodUnreported reports whether Talos reports no kube-apiserver pod on a node that is Ready in Kubernetes. If that is
// true of every node, the kubelets do not report their pods to Talos.
func IsAPIServerPodUnreported(n *cluster.Node) bool {
	return n.StaticPod.Reason == cluster.Absent && n.KubernetesReady.Value
}

// CrashLoopRestarts is the restart count that indicates a crash loop. An upgrade or a configuration change
// causes fewer restarts.
const CrashLoopRestarts = 3

// AppearsDown reports whether the Talos API is unreachable and the kube-apiserver port shows no sign that the
// machine is up.
func AppearsDown(n *cluster.Node) bool {
	reached := KubeAPILayerReached(n.APIServer)
	return IsUnreachable(n) && reached != HostReached && reached < CertificateReceived
}

// LastRestart returns the time since the node's kube-apiserver started, and whether it is crash-looping.
func (a *APIServers) LastRestart(n *cluster.Node) (ago time.Duration, isCrashLooping bool) {
	pod := n.StaticPod.Value
	// A kubelet restart and a reboot also restart the pod, but are not crashes.
	isAfterKubeletStart := pod.StartedAt.After(Service(n, "kubelet").Since.Add(podReportDelay))
	hadRunLong := pod.Ended.At.Sub(pod.Ended.StartedAt) >= time.Minute
	ago = a.cluster.Clocks.Since(n, pod.StartedAt)
	return ago, pod.Restarts >= CrashLoopRestarts && isAfterKubeletStart && !hadRunLong && ago < time.Minute
}

// IsAPIServerPodUnready reports whether the kubelet reports the kube-apiserver pod as not ready.
func IsAPIServerPodUnready(n *cluster.Node) bool {
	pod, known := n.StaticPod.Get()
	return known && !pod.Ready
}
