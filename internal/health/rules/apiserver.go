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

// The checks of this subject.
const (
	APIServerReady   = "apiserver-ready"
	CertificateLasts = "apiserver-certificate-lasts"
)

var apiServerReadyCheck = Check{
	ID:       APIServerReady,
	Category: CategoryKubernetes,
	Title:    "every control plane node runs a kube-apiserver with no sign of failure",
	Impact:   "the Kubernetes API is down while the node owns the VIP, and Talos does not move the VIP away",
	Requires: nodesReport(itsAPIServer),
	Rules:    []Rule{findAPIServers},
	Details: []string{
		"Only a 200 from `/readyz` proves readiness. Where Talos disables anonymous authentication, that " +
			"requires a kubeconfig with a client certificate (`--kubeconfig` or `KUBECONFIG`). Without one, a " +
			"kube-apiserver returns 401 whether or not it is ready. Its pod then has no readiness probe either.",
		"| Observation | Result |\n" +
			"|---|---|\n" +
			"| `/readyz` returns 200 | pass, summarized as \"ready\" |\n" +
			"| `/readyz` returns 401 or 403, or was not queried, and the pod is running | pass, summarized as \"running; readiness not verified\" |\n" +
			"| The same, but the node's etcd member is stopped, has no leader or times out | unknown, and reported with the etcd problem |\n" +
			"| `/readyz` returns another status, or, without a 200, the kubelet reports that the pod is not ready | fail |",
		"Talos leaves the VIP on a node whose kube-apiserver is dead. `talosctl -n NODE service kubelet " +
			"restart` hands it over, but only if the owner's etcd has a leader; otherwise wait up to a minute for " +
			"its lease to run out. First fix other nodes that do not serve, because one of them can be the next " +
			"owner.",
	},
}

var certificateLastsCheck = Check{
	ID:       CertificateLasts,
	Category: CategoryKubernetes,
	Title:    "no serving certificate expires within a week",
	Impact:   "clients will reject the expired certificate",
	Requires: directly(nodesReport(itsCertificate)),
	Rules:    []Rule{findCertificates},
	Details: []string{
		"A reboot makes a new one.",
	},
}

var (
	apiNotReady = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: apiServerNeeds,
		what: "the kube-apiserver of {nodes} is not ready: {1}"}
	apiSilent = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: apiServerNeeds,
		what: "the kube-apiserver of {nodes} does not respond: {1}"}
	apiEtcdFailing = &symptomType{Check: APIServerReady, Grade: Unknown, needs: apiServerNeeds | talosAPI,
		what:  "the kube-apiserver of {nodes} may not be ready: its local etcd member is down, has no leader or timed out",
		means: "a kube-apiserver uses only the etcd member on its own node",
		do:    lookAtEtcd}
	vipEtcdFailing = &symptomType{Check: VIPAnswers, Grade: Unknown, needs: answerNeeds | talosAPI,
		what:   "the kube-apiserver on {vip} may not be ready: the etcd member on its owner {nodes} is down, has no leader or timed out",
		effect: "requests to {vip} may fail, because {nodes} owns the VIP",
		do:     lookAtEtcd}
	otherProgram = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: machine,
		what:  "what answers on port {port} of {nodes} is not its kube-apiserver: its certificate names {1}",
		means: "the kube-apiserver cannot use its port, and if the VIP is there, nothing serves Kubernetes on it",
		do: []remedy.Step{
			remedy.Run("talosctl -n {firstNode} netstat --listening --programs --tcp"),
			remedy.Say("it shows which program has port {port}: often a pod with hostPort or hostNetwork, such as an ingress controller; move it to another port"),
		}}
	noneServes = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: apiServerNeeds | leases,
		what: "no kube-apiserver responds: {1}", means: "there is no Kubernetes API, wherever the VIP is",
		do: []remedy.Step{
			remedy.Say("look again in half a minute: Talos restarts them all if their configuration has changed"),
			remedy.Say("if it stays like that, see what changed in cluster.apiServer: it is the same on every node"),
			remedy.Run("talosctl -n {firstNode} containers -k"), remedy.Run("talosctl -n {firstNode} logs -k ID"),
			remedy.Say("it says what fails, such as a flag that this release does not have, a webhook, or a client that asks too much"),
		}}
	apiNotStarted = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer | candidacy, needs: apiServerNeeds,
		what: "the kubelet of {nodes} does not start its kube-apiserver: its pod {1}",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} logs kubelet"),
			remedy.Say("it says why, such as an image, a volume in cluster.apiServer that cannot be made, a lack of processor time or memory, or a full disk:"),
			remedy.Run("talosctl -n {at} mounts"),
			remedy.Say("once that is fixed, this starts the pod:"),
			remedy.Run("talosctl -n {at} service kubelet restart"),
		}}
	apiNotGiven = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer | candidacy, needs: apiServerNeeds,
		what: "Talos has given the kubelet of {nodes} no kube-apiserver to run, though etcd is healthy there",
		do: []remedy.Step{
			remedy.Run("talosctl -n {firstNode} dmesg"),
			remedy.Run("talosctl -n {firstNode} logs controller-runtime"),
			remedy.Say("they say which of Talos's controllers fails, and at what, such as a setting below cluster that this release cannot read: take that out"),
			remedy.Say("if it began with an upgrade, go on to a later release that mends it, or back (talosctl rollback): one node after the other, each once this says yes:"),
			remedy.Run("vipctl can-i upgrade"),
		}}
	apiKilled = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: machine,
		what:  "the kube-apiserver of {nodes} is killed for lack of memory",
		means: "the Kubernetes API fails each time, on the VIP too", impactMode: impactAndEffects,
		supersedes: []*symptomType{apiRestarts, noneServes, apiSilent, apiNotReady, apiClosed, apiRefusesHere, apiSilentHere},
		do: []remedy.Step{
			remedy.Say("find the client that sends so many or such large requests, often what was installed last, and stop it:"),
			remedy.Run("talosctl -n {firstNode} processes --sort rss"),
			remedy.Run("kubectl get --raw /metrics | grep ^apiserver_request_total"),
			remedy.Say("if all clients are needed, give the nodes more memory; a reboot only moves the load to other nodes"),
		}}
	apiWasKilled     = graded(Warn, apiKilled)
	apiKilledEarlier = &symptomType{Check: APIServerReady, Grade: Note,
		what: "the kube-apiserver of {nodes} was killed for lack of memory, most recently {1} ago: it happens again with the same clients (talosctl -n {firstNode} processes --sort rss)"}
	apiClosed = &symptomType{Check: APIServerReady, Grade: Note,
		what: "port {port} of {nodes} accepts no connections from here, but {its kube-apiserver is|their kube-apiservers are} ready: a firewall or VPN is in the way"}
	apiRefusesHere = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: apiServerNeeds,
		what: "port {port} of {nodes} does not respond from here: {1}", means: "kubectl fails from here",
		do: []remedy.Step{
			remedy.Say("look again in half a minute: that may be 15s old"),
			remedy.Say("if it stays like that, check that port {port} is open from here"),
		}}
	apiSilentHere = graded(Unknown, apiRefusesHere)
	apiRestarts   = &symptomType{Check: APIServerReady, Grade: Warn, needs: apiServerNeeds | localAPIServer,
		what:  "the kube-apiserver of {nodes} started {1} ago, after {2} restarts",
		means: "while it starts, clients of the VIP get no answer if the VIP is there"}
	podsUnseen = &symptomType{Check: APIServerReady, Grade: Note,
		what: "Talos sees no static pods on any node: approve the kubelets' certificate requests (kubectl get csr)"}
	apiFiltered = &symptomType{Check: APIServerReady, Grade: Fail, breaks: localAPIServer, needs: machine,
		what:  "port {port} of {nodes} accepts no connections from here, but that of other nodes does",
		means: "if the VIP is there or moves there, clients cannot connect to it",
		do: []remedy.Step{
			remedy.Say("compare the firewall of the node (NetworkRuleConfig) with that of the others:"),
			remedy.Run("talosctl -n {responding} get nftableschains -o yaml"),
		}}
	readAPIServer = []remedy.Step{remedy.Run("talosctl -n {firstNode} containers -k"), remedy.Run("talosctl -n {firstNode} logs -k ID")}
)

// Server is the state of a node's kube-apiserver. Pass means that the kube-apiserver is running and that nothing
// indicates a failure, which is weaker than analysis.IsServerReady.
type Server struct {
	Serves Grade        // Pass, Fail or Unknown
	kind   *symptomType // nil if nothing is wrong, or nothing is known
	detail string
}

// ServerOf judges a node's kube-apiserver by its port and its pod. Talos hears from the pod every 15 s, so a port that
// refuses connections is newer information, unless every node's does: then it may just as well be a firewall.
func (d *Diagnosis) ServerOf(n *cluster.Node) Server { //nolint:gocyclo // one case for each answer
	port, reached := n.APIServer.Value, analysis.KubeAPI(n.APIServer)
	pod, told := n.StaticPod.Get()
	wasAsked := reached != analysis.NotAsked && n.Via == "" && !analysis.IsClosed(n.APIServer, n.Reachable.Known())
	isSilent := wasAsked && !port.Answered && !port.HandshakeOnly()
	answers := func(n *cluster.Node) bool { return n.APIServer.Value.Answered }
	ready := readyAnyway(n)
	allRestart := reached == analysis.Host && d.Nodes.Count(analysis.IsServerUnready) > 0 // what calls the others ready is older than that
	isOnlyHere := len(d.Snapshot.Nodes) > 1 && d.Nodes.Count(answers) == 0 && ready != "" && !allRestart
	lacksPod := !port.Answered && d.Nodes.LacksPod(n)
	isPathBad := analysis.Loses(n) || d.Nodes.IsFarFromHere(n)
	switch {
	case d.Nodes.HasExpired(port.Certificate):
		return Server{Fail, certificateExpired, port.Certificate.NotAfter.UTC().Format(time.DateOnly)}
	case analysis.IsStranger(port):
		return Server{Fail, otherProgram, text.List(analysis.CertificateNames(port.Certificate))}
	case analysis.IsServerReady(n.APIServer):
		return Server{Serves: Pass}
	case d.Nodes.IsFiltered(n):
		return Server{Fail, apiFiltered, ""}
	case port.Answered && !analysis.Serves(port.Status):
		return Server{Fail, apiNotReady, fmt.Sprintf("HTTP %d", port.Status)}
	case lacksPod && n.APIServerPort.Reason == cluster.Absent && d.Etcd.HasHealthyMember(n):
		return Server{Fail, apiNotGiven, "is missing"}
	case lacksPod:
		return Server{Fail, apiNotStarted, cmp.Or(map[string]string{"Failed": "has failed", "Pending": "is pending"}[pod.Phase], "is missing")}
	case isSilent && isPathBad && !analysis.IsServerUnready(n): // that is told
		return Server{Serves: Unknown}
	case isSilent && isOnlyHere && reached == analysis.Host: // kubectl fails from here, whatever refuses
		return Server{Unknown, apiRefusesHere, port.Error + ready}
	case isSilent && isOnlyHere:
		return Server{Unknown, apiSilentHere, port.Error + ready}
	case isSilent:
		return Server{Fail, apiSilent, port.Error}
	case told && !pod.Ready:
		return Server{Fail, apiNotReady, "its kubelet says so (pod " + cmp.Or(pod.Phase, "without a phase") + ")"}
	case !told && (n.StaticPod.Reason != cluster.Absent || !port.Answered):
		return Server{Serves: Unknown}
	case analysis.IsLocalEtcdFailing(n):
		return Server{Serves: Unknown, kind: apiEtcdFailing}
	default:
		return Server{Serves: Pass}
	}
}

// IsOwnerEtcdFailing reports whether the kube-apiserver on a VIP did not confirm its readiness, and depends on an etcd
// member that is failing.
func (d *Diagnosis) IsOwnerEtcdFailing(v *analysis.VIP) bool {
	owner := d.Snapshot.Node(v.Holder())
	if owner == nil || analysis.IsServerReady(d.Snapshot.VIP(v.Addr).APIServer) {
		return false
	}
	return d.MayLackEtcd(owner)
}

// MayLackEtcd reports whether a node's kube-apiserver is running but did not confirm its readiness, and the etcd member
// on the node is failing.
func (d *Diagnosis) MayLackEtcd(n *cluster.Node) bool { return d.ServerOf(n).kind == apiEtcdFailing }

// readyAnyway says what calls a kube-apiserver ready regardless of its port, "" if nothing does.
func readyAnyway(n *cluster.Node) string {
	switch pod, told := n.StaticPod.Get(); {
	case pod.Ready:
		return "; the kubelet calls it ready"
	case !told && n.KubernetesReady.Value:
		return "; Kubernetes calls the node ready"
	default:
		return ""
	}
}

func findAPIServers(d *Diagnosis, found *Symptoms) {
	hasJustBooted := func(n *cluster.Node) bool { return d.Nodes.HasBootedWithin(analysis.StartingLimit, n) }
	if len(d.Snapshot.Nodes) > 0 && d.Nodes.Count(analysis.IsPodUnseen) == len(d.Snapshot.Nodes) && d.Nodes.Count(hasJustBooted) == 0 && d.Etcd.HasMajority() == quorum.Won {
		found.add(podsUnseen, nil)
	}
	findKilledEarlier(d, found)
	isReady := func(n *cluster.Node) bool { return d.ServerOf(n).Serves == Pass }
	down := d.Nodes.Count(d.isServerDown)
	areAllDown := down > 1 && down == d.Nodes.Count(analysis.Responds) && d.Nodes.Count(isReady) == 0
	for _, n := range d.Snapshot.Each() {
		findRestarts(d, found, n)
		state := d.ServerOf(n)
		if d.Nodes.IsKilled(n) {
			addKilled(d, found, n)
		}
		switch {
		case analysis.IsMachineGone(n):
		case areAllDown && state.Serves == Fail && !hasOwnCause(state.kind):
			found.addAlike("", noneServes, []string{n.Name}, state.detail)
		case state.kind != nil:
			addServer(d, found, n, state)
		case state.Serves == Pass && analysis.IsClosed(n.APIServer, n.Reachable.Known()):
			found.add(apiClosed, []string{n.Name})
		}
	}
}

// findKilledEarlier finds kube-apiservers that have worked since they were killed for lack of memory.
func findKilledEarlier(d *Diagnosis, found *Symptoms) {
	var killed []string
	last := time.Duration(math.MaxInt64)
	for _, n := range d.Snapshot.Each() {
		if ended := n.StaticPod.Value.Ended; ended.Reason == "OOMKilled" && !d.Nodes.IsKilled(n) {
			killed, last = append(killed, n.Name), min(last, d.Nodes.Ago(n, ended.At))
		}
	}
	if len(killed) > 0 {
		found.add(apiKilledEarlier, killed, text.Roughly(last.Round(time.Second)))
	}
}

func (d *Diagnosis) isServerDown(n *cluster.Node) bool {
	return analysis.Responds(n) && d.ServerOf(n).Serves == Fail
}

// hasOwnCause reports whether a kind of trouble names a cause other than a change of the configuration of all kube-apiservers.
func hasOwnCause(k *symptomType) bool {
	return slices.Contains([]*symptomType{certificateExpired, otherProgram, apiNotGiven, apiNotStarted}, k)
}

// addKilled adds a kube-apiserver that is killed for lack of memory. If any of them is down, that is a failure for all.
func addKilled(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	k := apiWasKilled
	if d.Nodes.Count(func(n *cluster.Node) bool { return d.Nodes.IsKilled(n) && d.isServerDown(n) }) > 0 {
		k = apiKilled
	}
	symptom := found.add(k, []string{n.Name})
	if d.Nodes.Count(d.Nodes.IsKilled) == 1 {
		symptom.steps = handOverVIPs(d, n)
	}
}

func addServer(d *Diagnosis, found *Symptoms, n *cluster.Node, state Server) *Symptom {
	symptom := found.addAlike(cmp.Or(string(n.APIServer.Value.Reason), state.detail), state.kind, []string{n.Name}, state.detail)
	if state.Serves != Fail {
		return symptom
	}
	handOver := handOverVIPs(d, n)
	symptom.steps = append(handOver, symptom.steps...)
	if state.kind != apiFiltered && !hasOwnCause(state.kind) {
		if len(handOver) > 0 {
			symptom.steps = append(symptom.steps, remedy.Say("then see why:"))
		}
		symptom.steps = append(symptom.steps, readAPIServer...)
	}
	if hangs := state.kind == apiSilent && analysis.KubeAPI(n.APIServer) == analysis.Port; hangs && len(symptom.nodes) == 1 {
		symptom.steps = append(symptom.steps, remedy.Say("if the log does not say why, a reboot starts it again, once this says yes:"), remedy.Run("vipctl can-i reboot %s", n.Name))
	}
	pod := n.StaticPod.Value
	if d.Line(symptom) != "" && len(symptom.nodes) == 1 {
		symptom.steps = append(symptom.steps, remedy.Say("if other kube-apiservers work, compare cluster.* of this node with theirs, and give no other node this configuration before it works here"))
	}
	if pod.Restarts >= analysis.ManyRestarts && (len(symptom.nodes) > 1 || d.Nodes.Ago(n, pod.Ended.At) < analysis.QuietAfterFailure) {
		symptom.steps = append(symptom.steps, remedy.Say("{it exits|they exit} soon after each start: the log says why; "+
			"compare cluster.apiServer with that of the other nodes, and change no further node before {this one works|these work}"))
	}
	return symptom
}

func findRestarts(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	ago, again := d.Nodes.LastRestart(n)
	if !again {
		return
	}
	symptom := found.add(apiRestarts, []string{n.Name}, text.Roughly(ago.Round(time.Second)), fmt.Sprint(n.StaticPod.Value.Restarts))
	symptom.steps = []remedy.Step{remedy.Run("talosctl -n {at} logs kubelet")}
	if analysis.HasRelease(n, 12) { // Talos ends nothing for lack of memory before that
		readActions := []remedy.Step{remedy.Run("talosctl -n {at} get oomactions"), remedy.Say("it shows whether Talos ended it for lack of memory")}
		symptom.steps = append(readActions, symptom.steps...)
	}
}

var (
	certificateExpired = &symptomType{Check: CertificateLasts, Grade: Fail, breaks: localAPIServer, needs: machine,
		what: "the serving certificate of {nodes} expired on {1}", means: "clients refuse the connection", do: readCertificates}
	certificateExpires = &symptomType{Check: CertificateLasts, Grade: Warn,
		what: "the serving certificate of {nodes} expires on {1}", do: readCertificates}
	runsTooLong = &symptomType{Check: CertificateLasts, Grade: Warn,
		what:  "the kube-apiserver of {nodes} has been running for {1}",
		means: "up to Kubernetes 1.32, the certificate that it makes for itself lasts a year; after that, new pods fail"}
	readCertificates = []remedy.Step{
		remedy.Run("talosctl -n {at} logs controller-runtime"),
		remedy.Say("Talos renews it after half a year: see there why it did not"),
	}
)

// certificateMargin is what should be left of a serving certificate. Talos issues it for
// a year and renews it at half of that (v1.13.9 internal/app/machined/pkg/controllers/
// secrets/kubernetes.go), so that less means that it does not.
const certificateMargin = 7 * 24 * time.Hour

// findCertificates finds those that expire soon. One that has expired keeps its kube-apiserver from serving: see ServerOf.
func findCertificates(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		certificate := n.APIServer.Value.Certificate
		if left := certificate.NotAfter.Sub(d.Nodes.Now()); certificate.Fingerprint != "" && left > 0 && left < certificateMargin {
			found.add(certificateExpires, []string{n.Name}, certificate.NotAfter.UTC().Format(time.DateOnly))
		}
		if started := n.StaticPod.Value.StartedAt; !started.IsZero() && d.Nodes.Ago(n, started) > 350*24*time.Hour {
			symptom := found.addAlike("", runsTooLong, []string{n.Name}, fmt.Sprintf("%.0f days", d.Nodes.Ago(n, started).Hours()/24))
			symptom.steps = append(symptom.steps, d.inTurn(symptom, n, d.reboot(n, remedy.OnlyIf("it is Kubernetes 1.32 or older"), "a reboot starts it again:"))...)
		}
	}
}
