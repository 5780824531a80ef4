package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// VIPSourcesAgree is a check.
const VIPSourcesAgree = "vip-witnesses-agree"

var vipSourcesAgreeCheck = Check{
	ID:       VIPSourcesAgree,
	Category: CategoryVIP,
	Title:    "all available sources report the same VIP owner",
	Impact:   "some clients may connect to the wrong host",
	Requires: ofVIP(knowsSources),
	Rules:    []Rule{findVIPs},
	Details: []string{
		"[Who owns the VIP](owner.md#findings) explains each finding.",
		"ARP is stale if the former owner crashed, and the new owner's gratuitous ARP was lost. With proxy " +
			"ARP, the answers of the wrong node come late, but some clients believe them.",
	},
}

// What the sources of a VIP show. {1} is the message of the vip.Finding.
var (
	sourcesDisagree = &symptomType{Check: VIPSourcesAgree, Grade: Fail, breaks: vipARP, needs: vipOwner | machine,
		what: "{vip}: {1}"}
	foreignTrouble = &symptomType{Check: VIPSourcesAgree, Grade: Fail, breaks: vipARP, what: sourcesDisagree.what}
	notByTalos     = &symptomType{Check: VIPSourcesAgree, Grade: Warn,
		what:  "{nodes} has {vip}, but Talos does not manage that address: most likely kube-vip or keepalived does",
		means: "vipctl does not know where it moves next, and cannot move it",
		do:    []remedy.Step{remedy.Run("kubectl get pods -A -o wide")}}
	ghostKey = &symptomType{Check: VIPSourcesAgree, Grade: Warn, what: sourcesDisagree.what, means: "the next failover takes longer"}
)

// staysWithVIP are the troubles that affect clients whichever node has the VIP: a node that has it in its configuration
// takes it again when it is back.
var staysWithVIP = []vip.Trouble{vip.ForeignHost, vip.StaticAddress, vip.ProxyARP, vip.DuplicateAddress, vip.ServiceAddress}

// addTroubles adds what is wrong with a VIP beyond what its verdict is based on.
func (d *Diagnosis) addTroubles(v *analysis.VIP, facts *cluster.VIP) {
	addProxies(v, d.Snapshot.Each())
	if names, link := analysis.OnServiceLink(d.Snapshot, v.Addr); len(names) > 0 {
		v.Add(vip.ServiceAddress, "", "address of a Service: Kubernetes has also put it on %s of %s", link, text.List(names))
	}
	for _, owner := range v.Owners {
		n := d.Snapshot.Node(owner)
		for _, own := range n.Addresses.Value {
			if own.Prefix.Addr() == v.Addr && strings.Contains(own.Flags, "dadfailed") {
				v.Add(vip.DuplicateAddress, owner, "duplicate address: %s has the address on %s, but its kernel does not use it because another machine has it too", owner, own.Link)
			}
		}
		if why := whyUnreachable(d, facts, n); why != "" && v.Ownership == vip.Owned {
			v.Add(vip.Unreachable, owner, "unreachable: %s", why)
		}
		if api := d.ServerOf(n); n.Reachable.Known() && api.Serves == Fail {
			symptom := addServer(d, &Symptoms{}, n, api)
			v.Add(vip.OwnerNotServing, owner, "owner not serving: %s", d.say(symptom, symptom.what))
		}
	}
	if d.Etcd.IsGivenUp(v) {
		symptom := giveUp(d, v)
		v.Add(vip.NoMajority, v.Holder(), "no majority: %s", d.say(symptom, symptom.effect))
	}
	queue := analysis.NewestElection(facts).Candidates
	for i := range queue {
		key := analysis.NewKey(d.Snapshot, facts, queue[i:])
		v.Queue = append(v.Queue, key)
		if key.Ghost != "" {
			v.Add(vip.GhostKey, key.Node, "ghost key in the election: %s, and its key %s is there", key.Ghost, key.Lease)
		}
	}
	slices.SortStableFunc(v.Findings, func(f, other vip.Finding) int { // the gravest first
		return slices.Index(vip.Troubles, f.Kind) - slices.Index(vip.Troubles, other.Kind)
	})
	for i := range v.Findings {
		if f := &v.Findings[i]; f.Kind == vip.ForeignHost {
			f.Text += whoseAddress(d, facts)
		}
	}
}

// whoseAddress says what else is known of a machine that has a VIP, "" if nothing.
func whoseAddress(d *Diagnosis, v *cluster.VIP) (words string) {
	if v.Service.Value != "" {
		words = "; the Service " + v.Service.Value + " has the address too"
	}
	if who := d.whoElse(v.APIServer.Value, v.Addr.String()); who != "" {
		words += "; " + who
	}
	return words
}

func giveUp(d *Diagnosis, v *analysis.VIP) *Symptom {
	return &Symptom{symptomType: givenUp, nodes: v.Owners, vip: v.Addr, args: []string{text.Seconds(cmp.Or(d.Nodes.Timing().Lease, vip.DefaultLease))}}
}

// whyUnreachable says how a VIP does not answer from here although its owner does; "" if it answers.
func whyUnreachable(d *Diagnosis, v *cluster.VIP, owner *cluster.Node) string {
	switch isUnanswered := v.APIServer.Known() && !analysis.Answers(v.APIServer, v.Apid); {
	case isUnanswered && analysis.Answers(owner.APIServer, owner.Apid):
		return fmt.Sprintf("%s has the address and responds on its own, but nothing answers on %s from here", owner.Name, v.Addr)
	case isUnanswered && owner.Via != "":
		return fmt.Sprintf("%s has the address and other nodes reach it, but nothing answers on %s from here", owner.Name, v.Addr)
	case !isUnanswered && analysis.KubeAPI(v.APIServer) == analysis.Host && analysis.Serves(owner.APIServer.Value.Status):
		return fmt.Sprintf("%s serves on its own address, but %s refuses connections", owner.Name, d.APIServerAt(v.Addr))
	}
	return ""
}

// addProxies adds the nodes whose settings make them answer for a VIP that they do not have. They answer so late that
// the segment shows it only sometimes; what it shows of them is replaced.
func addProxies(v *analysis.VIP, nodes []*cluster.Node) {
	for _, n := range nodes {
		_, link := analysis.SegmentOf(n, v.Addr)
		isOn := slices.Contains(n.ProxyARP.Value, "all") || slices.Contains(n.ProxyARP.Value, link)
		if !isOn || link == "" || !v.Addr.Is4() || len(v.Owners) == 0 || slices.Contains(v.Owners, n.Name) {
			continue
		}
		v.Findings = slices.DeleteFunc(v.Findings, func(f vip.Finding) bool {
			return f.Node == n.Name && (f.Kind == vip.ProxyARP || f.Kind == vip.StaleARP)
		})
		v.Add(vip.ProxyARP, n.Name, "proxy ARP: %s reply to ARP requests for the VIP, but %s does not own the VIP", text.List(append(slices.Clone(v.Owners), n.Name)), n.Name)
	}
}

// Against is what doctor says of something that is wrong with a VIP.
func (d *Diagnosis) Against(v *analysis.VIP, f vip.Finding) *Symptom {
	k, at := sourcesDisagree, ownerOf(v)
	if f.Node != "" {
		at = []string{f.Node}
	}
	switch {
	case f.Kind == vip.OwnerNotServing:
		n := d.Snapshot.Node(f.Node)
		return addServer(d, &Symptoms{}, n, d.ServerOf(n))
	case f.Kind == vip.NoMajority:
		return giveUp(d, v)
	case f.Kind == vip.TwoOwners:
		k, at = twoOwners, d.WrongOwners(v)
	case f.Kind == vip.NoOwner:
		k = noOwner
	case f.Kind == vip.Unreachable:
		k = vipSilent
	case f.Kind == vip.GhostKey:
		k = ghostKey
	case d.Nodes.IsByOthers(v):
		k = notByTalos
	case v.Holder() != "" && (f.Kind == vip.StaleARP || slices.Contains(staysWithVIP, f.Kind)): // not the fault of the node that it names
		k = foreignTrouble
	}
	return &Symptom{symptomType: k, nodes: at, vip: v.Addr, args: []string{f.Text}, steps: stepsAgainst(d, f, v)}
}

// stepsAgainst are what to do about a trouble that the sources of a VIP show.
func stepsAgainst(d *Diagnosis, f vip.Finding, v *analysis.VIP) []remedy.Step { //nolint:gocyclo // one case for each trouble
	n, facts := d.Snapshot.Node(f.Node), d.Snapshot.VIP(v.Addr)
	switch f.Kind {
	case vip.TwoOwners:
		return stepsIfTwo(d, v, facts)
	case vip.NoOwner:
		if d.vipsReturnByThemselves() {
			return []remedy.Step{remedy.Say("wait: {vip} returns by itself, at most a minute after etcd"), remedy.Run("vipctl owner")}
		}
		return []remedy.Step{remedy.Run("vipctl etcd"), remedy.Run("talosctl -n {responding} logs controller-runtime")}
	case vip.ForeignHost:
		return stepsIfForeign(d, v, facts)
	case vip.LeftoverAddress:
		if d.Nodes.IsByOthers(v) {
			return nil // its kind has them
		}
		if i := slices.IndexFunc(v.Findings, isLeftover); slices.ContainsFunc(v.Findings[i+1:], isLeftover) {
			return []remedy.Step{
				remedy.Say("something puts {vip} on several nodes, such as kube-vip or keepalived: a reboot would not help"),
				remedy.Run("kubectl get pods -A -o wide"),
				remedy.Say("remove {vip} from its configuration"),
			}
		}
		return d.reboot(n, remedy.Seen(), "a reboot removes the address; until then clients may reach either node:")
	case vip.StaticAddress:
		return []remedy.Step{editConfig, remedy.Say("name {vip} as a VIP only, not among the addresses of a link")}
	case vip.StaleARP:
		return []remedy.Step{remedy.Run("ip neigh flush to {vip}"), remedy.Say("on the router first, then on each machine that still sends elsewhere")}
	case vip.ProxyARP:
		return []remedy.Step{
			remedy.Run("talosctl -n {eachNode} get kernelparamstatus"),
			remedy.Say("remove proxy_arp and proxy_arp_pvlan from machine.sysctls there; if neither is listed, a pod has set it"),
		}
	case vip.AnsweredElsewhere:
		return []remedy.Step{remedy.Run("ip neigh flush to {vip}"), remedy.Say("if a load balancer or a route leads to {vip}, look from the nodes' own segment")}
	case vip.OwnerWithoutKey: // the election was asked, so that asking again says the same
		noHandover := remedy.OnlyIf("%s still has {vip} in a minute, when its lease has ended", n.Name)
		return d.reboot(n, noHandover, "a reboot of "+n.Name+" removes the address:")
	case vip.KeyWithoutOwner:
		return []remedy.Step{remedy.Run("talosctl -n {at} logs controller-runtime")}
	case vip.DuplicateAddress:
		return findMachine
	case vip.ServiceAddress:
		if namespace, name, isKnown := strings.Cut(facts.Service.Value, "/"); isKnown {
			return []remedy.Step{remedy.Run("kubectl -n %s edit service %s", namespace, name), remedy.Say("remove {vip} from its external addresses")}
		}
		return []remedy.Step{remedy.Run("kubectl get services -A"), remedy.Say("remove {vip} from the external addresses of the Service that has it")}
	case vip.Unreachable:
		return wayTo(facts)
	case vip.GhostKey:
		return []remedy.Step{
			remedy.Run("vipctl owner --election"),
			remedy.Say("wait: the key disappears when its lease expires, and holds up every candidate behind it until then"),
		}
	default: // its kind has them
		return nil
	}
}

func isLeftover(f vip.Finding) bool { return f.Kind == vip.LeftoverAddress }

// wrongOwner is the trouble that names a node which should not have the VIP, nil if there is none.
func wrongOwner(v *analysis.VIP) *vip.Finding {
	i := slices.IndexFunc(v.Findings, func(f vip.Finding) bool {
		return slices.Contains([]vip.Trouble{vip.LeftoverAddress, vip.StaticAddress, vip.OwnerWithoutKey}, f.Kind)
	})
	if i < 0 {
		return nil
	}
	return &v.Findings[i]
}

// stepsIfTwo are for two owners. If it is known which of them should not have the VIP, they are for that one.
func stepsIfTwo(d *Diagnosis, v *analysis.VIP, facts *cluster.VIP) []remedy.Step {
	switch wrong := wrongOwner(v); {
	case wrong != nil:
		return append([]remedy.Step{remedy.Say("%s should not have it", wrong.Node)}, stepsAgainst(d, *wrong, v)...)
	case len(facts.Elections) > 0: // it was asked, and did not tell
		return []remedy.Step{
			remedy.Run("talosctl -n {responding} logs controller-runtime"),
			remedy.Say("the node that logged \"enabled shared IP\" last should keep {vip}; reboot the other one"),
		}
	case v.Ownership == vip.Disputed: // seen once
		return []remedy.Step{remedy.Run("vipctl owner"), remedy.Say("a handover is over by then, and needs nothing")}
	default:
		return []remedy.Step{remedy.Run("vipctl owner --election"), remedy.Say("it shows which node etcd elected: the other one should not have it")}
	}
}

var findMachine = []remedy.Step{
	remedy.Run("ip neigh show {vip}"),
	remedy.Say("find the machine with that hardware address: if others need {vip} there, give this cluster another VIP; if not, remove the address from that machine"),
}

// stepsIfForeign are for a machine that has the VIP but is not a control-plane node, most often a load balancer of the cluster.
func stepsIfForeign(d *Diagnosis, v *analysis.VIP, facts *cluster.VIP) []remedy.Step {
	server := facts.APIServer.Value
	namespace, service, isKnown := strings.Cut(facts.Service.Value, "/")
	switch {
	case isKnown:
		return []remedy.Step{
			remedy.Run("kubectl -n %s get service %s", namespace, service),
			remedy.Say("remove {vip} from the pool of the load balancer that gave it the address"),
		}
	case slices.Contains(server.Certificate.DNSNames, "kubernetes") && d.whoElse(server, "") != "":
		return append([]remedy.Step{
			remedy.Say("unless it is a former node of this cluster, leave that machine alone: its cluster needs {vip}"),
			remedy.Run("talosctl -n {eachResponding} edit machineconfig"),
			remedy.Say("give this cluster another VIP, also as {endpointSetting}, there and on the workers, and get a new kubeconfig:"),
			newKubeconfig[0],
		}, goAround(d.servesNow(v.Addr))...)
	case !facts.Service.Known():
		return append([]remedy.Step{
			remedy.Run("kubectl get services -A"),
			remedy.Say("if a Service has {vip}, remove it from the load balancer's pool"),
		}, findMachine...)
	default:
		return findMachine
	}
}
