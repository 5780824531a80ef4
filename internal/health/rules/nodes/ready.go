package nodes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ReadyID is the ID of ReadyCheck.
const ReadyID = "nodes-ready"

// ReadyCheck verifies that every control plane node is running and ready.
var ReadyCheck = diagnosis.Check{
	ID:       ReadyID,
	Category: diagnosis.CategoryNodes,
	Title:    "every control plane node is running and ready",
	Impact:   "talosctl health and upgrades wait until Talos reports the node as ready.",
	Evidence: []diagnosis.Evidence{diagnosis.Stage.Required()},
	Rules:    []diagnosis.Rule{checkReadiness, checkControllers},
	RunsLast: true,
	Details: []string{
		"A node is NotReady until a CNI plugin runs on it. Talos reboots a node whose services are not all running " +
			"within 70 minutes of booting.",
		"For up to two minutes after etcd, the kubelet or the kube-apiserver starts, or a static pod's " +
			"configuration changes, a node that is not ready usually causes only a warning. This grace period does " +
			"not apply if a component crashes or logs a fatal error, or if vipctl cannot read the node's logs.",
		"A kubelet registers its node only at startup, so a node that was deleted from Kubernetes stays missing " +
			"until the kubelet restarts.",
	},
}

// These symptoms are reported as causes only if no other check explains them.
var (
	notReady = diagnosis.Type{
		Check: ReadyID, Severity: diagnosis.Fail, SeverityAtStartup: diagnosis.Warn, Breaks: diagnosis.Readiness,
		Summary:  "{nodes} {is|are} {state}",
		Evidence: unmetConditionsEvidence,
	}
	notReadyInKubernetes = diagnosis.Type{
		Check: ReadyID, Severity: diagnosis.Fail, SeverityAtStartup: diagnosis.Warn, Breaks: diagnosis.Readiness,
		Summary:  "{nodes} {is|are} NotReady in Kubernetes",
		Evidence: "All Talos services are running.",
		Impact:   noNewPodsImpact,
		FixIfUnexplained: []string{
			"Check the node's conditions. A node is NotReady until a CNI plugin runs on it:",
			"$ kubectl describe node {kubernetesName}",
		},
	}
	notRegistered = diagnosis.Type{
		Check: ReadyID, Severity: diagnosis.Fail, SeverityAtStartup: diagnosis.Warn, Breaks: diagnosis.Readiness,
		Summary:  "Talos finds no Kubernetes Node object for {nodes}",
		Evidence: "The kubelet is running.",
		Impact:   noNewPodsImpact,
		FixIfUnexplained: []string{
			"If the Node object was deleted, restart the kubelet to register the node again. Manually set labels and taints are not restored:",
			"? talosctl -n {each} service kubelet restart",
		},
	}
	notReadyInTalos = diagnosis.Type{
		Check: ReadyID, Severity: diagnosis.Warn, SeverityAtStartup: diagnosis.Warn, Breaks: diagnosis.Readiness,
		Summary:  "Talos reports {nodes} as not ready",
		Evidence: unmetConditionsEvidence,
		Wait:     diagnosis.Wait{Reason: "The status can lag behind the services.", Limit: time.Minute},
	}
	bootIncomplete = diagnosis.Type{
		Check: ReadyID, Severity: diagnosis.Fail, Breaks: diagnosis.Readiness, Blocks: diagnosis.AllActions,
		Summary:     "{nodes} {has|have} been booting for {uptime}",
		Evidence:    "Not all services are ready ({services}).",
		Impact:      "Talos reboots a node whenever its services are not all running within 70 minutes. The next reboot is in {remaining}.",
		BlockReason: "Talos will reboot {nodes} in {remaining} unless the incomplete boot is fixed first",
	}
)

var (
	extensionExits = diagnosis.Type{
		Check: ReadyID, Severity: diagnosis.Warn, IsLatent: true,
		Summary: "{service} on {nodes} keeps exiting",
		Impact:  "Anything that the extension provides is unavailable.",
		Fix:     []string{"Compare the extension's log with its ExtensionServiceConfig:", "$ talosctl -n {address} logs {service}"},
	}
)

const (
	unmetConditionsEvidence = `Talos reports "{conditions}".`
	noNewPodsImpact         = "Kubernetes does not schedule new pods on {nodes}."
)

var vpnExtensions = []string{"ext-nebula", "ext-netbird", "ext-tailscale", "ext-zerotier"}

// checkReadiness reports the nodes that Talos reports as not ready, unless that status is stale.
func checkReadiness(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	stuck := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return classifyReadiness(d, n) == &bootIncomplete })
	for _, n := range d.Nodes.Each() {
		services, untilReboot := d.Nodes.Boots.DescribeBlockingServices(n)
		if services == "" && (!n.Stage.Known() || IsReady(d, n)) {
			continue
		}
		for _, service := range n.Services.Value {
			if services == "" && strings.HasPrefix(service.ID, "ext-") && d.Nodes.KeepsExiting(n, service) {
				s := found.Add(&extensionExits, n.Name).With("service", service.ID)
				s.SetServiceError(service)
				if slices.Contains(vpnExtensions, service.ID) {
					s.Impair(diagnosis.VPNAddress, n.Name)
				}
			}
		}
		state := strings.Replace(n.Stage.Value.Stage, cluster.StageRunning, "not ready", 1)
		s := found.Add(classifyReadiness(d, n), n.Name).With("state", state).With("kubernetesName", n.InKubernetes()).
			With("conditions", describeUnmetConditions(n)).With("faults", awaitedComponents(n))
		s.Needs, s.Logs = explainUnmetConditions(n.Stage.Value.Conditions())
		if failing := analysis.FailingServices(n); len(failing) > 0 {
			s.Cause = analysis.ServiceFailureCause(failing[0])
		}
		if services != "" {
			s.With("services", services).With("uptime", d.Snapshot.TakenAt.Sub(n.BootTime.Value)).With("remaining", untilReboot)
			if untilReboot <= 0 { // the boot is stuck before the step that has the timeout
				s.Impact, s.BlockReason = "", ""
			}
			s.BlockedNodes = d.Etcd.Quorum.NodesNeededWithout(stuck...)
		}
	}
}

// IsReady reports whether Talos reports a node as ready, or has only not refreshed the status of its pods since the
// kubelet or the kube-apiserver started.
func IsReady(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	serverJustStarted := analysis.IsAPIServerReady(n.APIServer) && analysis.HasOnlyUnmetConditions(n, analysis.Mentions("kube-apiserver"))
	mayBeStale := serverJustStarted || d.Nodes.IsKubeletRestarting(n)
	return analysis.IsReady(n) || (mayBeStale && analysis.HasOnlyUnmetConditions(n, analysis.AwaitsStaticPods, analysis.AwaitsNodeReady))
}

func classifyReadiness(d *diagnosis.Diagnosis, n *cluster.Node) *diagnosis.Type {
	if services, _ := d.Nodes.Boots.DescribeBlockingServices(n); services != "" {
		return &bootIncomplete
	}
	if n.Stage.Value.Stage != cluster.StageRunning {
		return &notReady
	}
	isRegistered := func(n *cluster.Node) bool { return n.KubernetesReady.Known() }
	onlyAwaitsKubernetes := analysis.HasOnlyUnmetConditions(n, analysis.AwaitsNodeReady) && !n.KubernetesReady.Value
	hasFailedPod := analysis.HasOnlyUnmetConditions(n, analysis.AwaitsStaticPods) && !analysis.HasOnlyUnmetConditions(n, analysis.Mentions("kube-apiserver"))
	kubeletJustStarted := d.Nodes.IsKubeletRestarting(n) &&
		analysis.HasOnlyUnmetConditions(n, analysis.AwaitsStaticPods, analysis.AwaitsNodeReady, analysis.AwaitsService("kubelet"))
	switch {
	case onlyAwaitsKubernetes && isRegistered(n):
		return &notReadyInKubernetes
	case kubeletJustStarted, d.Etcd.IsServiceHealthStale(n):
		return &notReadyInTalos
	// If no node has a Node object, it is more likely that Talos cannot read them.
	case onlyAwaitsKubernetes && n.KubernetesReady.Reason == cluster.Absent && d.Nodes.Any(isRegistered):
		return &notRegistered
	case hasFailedPod, !n.KubernetesReady.Value:
		return &notReady
	default:
		return &notReadyInTalos
	}
}

// awaitedComponents returns the services and pods in a node's unmet conditions, and the stage unless the node is running.
func awaitedComponents(n *cluster.Node) (components []string) {
	if stage := n.Stage.Value.Stage; stage != cluster.StageRunning {
		components = append(components, stage)
	}
	for _, condition := range n.Stage.Value.Conditions() {
		for reason := range strings.SplitSeq(condition.Reason, ", ") {
			name, _, _ := strings.Cut(reason, " ")
			components = append(components, strings.TrimSuffix(name, "-"+n.InKubernetes()))
		}
	}
	return components
}

// describeUnmetConditions quotes the unmet conditions of a node, with the reason why each service is not running. It
// omits the node's name, so that nodes with the same conditions are merged.
func describeUnmetConditions(n *cluster.Node) string {
	conditions := strings.NewReplacer(` "`+n.Name+`"`, "", "-"+n.Name, "").Replace(strings.Join(n.Stage.Value.Unmet, "; "))
	for _, service := range n.Services.Value {
		if service.Why != "" {
			notRunning := " " + service.ID + " not running"
			conditions = strings.Replace(conditions, notRunning, notRunning+" ("+analysis.FailureMessage(service)+")", 1)
		}
	}
	return cmp.Or(conditions, "not ready")
}

// explainUnmetConditions returns the components that a node needs to meet its unmet conditions, such as "services: etcd
// not running, kubelet not running", and the logs that can explain them. If a service that no check covers is failing,
// only a fault of the machine can explain the conditions.
func explainUnmetConditions(unmet []cluster.Condition) (needs diagnosis.Components, logs *evidence.Source) {
	if len(unmet) == 0 { // the reason is unknown
		return diagnosis.AllOfNode, evidence.Boot
	}
	needs = diagnosis.Machine
	for _, condition := range unmet {
		switch condition.Name {
		case cluster.ConditionServices:
			logs = evidence.Boot
			for service := range strings.SplitSeq(condition.Reason, ", ") {
				switch id, _, _ := strings.Cut(service, " "); id {
				case "etcd":
					needs |= diagnosis.LocalEtcd | diagnosis.EtcdQuorum | diagnosis.EtcdData
				case "kubelet", "cri":
					needs |= diagnosis.LocalKubelet
				default:
					return diagnosis.Machine, logs
				}
			}
		case cluster.ConditionNodeReady:
			needs, logs = needs|podNeeds, cmp.Or(logs, evidence.Kubelet)
		case cluster.ConditionStaticPods:
			needs, logs = needs|podNeeds, evidence.StaticPod(firstUnreadyPod(condition))
		case cluster.ConditionTime, cluster.ConditionNetwork: // reportWaitingNode explains these
		}
	}
	return needs, logs
}

// firstUnreadyPod returns the most important control plane pod that a condition names, or else the kube-apiserver.
func firstUnreadyPod(condition cluster.Condition) string {
	for _, name := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		if strings.Contains(condition.Reason, name) {
			return name
		}
	}
	return "kube-apiserver"
}

const podNeeds = diagnosis.Network | diagnosis.LocalEtcd | diagnosis.LocalKubelet | diagnosis.LocalAPIServer | diagnosis.EtcdQuorum | diagnosis.EtcdData
