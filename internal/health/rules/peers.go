package rules

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// The checks of this subject.
const (
	EtcdPlaces   = "etcd-peer-addresses"
	EtcdPeers    = "etcd-peers-connected"
	EtcdNotOnVIP = "etcd-not-on-vip"
)

var etcdPlacesCheck = Check{
	ID:       EtcdPlaces,
	Category: CategoryEtcd,
	Title:    "every etcd peer URL uses an address of the member's node",
	Impact:   "the other etcd members may be unable to reach the member",
	Requires: ofMembers(nodesReport(itsAddresses)),
	Rules:    []Rule{findUnusualAddresses, findPeerPaths},
	Details: []string{
		"Reboot a node only once `vipctl can-i reboot NODE` says yes. A member at a wrong address still " +
			"reaches the others, but two of them cannot reach each other.",
		"If a node gets a further address, such as that of a VPN, Talos takes the lowest: " +
			"`cluster.etcd.advertisedSubnets` prevents that. *Source:* " +
			"[siderolabs/talos#9075](https://github.com/siderolabs/talos/issues/9075).",
	},
}

var etcdPeersCheck = Check{
	ID:       EtcdPeers,
	Category: CategoryEtcd,
	Title:    "all etcd members can reach each other",
	Impact:   "a member that cannot reach the leader does not count toward quorum",
	Requires: nodesReport(itsPeers),
	Rules:    []Rule{findLostPeers},
	Details: []string{
		"Skipped if a node does not report its connections.",
		"Both call themselves healthy, but if the third member goes, etcd and the VIP go too. *Evidence:* " +
			"connections to port 2380 (`talosctl -n NODE netstat`) that get no answer or send the same data " +
			"again.",
	},
}

var etcdNotOnVIPCheck = Check{
	ID:       EtcdNotOnVIP,
	Category: CategoryEtcd,
	Title:    "etcd does not advertise the VIP",
	Impact:   "etcd members lose contact with each other when the VIP moves",
	Requires: ofVIP(nodesReport(itsAdvertised)),
	Rules:    []Rule{findEtcdOnVIP},
}

var (
	wrongPeerAddress = &symptomType{Check: EtcdPlaces, Grade: Fail, breaks: peerAddress,
		what: "etcd looks for {nodes} at {1}, but {it is|they are} at {addresses}", means: "other members cannot reach {it|them}",
		do: []remedy.Step{remedy.Say("if DHCP has changed {the address|the addresses}, give {it the old one|them the old ones} back, and reserve {it|them}; if not:")}}
	sharedPeerAddress = &symptomType{Check: EtcdPlaces, Grade: Fail, breaks: peerAddress,
		what:  "etcd on {nodes} advertises {1}, an address that every node has",
		means: "other members reach themselves instead", do: advertiseSubnet}
	peerByDHCP = &symptomType{Check: EtcdPlaces, Grade: Note,
		what: "etcd on {nodes} uses {1} from DHCP, though {the node has a fixed address|the nodes have fixed addresses} in the same network: have DHCP reserve {that address|those}, or turn DHCP off on that link, on one node after the other"}
	publicPeerAddress = &symptomType{Check: EtcdPlaces, Grade: Warn, needs: peerAddress,
		what:  "etcd uses public addresses of {nodes}, though {it has|they have} private ones too",
		means: "the members talk over the Internet, or a firewall keeps them apart",
		do:    advertiseSubnet}
	etcdOnVIP = &symptomType{Check: EtcdNotOnVIP, Grade: Fail,
		what: "etcd on {nodes} advertises the VIP, {vip}",
		do: []remedy.Step{
			advertiseSubnet[0],
			remedy.Say("set cluster.etcd.advertisedSubnets to the nodes' own subnet and, so that the VIP is left out, !{1}"),
			remedy.Say("then reboot these nodes, one after the other: vipctl can-i reboot shows the order"),
		}}
	advertiseSubnet = []remedy.Step{
		remedy.Run("talosctl -n {eachResponding} edit machineconfig"),
		remedy.Say("set cluster.etcd.advertisedSubnets to the nodes' own subnet"),
	}
	membersCut = &symptomType{Check: EtcdPeers, Grade: Fail, breaks: peerLinks, needs: machine | network | largePackets | peerAddress,
		what: "etcd on {1}",
		do:   []remedy.Step{remedy.Say("check that port 2380 is open between these nodes, both ways, and that large packets get through (MTU)")}}
	shutsOthersOut = &symptomType{Check: EtcdPeers, Grade: Warn, needs: membersCut.needs,
		what:  "etcd on {1} cannot connect to {nodes}, though {nodes} {connects|connect} to the others",
		means: "something drops what comes in there, and etcd depends on the connections that {it opens|they open}",
		do: []remedy.Step{
			remedy.Say("allow port 2380 on {nodes} from the other control-plane nodes: compare its firewall rules with theirs"),
			remedy.Run("talosctl -n {responding} get nftableschains -o yaml"),
		}}
	allCut = &symptomType{Check: EtcdPeers, Grade: Fail, breaks: peerLinks, needs: membersCut.needs,
		supersedes: []*symptomType{membersCut},
		what:       "packets get lost between all control-plane nodes", means: "this has one cause, which the nodes share", impactMode: impactAndEffects,
		do: []remedy.Step{checkBetween, remedy.Say("see what changed last on all nodes: the network plugin, the MTU")}}
	allClosed = &symptomType{Check: EtcdPeers, Grade: Fail, breaks: peerLinks, needs: membersCut.needs,
		supersedes: []*symptomType{membersCut},
		what:       "port 2380 is closed between all control-plane nodes, though the nodes respond",
		means:      "most likely a firewall rule or a host policy of the network plugin drops it", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("undo the last change to such rules, such as NetworkRuleConfig of Talos:"),
			remedy.Run("talosctl -n {responding} get nftableschains -o yaml"),
			remedy.Say("a policy that Kubernetes has can be deleted right after a reboot of the nodes, before the network plugin loads it"),
			remedy.Say("if there is no such rule:"),
			checkBetween,
		}}
	checkBetween = remedy.Say("check what connects the nodes: the switch, the VLAN, the host of virtual machines, a tunnel such as KubeSpan")
	allHaveMoved = &symptomType{Check: EtcdPeers, Grade: Fail, breaks: votes | peerAddress,
		what: "etcd looks for its members at {1}, where there is no node", impactMode: impactAndEffects,
		means: "the nodes have new addresses, but etcd knows the old ones",
		do:    []remedy.Step{remedy.Say("give the nodes their old addresses back, and reserve these if DHCP gives them")}}
	peersLost = &symptomType{Check: EtcdPeers, Grade: Fail, breaks: votes,
		what: "etcd looks for members at {1}, where nothing responds", means: "they may be off",
		do: []remedy.Step{remedy.Say("check that the control-plane nodes there have power and network")}}
)

func findPeerPaths(d *Diagnosis, found *Symptoms) {
	var looked []string // addresses of members that are elsewhere
	for _, m := range d.Etcd.Members {
		isRival := func(o *analysis.Member) bool { return o.Node == m.Node && o.ID != m.ID && o.State != analysis.Replaced }
		if m.State == analysis.Replaced || m.Node == nil || slices.ContainsFunc(d.Etcd.Members, isRival) { // one of them is old
			continue
		}
		at, addr := []string{m.Node.Name}, analysis.PeerAddr(m)
		if d.Nodes.IsOnAll(addr) {
			found.add(sharedPeerAddress, at, addr.String())
		}
		if wrong := analysis.WrongAddress(d.Snapshot, m, m.Node); wrong.IsValid() {
			looked = append(looked, wrong.String())
			symptom := found.addAlike("", wrongPeerAddress, at, "")
			symptom.args = []string{text.List(looked)}
			reboot := d.reboot(m.Node, remedy.Seen(), "a reboot has Talos tell etcd the right address, one node after the other:")
			symptom.steps = append(symptom.steps, d.inTurn(symptom, m.Node, reboot)...)
		}
		if analysis.IsSecondByDHCP(m.Node, addr) {
			symptom := found.addAlike("", peerByDHCP, at, "")
			symptom.args[0] = strings.TrimPrefix(symptom.args[0]+" and "+addr.String(), " and ")
		}
		if analysis.UsesPublic(m.Node, addr) {
			found.add(publicPeerAddress, at)
		}
	}
	for _, g := range d.Etcd.ShutOut {
		found.addAlike("", shutsOthersOut, g.There, text.List(g.Here))
	}
	if all := len(d.Snapshot.Nodes); all > 2 && len(d.Etcd.Cut) == all*(all-1)/2 {
		k := allClosed
		if d.Etcd.LosesLarge() {
			k = allCut
		}
		found.add(k, d.Nodes.Names())
	}
	for _, g := range d.Etcd.Gaps() {
		symptom := found.add(membersCut, slices.Concat(g.Here, g.There), analysis.Gap{Here: d.labels(g.Here), There: d.labels(g.There)}.String())
		symptom.steps = append(symptom.steps, chooseAddress(d, symptom.nodes)...)
	}
}

// chooseAddress is for nodes whose etcd uses another address than the one at which they respond.
func chooseAddress(d *Diagnosis, nodes []string) (steps []remedy.Step) {
	for _, name := range nodes {
		n := d.Snapshot.Node(name)
		if m := d.Etcd.MemberOn(n); m != nil && analysis.PeerAddr(m).IsValid() && analysis.PeerAddr(m) != n.Addr {
			steps = append(steps, remedy.Say("etcd on %s uses %s: if the others cannot reach that, choose another one in cluster.etcd.advertisedSubnets and {nodeIPSetting}", name, analysis.PeerAddr(m).String()))
		}
	}
	return steps
}

func findEtcdOnVIP(d *Diagnosis, found *Symptoms) {
	for _, v := range d.VIPs {
		isThere := func(u string) bool { return analysis.HostOf(u) == v.Addr }
		for _, n := range d.Snapshot.Each() {
			m := d.Etcd.MemberOn(n)
			if slices.Contains(n.Advertise.Value, v.Addr) || m != nil && slices.ContainsFunc(slices.Concat(m.PeerURLs, m.ClientURLs), isThere) {
				found.addForVIP(v.Addr, etcdOnVIP, []string{n.Name}, netip.PrefixFrom(v.Addr, v.Addr.BitLen()).String())
			}
		}
	}
}

// findLostPeers finds the members that etcd looks for in vain, if none of them lists the others.
func findLostPeers(d *Diagnosis, found *Symptoms) {
	moved, lost := d.Etcd.SoughtInVain()
	if len(d.Etcd.Members) == 0 && len(moved) > 0 {
		found.add(allHaveMoved, nil, text.List(moved)).affected = d.Nodes.Names()
	}
	if len(d.Etcd.Members) == 0 && len(lost) > 0 {
		found.add(peersLost, nil, text.List(lost))
	}
}
