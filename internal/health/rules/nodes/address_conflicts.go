package nodes

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	addressConflict = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.Network,
		Summary:  "another device is using the IP address of {nodes}",
		Evidence: "Both {nodes} ({nodeMAC}) and {device} ({deviceMAC}) reply to ARP for {addresses}.",
		Impact:   "Connections to {nodes} can reach the other device instead.",
		Fix: []string{
			"Assign a different IP address to the device with the MAC address {deviceMAC}.",
			"If the device uses DHCP, exclude {addresses} from the DHCP pool.",
		},
	}
	duplicateMAC = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary:  "{nodes} {has|have} the same MAC address as {twin}",
		Evidence: "ARP resolves {addresses} to {mac}, which is the MAC address of {twin}.",
		Impact:   "The switch delivers the nodes' packets to {twin}, so {nodes} {is|are} unreachable.",
		Fix: []string{
			"Assign a unique MAC address to each node. A cloned VM can keep the MAC address of its source.",
			"If the MAC addresses already differ, {twin} is replying to ARP for {addresses}. " +
				"Check that proxy_arp is disabled on {twin}, and check the power of {nodes}.",
		},
	}
)

// checkAddressConflicts reports a device that replies to ARP for a node's address in addition
// to the node. A device that replies instead of the node, or for several addresses, is an ARP proxy
// such as a router or a cloud network. So is a node that replies without having the address.
func checkAddressConflicts(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	repliesByMAC := countARPRepliesByMAC(d.Nodes.Each(), d.Snapshot.VIPs)
	for _, n := range d.Nodes.Each() {
		own := slices.IndexFunc(n.ARP.Value, func(reply cluster.ARPReply) bool { return analysis.HasMACAddress(n, reply.HardwareAddr) })
		if _, hasAddress := n.Holds(n.Addr); !hasAddress || own < 0 {
			continue
		}
		for _, reply := range n.ARP.Value {
			mac := reply.HardwareAddr
			device, conflicts := "a device outside the control plane", repliesByMAC[mac] == 1
			if other := analysis.FindFirst(d.Nodes.Each(), func(n *cluster.Node) bool { return analysis.HasMACAddress(n, mac) }); other != nil {
				device = other.Name
				_, conflicts = other.Holds(n.Addr)
			}
			if conflicts && device != n.Name {
				s := found.Add(&addressConflict, n.Name).With("nodeMAC", n.ARP.Value[own].HardwareAddr).With("device", device).With("deviceMAC", mac)
				questionIdentity(d, s, n)
			}
		}
	}
}

// questionIdentity keeps an address conflict from favoring the host that responded, if etcd expects another host at its address.
func questionIdentity(d *diagnosis.Diagnosis, s *diagnosis.Symptom, n *cluster.Node) {
	m := d.Etcd.MemberOn(n)
	if m == nil || m.Hostname == "" || m.Hostname == n.Hostname.Value || n.LatestEtcd().Known() {
		return
	}
	s.With("expected", m.Hostname).Summary = "two hosts use {addresses}, and etcd expects {expected} there instead of {nodes}"
	s.Evidence = "Both {nodes} ({nodeMAC}) and another host ({deviceMAC}) reply to ARP for {addresses}."
	s.Impact, s.Breaks = "Connections to {expected} can reach {nodes} instead.", diagnosis.AllOfNode
	s.Fix = []string{
		"Check whether {deviceMAC} is the MAC address of {expected}. If so, {nodes} has the wrong machine configuration.",
		"Power off or disconnect the host that should not have {addresses}, and then correct its configuration.",
	}
}

// countARPRepliesByMAC counts the node addresses and VIPs for which each MAC address replied.
func countARPRepliesByMAC(nodes []*cluster.Node, vips []cluster.VIP) map[string]int {
	replies := map[string]int{}
	for _, n := range nodes {
		for _, reply := range n.ARP.Value {
			replies[reply.HardwareAddr]++
		}
	}
	for _, v := range vips {
		for _, reply := range v.ARP.Value {
			replies[reply.HardwareAddr]++
		}
	}
	return replies
}

// nodeWithSameMAC returns the other node whose MAC address this machine's neighbor table lists for
// an unreachable node, or nil.
func nodeWithSameMAC(d *diagnosis.Diagnosis, n *cluster.Node) *cluster.Node {
	neighbor := n.Neighbour.Value
	if !analysis.IsUnreachable(n) || neighbor.State != "reachable" { // an entry in another state may be outdated
		return nil
	}
	return analysis.FindFirst(d.Nodes.Each(), func(other *cluster.Node) bool {
		primaryInterface, _ := other.Holds(other.Addr)
		hasSameMAC := func(link cluster.Link) bool {
			return link.Name == primaryInterface && strings.EqualFold(link.HardwareAddr, neighbor.HardwareAddr)
		}
		return other != n && slices.ContainsFunc(other.Links.Value, hasSameMAC) && !analysis.HasAddress(other, n.Addr)
	})
}
