package rules

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// APIServerReady is the ID of the check of the kube-apiservers.
const APIServerReady = "apiserver-ready"

var apiServerReadyCheck = Check{
	ID:       APIServerReady,
	Category: CategoryKubernetes,
	Title:    "every control plane node runs a kube-apiserver with no sign of failure",
	Impact:   "The Kubernetes API is down while the node owns the VIP, and Talos does not move the VIP to another node.",
	Requires: requireFacts(nodeAPIServerPod),
	Rules:    []Rule{checkAPIServers},
	Details: []string{
		"Only a 200 from `/readyz` proves readiness. Where Talos disables anonymous authentication, that " +
			"requires a kubeconfig, which `talosctl kubeconfig` provides. Without one, a " +
			"kube-apiserver returns 401 whether or not it is ready. Its pod then has no readiness probe either.",
		"| Observation | Result |\n" +
			"|---|---|\n" +
			"| `/readyz` returns 200 | pass, summarized as \"ready\" |\n" +
			"| `/readyz` returns 401, or was not queried, and the pod is ready and at least 25s old | pass, summarized as \"running; readiness not verified\" |\n" +
			"| The same, but the node's etcd member is stopped, has no leader or times out | unknown, and reported with the etcd problem |\n" +
			"| `/readyz` returns 403, or the pod is younger or not reported yet, as during startup | not counted as serving by `can-i`, drills and rolls |\n" +
			"| `/readyz` returns another status, or, without a 200, the kubelet reports that the pod is not ready | fail |",
		"Talos leaves the VIP on a node whose kube-apiserver is down. `talosctl -n NODE service kubelet " +
			"restart` moves the VIP, but only if the owner's etcd member has a leader. Otherwise, wait up to a minute " +
			"for the owner's etcd lease to expire. First fix any other node that is not serving, because it could " +
			"become the next owner.",
	},
}

var (
	apiNotReady      = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: apiServerNeeds}
	apiUnresponsive  = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: apiServerNeeds}
	apiEtcdFailing   = &symptomType{Check: APIServerReady, Severity: Unknown, needs: apiServerNeeds | talosAPI}
	apiPortInUse     = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: machine}
	apiPortFiltered  = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: machine}
	apiPodNotStarted = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer | candidacy, needs: apiServerNeeds}
	apiPodNotDefined = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer | candidacy, needs: apiServerNeeds}
	apiAllDown       = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: apiServerNeeds | leases}
	apiRestarting    = &symptomType{Check: APIServerReady, Severity: Warn, needs: apiServerNeeds | localAPIServer}
	apiPodsInvisible = &symptomType{Check: APIServerReady, Severity: Note}

	// With the following three symptom types, the kube-apiserver may be working although this machine cannot
	// reach it.
	apiPortBlocked = &symptomType{Check: APIServerReady, Severity: Note}
	apiRefusesHere = &symptomType{Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: apiServerNeeds}
	apiSilentHere  = withSeverity(Unknown, apiRefusesHere)

	apiOOMKilled = &symptomType{
		Check: APIServerReady, Severity: Fail, breaks: localAPIServer, needs: machine, impactMode: impactAndEffects,
		supersedes: []*symptomType{apiRestarting, apiAllDown, apiUnresponsive, apiNotReady, apiPortBlocked, apiRefusesHere, apiSilentHere},
	}
	apiOOMKilledButUp   = withSeverity(Warn, apiOOMKilled)
	apiOOMKilledEarlier = &symptomType{Check: APIServerReady, Severity: Note}
)

// talosOOMHandlerSince is the first minor release of Talos 1 that kills processes under memory pressure.
const talosOOMHandlerSince = 12

func checkAPIServers(d *Diagnosis, found *Symptoms) {
	if areAllStaticPodsUnreported(d) {
		found.report(d, Symptom{symptomType: apiPodsInvisible, describe: describeUnreportedStaticPods})
	}
	reportEarlierOOMKills(d, found)
	reportFrequentRestarts(d, found)
	allDown := areAllAPIServersDown(d)
	for _, n := range d.Nodes.Each() {
		reportAPIServerRestarts(d, found, n)
		if isAPIServerOOMKilled(d, n) {
			reportOOMKill(d, found, n)
		}
		state := d.EvaluateAPIServer(n)
		switch {
		case analysis.AppearsDown(n):
		case allDown && state.Serves == Fail && !isUnrelatedToSharedConfig(state.kind):
			found.report(d, Symptom{
				symptomType: apiAllDown, nodes: []string{n.Name}, mergeKey: "all nodes",
				describe: func(on scope) message { return describeAllAPIServersDown(on, state.evidence) },
			})
		case state.kind != nil:
			reportAPIServerSymptom(d, found, n, state)
		case state.Serves == Pass && analysis.IsPortBlocked(n.APIServer, n.Reachable.Known()):
			found.report(d, Symptom{symptomType: apiPortBlocked, nodes: []string{n.Name}, describe: describeBlockedAPIPort})
		}
	}
}

// areAllStaticPodsUnreported reports whether Talos lists no static pod on any node of a running cluster.
func areAllStaticPodsUnreported(d *Diagnosis) bool {
	nodeCount := len(d.Snapshot.Nodes)
	if nodeCount == 0 || d.Nodes.Count(analysis.IsAPIServerPodUnreported) < nodeCount {
		return false
	}
	hasJustBooted := func(n *cluster.Node) bool { return d.Nodes.Boots.HasBootedWithin(analysis.StartingLimit, n) }
	return d.Nodes.Count(hasJustBooted) == 0 && d.Etcd.Quorum.CurrentStatus() == quorum.Won
}

// areAllAPIServersDown reports whether several kube-apiservers are down, including those of all
// reachable nodes, and none is known to be serving.
func areAllAPIServersDown(d *Diagnosis) bool {
	down := d.Nodes.Count(func(n *cluster.Node) bool { return isAPIServerDown(d, n) })
	serving := d.Nodes.Count(func(n *cluster.Node) bool { return d.EvaluateAPIServer(n).Serves == Pass })
	return down > 1 && down == d.Nodes.Count(analysis.TalosAPIResponds) && serving == 0
}

func isAPIServerDown(d *Diagnosis, n *cluster.Node) bool {
	return analysis.TalosAPIResponds(n) && d.EvaluateAPIServer(n).Serves == Fail
}

// isUnrelatedToSharedConfig reports whether a symptom type has a cause other than a change to the
// configuration that all kube-apiservers share.
func isUnrelatedToSharedConfig(kind *symptomType) bool {
	return slices.Contains([]*symptomType{certificateExpired, apiPortInUse, apiPodNotDefined, apiPodNotStarted}, kind)
}

// isAPIServerOOMKilled reports whether a node's kube-apiserver is down after an OOM kill, or is
// OOM-killed repeatedly.
func isAPIServerOOMKilled(d *Diagnosis, n *cluster.Node) bool {
	pod := n.StaticPod.Value
	isRepeated := pod.Restarts >= analysis.CrashLoopRestarts && d.Nodes.Clocks.Since(n, pod.Ended.At) < time.Hour
	return pod.Ended.Reason == "OOMKilled" && (!pod.Ready || isRepeated)
}

// reportOOMKill reports an OOM-killed kube-apiserver. If any of the OOM-killed kube-apiservers is
// down, the symptom is a failure for all of them.
func reportOOMKill(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	isKilled := func(other *cluster.Node) bool { return isAPIServerOOMKilled(d, other) }
	isKilledAndDown := func(other *cluster.Node) bool { return isKilled(other) && isAPIServerDown(d, other) }
	kind := apiOOMKilledButUp
	if d.Nodes.Count(isKilledAndDown) > 0 {
		kind = apiOOMKilled
	}
	var handover []remedy.Step
	if d.Nodes.Count(isKilled) == 1 {
		handover = allVIPsHandoverSteps(d, n)
	}
	found.report(d, Symptom{
		symptomType: kind, nodes: []string{n.Name},
		describe: func(on scope) message { return describeOOMKill(on, handover) },
	})
}

// reportEarlierOOMKills reports the kube-apiservers that have recovered from an OOM kill.
func reportEarlierOOMKills(d *Diagnosis, found *Symptoms) {
	var killed []string
	latest := time.Duration(math.MaxInt64)
	for _, n := range d.Nodes.Each() {
		if ended := n.StaticPod.Value.Ended; ended.Reason == "OOMKilled" && !isAPIServerOOMKilled(d, n) {
			killed = append(killed, n.Name)
			latest = min(latest, d.Nodes.Clocks.Since(n, ended.At))
		}
	}
	if len(killed) == 0 {
		return
	}
	found.report(d, Symptom{symptomType: apiOOMKilledEarlier, nodes: killed, describe: func(on scope) message {
		return message{
			Summary: fmt.Sprintf("the kube-apiserver on %s was OOM-killed earlier", on.names()),
			Evidence: fmt.Sprintf("The last OOM kill was %s ago, and the same client load can cause another. "+
				"To see the memory usage, run talosctl -n %s processes --sort rss.", formatRoughDuration(latest), text.ShellJoin(on.firstAddress())),
		}
	}})
}

func reportAPIServerRestarts(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	ago, isRestarting := d.Nodes.APIServers.LastRestart(n)
	if !isRestarting {
		return
	}
	found.report(d, Symptom{symptomType: apiRestarting, nodes: []string{n.Name}, describe: func(on scope) message {
		m := message{
			Summary:  fmt.Sprintf("the kube-apiserver on %s keeps restarting", on.names()),
			Evidence: fmt.Sprintf("The container has restarted %d times, most recently %s ago.", n.StaticPod.Value.Restarts, formatRoughDuration(ago)),
			Impact:   "While the node owns the VIP, the Kubernetes API is down during each restart.",
		}
		if analysis.RunsTalosMinorAtLeast(n, talosOOMHandlerSince) {
			m.Fix = fix(advise("Check whether Talos killed the kube-apiserver to free memory:"), talosctl(on.addresses(), "get oomactions"))
		}
		m.Fix = fix(m.Fix, readServiceLogSteps(on, "kubelet"))
		return m
	}})
}

// reportAPIServerSymptom reports the symptom of a kube-apiserver whose state has a symptom type.
func reportAPIServerSymptom(d *Diagnosis, found *Symptoms, n *cluster.Node, state Server) *Symptom {
	return found.report(d, Symptom{
		symptomType: state.kind,
		nodes:       []string{n.Name},
		mergeKey:    cmp.Or(string(n.APIServer.Value.Reason), state.evidence),
		describe: func(on scope) message {
			m := describeAPIServerSymptom(on, state.kind)
			m.Evidence = state.evidence
			if state.Serves == Fail {
				m.Fix = fix(m.Fix, apiServerRecoverySteps(on, state.kind))
			}
			return m
		},
	})
}

// describeAPIServerSymptom returns the message for a symptom type of EvaluateAPIServer, without the evidence.
func describeAPIServerSymptom(on scope, kind *symptomType) message {
	switch kind {
	case certificateExpired:
		return describeExpiredServingCertificate(on)
	case apiPortInUse:
		return describeAPIPortInUse(on)
	case apiPortFiltered:
		return describeFilteredAPIPort(on)
	case apiPodNotDefined:
		return describeMissingAPIServerPod(on)
	case apiPodNotStarted:
		return describeUnstartedAPIPod(on)
	case apiRefusesHere, apiSilentHere:
		return describeAPIUnreachableFromHere(on)
	case apiEtcdFailing:
		return message{
			Summary: fmt.Sprintf("the kube-apiserver on %s may not be ready", on.names()),
			Impact:  "Requests may fail, because a kube-apiserver uses only the etcd member on its own node.",
			Fix:     fix(advise("Check the etcd members:"), command("vipctl etcd")),
		}
	case apiUnresponsive:
		return message{Summary: fmt.Sprintf("the kube-apiserver on %s is not responding", on.names())}
	default:
		return message{Summary: fmt.Sprintf("the kube-apiserver on %s is not ready", on.names())}
	}
}

// apiServerRecoverySteps returns the steps that move the VIPs away from failed kube-apiservers and then
// find the cause.
func apiServerRecoverySteps(on scope, kind *symptomType) (steps []remedy.Step) {
	if len(on.nodes) == 0 {
		return nil
	}
	for _, name := range slices.Backward(on.nodes) {
		steps = fix(steps, allVIPsHandoverSteps(on.d, on.d.Nodes.Node(name)))
	}
	if kind != apiPortFiltered && !isUnrelatedToSharedConfig(kind) {
		steps = fix(steps, readAPIServerLogSteps(on))
	}
	first := on.d.Nodes.Node(on.nodes[0])
	if isHung := kind == apiUnresponsive && analysis.KubeAPILayerReached(first.APIServer) == analysis.PortOpen; isHung {
		steps = fix(steps,
			advise("If the log shows no cause, reboot the node. First check that the reboot is safe:"),
			command("vipctl can-i reboot %s", first.Name))
	}
	if explanatoryLogLine(first, logsByCheck[kind.Check]...) != "" {
		steps = fix(steps,
			advise("If other kube-apiservers are working, compare the cluster section of this node's machine configuration with theirs."),
			advise("Do not apply this configuration to other nodes until the problem is fixed."))
	}
	isCrashLooping := func(name string) bool {
		n := on.d.Nodes.Node(name)
		pod := n.StaticPod.Value
		return pod.Restarts >= analysis.CrashLoopRestarts && (n != first || on.d.Nodes.Clocks.Since(n, pod.Ended.At) < analysis.CrashLoopWindow)
	}
	if slices.ContainsFunc(on.nodes, isCrashLooping) {
		steps = fix(steps,
			advise("The kube-apiserver exits soon after each start. Find the error in its log, and compare cluster.apiServer with the other nodes."),
			advise("Do not apply this configuration to other nodes until the problem is fixed."))
	}
	return steps
}

func readAPIServerLogSteps(on scope) []remedy.Step {
	return fix(
		advise("Find the ID of the kube-apiserver container, then check its log:"),
		talosctl(on.firstAddress(), "containers -k"),
		talosctl(on.firstAddress(), "logs -k ID"),
	)
}

// exitsAfterEachStart reports whether a kube-apiserver has restarted repeatedly, and recently failed soon after a start.
func exitsAfterEachStart(d *Diagnosis, n *cluster.Node) bool {
	pod := n.StaticPod.Value
	hasFailedEarly := pod.Ended.Reason == "Error" && pod.Ended.At.Sub(pod.Ended.StartedAt) < time.Minute
	return pod.Restarts >= analysis.CrashLoopRestarts && hasFailedEarly && d.Nodes.Clocks.Since(n, pod.Ended.At) < analysis.CrashLoopWindow
}

func describeAllAPIServersDown(on scope, evidence string) message {
	first := fix(
		advise("Retry in 30s. Talos restarts all kube-apiservers when their configuration changes."),
		advise("If the problem persists, review recent changes to cluster.apiServer, which is the same on every node."),
	)
	if on.d.Nodes.Count(func(n *cluster.Node) bool { return exitsAfterEachStart(on.d, n) }) > 0 {
		first = advise("The kube-apiserver exits soon after each start. Review recent changes to cluster.apiServer, which is the same on every node.")
	}
	return message{
		Summary:  "no kube-apiserver is serving",
		Evidence: evidence,
		Impact:   "The Kubernetes API is down, whichever node owns the VIP.",
		Fix: fix(
			first,
			readAPIServerLogSteps(on),
			advise("Common causes are a flag that this Kubernetes version does not support, a failing webhook, and a client that overloads the API."),
		),
	}
}

func describeAPIPortInUse(on scope) message {
	return message{
		Summary: fmt.Sprintf("another process is using port %d on %s", on.apiServerPort(), on.names()),
		Impact:  "The kube-apiserver cannot listen on its port. The Kubernetes API is down while the node owns the VIP.",
		Fix: fix(
			advise("Find the process and move it to another port. It is often a pod with hostPort or hostNetwork, such as an ingress controller:"),
			talosctl(on.firstAddress(), "netstat --listening --programs --tcp"),
		),
	}
}

func describeFilteredAPIPort(on scope) message {
	return message{
		Summary: fmt.Sprintf("port %d on %s is unreachable from this machine", on.apiServerPort(), on.names()),
		Impact:  "Clients cannot connect to the VIP while the node owns it.",
		Fix: fix(
			advise("Compare the firewall rules (NetworkRuleConfig) of %s with those of the other nodes:", on.names()),
			talosctl(on.reachableAddresses(), "get nftableschains -o yaml"),
		),
	}
}

func describeBlockedAPIPort(on scope) message {
	return message{
		Summary: fmt.Sprintf("port %d on %s is unreachable from this machine", on.apiServerPort(), on.names()),
		Evidence: on.plural("The kube-apiserver is running.", "The kube-apiservers are running.") +
			" Likely cause: a firewall or VPN blocks the port.",
	}
}

func describeAPIUnreachableFromHere(on scope) message {
	return message{
		Summary: fmt.Sprintf("port %d on %s is unreachable from this machine", on.apiServerPort(), on.names()),
		Impact:  "kubectl does not work from this machine.",
		Fix: fix(
			advise("Retry in 30s, because the ready status can be up to 15s old."),
			advise("If the problem persists, check that no firewall blocks port %d from this machine.", on.apiServerPort()),
		),
	}
}

func describeUnstartedAPIPod(on scope) message {
	return message{
		Summary: fmt.Sprintf("the kubelet on %s is not starting the kube-apiserver", on.names()),
		Fix: fix(
			advise("Check the kubelet log for a failed image pull, a volume in cluster.apiServer that cannot be created, or a lack of CPU or memory:"),
			talosctl(on.addresses(), "logs kubelet"),
			advise("Check whether a disk is full:"),
			talosctl(on.addresses(), "mounts"),
			advise("After the fix, restart the kubelet to start the pod:"),
			talosctl(on.addresses(), "service kubelet restart"),
		),
	}
}

func describeMissingAPIServerPod(on scope) message {
	return message{
		Summary: fmt.Sprintf("Talos has not created the kube-apiserver pod on %s", on.names()),
		Fix: fix(
			advise("Find the Talos controller that is failing:"),
			talosctl(on.firstAddress(), "dmesg"),
			talosctl(on.firstAddress(), "logs controller-runtime"),
			advise("If the controller rejects a setting in the cluster section of the machine configuration, remove that setting."),
			advise("If the problem began with an upgrade, upgrade to a release that fixes it or run talosctl rollback. "+
				"Change one node at a time, and first check that it is safe:"),
			command("vipctl can-i upgrade"),
		),
	}
}

func describeOOMKill(on scope, handover []remedy.Step) message {
	return message{
		Summary: fmt.Sprintf("the kube-apiserver on %s is being OOM-killed", on.names()),
		Impact:  "Each OOM kill interrupts the Kubernetes API on that node, including requests to the VIP.",
		Fix: fix(
			advise("Find and stop the client that sends too many or too large requests. It is often the most recently installed workload:"),
			talosctl(on.firstAddress(), "processes --sort rss"),
			command("kubectl get --raw /metrics | grep ^apiserver_request_total"),
			advise("If all clients are needed, add memory to the nodes. A reboot only shifts the load to other nodes."),
			handover,
		),
	}
}

func describeUnreportedStaticPods(scope) message {
	return message{
		Summary:  "Talos reports no static pods on any node",
		Evidence: "Likely cause: the kubelets' certificate signing requests are pending. List them with kubectl get csr and approve them.",
	}
}

// formatRoughDuration formats a duration approximately, without fractions of a second.
func formatRoughDuration(duration time.Duration) string {
	return text.ApproximateDuration(duration.Round(time.Second))
}

// isLastNodeInScope reports whether n is the last node of the scope. A merged symptom uses it to suggest a
// fix for only one of its nodes.
func isLastNodeInScope(on scope, n *cluster.Node) bool {
	return len(on.nodes) > 0 && on.nodes[len(on.nodes)-1] == n.Name
}
