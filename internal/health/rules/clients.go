package rules

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// VIPUsed is a check.
const VIPUsed = "vip-used"

var vipUsedCheck = Check{
	ID:       VIPUsed,
	Category: CategoryVIP,
	Title:    "the cluster endpoint is the VIP",
	Impact:   "clients lose the Kubernetes API while the endpoint's node is down, even if the VIP fails over",
	Requires: ofVIP(knowsUse),
	Rules:    []Rule{findPrisms, findClientPaths},
	Details: []string{
		"If it is a name, what counts is where that leads from this machine.",
		"After a change of the endpoint, fetch a new kubeconfig. A load balancer must check whether a " +
			"kube-apiserver responds, or it still sends connections to nodes that are off. If there is no VIP, " +
			"vipctl still checks whether the endpoint serves.",
		"*Evidence:* the `--service-account-issuer` of each kube-apiserver, and the server in the kubeconfig.",
	},
}

var (
	setEndpoint = []remedy.Step{
		remedy.Run("talosctl -n {eachResponding} edit machineconfig"),
		remedy.Say("set {endpointSetting} to https://{server}"),
	}
	endpointsDiffer = &symptomType{Check: VIPUsed, Grade: Warn,
		what:  "the nodes do not have the same endpoint of the cluster: {1}",
		means: "what runs on some of them goes elsewhere than the rest", do: setEndpoint}
	usesSingleNode = &symptomType{Check: VIPUsed, Grade: Warn,
		what: "the cluster's endpoint is a single node, {1} ({2}), and not {vip}",
		do:   setEndpoint}
	usesOther = &symptomType{Check: VIPUsed, Grade: Note, IsExemption: true,
		what: "the cluster's endpoint is {1}, and not {vip}"}
	endpointDown = &symptomType{Check: VIPUsed, Grade: Fail,
		what: "{1}, the cluster's endpoint, does not serve: {2}", means: "what uses it fails, such as kubectl, but {3} works",
		do: []remedy.Step{
			remedy.Say("check the load balancer or proxy that has this address: it must pass TCP through to the kube-apiservers, and not end TLS itself"),
			remedy.Say("if another machine has it, correct the address or the DNS record"),
		}}
	endpointUnresolved = &symptomType{Check: VIPUsed, Grade: Fail,
		what: "{1} does not resolve here", means: endpointDown.means,
		do: []remedy.Step{remedy.Say("check the DNS record of that name, and the DNS servers of this machine")}}
	endpointOff = &symptomType{Check: VIPUsed, Grade: Fail, needs: answerNeeds &^ allOfVIP,
		what: "{1} leads only to {nodes}, whose kube-apiserver does not serve", means: endpointDown.means,
		effect: "{1} leads only there: kubectl fails, but {3} works"}
	endpointStray = &symptomType{Check: VIPUsed, Grade: Warn,
		what:  "{1} also leads to {2}, which no control-plane node has",
		means: "clients that choose that address wait or fail: kubectl works only now and then",
		do:    []remedy.Step{remedy.Say("remove {2} from the DNS record")}}
	kubeconfigOnNode = &symptomType{Check: VIPUsed, Grade: Warn,
		what:  "the kubeconfig names a single node, {1} ({2})",
		means: "while that node is down, kubectl cannot reach Kubernetes, wherever the VIP is",
		do:    newKubeconfig}
	newKubeconfig       = []remedy.Step{remedy.Run("talosctl -n {anotherNode} kubeconfig")}
	kubeconfigElsewhere = &symptomType{Check: VIPUsed, Grade: Note, // a load balancer may have that address
		what: "the kubeconfig leads to {1}, which neither the cluster's endpoint nor any node has: if kubectl fails, get a new one with talosctl -n {anotherNode} kubeconfig"}
	endpointHalfDead = &symptomType{Check: VIPUsed, Grade: Fail, needs: answerNeeds &^ allOfVIP,
		what:   "{1} accepts connections but does not answer all: most likely it still sends some to {nodes}",
		means:  "kubectl works only now and then, but {3} works",
		effect: "{1} most likely still sends connections there: kubectl works only now and then, but {3} works"}
	portNotServed = &symptomType{Check: VIPUsed, Grade: Warn,
		what:  "clients are sent to port {2} of {1}, but the kube-apiservers listen on port {3}",
		means: "kubectl cannot connect, unless another program forwards that port",
		do: []remedy.Step{
			remedy.Run("talosctl -n {eachResponding} edit machineconfig"),
			remedy.Say("set port {3} in {endpointSetting} there and on the workers, then get a new kubeconfig:"),
			newKubeconfig[0],
		}}
	nameNotServed = &symptomType{Check: CertificateHasVIP, Grade: Fail,
		what:  "the kubeconfig calls the cluster {1}, but the certificate of {nodes} does not have that name",
		means: "kubectl refuses the connection (x509), though the cluster works",
		do:    []remedy.Step{remedy.Run("talosctl -n {eachResponding} edit machineconfig"), remedy.Say("add {1} to {sansSetting}; this needs no reboot")}}
	kubeconfigRefused = &symptomType{Check: VIPUsed, Grade: Fail,
		what:  "the kube-apiservers refuse the certificate of the kubeconfig: {1}",
		means: "kubectl has to log in and cannot, though the cluster works", do: newKubeconfig}
	kubeconfigDoubtful = &symptomType{Check: VIPUsed, Grade: Note,
		what: "the kube-apiservers want credentials: if kubectl is refused too (Unauthorized), its certificate or token has most likely expired: get a new kubeconfig with talosctl -n {anotherNode} kubeconfig"}
	prismOff = &symptomType{Check: VIPUsed, Grade: Note,
		what: "KubePrism is turned off: kubelets lose the Kubernetes API while the VIP moves"}
	prismAlone = &symptomType{Check: VIPUsed, Grade: Note,
		what: "KubePrism on {nodes} knows no other kube-apiserver{1}: kubelets lose the Kubernetes API while the VIP moves"}
	prismOffOnSome = &symptomType{Check: VIPUsed, Grade: Warn,
		what: "{nodes} {runs|run} without KubePrism, unlike the others", means: "what runs there loses the Kubernetes API while the VIP moves",
		do: []remedy.Step{editConfig, remedy.Say("set {prismSetting} as on the other nodes")}}
)

func findPrisms(d *Diagnosis, found *Symptoms) {
	if len(d.VIPs) == 0 {
		return
	}
	prisms := d.Nodes.Count(func(n *cluster.Node) bool { return n.KubePrism.Value })
	for _, n := range d.Snapshot.Each() {
		isOthers := func(host string) bool {
			return slices.ContainsFunc(d.Snapshot.Each(), func(other *cluster.Node) bool { return other != n && host == other.Addr.String() })
		}
		switch on, ok := n.KubePrism.Get(); {
		case on && n.PrismServers.Known() && len(d.Snapshot.Nodes) > 1 && !slices.ContainsFunc(n.PrismServers.Value, isOthers):
			why := ""
			if len(n.Discovery.Value) == 0 && n.Discovery.Known() {
				why = ", because discovery knows none"
			}
			found.add(prismAlone, []string{n.Name}, why)
		case !ok || on:
		case prisms == 0:
			found.add(prismOff, nil)
		default:
			found.add(prismOffOnSome, []string{n.Name})
		}
	}
}

// findClientPaths follows the paths that clients take: the cluster's endpoint, which kubelets and workers use, and the kubeconfig.
func findClientPaths(d *Diagnosis, found *Symptoms) {
	having := d.having(func(n *cluster.Node) string { return n.Endpoint.Value })
	if len(having) > 1 && len(d.VIPs) > 0 {
		found.add(endpointsDiffer, nil, strings.Join(having, ", "))
	}
	at := d.Nodes.LeadsTo(d.Nodes.Endpoint())
	if len(having) == 1 {
		findPath(d, found, at, usesSingleNode, usesOther)
	}
	mayHaveIt := func(addr netip.Addr) bool {
		return d.Snapshot.VIP(addr) != nil || d.Nodes.Count(func(n *cluster.Node) bool { return !n.Addresses.Known() || analysis.Has(n, addr) }) > 0
	}
	for _, addr := range at.Addresses {
		if !mayHaveIt(addr) && slices.ContainsFunc(at.Addresses, mayHaveIt) {
			found.add(endpointStray, nil, at.Name, addr.String())
		}
	}
	isKnown := func(addr netip.Addr) bool { return mayHaveIt(addr) || slices.Contains(at.Addresses, addr) }
	switch k := d.Snapshot.Kubeconfig; {
	case k == nil || d.Snapshot.Forwarded || slices.ContainsFunc(k.Addresses, netip.Addr.IsLoopback): // a tunnel
	case len(at.Addresses) > 0 && len(k.Addresses) > 0 && !slices.ContainsFunc(k.Addresses, isKnown):
		found.add(kubeconfigElsewhere, nil, k.Name)
	default:
		findPath(d, found, *k, kubeconfigOnNode, nil)
	}
}

// findPath follows a path to the Kubernetes API to the first step that fails. If none fails, it adds the kind single if
// the path leads to a single node, and other if it does not lead to a VIP.
func findPath(d *Diagnosis, found *Symptoms, at cluster.Endpoint, single, other *symptomType) {
	later := single.do
	if len(d.VIPs) == 0 {
		later = []remedy.Step{remedy.Say("later have clients use a VIP, a load balancer, or a name of all control-plane nodes, so that one can fail")}
	}
	works := d.servesNow(netip.Addr{})
	if works != "" && (findDeadEnd(d, found, at, works, later) || findRejection(d, found, at, works)) {
		return
	}
	isVIP := func(addr netip.Addr) bool { return d.Snapshot.VIP(addr) != nil }
	only := d.Nodes.OnlyNodeAt(at.Addresses)
	switch {
	case len(d.VIPs) == 0 || slices.ContainsFunc(at.Addresses, isVIP): // without a VIP see findSegments
	case only != "" && (other != nil || slices.ContainsFunc(d.Nodes.LeadsTo(d.Nodes.Endpoint()).Addresses, isVIP)):
		found.add(single, nil, only, at.Name)
	case len(at.Addresses) > 0 && other != nil:
		found.add(other, nil, at.Name)
	}
}

// findDeadEnd finds a path at whose end nothing serves although another one works. If the kubeconfig does not use it,
// the reason may be this machine.
func findDeadEnd(d *Diagnosis, found *Symptoms, at cluster.Endpoint, works string, later []remedy.Step) (added bool) {
	only, why := d.Nodes.OnlyNodeAt(at.Addresses), whyPathFails(d, at)
	dead := d.Nodes.NamesOf(func(n *cluster.Node) bool { return !n.APIServer.Value.Answered })
	switch {
	case only != "" && d.ServerOf(d.Snapshot.Node(only)).Serves == Fail:
		found.add(endpointOff, []string{only}, at.Name, "", works).next = append(goAround(works), later...)
	case why == "":
		return false
	case len(dead) > 0 && analysis.KubeAPI(d.Snapshot.EndpointServer) == analysis.Port:
		check := remedy.Say("have the load balancer check port {port} of the nodes, or remove {nodes} from it until then")
		found.add(endpointHalfDead, dead, at.Name, "", works).next = append([]remedy.Step{check}, goAround(works)...)
	default:
		k := endpointDown
		if at.Error != "" {
			k = endpointUnresolved
		}
		if !d.Nodes.IsUsedHere(at) {
			k = graded(Unknown, k)
		}
		found.add(k, nil, at.Name, why, works).next = goAround(works)
	}
	return true
}

// findRejection finds what rejects clients although their path leads to kube-apiservers: the port or, for kubectl, the
// name in their certificates or its own certificate.
func findRejection(d *Diagnosis, found *Symptoms, at cluster.Endpoint, works string) (added bool) {
	isDirect := slices.ContainsFunc(at.Addresses, d.Nodes.IsOurs)
	isPassedOn := slices.Contains(d.Snapshot.EndpointServer.Value.Certificate.DNSNames, "kubernetes")
	u, err := url.Parse(at.Name)
	if err != nil || !isDirect && !isPassedOn {
		return false
	}
	port := cmp.Or(u.Port(), "443")
	for _, n := range d.Snapshot.Each() {
		if listens := fmt.Sprint(n.APIServerPort.Value); isDirect && n.APIServerPort.Known() && listens != port {
			found.add(portNotServed, nil, u.Hostname(), port, listens).next = goAround(works)
			return true
		}
	}
	k := d.Snapshot.Kubeconfig
	if k == nil || k.Name != at.Name {
		return false
	}
	host := cmp.Or(at.ServerName, u.Hostname())
	isAdded := host == "*" || at.Name == d.Nodes.Endpoint() || analysis.HostOf(at.Name).IsValid() // by Talos itself
	hasOwn := analysis.Covers(at.Certificate, host)                                               // --tls-sni-cert-key gives each name a certificate of its own
	if unnamed := d.Nodes.LackName(host, at); len(unnamed) > 0 && !isAdded && !hasOwn {
		found.add(nameNotServed, unnamed, host).next = goAround(works)
		return true
	}
	return findRefusal(d, found, k)
}

// findRefusal finds that the kube-apiservers refuse the certificate of the kubeconfig.
func findRefusal(d *Diagnosis, found *Symptoms, k *cluster.Endpoint) (added bool) {
	refuse := d.Nodes.Count(func(n *cluster.Node) bool { return n.APIServer.Value.Status == 401 })
	answer := d.Nodes.Count(func(n *cluster.Node) bool { return n.APIServer.Value.Answered })
	mayHaveToken := k.ServerName != "" && k.ClientExpires.IsZero()
	switch {
	case refuse == 0, refuse < answer, mayHaveToken:
		return false
	case k.ServerName == "": // it is unknown whether a certificate was shown
		found.add(kubeconfigDoubtful, nil)
	case k.ClientExpires.After(d.Nodes.Now()):
		found.add(kubeconfigRefused, nil, "it is that of another cluster, or of a former authority")
	default:
		found.add(kubeconfigRefused, nil, "it expired on "+k.ClientExpires.UTC().Format(time.DateOnly))
	}
	return true
}

// whyPathFails says why nothing serves at the end of a path to the Kubernetes API, "" if something does or if that was not asked.
func whyPathFails(d *Diagnosis, at cluster.Endpoint) string {
	server, asked := d.Snapshot.EndpointServer.Get()
	switch other := d.whoElse(server, at.Name); {
	case at.Error != "" || !asked || at.Name != d.Nodes.Endpoint():
		return at.Error
	case other != "":
		return "what answers there is not a kube-apiserver of this cluster: " + other
	case server.Answered && !analysis.Serves(server.Status):
		return fmt.Sprintf("HTTP %d", server.Status)
	case !server.Answered:
		return cmp.Or(server.Error, "it says nothing")
	}
	return ""
}

// servesNow is the address, with the port, of another VIP or else a node whose kube-apiserver serves from here; "" if none does.
func (d *Diagnosis) servesNow(but netip.Addr) string {
	for i, v := range d.Snapshot.VIPs {
		if v.Addr == but || d.IsOwnerEtcdFailing(&d.VIPs[i]) {
			continue
		}
		if analysis.Serves(v.APIServer.Value.Status) && !analysis.IsStranger(v.APIServer.Value) {
			return d.APIServerAt(v.Addr)
		}
	}
	for _, n := range d.Snapshot.Each() {
		if analysis.Serves(n.APIServer.Value.Status) && d.ServerOf(n).Serves == Pass && d.Etcd.HasMajority() == quorum.Won && !analysis.Loses(n) {
			return d.APIServerAt(n.Addr)
		}
	}
	return ""
}

// goAround makes kubectl use a server that works, if there is one.
func goAround(server string) []remedy.Step {
	if server == "" {
		return nil
	}
	return []remedy.Step{
		remedy.Say("meanwhile kubectl works with another address:"),
		remedy.Run("kubectl --server %s get nodes", "https://"+server),
	}
}

// whoElse says what answers at the cluster's endpoint if it is not a kube-apiserver of this cluster, else "". A proxy
// that terminates TLS can serve too, if its certificate names the endpoint.
func (d *Diagnosis) whoElse(server cluster.APIServer, endpoint string) string {
	certificate := server.Certificate
	isNamed := func(name string) bool { return strings.Contains(endpoint, strings.TrimPrefix(name, "*")) }
	mayBe := func(n *cluster.Node) bool {
		return slices.Contains([]string{"", certificate.Fingerprint}, n.APIServer.Value.Certificate.Fingerprint)
	}
	switch isKubernetes := slices.Contains(certificate.DNSNames, "kubernetes"); {
	case certificate.Fingerprint == "", isKubernetes && slices.ContainsFunc(d.Snapshot.Each(), mayBe), !isKubernetes && slices.ContainsFunc(analysis.CertificateNames(certificate), isNamed):
		return ""
	case isKubernetes:
		isCommon := func(name string) bool { return name == "localhost" || strings.HasPrefix(name, "kubernetes") }
		own := slices.DeleteFunc(slices.Clone(certificate.DNSNames), isCommon)
		return withReason("it is a kube-apiserver of another cluster, or of a former node", text.List(own))
	default:
		return "its certificate names " + cmp.Or(text.List(analysis.CertificateNames(certificate)), "nothing")
	}
}
