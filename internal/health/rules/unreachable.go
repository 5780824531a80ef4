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
)

// NodesAnswer is a check.
const NodesAnswer = "nodes-answer"

var nodesAnswerCheck = Check{
	ID:       NodesAnswer,
	Category: CategoryNodes,
	Title:    "every control plane node is reachable",
	Impact:   "an unreachable node may still own the VIP, and cannot take over the VIP",
	Requires: nodesReport(itsAnswer),
	Rules:    []Rule{findSilent, findTakenAddresses, findOtherDevices, findSlow},
	Details: []string{
		"A node that only this machine cannot reach is read through another node, and is not a problem.",
		"A node that gets its configuration again joins etcd by itself.",
		"Power-cycle a machine only if its console is frozen. If only its Talos API has ended, its pods run " +
			"on, and it keeps the VIP. Once `vipctl can-i reboot NODE` says yes, you can also shut it down by its " +
			"BMC or a short press of the power button, then power it on.",
	},
}

var (
	cutOff = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "no control-plane node can be reached from here: {1}",
		means: "nothing is known about the cluster, which may be healthy", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("check that this machine can reach the nodes' network: VPN or tunnel, route, DNS"),
			remedy.Run("talosctl config info"), remedy.Say("it shows whether this is the right cluster"),
			remedy.Say("on a Mac, System Settings, Privacy & Security, Local Network must allow this terminal"),
			remedy.Say("if no other machine reaches the nodes either, check their power"),
		}}
	cutOffInside = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "all control-plane nodes accept connections, but none answers",
		means: "they hang, or the path from here loses large packets", impactMode: impactAndEffects,
		do: append(stepsIfSilent[cluster.Silent], remedy.Say("if they hang, check what they share, such as a host or a storage system"))}
	cutOffNearby = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "no control-plane node responds, not even to ARP on {1}: {2}",
		means: "they are all off, or this machine is cut off from their network", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("check from another machine, or at a console, whether the nodes have power"),
			remedy.Say("if they have, check the cable, the VLAN and the switch between {1} of this machine and the nodes"),
		}}
	refusedHere = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "this machine itself refuses connections to the control-plane nodes: {1}",
		means: "nothing is known about the cluster, which may be healthy", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("on a Mac, allow this terminal in System Settings, Privacy & Security, Local Network"),
			remedy.Say("elsewhere, look for a route or a firewall on this machine:"), remedy.Run("ip route get {firstNode}"),
		}}
	cutOffAbove = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "the control-plane nodes answer ARP, but accept no connections: {1}",
		means: "they have power and network, but Talos does not respond", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("look again in a minute: the nodes may be booting, or have just gone down"),
			remedy.Say("if it stays like that, look at the console of one, and check for a firewall between it and this machine"),
		}}
	nodeSilent = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what: "{labels} {does|do} not respond: {1}", means: "{it|they} cannot take the VIP over"}
	nodeRefuses = like(nodeSilent, func(k *symptomType) {
		k.blocks = blockRule{actions: onlyReset, certainty: Unknown, why: "its data may still be there, if Talos just cannot open the disk: look at its console first"}
	})
	nodeBlocks   = like(nodeSilent, func(k *symptomType) { k.breaks |= learnerPlace }) // its member keeps others from joining: see blocksJoining
	otherSecrets = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "the certificate of {labels} is of another authority: {it waits|they wait} in maintenance mode for {its|their} configuration, or {was|were} installed with other secrets",
		means: "{it is a member|they are members} of etcd that {does|do} not take part", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Run("talosctl apply-config --insecure -n {eachNode} -f FILE"),
			remedy.Say("this gives the node its configuration"),
			remedy.Say("if that is refused, it has other secrets: make its configuration with this cluster's (talosctl gen config --with-secrets), boot the installation medium there, and apply it again"),
			remedy.Say("do not bootstrap {nodes}: that makes another cluster with the same VIP"),
		}}
	onlyPortClosed = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: talosAPI,
		what:  "port 50000 of {labels} accepts no connections from here, but {the node runs|the nodes run}: {1}",
		means: "talosctl cannot reach {it|them}, and the health of {its|their} etcd is unknown", impactMode: impactAndEffects,
		do: []remedy.Step{remedy.Say("check the path from here to {addresses}: a route, a VPN, or a firewall that closes port 50000")}}
	onlyAPIDown = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: talosAPI,
		what:  "the Talos API of {labels} does not respond, but {the node runs|the nodes run}: {1}",
		means: "talosctl cannot reach {it|them}, and the health of {its|their} etcd is unknown", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("look again in a minute: Talos restarts its API if it has ended"),
			remedy.Say("if it stays like that, look at the console of {nodes}"),
		}}
	answersInPart = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: talosAPI,
		what:  "Talos on {nodes} answers only some questions, and not how the node is",
		means: "it hangs in part: talosctl does too, while Kubernetes may run on", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("if it stays like that, only a restart helps, perhaps by the BMC or hypervisor; wait until this allows it:"),
			remedy.Run("vipctl can-i reboot"),
		}}
	onlySmallPackets = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network | talosAPI,
		what:  "ports 50000 and {port} of {labels} accept connections, but nothing longer than a few bytes comes through",
		means: "small packets reach the node and large ones are lost: its programs are fine", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("compare the MTU of its link with that of the switch, the tunnel and the other nodes"),
			remedy.Run("ping -M do -s 1472 {at}"), remedy.Say("without an answer, packets of 1500 bytes are lost on the way"),
		}}
	losesPackets = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network | talosAPI,
		what:  "{labels} {loses|lose} packets: connections from here and from {1} stall",
		means: "what uses {it|them} is slow, and fails now and then", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("check the cable, the port of the switch and the network card of {nodes}"),
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("it shows whether a link keeps going down"),
		}}
	stallsFromHere = &symptomType{Check: NodesAnswer, Grade: Warn, breaks: network | talosAPI,
		what:  "some connections from here to {labels} stall, but not those to other nodes",
		means: "{it|they} may lose packets, and cannot be relied on", impactMode: impactAndEffects,
		do: losesPackets.do}
	dropsConnections = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network | talosAPI,
		what:  "{labels} {takes|take} only some new connections: of {1} from here, {2} were lost, on every port",
		means: "what is connected already goes on, while everything else gets through only now and then", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("\"table full\" there means that {nodes} {tracks|track} too many connections: find what opens them, and raise net.netfilter.nf_conntrack_max in machine.sysctls"),
			remedy.Say("if it says nothing, check the switch port and the firewall in front of {nodes}"),
		}}
	allLosePackets = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network | talosAPI,
		what:  "of {1} connections from here to the control-plane nodes, {2} were lost, to every node alike",
		means: "the loss is on the way that they share, most likely near this machine", impactMode: impactAndEffects, supersedes: []*symptomType{losesPackets},
		do: []remedy.Step{
			remedy.Say("look from another machine, in the nodes' own network:"), remedy.Run("vipctl doctor"),
			remedy.Say("if it finds nothing, check this machine's Wi-Fi, VPN or cable; if it finds the same, the switch or the host that all nodes share"),
		}}
	sameHardware = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode,
		what:  "{1} and {nodes} have the same hardware address, {2}",
		means: "the switch sends the packets of both to one of them: {nodes} does not respond", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("give one of them another hardware address: a cloned machine has that of its original"),
			remedy.Say("if theirs differ, {1} answers ARP for {at}: check that it has no proxy_arp, and that {nodes} has power"),
		}}
	linkFlaps = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network | talosAPI | peerLinks,
		what:  "the connection of {labels} comes and goes: {it|they} responded at first, and a moment later could be reached only through {1}",
		means: "what uses {it|them} fails now and then", impactMode: impactAndEffects,
		do: losesPackets.do}
	readVia = &symptomType{Check: NodesAnswer, Grade: Note,
		what: "{nodes} {is|are} healthy, but could be read only through {1}; directly from here: {2}"}
)

// findSilent finds the nodes that do not respond. How far a question got shows where the fault is.
func findSilent(d *Diagnosis, found *Symptoms) {
	if d.Etcd.IsCutOff() {
		addCutOff(d, found)
		return
	}
	if len(d.Snapshot.Nodes) > 1 && d.Nodes.Count(analysis.Loses) == len(d.Snapshot.Nodes) {
		lost, tried := 0, 0
		for _, n := range d.Snapshot.Each() {
			l, t := analysis.LostTo(n)
			lost, tried = lost+l, tried+t
		}
		found.add(allLosePackets, d.Nodes.Names(), fmt.Sprint(tried), fmt.Sprint(lost))
	}
	for _, n := range d.Snapshot.Each() {
		switch twin := d.Nodes.SameHardware(n); {
		case d.Etcd.IsOldAddress(n):
		case analysis.DropsNew(n) && d.Nodes.StallsHere(n):
			lost, tried := analysis.LostTo(n)
			found.add(dropsConnections, []string{n.Name}, fmt.Sprint(tried), fmt.Sprint(lost))
		case !analysis.Silent(n), analysis.Loses(n):
			findPathTo(d, found, n)
		case twin != nil:
			found.add(sameHardware, []string{n.Name}, twin.Name, n.Neighbour.Value.HardwareAddr)
		case d.Etcd.Runs(n):
			addRunning(d, found, n)
		case n.Reachable.Reason == cluster.WrongCertificate && d.Etcd.MemberOn(n) != nil:
			found.add(otherSecrets, []string{n.Name})
		default:
			addSilent(d, found, n)
		}
	}
}

// addCutOff adds that there was no answer from any node. If they are on the network of this machine, ARP shows whether they are up.
func addCutOff(d *Diagnosis, found *Symptoms) {
	why := d.Snapshot.Each()[0].Reachable.Why()
	connectsOnly := func(n *cluster.Node) bool { return analysis.TalosAPI(n) == analysis.Port }
	hasNoRoute := func(n *cluster.Node) bool {
		const inOlderSnapshots = "no route to it"
		isNoRoute := n.Reachable.Detail == cluster.DetailNoRoute || n.Reachable.Detail == inOlderSnapshots
		return n.Reachable.Reason == cluster.NoConnection && isNoRoute
	}
	switch link, answers := d.Nodes.AnswerARP(); {
	case d.Nodes.Count(connectsOnly) == len(d.Snapshot.Nodes):
		found.add(cutOffInside, d.Nodes.Names())
	case answers && d.Nodes.Count(hasNoRoute) == len(d.Snapshot.Nodes):
		found.add(refusedHere, d.Nodes.Names(), why)
	case answers:
		found.add(cutOffAbove, d.Nodes.Names(), why)
	case link != "":
		found.add(cutOffNearby, d.Nodes.Names(), link, why)
	default:
		found.add(cutOff, d.Nodes.Names(), why)
	}
}

func findPathTo(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	stallsHere := d.Nodes.StallsHere(n)
	switch others := d.Nodes.StallsWith(n); {
	case len(others) > 0 && (stallsHere || d.Nodes.IsSlowFromHere(n)):
		found.add(losesPackets, []string{n.Name}, text.List(others)).affected = slices.Concat(others, d.Etcd.LateMembers())
	case stallsHere && len(d.Nodes.AllWaitFor(n)) > 0:
		found.add(losesPackets, []string{n.Name}, text.List(d.Nodes.AllWaitFor(n)))
	case stallsHere:
		found.add(stallsFromHere, []string{n.Name})
	case n.Via != "" && !d.Snapshot.Forwarded:
		findDetour(d, found, n)
	}
	if n.Stage.Reason == cluster.Silent && n.Addresses.Reason == cluster.Silent {
		found.add(answersInPart, []string{n.Name})
	}
}

// findDetour says why a node could be read only through another one.
func findDetour(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	switch {
	case analysis.RefusesUs(n):
		found.add(credentialsRefusedBySome, []string{n.Name}, n.Via, whyRefused(d, n.ViaReason)).blockOn(d.Nodes.NamesOf(func(n *cluster.Node) bool { return !analysis.RefusesUs(n) }))
	case n.ViaCause == cluster.WrongName:
		found.add(readVia, []string{n.Name}, n.Via, n.ViaReason+"; add "+n.At()+" to its machine.certSANs")
	case n.ViaCause == cluster.NoConnection && respondedBefore(d, n):
		found.add(linkFlaps, []string{n.Name}, n.Via)
	default:
		found.add(readVia, []string{n.Name}, n.Via, n.ViaReason)
	}
}

// respondedBefore reports whether a node was reached directly by the first of two looks.
func respondedBefore(d *Diagnosis, n *cluster.Node) bool {
	if d.Snapshot.Earlier == nil {
		return false
	}
	before := d.Snapshot.Earlier.Node(n.Name)
	return before != nil && before.Via == "" && analysis.Responds(before)
}

// stepsIfSilent are what to do about a node that does not respond, by the reason.
var stepsIfSilent = map[cluster.Reason][]remedy.Step{
	cluster.NoConnection: {remedy.Say("check that {nodes} {has|have} power and network, then look at the console")},
	cluster.Refused: {remedy.Say("look again in a minute: Talos may just be starting"),
		remedy.Say("if it stays like that, look at the console of {nodes}: since a firmware update, for example, Talos may fail to unlock the disk; do not reset {it|them}: the data is still there")},
	cluster.Silent: {remedy.Run("ping -M do -s 1472 {firstNode}"),
		remedy.Say("with an answer, {nodes} {hangs|hang}: look at the console"),
		remedy.Say("without one, large packets are lost on the way: compare the MTU of the links, the switch and the tunnel")},
	cluster.Failed:    {remedy.Say("see what answers on port 50000 of {at}: another machine may have the address, or a proxy is in the way")},
	cluster.WrongName: {remedy.Say("name the node in --endpoints as its certificate does, or add {at} to machine.certSANs")},
	cluster.Maintenance: {
		remedy.Run("talosctl apply-config --insecure -n {eachNode} -f FILE"),
		remedy.Say("this configures the node; if that is lost again, a disk is missing"),
	},
	cluster.Expired: {remedy.Say("{2}")},
	cluster.WrongCertificate: {
		remedy.Say("use the talosconfig of the cluster that the node belongs to; if it has lost its configuration, apply it again:"),
		remedy.Run("talosctl apply-config --insecure -n {eachNode} -f FILE"),
	},
}

// addSilent adds a node that does not seem to run, or that reports itself why it does not take part.
func addSilent(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	reason, clocks := n.Reachable.Reason, ""
	if reason == cluster.Expired {
		clocks = d.whoseClock()
	}
	hasNoConnection := func(n *cluster.Node) bool { return n.Reachable.Reason == cluster.NoConnection }
	k := nodeSilent
	if reason == cluster.Refused {
		k = nodeRefuses
	}
	isBlocking := reason == cluster.NoConnection && d.Etcd.IsJoiningLate()
	if isBlocking {
		k = nodeBlocks
	}
	symptom := found.addAlike(string(reason), k, []string{n.Name}, n.Reachable.Why(), clocks)
	if stepsIfSilent[reason] == nil {
		reason = cluster.NoConnection
	}
	if len(symptom.nodes) == 1 {
		symptom.steps = slices.Clone(stepsIfSilent[reason])
	}
	fitSteps(d, symptom, n, reason)
	if reason == cluster.NoConnection {
		symptom.steps = slices.Concat(stepsIfMoved(d, n), stepsIfRetired(d, n), symptom.steps)
	}
	switch m := d.Etcd.MemberOn(n); {
	case m == nil:
	case reason == cluster.Maintenance:
		symptom.steps = append(symptom.steps, d.removeMember(m, remedy.OnlyIf("the node comes back under another host name, so that its old member stays"))...)
	case isBlocking, d.Nodes.Count(hasNoConnection) > 1 && d.Etcd.HasMajority() == quorum.Won:
		symptom.steps = append(symptom.steps, d.removeMember(m, remedy.OnlyIf("%s is gone for good, because its data is refused after that", n.Name))...)
	}
}

// stepsIfMoved are for a node that discovery also knows at other addresses.
func stepsIfMoved(d *Diagnosis, n *cluster.Node) []remedy.Step {
	addrs := d.Nodes.OtherAddresses(n)
	if len(addrs) == 0 {
		return nil
	}
	return []remedy.Step{
		remedy.Say("discovery knows %s at %s too, as if DHCP had changed its address: see whether it responds there:", n.Name, text.Any(addrs)),
		remedy.Run("talosctl -n %s version", addrs[0]),
		remedy.Say("if it does, reserve an address for it; if not:"),
	}
}

// stepsIfRetired are for a node without a member of etcd while others have one.
func stepsIfRetired(d *Diagnosis, n *cluster.Node) []remedy.Step {
	if len(d.Etcd.Members) == 0 || d.Etcd.MemberOn(n) != nil {
		return nil
	}
	others := slices.DeleteFunc(d.Nodes.Names(), func(name string) bool { return name == n.Name })
	return []remedy.Step{
		remedy.Say("etcd has no member on %s: if the node is retired, remove it from the talosconfig:", n.Name),
		remedy.Run("talosctl config endpoint").WithArgs(d.addressesOf(others)),
		remedy.Say("if not:"),
	}
}

// longestStart is more than the time from the first answer of a booting machine to that of its Talos API.
const longestStart = 2 * time.Minute

// fitSteps adapts the steps for nodes that do not respond if more is known than the reason.
func fitSteps(d *Diagnosis, symptom *Symptom, n *cluster.Node, reason cluster.Reason) {
	areAll := len(symptom.nodes) > 1 && len(symptom.nodes) == len(d.Snapshot.Nodes)
	silence := time.Duration(0)
	if !n.SilentSince.IsZero() {
		silence = d.Snapshot.TakenAt.Sub(n.SilentSince)
	}
	switch {
	case d.Snapshot.Forwarded && reason != cluster.Maintenance:
		symptom.steps = []remedy.Step{
			remedy.Say("see in Omni whether {nodes} {is|are} connected: without the connection to Omni, a node can still run"),
			remedy.Run("kubectl get nodes"),
			remedy.Say("if it does not run, look at its console"),
		}
	case reason == cluster.Refused && len(symptom.nodes) == 1 && silence > longestStart:
		symptom.args[0] += ", for at least " + text.Roughly(silence.Round(time.Second))
		symptom.steps = []remedy.Step{remedy.Say("look at the console of {nodes}: the machine is up, but Talos does not start; since a firmware update, for example, it may fail to unlock the disk; do not reset {it|them}: the data is still there")}
	case reason == cluster.Refused && areAll:
		symptom.steps = append(symptom.steps, remedy.Say("if it stays like that, see whether these are the nodes' addresses:"), remedy.Run("talosctl config info"))
	case reason == cluster.Maintenance && areAll:
		symptom.steps = append(symptom.steps, remedy.Say("if their disks were wiped too, etcd has no data any more, and needs a backup:"),
			remedy.Run("talosctl -n {firstNode} bootstrap --recover-from=FILE"))
	case reason == cluster.NoConnection && len(symptom.nodes) == 1 && len(n.ARP.Value) > 0:
		symptom.steps = []remedy.Step{remedy.Say("look at the console of {nodes}: it answers ARP, so it has power and network")}
	}
}

// addRunning adds a node that runs although its Talos API does not respond.
func addRunning(d *Diagnosis, found *Symptoms, n *cluster.Node) {
	reason, reached := n.Reachable.Reason, analysis.TalosAPI(n)
	switch {
	case reason == cluster.WrongCertificate && d.Nodes.Count(analysis.Responds) == 0:
		why := whyRefused(d, n.Reachable.Why()+", or this is another cluster's (see talosctl config info)")
		found.add(credentialsRefused, []string{n.Name}, why, cmp.Or(d.Snapshot.Context, "NAME"))
	case reached == analysis.Nothing:
		addWithSigns(d, found, onlyPortClosed, n)
	case reached == analysis.Port && analysis.KubeAPI(n.APIServer) == analysis.Port:
		isLeaderLost := func(n *cluster.Node) bool {
			return d.Nodes.IsLeaderSilent(n) && d.Etcd.Member(n.LatestEtcd().Value.Leader) == nil
		}
		found.add(onlySmallPackets, []string{n.Name}).affected = d.Nodes.NamesOf(isLeaderLost)
	case reason == cluster.Refused, reason == cluster.Silent:
		addWithSigns(d, found, onlyAPIDown, n)
	default:
		addSilent(d, found, n)
	}
}

func addWithSigns(d *Diagnosis, found *Symptoms, k *symptomType, n *cluster.Node) {
	symptom := found.addAlike("", k, []string{n.Name}, signs(d, n))
	if len(symptom.nodes) > 1 {
		symptom.args[0] = "kube-apiserver or etcd responds there"
	} else if k == onlyAPIDown {
		symptom.steps = d.takeDown(n, remedy.OnlyIf("its console is frozen too"), remedy.Run("vipctl power cycle %s", n.Name))
	}
	hasReadyServer := func(n *cluster.Node) bool { return n.APIServer.Value.Status == 200 }
	if len(symptom.nodes) == len(d.Snapshot.Nodes) && d.Nodes.Count(hasReadyServer) > 0 {
		symptom.steps = []remedy.Step{remedy.Say("meanwhile Kubernetes shows how they are:"), remedy.Run("kubectl get nodes")}
	}
}

// signs say by what a node that does not respond shows that it runs.
func signs(d *Diagnosis, n *cluster.Node) string {
	var signs []string
	if analysis.KubeAPI(n.APIServer) >= analysis.Packet {
		signs = append(signs, "kube-apiserver")
	}
	if d.Etcd.Connected(n) == quorum.Won {
		signs = append(signs, "etcd")
	}
	words := "its " + text.List(signs) + " " + text.Verb(signs, "responds", "respond")
	for i := range d.VIPs {
		if v := &d.VIPs[i]; v.AnsweredBy() == n.Name {
			words += ", and it has " + v.Addr.String()
		}
	}
	return words
}
