package rules

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Server is the state of a node's kube-apiserver. Pass requires positive evidence: /readyz returned 200, or the pod is
// ready and the port does not contradict that. The latter is weaker than analysis.IsAPIServerReady.
type Server struct {
	Serves   Status       // Pass, Fail or Unknown
	kind     *symptomType // the symptom type; nil if the kube-apiserver is healthy or its state is unknown
	evidence string       // the supporting observations, in full sentences
}

func failedServer(kind *symptomType, evidence string) Server {
	return Server{Serves: Fail, kind: kind, evidence: evidence}
}

// describeProblem describes a state that has a symptom type in one line. It does not build the fix, which
// depends on the state of the other nodes' kube-apiservers.
func (s Server) describeProblem(d *Diagnosis, n *cluster.Node) string {
	m := describeAPIServerSymptom(scope{d: d, nodes: []string{n.Name}}, s.kind)
	m.Evidence = s.evidence
	return m.oneLine()
}

// EvaluateAPIServer evaluates a node's kube-apiserver by its port and its pod. Talos polls the pod status every 15s, so a refused
// connection is newer information, unless all nodes refuse connections. That can also be caused by a firewall.
func (d *Diagnosis) EvaluateAPIServer(n *cluster.Node) Server {
	return d.apiServers.get(n, func() Server { return evaluateAPIServer(d, n) })
}

func evaluateAPIServer(d *Diagnosis, n *cluster.Node) Server {
	probe := n.APIServer.Value
	switch {
	case d.Nodes.Clocks.HasExpired(probe.Certificate):
		return failedServer(certificateExpired, "The certificate expired on "+probe.Certificate.NotAfter.UTC().Format(time.DateOnly)+".")
	case analysis.IsForeignServer(probe):
		return failedServer(apiPortInUse, "The certificate on that port is for "+text.List(analysis.CertificateNames(probe.Certificate))+", not for a kube-apiserver.")
	case analysis.IsAPIServerReady(n.APIServer):
		return Server{Serves: Pass}
	case d.Nodes.APIServers.IsBlockedByFirewall(n):
		return failedServer(apiPortFiltered, "Other nodes accept connections to the kube-apiserver port.")
	case probe.Answered && !analysis.IsServingStatus(probe.Status):
		return failedServer(apiNotReady, fmt.Sprintf("/readyz returned HTTP %d.", probe.Status))
	case !probe.Answered && d.Nodes.APIServers.LacksPod(n):
		return evaluateServerWithoutPod(d, n)
	case hasAPIProbeFailed(n):
		return evaluateUnresponsiveServer(d, n)
	default:
		return evaluateServerByPodStatus(d, n)
	}
}

// hasAPIProbeFailed reports whether a kube-apiserver was probed directly and did not respond.
func hasAPIProbeFailed(n *cluster.Node) bool {
	wasProbed := analysis.KubeAPILayerReached(n.APIServer) != analysis.NotQueried && n.Via == "" && !analysis.IsPortBlocked(n.APIServer, n.Reachable.Known())
	return wasProbed && !n.APIServer.Value.Answered && !n.APIServer.Value.HandshakeOnly()
}

func evaluateServerWithoutPod(d *Diagnosis, n *cluster.Node) Server {
	if n.APIServerPort.Reason == cluster.Absent && d.Etcd.HasHealthyMember(n) {
		return failedServer(apiPodNotDefined, "The node's etcd member is healthy, but the kubelet has no static pod for the kube-apiserver.")
	}
	switch n.StaticPod.Value.Phase {
	case "Failed":
		return failedServer(apiPodNotStarted, "The static pod has failed.")
	case "Pending":
		return failedServer(apiPodNotStarted, "The static pod is pending.")
	default:
		return failedServer(apiPodNotStarted, "The static pod is missing.")
	}
}

// evaluateUnresponsiveServer distinguishes a failed kube-apiserver from a network problem between this machine and the node.
func evaluateUnresponsiveServer(d *Diagnosis, n *cluster.Node) Server {
	hasBadPath := analysis.LosesPackets(n) || d.Nodes.Paths.HasHighLatency(n)
	if hasBadPath && !analysis.IsAPIServerPodUnready(n) { // the network problem has its own symptom
		return Server{Serves: Unknown}
	}
	failure := quoteError("The request for /readyz failed", n.APIServer.Value.Error)
	isRefused := analysis.KubeAPILayerReached(n.APIServer) == analysis.HostReached
	// If another kube-apiserver is already unready, all of them may be restarting, and the ready status is stale.
	readyStatus := readinessEvidence(n)
	if len(d.Snapshot.Nodes) < 2 || readyStatus == "" {
		return failedServer(apiUnresponsive, failure)
	}
	mayAllRestart := isRefused && d.Nodes.Count(analysis.IsAPIServerPodUnready) > 0
	responding := d.Nodes.Count(func(other *cluster.Node) bool { return other.APIServer.Value.Answered })
	if responding > 0 || mayAllRestart {
		return failedServer(apiUnresponsive, failure)
	}
	kind := apiSilentHere
	if isRefused { // kubectl fails from this machine, whichever host refuses the connection
		kind = apiRefusesHere
	}
	return Server{Serves: Unknown, kind: kind, evidence: joinSentences([]string{failure, readyStatus})}
}

// readinessEvidence returns the evidence, apart from its port, that a kube-apiserver is ready, or "" if there is none.
func readinessEvidence(n *cluster.Node) string {
	pod, hasPodStatus := n.StaticPod.Get()
	if pod.Ready {
		return "However, the kubelet reports that the kube-apiserver pod is ready."
	}
	if !hasPodStatus && n.KubernetesReady.Value {
		return "However, Kubernetes reports that the node is Ready."
	}
	return ""
}

// evaluateServerByPodStatus evaluates a kube-apiserver whose port proves neither readiness nor a failure.
func evaluateServerByPodStatus(d *Diagnosis, n *cluster.Node) Server {
	pod, hasPodStatus := n.StaticPod.Get()
	if hasPodStatus && !pod.Ready {
		return failedServer(apiNotReady, fmt.Sprintf("The kubelet reports that the pod is not ready (phase %s).", cmp.Or(pod.Phase, "unknown")))
	}
	if mayBeStarting(d, n) {
		return Server{Serves: Unknown}
	}
	if analysis.IsLocalEtcdFailing(n) {
		return Server{Serves: Unknown, kind: apiEtcdFailing, evidence: "The etcd member on the same node is down, has no leader or timed out."}
	}
	return Server{Serves: Pass}
}

// apiServerStartup is the longest time that a kube-apiserver took to become ready on Talos's own code.
const apiServerStartup = 25 * time.Second

// mayBeStarting reports whether nothing shows that a kube-apiserver has finished starting. During startup it returns 403
// until it has loaded the RBAC rules. Without anonymous authentication it returns 401 and its pod is ready from the
// start, so only the age of the pod is evidence.
func mayBeStarting(d *Diagnosis, n *cluster.Node) bool {
	pod, hasPodStatus := n.StaticPod.Get()
	switch {
	case n.APIServer.Value.Status == statusForbidden:
		return true
	case hasPodStatus:
		return !pod.StartedAt.IsZero() && d.Nodes.Clocks.Since(n, pod.StartedAt) < apiServerStartup
	default: // the pod status is usually only late, but some clusters never report it
		return !n.APIServer.Value.Answered || !areAllStaticPodsUnreported(d)
	}
}

// IsOwnerEtcdFailing reports whether the kube-apiserver on a VIP did not confirm its readiness, and depends on an etcd
// member that is failing.
func (d *Diagnosis) IsOwnerEtcdFailing(v *analysis.VIP) bool {
	owner := d.Nodes.Node(v.SoleOwner())
	if owner == nil || analysis.IsAPIServerReady(d.Snapshot.VIP(v.Addr).APIServer) {
		return false
	}
	return d.IsAPIServerEtcdFailing(owner)
}

// IsAPIServerEtcdFailing reports whether a node's kube-apiserver is running but did not confirm its readiness, and the etcd member
// on the node is failing.
func (d *Diagnosis) IsAPIServerEtcdFailing(n *cluster.Node) bool {
	return d.EvaluateAPIServer(n).kind == apiEtcdFailing
}

// quoteError returns a sentence that introduces an error message, or "" if the message is empty.
func quoteError(introduction, errorMessage string) string {
	if errorMessage == "" {
		return ""
	}
	return joinSentences([]string{introduction + ": " + errorMessage})
}

// HTTP statuses of /readyz. This package does no I/O, so it does not import net/http.
const (
	statusOK        = 200
	statusForbidden = 403
)
