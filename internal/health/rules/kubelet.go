package rules

import (
	"fmt"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The checks of this subject.
const (
	KubeletRuns     = "kubelet-runs"
	KubeletNotOnVIP = "node-ip-not-vip"
)

var kubeletRunsCheck = Check{
	ID:       KubeletRuns,
	Category: CategoryKubernetes,
	Title:    "the kubelet is running on every control plane node",
	Impact:   "a node without a kubelet cannot own the VIP, and Kubernetes marks the node NotReady",
	Requires: nodesReport(itsKubelet),
	Rules:    []Rule{findStopped, findKubelets},
	Details: []string{
		"Talos takes the VIP away from a node without one. For 20s that is a warning, because the kubelet can " +
			"just be restarting.",
	},
}

var kubeletNotOnVIPCheck = Check{
	ID:       KubeletNotOnVIP,
	Category: CategoryKubernetes,
	Title:    "no kubelet uses the VIP as its node IP",
	Impact:   "the node loses its node IP when the VIP moves",
	Requires: ofVIP(nodesReport(itsNodeIPs)),
	Rules:    []Rule{findKubelets},
	Details: []string{
		"`!VIP/32` leaves the VIP out.",
	},
}

var (
	kubeletDown = &symptomType{Check: KubeletRuns, Grade: Fail, breaks: localKubelet | candidacy, needs: machine,
		what: "the kubelet on {nodes} is {1}",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} service kubelet"),
			remedy.Say("its last event says why, such as an image that does not exist"),
			remedy.Run("talosctl -n {at} logs kubelet"),
			remedy.Run("talosctl -n {at} service kubelet {2}"),
		}}
	kubeletHeld = &symptomType{Check: KubeletRuns, Grade: Fail, breaks: localKubelet | candidacy, needs: machine,
		what:  kubeletDown.what, // by what Talos names
		means: "Kubernetes calls {it|them} not ready, and no kube-apiserver can start there without the kubelet"}
	kubeletRestarts = &symptomType{Check: KubeletRuns, Grade: Warn, breaks: localKubelet, needs: machine,
		what: "the kubelet on {nodes} is {1}", means: "it may just be restarting; meanwhile another node has the VIP",
		do: []remedy.Step{remedy.Say("look again in half a minute; if it stays like that:"), remedy.Run("talosctl -n {at} logs kubelet")}}
	kubeletEnds = &symptomType{Check: KubeletRuns, Grade: Fail, breaks: localKubelet | candidacy, needs: machine,
		what: "the kubelet on {nodes} exits as soon as it starts: {1}",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} logs kubelet"),
			remedy.Say("it says why: if it names a flag or a setting, take back what changed last in machine.kubelet:"),
			editConfig,
		}}
	kubeletElsewhere = &symptomType{Check: KubeletRuns, Grade: Fail, breaks: localKubelet, needs: machine | peerAddress,
		what:  "the kubelet on {nodes} uses {1}, an address that the node does not have",
		means: "Kubernetes cannot reach it, and calls the node not ready",
		do: []remedy.Step{
			remedy.Run("talosctl -n {eachNode} edit machineconfig"),
			remedy.Say("set {nodeIPSetting} to the subnet of the node's new address"),
		}}
	kubeletOnVIP = &symptomType{Check: KubeletNotOnVIP, Grade: Fail,
		what: "the kubelet on {nodes} uses the VIP, {vip}, as its node's address",
		do: []remedy.Step{
			remedy.Run("talosctl -n {eachNode} edit machineconfig"),
			remedy.Say("set {nodeIPSetting} to the nodes' subnet, without {vip}"),
		}}
	nothingRuns = &symptomType{Check: KubeletRuns, alsoFails: EtcdVoters, Grade: Fail, breaks: allOfNode &^ network, needs: machine,
		what:       "neither etcd nor the kubelet runs on {nodes}: {1}",
		supersedes: []*symptomType{kubeletDown, kubeletHeld, kubeletRestarts, kubeletEnds}}
	// useOtherSubnets is for nodes whose own addresses are in subnets of pods or Services.
	useOtherSubnets = []remedy.Step{
		remedy.Say("set cluster.network.podSubnets and serviceSubnets to subnets that your network does not use, on all nodes; or give the nodes other addresses:"),
		editConfig,
		remedy.Say("Talos starts both by itself after that"),
	}
)

// findStopped finds the nodes on which etcd and the kubelet have a common cause.
func findStopped(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		trouble, reason := stopsBoth(d, n)
		if reason == "" || d.IsInTransition(n) {
			continue
		}
		steps := d.repair(n, "etcd", trouble)
		if trouble == analysis.NoAddress && analysis.IsLeftOut(n) {
			reason = fmt.Sprintf("%s is in a subnet of pods or Services (by default 10.244.0.0/16 and 10.96.0.0/12), where Talos uses no address for them", n.Addr)
			steps = useOtherSubnets
		}
		symptom := found.add(nothingRuns, []string{n.Name}, reason)
		if len(symptom.nodes) == 1 {
			symptom.steps = steps
		}
	}
}

// stopsBoth is what keeps both etcd and the kubelet of a node from running, and the reason in words; "" if nothing does.
func stopsBoth(d *Diagnosis, n *cluster.Node) (trouble analysis.Trouble, reason string) {
	etcd, kubelet := analysis.Service(n, "etcd"), analysis.Service(n, "kubelet")
	trouble = analysis.TroubleOf(etcd)
	isBeforeKubelet := trouble == analysis.NoAddress && kubelet.State == "Initialized" // Talos has not begun to start that
	switch awaited := analysis.WaitsFor(etcd); {
	case n.Services.Known() && n.Stage.Value.Stage == "booting" && etcd.State == "" && kubelet.State == "":
		return "", "Talos has not begun to start them"
	case etcd.State == "Running", kubelet.State == "Running", awaited != analysis.WaitsFor(kubelet):
		return "", ""
	case awaited != "":
		reason = "both wait for " + awaited
		if cause := analysis.Service(n, awaited); cause.Why != "" {
			reason += ", which does not run: " + analysis.Reason(cause)
		}
		return trouble, reason
	case d.Nodes.FetchesImages(n):
		return analysis.NoImage, "Talos still fetches their images"
	case trouble == analysis.Arguments, trouble == analysis.Usage: // each has its own
		return "", ""
	case trouble != "" && trouble == analysis.TroubleOf(kubelet), isBeforeKubelet:
		return trouble, analysis.Reason(etcd)
	default:
		return "", ""
	}
}

func findKubelets(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		findKubelet(d, found, n)
		for _, addr := range n.NodeIPs.Value {
			switch {
			case d.Snapshot.VIP(addr) != nil:
				found.addForVIP(addr, kubeletOnVIP, []string{n.Name})
			case n.Addresses.Known() && !analysis.Has(n, addr):
				found.add(kubeletElsewhere, []string{n.Name}, addr.String())
			}
		}
	}
}

func findKubelet(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	kubelet, at, how := analysis.Service(n, "kubelet"), []string{n.Name}, "not running"
	if kubelet.State == "Running" {
		how = "unhealthy"
	}
	why := withReason(how, analysis.Reason(kubelet))
	trouble, isNew := analysis.TroubleOf(kubelet), d.Nodes.IsRestarting(n)
	isHeld := trouble != "" && (trouble != analysis.OtherService || !isNew)
	neverRan := !analysis.HasRun(kubelet) && !isNew && !d.Nodes.IsStarting(n)
	switch {
	case kubelet.State == "", kubelet.State == "Running" && !analysis.IsIll(kubelet):
	case analysis.IsIll(analysis.Service(n, "cri")):
		symptom := found.add(kubeletHeld, at, how+", as is cri, its container runtime")
		symptom.steps = append(lookInto(n, "cri"), d.reboot(n, remedy.OnlyIf("cri hangs"), "a reboot starts both again:")...)
	case isHeld, neverRan:
		found.add(kubeletHeld, at, why).steps = d.repair(n, "kubelet", trouble)
	case analysis.EndsByItself(kubelet):
		found.add(kubeletEnds, at, analysis.Reason(kubelet))
	case isNew:
		found.add(kubeletRestarts, at, how)
	default:
		verb := "start"
		if kubelet.State == "Running" { // Talos does not start what runs
			verb = "restart"
		}
		found.add(kubeletDown, at, why, verb)
	}
}
