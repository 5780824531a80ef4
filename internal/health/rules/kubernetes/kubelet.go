// Package kubernetes holds the checks of the kubelets and the kube-apiservers.
package kubernetes

import (
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// KubeletID is the ID of KubeletCheck.
const KubeletID = "kubelet-runs"

// KubeletCheck verifies that the kubelet is running on every control plane node.
var KubeletCheck = diagnosis.Check{
	ID:       KubeletID,
	Category: diagnosis.CategoryKubernetes,
	Title:    "the kubelet is running on every control plane node",
	Impact:   "Without a kubelet, the node's static pods cannot start, and Kubernetes marks the node NotReady.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("kubelet status", kubeletStatus).Required(),
		diagnosis.Addresses,
		diagnosis.FromEachNode("kubelet node IPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.NodeIPs }),
	},
	Rules: []diagnosis.Rule{checkKubelets, checkSubnetFilters},
	Details: []string{
		"Talos releases the VIP when it stops the kubelet, but a node whose kubelet crashes can still own the " +
			"VIP.",
		"For the first 20s of a kubelet restart, the check only warns, unless the kubelet crashed or reports a " +
			"known error.",
	},
}

// NodeIPID is the ID of NodeIPCheck.
const NodeIPID = "node-ip-not-vip"

// NodeIPCheck verifies that no kubelet uses the VIP as its node IP.
var NodeIPCheck = diagnosis.Check{
	ID:       NodeIPID,
	Category: diagnosis.CategoryKubernetes,
	Title:    "no kubelet uses the VIP as its node IP",
	Impact:   "The node loses its node IP when the VIP moves.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.FromEachNode("kubelet node IPs", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.NodeIPs }).Required(),
	},
	Rules: []diagnosis.Rule{checkNodeIPs},
	Details: []string{
		"To exclude the VIP, add `!VIP/32` to the kubelet's `nodeIP.validSubnets`. For an IPv6 VIP, add " +
			"`!VIP/128`.",
	},
}

var (
	kubeletDown = diagnosis.Type{
		Check: KubeletID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalKubelet | diagnosis.Candidacy, Needs: diagnosis.Machine | diagnosis.Memory, Logs: evidence.Kubelet,
		Summary:          "the kubelet on {nodes} {condition}",
		FixIfUnexplained: []string{"Check the events of the service:", "$ talosctl -n {addresses} service kubelet"},
	}
	coreServicesDown = diagnosis.Type{
		Check: KubeletID, AlsoFails: etcd.VotersID, Severity: diagnosis.Fail, ConcernsEtcd: true,
		Breaks: diagnosis.AllOfNode &^ diagnosis.Network, Needs: diagnosis.Machine,
		Supersedes: []*diagnosis.Type{&kubeletDown},
		Logs:       evidence.Boot,
		Summary:    "etcd and the kubelet are not running on {nodes}",
		Evidence:   "{evidence}",
	}
	staleNodeIP = diagnosis.Type{
		Check: KubeletID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalKubelet, Needs: diagnosis.Machine | diagnosis.PeerAddress | diagnosis.VPNAddress,
		Summary:  "the kubelet on {nodes} uses the wrong node IP",
		Evidence: "The node IP is {nodeIP}, but the node does not have that address.",
		Impact:   "Kubernetes cannot reach the kubelet and marks the node NotReady.",
		Fix:      []string{"Restore that address, or set {nodeIPSetting} to the subnet of the node's current address:", diagnosis.EditConfig},
	}
	nodeIPIsVIP = diagnosis.Type{
		Check: NodeIPID, Severity: diagnosis.Fail,
		Summary: "the kubelet on {nodes} uses the VIP {vip} as its node IP",
		Fix:     []string{"Set {nodeIPSetting} to the node subnet, and exclude {vip}:", diagnosis.EditConfig},
	}
)

func kubeletStatus(n *cluster.Node) cluster.Fact[[]cluster.Service] {
	if n.Services.Known() && analysis.Service(n, "kubelet").State == "" {
		return cluster.Fact[[]cluster.Service]{Reason: cluster.Absent, Detail: "Talos reports no kubelet service"}
	}
	return n.Services
}

func checkKubelets(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		if !d.Nodes.Boots.IsInTransition(n) {
			checkCoreServices(d, found, n)
			checkKubeletExists(found, n)
		}
		if kubelet := analysis.Service(n, "kubelet"); isFailing(d, n, kubelet) {
			reportFailedKubelet(d, found, n, withExitError(d, n, kubelet))
		}
	}
}

func checkKubeletExists(found *diagnosis.Report, n *cluster.Node) {
	if !analysis.IsServiceUnlisted(n, "kubelet") {
		return
	}
	s := found.Add(&kubeletDown, n.Name).With("condition", "is not running")
	s.Needs |= diagnosis.LocalKubelet
	s.Evidence = "Talos has not created the kubelet service, which requires valid kubelet settings and a node IP."
	s.FixIfUnexplained = findFailingController
}

var findFailingController = []string{"Check whether a Talos controller is failing:", "$ talosctl -n {address} logs controller-runtime"}

// withExitError completes the status of a kubelet that has just been restarted. Talos reports the error of the last exit
// only until the next start, so the error comes from another node's kubelet that exits with the same message.
func withExitError(d *diagnosis.Diagnosis, n *cluster.Node, kubelet cluster.Service) cluster.Service {
	for _, other := range d.Nodes.Each() {
		exited := analysis.Service(other, "kubelet")
		if kubelet.Why == "" && analysis.HasExitedUnexpectedly(exited) && d.Nodes.HasJustLogged(n, analysis.FailureMessage(exited)) {
			return exited
		}
	}
	return kubelet
}

func isFailing(d *diagnosis.Diagnosis, n *cluster.Node, service cluster.Service) bool {
	if service.State == cluster.ServiceRunning {
		return analysis.IsUnhealthy(service) || d.Nodes.KeepsExiting(n, service)
	}
	return service.State != ""
}

// checkCoreServices reports a node on which one cause stops both etcd and the kubelet.
func checkCoreServices(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	if analysis.IsServiceUnlisted(n, "etcd") && !analysis.HasServiceStarted(n, "kubelet") {
		s := found.Add(&coreServicesDown, n.Name).With("evidence", "The boot has not reached the step that starts these services.")
		if n.DiskUsage.Reason == cluster.Absent {
			s.Evidence += " EPHEMERAL is not mounted."
		}
		s.Impact = "Do not reboot another node until the cause is known, because its boot may stop too."
		s.AddFix("If the log names a setting, correct it in the machine configuration.")
		return
	}
	etcd, kubelet := analysis.Service(n, "etcd"), analysis.Service(n, "kubelet")
	dependency := analysis.AwaitedService(etcd)
	if etcd.State == cluster.ServiceRunning || kubelet.State == cluster.ServiceRunning || dependency != analysis.AwaitedService(kubelet) {
		return
	}
	cause := analysis.ServiceFailureCause(etcd)
	hasOwnArguments := cause == analysis.InvalidArgument || cause == analysis.UsageOnly
	hasSameCause := cause != "" && cause == analysis.ServiceFailureCause(kubelet) && !hasOwnArguments
	switch {
	case dependency != "":
		s := found.Add(&coreServicesDown, n.Name).With("evidence", "Both are waiting for the "+dependency+" service.")
		s.SetServiceError(analysis.Service(n, dependency))
		s.With("dependency", dependency).FixIfUnexplained = []string{"Read the log of that service:", "$ talosctl -n {address} logs {dependency}"}
	case d.Nodes.IsPullingImages(n):
		found.Add(&coreServicesDown, n.Name).With("evidence", "Talos is still pulling their images.").Cause = analysis.NoImage
	case cause == analysis.NoAddress && analysis.IsAddressExcludedByTalos(n):
		s := found.Add(&coreServicesDown, n.Name).With("evidence", "The node's address is in a pod or service subnet "+
			"(by default 10.244.0.0/16 and 10.96.0.0/12). Talos does not use such an address for etcd or the kubelet.")
		s.Logs, s.Fix = nil, nodes.SubnetOverlapFix
	case hasSameCause, cause == analysis.NoAddress && kubelet.State == cluster.ServiceInitialized:
		s := found.Add(&coreServicesDown, n.Name).With("evidence", "")
		s.SetServiceError(etcd)
		if !s.AddRebootIfItHelps() && etcd.State == cluster.ServiceFailed {
			s.AddEtcdRestart()
		}
	}
}

func reportFailedKubelet(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, kubelet cluster.Service) {
	s := found.Add(&kubeletDown, n.Name).With("condition", "is not running")
	s.SetServiceError(kubelet)
	if kubelet.State == cluster.ServiceRunning {
		s.Needs |= diagnosis.FastWrites
		s.With("condition", "is unhealthy")
	}
	hasCause := s.Cause != "" && s.Cause != analysis.OtherService
	switch {
	case analysis.IsUnhealthy(analysis.Service(n, "cri")):
		s.Evidence = "The container runtime (cri) is unhealthy."
		s.AddReboot(remedy.OnlyIf("the cri service is hung"), "Reboot the node to restart both services:")
	case s.AddRebootIfItHelps():
	case kubelet.State == cluster.ServicePreparing && s.Error == "" && !d.Nodes.IsKubeletRestarting(n) && !d.Nodes.Boots.IsStarting(n):
		s.Evidence, s.Cause, s.Logs = "Talos is still pulling the kubelet image.", analysis.WrongImage, evidence.KubeletImage
	case !hasCause && (analysis.HasExitedUnexpectedly(kubelet) || d.Nodes.RecentExits(n, kubelet) > 1):
		s.With("condition", "keeps exiting")
	case d.Nodes.IsKubeletRestarting(n) && !hasCause:
		s.Severity, s.Breaks, s.Logs = diagnosis.Warn, diagnosis.LocalKubelet, nil
		s.Wait = diagnosis.Wait{Reason: "The kubelet may only be restarting.", Limit: 30 * time.Second}
		s.FixIfUnexplained = []string{diagnosis.CheckAgain}
	case kubelet.State == cluster.ServiceRunning, s.Cause == analysis.BrokenImage: // Talos does not start a running service
		s.AddFix("After the fix, restart the kubelet:", "$ talosctl -n {addresses} service kubelet restart")
	case kubelet.State == cluster.ServiceFailed, kubelet.State == cluster.ServiceFinished, kubelet.Why == "":
		s.AddFix("After the fix, start the kubelet:", "$ talosctl -n {addresses} service kubelet start")
	}
	s.CheckForKill("kubelet")
}

func checkNodeIPs(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		for _, nodeIP := range n.NodeIPs.Value {
			if d.Snapshot.VIP(nodeIP) != nil {
				found.Add(&nodeIPIsVIP, n.Name).On(nodeIP)
			} else if n.Addresses.Known() && !analysis.HasAddress(n, nodeIP) {
				found.Add(&staleNodeIP, n.Name).With("nodeIP", nodeIP)
			}
		}
	}
}
