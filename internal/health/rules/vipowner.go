package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// The checks of this subject.
const (
	VIPOneOwner        = "vip-one-owner"
	VIPAnswers         = "vip-answers"
	VIPAnsweredByOwner = "vip-answered-by-owner"
	CertificateHasVIP  = "apiserver-certificate"
)

var vipOneOwnerCheck = Check{
	ID:       VIPOneOwner,
	Category: CategoryVIP,
	Title:    "exactly one node owns the VIP",
	Impact:   "clients cannot reach the VIP, or reach an unpredictable node",
	Requires: ofVIP(needsNothing),
	Rules:    []Rule{findVIPs, findRestless},
	Details: []string{
		"vipctl looks twice, 2s apart, because a handover takes up to a second.",
		"One of the two has a leftover or static address, or an etcd cluster of its own. If no node has the " +
			"VIP, that is usually a result of another problem, which doctor shows first.",
	},
}

var vipAnswersCheck = Check{
	ID:       VIPAnswers,
	Category: CategoryVIP,
	Title:    "a kube-apiserver responds on the VIP with no sign of failure",
	Impact:   "kubectl and all other clients that use the VIP fail",
	Requires: ofVIP(directly(knowsAnswer)),
	Rules:    []Rule{findVIPs},
	Details: []string{
		"A 401 or 403 does not [prove readiness](#apiserver-ready), so the result is unknown if the owner's " +
			"etcd member is failing.",
		"Skipped if port 6443 is closed from here on the owner too.",
	},
}

var vipAnsweredByOwnerCheck = Check{
	ID:       VIPAnsweredByOwner,
	Category: CategoryVIP,
	Title:    "connections to the VIP reach the owner's kube-apiserver",
	Impact:   "connections from this machine reach a host other than the VIP owner",
	Requires: ofVIP(directly(knowsCertificate)),
	Rules:    []Rule{findVIPs},
}

var certificateHasVIPCheck = Check{
	ID:       CertificateHasVIP,
	Category: CategoryKubernetes,
	Title:    "the kube-apiserver certificate is valid for the VIP",
	Impact:   "clients reject the certificate and cannot connect",
	Requires: ofVIP(directly(knowsCertificate)),
	Rules:    []Rule{findCertificates},
	Details: []string{
		"Talos adds the VIP by itself once the node has had it.",
	},
}

var (
	twoOwners = &symptomType{Check: VIPOneOwner, Grade: Fail, breaks: vipOwner,
		what: "two nodes have {vip}: {1}", means: "clients reach one or the other"}
	twoElected = &symptomType{Check: VIPOneOwner, Grade: Fail, breaks: vipOwner, needs: localEtcd | hostNames,
		what:   twoOwners.what,
		means:  twoOwners.means,
		effect: "two nodes have {vip}, and clients reach one or the other"}
	noOwner = &symptomType{Check: VIPOneOwner, Grade: Fail, breaks: vipOwner, needs: ownerNeeds,
		what: "no node has {vip}", means: "{1}", effect: "{1}"}
	ownerUnknown = &symptomType{Check: VIPOneOwner, Grade: Unknown, breaks: vipOwner, needs: ownerNeeds | talosAPI,
		what: "which node has {vip} is unknown: {2}", means: "{1}", effect: "{1}"}
	ownerDisputed = &symptomType{Check: VIPOneOwner, Grade: Fail, needs: vipOwner | vipARP,
		what: "which node has {vip} is disputed: {1}", means: "some clients may be sent to another machine"}
	perhapsAnother = &symptomType{Check: VIPOneOwner, Grade: Warn, needs: machine | talosAPI,
		what: "{1} has {vip}, but {nodes} may have it too", means: "then clients reach one or the other",
		do: []remedy.Step{remedy.Run("talosctl -n {at} get addresses")}}
	givenUp = &symptomType{Check: VIPOneOwner, Grade: Warn, needs: majority,
		what: "{nodes} gives {vip} up within {1}", means: "no node has it until etcd has a majority again",
		effect: "{nodes} gives {vip} up within {1}, and no node has it until etcd has a majority again", do: lookAtEtcd}
	vipSilent = &symptomType{Check: VIPAnswers, Grade: Fail, needs: answerNeeds, impactMode: impactAndEffects,
		what: "{server} does not respond: {1}", means: "kubectl fails from here, and whatever else uses the VIP may fail too",
		effect: "{2}",
		do:     []remedy.Step{remedy.Say("look from another machine, in case only the connection from here is broken:"), remedy.Run("vipctl owner")}}
	vipPerhapsSilent = graded(Unknown, vipSilent)
	cloudIgnoresVIP  = &symptomType{Check: VIPAnswers, Grade: Fail, needs: answerNeeds, impactMode: impactAndEffects,
		what:  "{server} does not respond: the network of {3} ignores gratuitous ARP, and delivers only to addresses that it has assigned itself",
		means: "only the node that has {vip} can reach it", effect: "{2}",
		do: []remedy.Step{remedy.Say("make a load balancer of {3} the cluster's endpoint, and remove {vip} from the configuration of the nodes")}}
	vipHidden = &symptomType{Check: VIPAnswers, Grade: Fail, needs: machine | vipOwner,
		what:  "this machine looks for {vip} on {1}, but for the nodes on {2}",
		means: "another network of this machine covers {vip}: kubectl fails from here, but not from other machines",
		do: []remedy.Step{
			remedy.Run("ip route get {vip}"),
			remedy.Say("give the network on {1}, such as one of Docker, another subnet, or remove it"),
		}}
	someLost = &symptomType{Check: VIPAnswers, Grade: Fail, needs: answerNeeds, impactMode: impactAndEffects,
		what:  "of {1} connections to {server}, {2} were lost",
		means: "a path is broken for some connections, and clients get through only now and then", effect: "only some clients of {vip} get through",
		do: []remedy.Step{
			remedy.Say("check each leg of the bonds and trunks on the way to {at}, and the firewall of the hypervisor: they pick by port"),
			remedy.Say("look from another machine, in case only the connection from here is broken:"),
			remedy.Run("vipctl doctor"),
		}}
	vipNotReady = &symptomType{Check: VIPAnswers, Grade: Fail, needs: answerNeeds, impactMode: impactAndEffects,
		what: "{server} is not ready: HTTP {1}", effect: "{vip} does not serve",
		do: readAPIServer}
	vipExpired = &symptomType{Check: VIPAnswers, Grade: Fail, needs: answerNeeds,
		what:  "the certificate that answers on {vip} expired on {1}",
		means: "clients refuse the connection", effect: "clients refuse the certificate on {vip}",
		do: readCertificates}
	vipClosed = &symptomType{Check: VIPAnswers, Grade: Note,
		what: "{server} accepts no connections from here, but the Talos API there does: a firewall or VPN is in the way"}
	answeredByStranger = &symptomType{Check: VIPAnsweredByOwner, Grade: Fail, needs: vipOwner | vipARP,
		what: "a server that is not a control-plane node answers on {vip}",
		do:   []remedy.Step{remedy.Run("ip neigh show {vip}")}}
	answeredByOther = &symptomType{Check: VIPAnsweredByOwner, Grade: Fail, needs: vipOwner | vipARP,
		what: "{1} has {vip}, but {2} answers on it",
		do:   []remedy.Step{remedy.Run("ip neigh show {vip}")}}
	certificateLacksVIP = &symptomType{Check: CertificateHasVIP, Grade: Fail,
		what: "the certificate that answers on {vip} does not name it",
		do:   []remedy.Step{remedy.Run("talosctl -n {eachResponding} edit machineconfig"), remedy.Say("add {vip} to {sansSetting}")}}
)

func findVIPs(d *Diagnosis, found *Symptoms) {
	for i := range d.VIPs {
		v, facts := &d.VIPs[i], &d.Snapshot.VIPs[i]
		findOwner(d, found, v)
		for _, f := range v.Findings { // other rules find the rest of its troubles
			if symptom := d.Against(v, f); symptom.Check == VIPSourcesAgree || symptom.symptomType == givenUp {
				*found = append(*found, symptom)
			}
		}
		findAnswer(d, found, v, facts)
		certificate := facts.APIServer.Value.Certificate
		isServer := certificate.Fingerprint != "" && !analysis.IsStranger(facts.APIServer.Value)
		if isServer && !slices.Contains(certificate.Addresses, v.Addr) {
			found.addForVIP(v.Addr, certificateLacksVIP, ownerOf(v))
		}
	}
}

// ownerOf is the VIP's owner as the nodes of a symptom.
func ownerOf(v *analysis.VIP) []string {
	if v.Holder() == "" {
		return nil
	}
	return []string{v.Holder()}
}

// suspects are the VIP's owner, or the nodes that may have it.
func suspects(v *analysis.VIP) []string {
	if len(v.Owners) > 0 {
		return ownerOf(v)
	}
	return slices.DeleteFunc(slices.Clone(v.Silent), func(name string) bool { return name == analysis.Others })
}

func findOwner(d *Diagnosis, found *Symptoms, v *analysis.VIP) {
	var symptom *Symptom
	switch {
	case len(v.Owners) == 1:
		if len(v.Silent) > 0 {
			found.addForVIP(v.Addr, perhapsAnother, v.Silent, v.Owners[0])
		}
		return
	case v.Ownership == vip.SplitBrain:
		k := twoOwners
		if d.Etcd.MayElectTwo(v) {
			k = twoElected
		}
		symptom = found.addForVIP(v.Addr, k, d.WrongOwners(v), text.List(v.Owners))
	case v.Ownership == vip.Disputed:
		symptom = found.addForVIP(v.Addr, ownerDisputed, nil, v.Reason)
	case v.Ownership == vip.Unowned:
		idle := d.Nodes.NamesOf(func(n *cluster.Node) bool {
			return slices.Contains(n.VIPs.Value, v.Addr) && analysis.CampaignsNowhere(n)
		})
		symptom = found.addForVIP(v.Addr, noOwner, idle, whatIsDown(d, v))
	default:
		symptom = found.addForVIP(v.Addr, ownerUnknown, suspects(v), whatIsDown(d, v), v.Reason)
	}
	for _, f := range v.Findings {
		of := d.Against(v, f)
		symptom.steps = append(symptom.steps, d.lines(of, slices.Concat(of.do, of.steps))...)
	}
}

// WrongOwners are the owners that should not have the VIP, or all owners if it is unknown which those are.
func (d *Diagnosis) WrongOwners(v *analysis.VIP) []string {
	for _, o := range d.Etcd.Outsiders {
		if o.State == analysis.OwnCluster && slices.Contains(v.Owners, o.Node.Name) {
			return []string{o.Node.Name}
		}
	}
	if wrong := wrongOwner(v); wrong != nil {
		return []string{wrong.Node}
	}
	return v.Owners
}

// whatIsDown says what happens to a VIP that no node is known to have, "" if it answers or if that was not asked.
func whatIsDown(d *Diagnosis, v *analysis.VIP) string {
	isAsked := v.Reachable != nil
	line := v.Addr.String()
	if v.Last != "" {
		line += ", last on " + v.Last + ","
	}
	running := d.Etcd.MayBeOn(v)
	next := d.MoveOf(v, v.Last)
	served, why := next.Verdict()
	within := text.Seconds(d.Nodes.TimingOf(v.Addr).Crash(vip.LeadershipUnknown).Upper.Truncate(time.Second))
	switch {
	case isAsked && *v.Reachable, !isAsked && v.Ownership != vip.Unowned, d.Etcd.IsCutOff():
		return ""
	case d.Etcd.HasMajority() == quorum.Lost:
		return line + " is down until etcd has a majority again"
	case len(running) > 0:
		if running = slices.DeleteFunc(running, func(name string) bool { return name == v.Last }); len(running) == 0 {
			return line + " does not respond from here, and may still be there"
		}
		return line + " does not respond from here, and may be on " + text.Any(running)
	case d.vipsReturnByThemselves():
		return line + " is down: all nodes have just booted, and it returns by itself, at most a minute after etcd"
	case len(next.To) == 0:
		return line + " is down, and no node campaigns for it"
	case served != Pass:
		return line + " is down; " + why
	case len(v.Silent) == 0:
		return line + " is down: if its owner crashed, another node takes it over within " + within
	default:
		return line + " is down: another node takes it over within " + within
	}
}

// linkHere is the link of this machine on which it finds the nodes whose own address is in the VIP's subnet; "" if it
// finds them on several links, or did not look for the VIP on any.
func linkHere(d *Diagnosis, v *analysis.VIP) (link string) {
	for _, n := range d.Snapshot.Each() {
		subnet, _ := analysis.SegmentOf(n, v.Addr)
		neighbour := n.Neighbour.Value
		switch {
		case !neighbour.InUse() || !subnet.Contains(n.Addr):
		case link != "" && link != neighbour.Link, d.Snapshot.VIP(v.Addr).Neighbour.Value.Link == "":
			return ""
		default:
			link = neighbour.Link
		}
	}
	return link
}

func findAnswer(d *Diagnosis, found *Symptoms, v *analysis.VIP, facts *cluster.VIP) {
	symptom := addAnswer(d, found, v, facts)
	if works := d.servesNow(v.Addr); symptom != nil && works != "" && (symptom.Grade == Fail || symptom.symptomType == vipEtcdFailing) {
		symptom.next = goAround(works)
	}
	for _, w := range v.Witnesses {
		switch {
		case w.Source != vip.Certificate || w.Silence != "":
		case w.Stranger != "":
			found.addForVIP(v.Addr, answeredByStranger, nil)
		case len(v.Owners) > 0 && !slices.Contains(v.Owners, w.Owner):
			found.addForVIP(v.Addr, answeredByOther, v.Owners, text.List(v.Owners), w.Owner)
		}
	}
}

// addAnswer adds what is wrong with the answer on a VIP, or that there is none; nil if it serves or that is unknown.
// What is wrong with its owner's own port is another symptom.
func addAnswer(d *Diagnosis, found *Symptoms, v *analysis.VIP, facts *cluster.VIP) *Symptom {
	server, asked := facts.APIServer.Get()
	owner := d.Snapshot.Node(v.Holder())
	link, linkHere := facts.Neighbour.Value.Link, linkHere(d, v)
	isHidden := !facts.Neighbour.Value.InUse() && linkHere != "" && linkHere != link
	switch {
	case d.Snapshot.Forwarded || !asked || server.HandshakeOnly():
		return nil
	case isPartiallyReachable(v, server):
		return found.addForVIP(v.Addr, someLost, suspects(v), fmt.Sprint(server.Tried), fmt.Sprint(server.Lost))
	case analysis.IsClosed(facts.APIServer, facts.Apid.Known()) && (owner == nil || !d.Nodes.IsFiltered(owner)):
		if owner == nil || analysis.IsClosed(owner.APIServer, analysis.Responds(owner)) { // without an owner the VIP may be about to move
			return nil
		}
		return found.addForVIP(v.Addr, vipClosed, nil)
	case !server.Answered && isHidden:
		return found.addForVIP(v.Addr, vipHidden, nil, link, linkHere)
	case !server.Answered:
		return addSilentVIP(d, found, v, cmp.Or(server.Error, "it says nothing"))
	case d.Nodes.HasExpired(server.Certificate):
		return found.addForVIP(v.Addr, vipExpired, ownerOf(v), server.Certificate.NotAfter.UTC().Format(time.DateOnly))
	case !analysis.Serves(server.Status):
		return found.addForVIP(v.Addr, vipNotReady, ownerOf(v), fmt.Sprint(server.Status))
	case d.IsOwnerEtcdFailing(v):
		return found.addForVIP(v.Addr, vipEtcdFailing, ownerOf(v))
	default:
		return nil
	}
}

// isPartiallyReachable reports whether only some connections reach a VIP. The count of lost connections does not prove
// that the others arrived: they may have failed locally, and older snapshots do not count "no route to host".
func isPartiallyReachable(v *analysis.VIP, server cluster.APIServer) bool {
	if len(v.Owners) == 0 && server.Reason == cluster.NoConnection {
		return false
	}
	return server.Lost >= analysis.ManyLost && server.Lost < server.Tried
}

// addSilentVIP adds a VIP on which nothing answers. If it has no owner, another symptom says what happens to it.
func addSilentVIP(d *Diagnosis, found *Symptoms, v *analysis.VIP, why string) *Symptom {
	k, effect := vipSilent, ""
	if v.Holder() != "" {
		effect = v.Addr.String() + " does not respond from here"
	}
	mayBeClosed := func(n *cluster.Node) bool { // only from here
		return d.ServerOf(n).kind == apiSilentHere || analysis.IsClosed(n.APIServer, analysis.Responds(n)) && !d.Nodes.IsFiltered(n)
	}
	if d.Nodes.Count(mayBeClosed) > 0 {
		k = vipPerhapsSilent
	}
	if cloud := analysis.CloudWithoutARP(d.Snapshot.Node(v.Holder())); cloud != "" {
		return found.addForVIP(v.Addr, cloudIgnoresVIP, suspects(v), why, effect, cloud)
	}
	symptom := found.addForVIP(v.Addr, k, suspects(v), why, effect)
	symptom.steps = wayTo(d.Snapshot.VIP(v.Addr))
	if n := d.Snapshot.Node(v.Holder()); n != nil && n.Version.Value.Platform == "openstack" {
		symptom.steps = []remedy.Step{remedy.Say("allow {vip} on the ports of all control-plane nodes, or OpenStack drops its packets:"),
			remedy.Run("openstack port set --allowed-address ip-address={vip} PORT")}
	}
	return symptom
}

// wayTo is what can be wrong with the path to a VIP. If the VIP accepts connections, packets do arrive there, but replies get lost.
func wayTo(v *cluster.VIP) []remedy.Step {
	if server := v.APIServer.Value; server.Reason == cluster.Silent && server.Tried > 0 { // older snapshots call it silent, too, if there was no connection
		return []remedy.Step{remedy.Say("it accepts connections, but then nothing comes back: a firewall can drop replies that take another route, or large packets get lost (MTU)")}
	}
	return []remedy.Step{
		remedy.Say("a router in between may still send to the former owner: ip neigh flush to {vip} there"),
		remedy.Say("a switch or hypervisor that guards addresses must let {at} send from {vip}"),
	}
}
