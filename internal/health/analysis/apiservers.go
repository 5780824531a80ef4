package analysis

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Serves reports whether a /readyz status is one that a working kube-apiserver returns: 200, or 401 or 403 to a client
// without credentials. Only 200 proves readiness: see IsServerReady.
func Serves(status int) bool { return slices.Contains([]int{200, 401, 403}, status) }

// IsServerReady reports whether a kube-apiserver confirmed its readiness. With anonymous authentication disabled, a
// kube-apiserver returns 401 whether or not it is ready. Its pod then has no readiness probe either, so the Ready
// condition only shows that the container runs (Talos internal/app/machined/pkg/controllers/k8s/internal/k8stemplates/
// apiserver.go).
func IsServerReady(server cluster.Fact[cluster.APIServer]) bool { return server.Value.Status == 200 }

// IsLocalEtcdFailing reports whether the etcd member on a node is stopped, has no leader, or failed a request. On Talos
// a kube-apiserver uses only the member on its own node. Listing the members is a linearizable read, like the
// readiness check of a kube-apiserver.
func IsLocalEtcdFailing(n *cluster.Node) bool {
	if !Responds(n) {
		return false
	}
	if status, known := n.LatestEtcd().Get(); known && status.Leader == "" {
		return true
	}
	return StoppedEtcd(n) || IsUnanswered(n.Members)
}

// IsClosed reports whether the port of a kube-apiserver accepts no connections from here although the Talos API there
// responds: a firewall or VPN is in the way, so nothing is known about the server.
func IsClosed(server cluster.Fact[cluster.APIServer], talosResponds bool) bool {
	return talosResponds && KubeAPI(server) == Nothing
}

// IsFiltered reports whether the port of one kube-apiserver accepts no connections from here while others do: a firewall
// keeps clients from that node.
func (s *Nodes) IsFiltered(n *cluster.Node) bool {
	isReached := func(other *cluster.Node) bool { return KubeAPI(other.APIServer) >= Packet }
	return IsClosed(n.APIServer, n.Reachable.Known()) && n.Via == "" && s.Count(isReached) > 0
}

// LacksPod reports whether a node's kubelet runs but has not started the pod of the kube-apiserver, or has given up on
// it (kubernetes/kubernetes#138391).
func (s *Nodes) LacksPod(n *cluster.Node) bool {
	kubelet, phase := Service(n, "kubelet"), n.StaticPod.Value.Phase
	isAbsent := n.StaticPod.Reason == cluster.Absent && !s.IsRestarting(n) && s.Count(IsPodUnseen) < len(s.nodes)
	waits := kubelet.State == "Running" && !IsIll(kubelet) && !s.IsStarting(n) && KubeAPI(n.APIServer) == Host
	return phase == "Failed" || waits && (isAbsent || phase == "Pending")
}

// IsPodUnseen reports whether Talos sees no pod on a node that Kubernetes calls ready. If that is so everywhere, the
// kubelets do not report their pods to Talos.
func IsPodUnseen(n *cluster.Node) bool {
	return n.StaticPod.Reason == cluster.Absent && n.KubernetesReady.Value
}

// ManyRestarts is the lowest number that an upgrade or a change of the configuration does not cause.
const ManyRestarts = 3

// IsMachineGone reports whether neither Talos nor the port of the kube-apiserver shows that the machine is up.
func IsMachineGone(n *cluster.Node) bool {
	reached := KubeAPI(n.APIServer)
	return Silent(n) && reached != Host && reached < Packet
}

// LastRestart is how long ago a kube-apiserver that does not stay up started; false if it stays up.
func (s *Nodes) LastRestart(n *cluster.Node) (ago time.Duration, again bool) {
	pod := n.StaticPod.Value
	isByItself := pod.StartedAt.After(Service(n, "kubelet").Since.Add(podReportDelay)) // a new kubelet starts it, too
	hadRunLong := pod.Ended.At.Sub(pod.Ended.StartedAt) >= time.Minute                 // each boot counts as a restart
	ago = s.Ago(n, pod.StartedAt)
	return ago, pod.Restarts >= ManyRestarts && isByItself && !hadRunLong && ago < time.Minute
}

// IsServerUnready reports whether the kubelet calls its kube-apiserver not ready.
func IsServerUnready(n *cluster.Node) bool {
	pod, told := n.StaticPod.Get()
	return told && !pod.Ready
}
