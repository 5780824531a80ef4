package rules

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var addressTaken = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: network,
	what: "two devices have the address {at}: {nodes} ({1}) and {3} ({2})", means: "connections to {nodes} can end at the other device", impactMode: impactAndEffects,
	do: []remedy.Step{
		remedy.Say("find {2} in the MAC address table of the switch, and give the device at that port another IP address"),
		remedy.Say("if it has its address from DHCP, remove {at} from the range of the DHCP server"),
	}}

// hasOthersAddress is a node that has taken the address of another, which discovery knows.
var hasOthersAddress = &symptomType{Check: NodesAnswer, Grade: Fail, breaks: allOfNode | majority, impactMode: impactAndEffects,
	what:  "{nodes} also {has|have} the addresses of {1}: {2}",
	means: "connections to {1} end at {nodes}; {1} may still run and have {3} data",
	do: []remedy.Step{
		remedy.Say("find what adds them, such as kube-vip or another load balancer for Services, and stop that:"),
		remedy.Run("kubectl get pods -A -o wide"),
		remedy.Say("do not bootstrap, recover or reset anything"),
	}}

func findTakenAddresses(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		var names, addrs []string
		for _, peer := range n.Discovery.Value {
			if peer.ControlPlane && peer.Hostname != n.Hostname.Value && len(peer.Addresses) > 0 && peer.Addresses[0] != n.Addr && d.Snapshot.VIP(peer.Addresses[0]) == nil && analysis.Has(n, peer.Addresses[0]) {
				names, addrs = append(names, peer.Hostname), append(addrs, peer.Addresses[0].String())
			}
		}
		if len(names) > 0 {
			symptom := found.add(hasOthersAddress, []string{n.Name}, text.List(names), text.List(addrs), text.Verb(names, "its", "their"))
			symptom.steps = d.dropAddresses(n)
		}
	}
}

// findOtherDevices finds other devices with the address of a node: both answer for it. A device that answers instead of
// the node, or for several addresses, only forwards packets, as routers and clouds do. So does a node that does not have
// the address.
func findOtherDevices(d *Diagnosis, found *Symptoms) {
	answersFor := map[string]int{}
	for _, n := range d.Snapshot.Each() {
		for _, r := range n.ARP.Value {
			answersFor[r.HardwareAddr]++
		}
	}
	for _, v := range d.Snapshot.VIPs {
		for _, r := range v.ARP.Value {
			answersFor[r.HardwareAddr]++
		}
	}
	for _, n := range d.Snapshot.Each() {
		own := slices.IndexFunc(n.ARP.Value, func(r cluster.ARPReply) bool { return analysis.HasHardware(n, r.HardwareAddr) })
		if _, holds := n.Holds(n.Addr); !holds || own < 0 {
			continue
		}
		for _, r := range n.ARP.Value {
			other, hasIt := "one that is not a control-plane node", answersFor[r.HardwareAddr] == 1
			if i := slices.IndexFunc(d.Snapshot.Each(), func(n *cluster.Node) bool { return analysis.HasHardware(n, r.HardwareAddr) }); i >= 0 {
				other = d.Snapshot.Each()[i].Name
				_, hasIt = d.Snapshot.Each()[i].Holds(n.Addr)
			}
			if hasIt && other != n.Name {
				found.add(addressTaken, []string{n.Name}, n.ARP.Value[own].HardwareAddr, r.HardwareAddr, other)
			}
		}
	}
}
