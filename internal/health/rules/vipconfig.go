package rules

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The checks of this subject.
const (
	VIPConfigured = "vip-configured-alike"
	VIPSegment    = "vip-segment"
	VIPLink       = "vip-link-up"
	VIPCampaigns  = "vip-campaigns"
)

var vipConfiguredCheck = Check{
	ID:       VIPConfigured,
	Category: CategoryVIP,
	Title:    "every control plane node has the same VIPs configured",
	Impact:   "a node without the VIP in its configuration can never take over the VIP",
	Requires: nodesReport(itsVIPs),
	Rules:    []Rule{findSegments},
	Details: []string{
		"`vipctl lint --vip VIP --link LINK` prints what to add. *Evidence:* the addresses that Talos keeps " +
			"etcd from advertising (`talosctl -n NODE get etcdconfig -o yaml`).",
	},
}

var vipSegmentCheck = Check{
	ID:       VIPSegment,
	Category: CategoryVIP,
	Title:    "the VIP is configured on a layer 2 network that all control plane nodes share",
	Impact:   "gratuitous ARP does not cross routers, so the VIP becomes unreachable if it moves to another network",
	Requires: ofVIP(nodesReport(itsSubnets)),
	Rules:    []Rule{findSegments},
	Details: []string{
		"Talos announces a move by gratuitous ARP, which does not cross a router.",
		"Linux answers ARP for each of its addresses on every link. Skipped if a cloud moves the VIP; for " +
			"IPv6, a missing subnet is only a warning.",
	},
}

var vipLinkCheck = Check{
	ID:       VIPLink,
	Category: CategoryVIP,
	Title:    "the VIP interface is up on every control plane node",
	Impact:   "the node cannot join the VIP election while the interface is down",
	Requires: ofVIP(knowsSegment),
	Rules:    []Rule{findLinks},
}

var vipCampaignsCheck = Check{
	ID:       VIPCampaigns,
	Category: CategoryVIP,
	Title:    "every node with the VIP configured is in the election",
	Impact:   "a node that is not in the election cannot take over the VIP",
	Requires: ofVIP(nodesReport(itsVIPs, itsCampaigns, itsAddresses)),
	Rules:    []Rule{findLinks},
	Details: []string{
		"Name the node's own link, or choose it by `deviceSelector`. On Hetzner Cloud and Equinix Metal, " +
			"Talos asks the cloud's API first, with the token beside the VIP. \"Does not campaign now\" is a " +
			"warning: it campaigns again once its etcd and kubelet are healthy.",
		"*Evidence:* the VIP operator's finalizers (`talosctl -n NODE get kubeletlifecycle -o yaml`). " +
			"*Source:* [siderolabs/talos#8662](https://github.com/siderolabs/talos/issues/8662).",
	},
}

// Where the VIP is configured, and whether it can work there.
var (
	editConfig = remedy.Run("talosctl -n {eachNode} edit machineconfig")
	noVIP      = &symptomType{Check: VIPConfigured, Grade: Fail,
		what: "no VIP is configured on any node", means: "clients of Kubernetes depend on the address of a single node",
		do: []remedy.Step{
			remedy.Run("vipctl lint --vip ADDRESS --link LINK"),
			remedy.Say("it prints the configuration for each control-plane node"),
		}}
	routedEndpoint = &symptomType{Check: VIPConfigured, Grade: Note,
		what: "the cluster's endpoint, {1}, is on every control-plane node: it is routed there, and is not a VIP of Talos"}
	mtuDiffers = &symptomType{Check: VIPSegment, Grade: Warn,
		what: "the nodes' links do not have the same MTU: {1}", means: "large packets between them may be lost, while small ones get through",
		do: []remedy.Step{remedy.Run("talosctl -n {responding} get links"), remedy.Say("set the same mtu for all of them")}}
	mtuBreaks = &symptomType{Check: VIPSegment, Grade: Fail, breaks: largePackets, what: mtuDiffers.what, do: mtuDiffers.do,
		means: "large packets between them are lost, while small ones get through", impactMode: impactAndEffects}
	legDown = &symptomType{Check: VIPLink, Grade: Warn,
		what: "{1}, a part of {2} on {nodes}, is {3}", means: "once the rest of {2} fails too, the node is cut off",
		do: []remedy.Step{remedy.Run("talosctl -n {at} get links"), remedy.Say("check the cable and the port of the switch")}}
	vipMissing = &symptomType{Check: VIPConfigured, Grade: Fail, breaks: candidacy, needs: controlPlane,
		what: "{nodes} {does|do} not have {vip} configured",
		do:   []remedy.Step{editConfig}}
	notInSubnet = &symptomType{Check: VIPSegment, Grade: Fail, breaks: vipSubnet,
		what: "{nodes} {has|have} no address in the subnet of {vip}",
		do:   fixSubnet}
	notInSubnet6 = &symptomType{Check: VIPSegment, Grade: Warn, // the prefix may come from a router advertisement alone
		what: "{nodes} {has|have} no address in the subnet of {vip}", means: "clients may lose the VIP when it moves there", do: fixSubnet}
	inOtherSubnet = &symptomType{Check: VIPSegment, Grade: Fail, breaks: vipSubnet,
		what: "{nodes} {is|are} in {1}, the other nodes in {2}",
		do:   fixSubnet}
	fixSubnet = []remedy.Step{
		remedy.Run("talosctl -n {at} get addresses"),
		remedy.Say("the VIP must be in a subnet that every control-plane node has on the VIP's link"),
	}
	onOtherLink = &symptomType{Check: VIPSegment, Grade: Fail, breaks: vipSubnet,
		what: "{nodes} {has|have} {vip} on {1}, but its subnet {2} on {3}", means: "machines in that subnet cannot reach it",
		do: []remedy.Step{editConfig, remedy.Say("name {3} as the VIP's link: link of Layer2VIPConfig, or vip below that interface or VLAN")}}
	answersTwice = &symptomType{Check: VIPSegment, Grade: Warn,
		what:  "{1} of {nodes} answer for {vip}: the node has several links in one network",
		means: "clients send to one or the other, and some lose their connections",
		do: []remedy.Step{
			remedy.Say("on every control-plane node leave one link in that network: unplug or disable the others, or make a bond of them"),
			remedy.Say("or set in machine.sysctls: net.ipv4.conf.all.arp_ignore: \"1\" and net.ipv4.conf.all.arp_announce: \"2\""),
		}}
	linkDown = &symptomType{Check: VIPLink, Grade: Fail, breaks: linkUp,
		what: "link {1} of {nodes} is {2}",
		do:   []remedy.Step{remedy.Run("talosctl -n {at} get links"), remedy.Say("check the cable, the bond and the VLAN")}}
	doesNotCampaign = &symptomType{Check: VIPCampaigns, Grade: Fail, breaks: candidacy, needs: machine | linkUp,
		what: "{nodes} {does|do} not campaign for {vip}: {1}",
		do:   []remedy.Step{remedy.Run("talosctl -n {at} get links"), editConfig}}
	cloudRefuses = &symptomType{Check: VIPCampaigns, Grade: Fail, breaks: candidacy, needs: machine | linkUp,
		what: "{nodes} {does|do} not campaign for {vip}: most likely the cloud's API refuses it, for example because its token has expired; or {1}",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("OperatorVIPConfigController says there what the API answers: the token is wrong, or {vip} or the private network is not in its project"),
			remedy.Run("talosctl -n {eachNode} edit machineconfig"),
			remedy.Say("put a valid token with write access where the VIP is configured"),
		}}
	campaignsLater = &symptomType{Check: VIPCampaigns, Grade: Warn, breaks: candidacy, needs: candidateNeeds,
		what: "{nodes} {does|do} not campaign for {vip} now: {1}",
		do:   []remedy.Step{remedy.Run("talosctl -n {at} get machinestatus -o yaml")}}
	campaignsOnFewer = &symptomType{Check: VIPCampaigns, Grade: Warn, breaks: candidacy, needs: candidateNeeds,
		what: "{nodes} {campaigns|campaign} on {1} only, other nodes on more links", means: "{it does|they do} not take every VIP over",
		do: []remedy.Step{remedy.Run("talosctl -n {at} get links"), editConfig}}
)

func findSegments(d *Diagnosis, found *Symptoms) {
	told := d.Nodes.Count(func(n *cluster.Node) bool { return n.VIPs.Known() })
	switch endpoint := analysis.HostOf(d.Nodes.Endpoint()); {
	case told == 0 || told < len(d.Snapshot.Nodes) || len(d.VIPs) > 0:
	case d.Snapshot.EndpointServer.Known(), len(d.Nodes.LeadsTo(d.Nodes.Endpoint()).Addresses) > 1: // it has a load balancer, or DNS is one
	case d.Nodes.IsOnAll(endpoint):
		found.add(routedEndpoint, nil, endpoint.String())
	default:
		found.add(noVIP, nil)
	}
	for _, v := range d.VIPs {
		if d.Nodes.IsByOthers(&v) {
			continue
		}
		usual, most := d.Nodes.UsualSegment(v.Addr), 0
		for _, n := range d.Snapshot.Each() {
			most = max(most, len(n.Campaigns.Value))
		}
		for _, n := range d.Snapshot.Each() {
			if n.VIPs.Known() && !slices.Contains(n.VIPs.Value, v.Addr) {
				found.addForVIP(v.Addr, vipMissing, []string{n.Name})
			} else {
				findCampaign(d, found, n, v.Addr, most)
			}
			findSegment(d, found, n, v.Addr, usual)
		}
	}
}

// findLinks finds what fails only later or only for some packets: a part of a bond that is down, and links with different MTUs.
func findLinks(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		for _, l := range n.Links.Value {
			isPart := slices.ContainsFunc(n.Links.Value, func(other cluster.Link) bool { return other.Name == l.Master && other.Kind == "bond" })
			if isPart && !analysis.IsUp(l) {
				found.add(legDown, []string{n.Name}, l.Name, l.Master, l.State)
			}
		}
	}
	sizes := d.having(func(n *cluster.Node) string {
		link, _ := n.Holds(n.Addr)
		i := slices.IndexFunc(n.Links.Value, func(l cluster.Link) bool { return l.Name == link && l.MTU > 0 })
		if i < 0 {
			return ""
		}
		return fmt.Sprint(n.Links.Value[i].MTU)
	})
	switch {
	case len(sizes) < 2:
	case d.Etcd.LosesLarge():
		found.add(mtuBreaks, d.Nodes.Names(), strings.Join(sizes, ", "))
	default:
		found.add(mtuDiffers, nil, strings.Join(sizes, ", "))
	}
}

// findSegment judges the subnet and the link of a node that has the VIP or may get it.
func findSegment(d *Diagnosis, found *Symptoms, n *cluster.Node, addr netip.Addr, usual netip.Prefix) {
	subnet, link := analysis.SegmentOf(n, addr)
	on := n.Campaigns.Value // the links on which it is configured, as far as it shows
	if carrier, holds := n.Holds(addr); holds {
		on = []string{carrier}
	}
	at := []string{n.Name}
	switch {
	case !n.Addresses.Known(), analysis.IsInCloud(n):
	case !subnet.IsValid() && addr.Is6():
		found.addForVIP(addr, notInSubnet6, at)
	case !subnet.IsValid() && d.Etcd.HasLeft(n, usual):
		found.addForVIP(addr, notInSubnet, at).unmet = peerAddress
	case !subnet.IsValid():
		found.addForVIP(addr, notInSubnet, at)
	case subnet != usual:
		found.addForVIP(addr, inOtherSubnet, at, subnet.String(), usual.String())
	case len(on) > 0 && !analysis.CampaignsForOthers(n, addr) && !slices.ContainsFunc(on, func(link string) bool { return analysis.IsIn(n, link, subnet, addr) }):
		found.addForVIP(addr, onOtherLink, at, text.List(on), subnet.String(), link)
	}
	if _, holds := n.Holds(addr); holds {
		link = on[0]
	}
	for _, l := range n.Links.Value {
		if l.Name == link && !analysis.IsUp(l) {
			found.addForVIP(addr, linkDown, at, link, l.State)
		}
	}
	if links := analysis.AnsweringLinks(n, d.Snapshot.VIP(addr)); len(links) > 1 {
		found.addForVIP(addr, answersTwice, at, text.List(links))
	}
}

// findCampaign judges a node by the finalizers that its VIP operators hold on its KubeletLifecycle: one for each link,
// not for each VIP (Talos v1.13.9 internal/app/machined/pkg/controllers/network/operator/vip.go). So a node that
// campaigns may still not do so for this VIP: then it holds fewer links than another node with the same VIPs.
func findCampaign(d *Diagnosis, found *Symptoms, n *cluster.Node, addr netip.Addr, most int) {
	_, holds := n.Holds(addr)
	isNotKnown := !n.VIPs.Known() || !n.Campaigns.Known() || !n.Addresses.Known() // it may be the owner
	switch waits := d.WhyNoCampaign(n); {
	case isNotKnown || holds:
	case analysis.CampaignsNowhere(n) && waits != "":
		found.addForVIP(addr, campaignsLater, []string{n.Name}, waits)
	case analysis.CampaignsNowhere(n):
		k := doesNotCampaign
		why, links := wrongLink(d, n, addr)
		if why == linkUnknown && analysis.IsInCloud(n) {
			k = cloudRefuses
		}
		symptom := found.merge(&Symptom{symptomType: k, vip: addr, nodes: []string{n.Name}, args: []string{why + "; " + links}, mergeKey: why})
		if len(symptom.nodes) > 1 {
			symptom.args[0] = why
		}
	case len(n.Campaigns.Value) < most && len(d.VIPs) == len(n.VIPs.Value):
		found.addForVIP(addr, campaignsOnFewer, []string{n.Name}, text.List(n.Campaigns.Value))
	}
}

// WhyNoCampaign says what other than its link keeps a node from campaigning, "" if nothing is known: the VIP operator
// waits for etcd and for the kubelet, and needs a lease.
func (d *Diagnosis) WhyNoCampaign(n *cluster.Node) string {
	if list := d.Snapshot.Alarms(); len(list) > 0 {
		return "etcd refuses new leases (" + list[0].Alarm + ")"
	}
	if stage := n.Stage.Value.Stage; stage != "running" && (n.Stage.Known() || analysis.IsUnanswered(n.Stage)) {
		return "it is " + cmp.Or(stage, "perhaps still booting")
	}
	for _, id := range []string{"etcd", "kubelet"} {
		if analysis.IsStopped(n, id) || analysis.IsIll(analysis.Service(n, id)) {
			return "its " + id + " is not running and healthy"
		}
	}
	if n.StaticPod.Reason == cluster.Absent {
		return "its kubelet reports no kube-apiserver pod"
	}
	if said, ok := n.LatestEtcd().Get(); ok && said.Leader == "" {
		return "its etcd has no leader"
	}
	return ""
}

const linkUnknown = "the configuration names a link that does not exist or is down"

// wrongLink says which link of its configuration a node lacks (that of the other nodes, if it has none with that name),
// and which links it has.
func wrongLink(d *Diagnosis, n *cluster.Node, addr netip.Addr) (why, links string) {
	var own, down []string
	for _, l := range n.Links.Value {
		switch {
		case l.Type == "ether" && analysis.IsUp(l):
			own = append(own, l.Name)
		case l.Type == "ether" && l.Master == "":
			down = append(down, l.Name)
		}
	}
	links = "its links are " + cmp.Or(text.List(own), "unknown")
	if len(down) > 0 {
		links += "; " + text.List(down) + " " + text.Verb(down, "is", "are") + " down"
	}
	for _, other := range d.Snapshot.Each() {
		theirs := other.Campaigns.Value
		if on, holds := other.Holds(addr); holds {
			theirs = []string{on}
		}
		for _, link := range theirs {
			if len(own) > 0 && !slices.Contains(own, link) {
				return fmt.Sprintf("%s campaigns on %s, which this node does not have, or which is down", other.Name, link), links
			}
		}
	}
	return linkUnknown, links
}
