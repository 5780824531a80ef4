package kubernetes

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// APIServerID is the ID of APIServerCheck.
const APIServerID = "apiserver-ready"

// APIServerCheck verifies that every control plane node runs a kube-apiserver with no sign of failure.
var APIServerCheck = diagnosis.Check{
	ID:       APIServerID,
	Category: diagnosis.CategoryKubernetes,
	Title:    "every control plane node runs a kube-apiserver with no sign of failure",
	Impact:   "Requests to the VIP can fail whenever such a node owns it. Talos does not move the VIP away from a failed kube-apiserver.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("kube-apiserver pod status", podStatus).Required(),
		diagnosis.APIServerProbe,
		diagnosis.APIServerPod,
		diagnosis.FromEachNode("static pod manifests", func(n *cluster.Node) cluster.Fact[[]cluster.StaticPod] { return n.StaticPods }).
			Confirms("no kube-apiserver is about to restart").OnlyForActions(),
	},
	Rules: []diagnosis.Rule{checkAPIServers, checkRestarts},
	Details: []string{
		"Only HTTP 200 from `/readyz` proves readiness. Where Talos disables anonymous authentication, vipctl " +
			"needs a kubeconfig to get that response. Run `talosctl kubeconfig` to fetch one. Without credentials, " +
			"such a kube-apiserver returns 401 whether or not it is ready. Its pod has no readiness probe either, so " +
			"a ready pod shows only that the container is running.",
		"| Observation | Result |\n" +
			"|---|---|\n" +
			"| `/readyz` returns 200 | pass, summarized as \"ready\" |\n" +
			"| `/readyz` returns 401, or was not queried, and the pod is ready and at least 25s old | pass, " +
			"summarized as \"running; readiness not verified\" |\n" +
			"| The same, but the node's etcd member is stopped, has no leader or times out | unknown, and reported " +
			"with the etcd problem |\n" +
			"| `/readyz` returns 403, or it does not return 200 and the pod is less than 25s old or not reported " +
			"yet, as during startup | not counted as serving by `can-i`, drills and rolls |\n" +
			"| `/readyz` returns a status other than 200, 401 or 403, or it does not return 200 and the kubelet " +
			"reports that the pod is not ready | fail |",
		"To move the VIP away from a failed kube-apiserver, run `talosctl -n NODE service kubelet restart` for the VIP owner. " +
			"Repeat that if the next owner is not serving either. " +
			"If the owner's etcd member has no leader, the VIP moves only when the owner's etcd lease expires.",
	},
}

var (
	serverFailed = diagnosis.Type{
		Check: APIServerID, Severity: diagnosis.Fail, SeverityAtStartup: diagnosis.Fail,
		Breaks: diagnosis.LocalAPIServer, Needs: diagnosis.APIServerNeeds, Logs: evidence.APIServer,
		Summary:  "the kube-apiserver on {nodes} is not {condition}",
		Evidence: "On {node}, {probe}. {pod}",
		Wait:     diagnosis.Wait{Reason: "Talos restarts a kube-apiserver whenever its configuration changes.", Limit: analysis.StartingLimit},
	}
	serverEtcdFailing = diagnosis.Type{
		Check: APIServerID, Severity: diagnosis.Unknown, Needs: diagnosis.APIServerNeeds | diagnosis.TalosAPI,
		Summary:  "the kube-apiserver on {nodes} may not be ready",
		Evidence: "The etcd member on the same node is down, has no leader or timed out.",
		Impact:   "Requests may fail, because a kube-apiserver uses only the etcd member on its own node.",
		Fix:      []string{"Check the etcd members:", "$ vipctl etcd"},
	}
	portInUse = diagnosis.Type{
		Check: APIServerID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalAPIServer, Needs: diagnosis.Machine,
		Summary:  "another process is using port {port} on {nodes}",
		Evidence: "The certificate on that port is for {names}, not for a kube-apiserver.",
		Fix: []string{
			"Find the process, which can be a pod with hostPort or hostNetwork, and move it to another port:",
			diagnosis.ListListeners,
		},
	}
	portUnreachable = diagnosis.Type{
		Check: APIServerID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalAPIServer, Needs: diagnosis.Machine,
		Summary:  "port {port} on {nodes} is unreachable from this machine",
		Evidence: "On {node}, {evidence}.",
		Impact:   "kubectl on this machine cannot connect to {nodes}.",
	}
	podsUnreported = diagnosis.Type{
		Check: APIServerID, Severity: diagnosis.Note, Logs: evidence.PodStatus,
		Summary:          "Talos reports no static pods on any node",
		Evidence:         "Talos reads the pod status from the kubelet API. The Kubernetes API does not depend on that.",
		FixIfUnexplained: []string{"Check for pending certificate signing requests of the kubelets:", "$ kubectl get csr"},
	}
)

// podStatus is the status of the kube-apiserver pod. A ready or failing response makes that status unnecessary.
func podStatus(n *cluster.Node) cluster.Fact[cluster.APIServerPod] {
	server := n.APIServer.Value
	isFailing := server.Answered && !analysis.IsServingStatus(server.Status)
	hasNoPod := n.StaticPod.Reason == cluster.Absent && analysis.TalosAPIResponds(n)
	if analysis.IsAPIServerReady(n.APIServer) || isFailing || hasNoPod {
		return cluster.Got(n.StaticPod.Value)
	}
	return n.StaticPod
}

func checkAPIServers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Nodes.APIServers.AreAllPodsUnreported() && !d.Nodes.Any(d.Nodes.APIServers.LacksPod) {
		found.Add(&podsUnreported)
	}
	for _, n := range d.Nodes.Each() {
		if !analysis.AppearsDown(n) && !d.Etcd.MayBeRetired(n) {
			Diagnose(d, found, n)
		}
	}
}

// Diagnose reports and returns the symptom of a node's kube-apiserver. It returns nil if there is no known problem.
func Diagnose(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) *diagnosis.Symptom {
	probe := d.Nodes.APIServers.Probe(n)
	switch state := d.Nodes.APIServers.State(n); state {
	case analysis.ServerNotReady, analysis.ServerDown:
		return reportFailedServer(d, found, n)
	case analysis.ServerEtcdFailing:
		return found.Add(&serverEtcdFailing, n.Name)
	case analysis.ServerExpired:
		s := found.Add(&certificateExpiring, n.Name).With("expires", "expired").With("date", probe.Certificate.NotAfter)
		s.Severity, s.Breaks, s.Needs = diagnosis.Fail, diagnosis.LocalAPIServer, diagnosis.Machine
		s.Impact = "Clients refuse to connect to the kube-apiserver."
		return s
	case analysis.ServerPortInUse:
		return found.Add(&portInUse, n.Name).With("names", analysis.CertificateNames(probe.Certificate))
	case analysis.ServerPortFiltered:
		s := found.Add(&portUnreachable, n.Name).With("evidence", "connections time out, but other nodes accept them")
		s.AddFix("Compare the firewall rules (NetworkRuleConfig) of {nodes} with those of the other nodes:",
			"$ talosctl -n {cluster} get nftableschains -o yaml")
		return s
	case analysis.ServerHidden:
		s := found.Add(&portUnreachable, n.Name).With("evidence", describeProbe(probe)+", although Kubernetes reports the node or the pod as ready")
		s.Wait = diagnosis.Wait{Reason: "The ready status can be up to 15s old.", Limit: 30 * time.Second}
		s.AddFix("Check that no firewall blocks port {port} from this machine.")
		s.Needs = diagnosis.APIServerNeeds
		if analysis.KubeAPILayerReached(n.APIServer) != analysis.HostReached { // a refusal fails kubectl, whichever host sends it
			s.Severity = diagnosis.Unknown
		} else {
			s.SeverityAtStartup = diagnosis.Fail
		}
		return s
	default:
		if state != analysis.ServerServing || !analysis.IsAPIServerBlocked(n) {
			return nil
		}
		s := found.Add(&portUnreachable, n.Name).With("evidence", "the kube-apiserver pod is ready, so a firewall or VPN blocks the port")
		s.Severity = diagnosis.Note
		return s
	}
}

func reportFailedServer(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) *diagnosis.Symptom {
	const statusUnauthorized = 401
	probe, pod := d.Nodes.APIServers.Probe(n), n.StaticPod.Value
	s := found.Add(&serverFailed, n.Name).With("condition", "responding").With("probe", describeProbe(probe)).With("pod", d.Nodes.DescribePod(n, pod))
	s.Error = pod.Message
	s.StartWaitAt(n, analysis.LastAPIServerChange(n))
	if d.Nodes.APIServers.State(n) == analysis.ServerNotReady {
		s.With("condition", "ready")
	}
	if d.Nodes.APIServers.LacksPod(n) {
		s.Breaks, s.Wait = s.Breaks|diagnosis.Candidacy, diagnosis.Wait{}
		s.FixIfUnexplained = []string{"Find out why the kubelet has not started the pod:", "$ talosctl -n {address} logs kubelet"}
	}
	if n.APIServerPort.Reason == cluster.Absent && d.Etcd.HasHealthyMember(n) {
		s.With("pod", "Talos has not created the static pod.")
		s.Wait, s.FixIfUnexplained = diagnosis.Wait{}, findFailingController
		s.AddFix("If the controller rejects a setting, correct that setting.")
	}
	if d.Nodes.Count(d.Nodes.APIServers.HasFailed) == len(d.Snapshot.Nodes) {
		s.Needs |= diagnosis.Leases
	}
	if !d.Nodes.HasPodCrashedRecently(n, pod) {
		if analysis.KubeAPILayerReached(n.APIServer) == analysis.PortOpen && pod.Phase != cluster.PodPending {
			s.AddFix("If the kube-apiserver stays hung, reboot the node. First check that the reboot is safe:", "$ vipctl can-i reboot {node}")
		}
		return s
	}
	s.Wait, s.FixIfUnexplained = diagnosis.Wait{}, nil
	if analysis.HasExitedAtStart(pod) {
		s.Needs &^= diagnosis.Hardware
		s.FixIfUnexplained = []string{"The kube-apiserver exits as it starts. Review recent changes to {apiServerSetting}."}
	}
	if probe.Status == statusUnauthorized && !pod.Ready {
		s.AddFix("Without anonymous access to the health endpoints, the kubelet's probes also get HTTP 401, and the kubelet kills the container. " +
			"Allow that access, or disable the probes, in {apiServerSetting}.")
	}
	return s
}

// describeProbe returns a clause with the result of the request for /readyz.
func describeProbe(probe cluster.APIServer) string {
	switch {
	case probe.Answered:
		return fmt.Sprintf("/readyz returned HTTP %d", probe.Status)
	case probe.Error != "":
		return "the request for /readyz failed: " + probe.Error
	default:
		return "/readyz was not queried"
	}
}
