package rules

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// NodesReady is a check.
const NodesReady = "nodes-ready"

var nodesReadyCheck = Check{
	ID:       NodesReady,
	Category: CategoryNodes,
	Title:    "every control plane node is running and ready",
	Impact:   "the node cannot join the VIP election until its services are running",
	Requires: nodesReport(itsStage),
	Rules:    []Rule{findNotReady},
	RunsLast: true,
	Details: []string{
		"If no other check finds the cause, doctor quotes Talos.",
		"A kubelet registers its node only when it starts, so one that was deleted from Kubernetes stays away " +
			"until then. If the controller manager or the scheduler does not run, a webhook that does not respond " +
			"can be the reason.",
	},
}

// What Talos says of a node for which no other check finds the cause.
var (
	unready       = &symptomType{Check: NodesReady, Grade: Fail, breaks: readiness, what: "{nodes} {is|are} {1}: {2}"}
	notReadyThere = &symptomType{Check: NodesReady, Grade: Fail, breaks: readiness,
		what: "Kubernetes calls {nodes} not ready, though {its|their} services run", means: "no new pods start there"}
	bootHeld = &symptomType{Check: NodesReady, Grade: Fail, breaks: readiness,
		what:   "{nodes} {has|have} been booting for {1}, because not all services run: {2}",
		means:  "Talos keeps rebooting a node whose services do not all run within 70 minutes",
		blocks: blockRule{actions: allActions, certainty: Fail, why: "Talos reboots {nodes} in {3}, because its boot does not end: repair that first"}}
	notInKubernetes = &symptomType{Check: NodesReady, Grade: Fail, breaks: readiness,
		what: "Kubernetes does not know {nodes}, though {its kubelet runs|their kubelets run}: {1}", means: "no new pods start there"}
	notReadyYet = &symptomType{Check: NodesReady, Grade: Warn, breaks: readiness,
		what: "{nodes} {is|are} not ready yet: {1}", means: "{its|their} services have just started",
		do: []remedy.Step{remedy.Say("look again in a minute")}}
	podsNotReady = &symptomType{Check: NodesReady, Grade: Fail, breaks: readiness,
		what: "parts of the control plane do not run on {nodes}: {1}", means: "if they run nowhere, Kubernetes neither starts nor replaces pods"}
	cordoned = &symptomType{Check: NodesReady, Grade: Note,
		what: "{nodes} {is|are} cordoned: no new pods start there; finish what cordoned {it|them}, such as an upgrade, then kubectl uncordon"}
	noRoute = &symptomType{Check: NodesReady, Grade: Note,
		what: "{nodes} {has|have} no default route: Talos keeps waiting for one, but etcd and the kubelet run without it"}
	notReadyToTalos = &symptomType{Check: NodesReady, Grade: Warn, breaks: readiness,
		what:  "Talos calls {nodes} not ready, but Kubernetes calls {it|them} ready: {1}",
		means: "the node works, but talosctl health and upgrades wait for it"}
)

func findNotReady(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		if n.Cordoned.Value {
			found.add(cordoned, []string{n.Name})
		}
		k, args := notReady(d, n)
		if k == nil {
			continue
		}
		symptom := found.add(k, []string{n.Name}, args...)
		symptom.unmet = unmetNeeds(n.Stage.Value.Unmet)
		if k == bootHeld {
			symptom.blockOn(d.neededIfGone(n.Name))
		}
		if len(symptom.nodes) == 1 && k != noRoute {
			symptom.steps = leadOn(n)
		}
	}
}

// notReady says what it means that Talos calls a node not ready, with what the words of that kind need; nil if it does not, or
// has not looked at it again.
func notReady(d *Diagnosis, n *cluster.Node) (k *symptomType, args []string) { //nolint:gocyclo // one case for each answer
	stage, why, isNew := n.Stage.Value, unmetWords(n), d.Nodes.IsRestarting(n)
	isRunning := stage.Stage == "running"
	isReadyThere := isRunning && n.KubernetesReady.Value
	isRegistered := func(n *cluster.Node) bool { return n.KubernetesReady.Known() }
	held, left := d.Nodes.HoldsBoot(n)
	switch {
	case held != "":
		return bootHeld, []string{text.Roughly(d.Snapshot.TakenAt.Sub(n.BootTime.Value)), held, text.Roughly(max(0, left).Round(time.Second))}
	case !n.Stage.Known(), isRunning && stage.Ready, d.Nodes.IsPodStateStale(n):
		return nil, nil
	case isRunning && analysis.MissesOnly(n, "nodeReady") && n.KubernetesReady.Known() && !n.KubernetesReady.Value:
		return notReadyThere, nil
	case analysis.LacksOnlyRoute(n):
		return noRoute, nil
	case isRunning && isNew && analysis.MissesOnly(n, "staticPods", "nodeReady", "services: kubelet"), isRunning && d.Etcd.IsHealthOld(n):
		return notReadyYet, []string{why}
	case analysis.MissesOnly(n, "nodeReady") && n.KubernetesReady.Reason == cluster.Absent && d.Nodes.Count(isRegistered) > 0: // else Talos just cannot read it
		if d.Nodes.Ago(n, analysis.Service(n, "kubelet").Since) < 24*time.Hour {
			return notInKubernetes, []string{"it could not register there, or was deleted"}
		}
		return notInKubernetes, []string{"most likely somebody deleted the node there"}
	case isReadyThere && analysis.MissesOnly(n, "staticPods") && !analysis.MissesOnly(n, "kube-apiserver"):
		return podsNotReady, []string{why}
	case isReadyThere:
		return notReadyToTalos, []string{why}
	case isRunning:
		return unready, []string{"not ready", why}
	default:
		return unready, []string{stage.Stage, why}
	}
}

// unmetWords are the conditions that Talos misses on a node. They leave the node out, so that nodes with the same trouble are
// told together, and say why a service does not run.
func unmetWords(n *cluster.Node) string {
	unmet := n.Stage.Value.Unmet
	if len(unmet) == 0 {
		return "it does not say why"
	}
	words := strings.NewReplacer(" \""+n.Name+"\"", "", "-"+n.Name, "").Replace(strings.Join(unmet, "; "))
	for _, s := range n.Services.Value {
		if s.Why != "" {
			words = strings.Replace(words, " "+s.ID+" not running", " "+s.ID+" not running ("+analysis.Reason(s)+")", 1)
		}
	}
	return words
}

// leadOn are the steps to the cause of what Talos misses on a node.
func leadOn(n *cluster.Node) (steps []remedy.Step) {
	for _, s := range analysis.Held(n) {
		steps = append(steps, lookInto(n, s.ID)...)
	}
	for _, unmet := range n.Stage.Value.Unmet {
		what, _, _ := strings.Cut(unmet, ": ")
		steps = append(steps, stepsIfUnmet(n, what)...)
	}
	if steps == nil {
		return []remedy.Step{remedy.Run("talosctl -n {at} get machinestatus -o yaml")}
	}
	return steps
}

// stepsIfUnmet are those to the cause of one condition. It names the static pods itself.
func stepsIfUnmet(n *cluster.Node, condition string) []remedy.Step {
	switch {
	case condition == "staticPods":
		return append(slices.Clone(readAPIServer), remedy.Run("talosctl -n {at} logs kubelet"))
	case condition != "nodeReady":
		return nil
	case n.KubernetesReady.Value:
		return []remedy.Step{
			remedy.Run("talosctl -n {at} get nodestatus"),
			remedy.Run("talosctl -n {at} logs controller-runtime"),
			remedy.Say("it says why Talos cannot read from Kubernetes how the node is"),
		}
	case n.KubernetesReady.Reason == cluster.Absent:
		return []remedy.Step{
			remedy.Run("kubectl get nodes"),
			remedy.Say("if %s is missing there, this registers it again; labels and taints that were set by hand are gone:", n.InKubernetes()),
			remedy.Run("talosctl -n {eachNode} service kubelet restart"),
			remedy.Say("if that does not help, these say why:"),
			remedy.Run("talosctl -n {at} logs kubelet"),
			remedy.Run("talosctl -n {at} logs controller-runtime"),
		}
	default:
		return []remedy.Step{
			remedy.Run("kubectl describe node %s", n.InKubernetes()),
			remedy.Say("it says why: often the network plugin does not run, or the kubelet cannot log in"),
			remedy.Run("talosctl -n {at} logs kubelet"),
		}
	}
}
