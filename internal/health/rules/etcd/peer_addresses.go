package etcd

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// PeerAddressesID is the ID of PeerAddressesCheck.
const PeerAddressesID = "etcd-peer-addresses"

// PeerAddressesCheck verifies that every etcd peer URL uses an address of the member's node.
var PeerAddressesCheck = diagnosis.Check{
	ID:       PeerAddressesID,
	Category: diagnosis.CategoryEtcd,
	Title:    "every etcd peer URL uses an address of the member's node",
	Impact:   "The other etcd members may be unable to reach the member.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireMembers), diagnosis.Addresses.Required(), diagnosis.EtcdConfig},
	Rules:    []diagnosis.Rule{checkPeerSubnets, checkPeerAddresses},
	Details: []string{
		"Reboot a node only when `vipctl can-i reboot NODE` allows it. A member with a wrong peer address can still " +
			"connect to the other members, but two such members cannot reach each other.",
		"By default, Talos advertises a node's lowest IP address for etcd, so an additional address, for example " +
			"from a VPN, can replace the peer address. Set `cluster.etcd.advertisedSubnets` to the nodes' subnet and " +
			"`!VIP/32` to prevent that. *Source:* [siderolabs/talos#9075](https://github.com/siderolabs/talos/issues/9075).",
	},
}

// NotOnVIPID is the ID of NotOnVIPCheck.
const NotOnVIPID = "etcd-not-on-vip"

// NotOnVIPCheck verifies that etcd does not advertise the VIP.
var NotOnVIPCheck = diagnosis.Check{
	ID:       NotOnVIPID,
	Category: diagnosis.CategoryEtcd,
	Title:    "etcd does not advertise the VIP",
	Impact:   "etcd members lose contact with each other when the VIP moves.",
	Evidence: []diagnosis.Evidence{
		diagnosis.HasVIP,
		diagnosis.FromEachNode("advertised etcd addresses", func(n *cluster.Node) cluster.Fact[[]netip.Addr] { return n.Advertise }).Required(),
	},
	Rules: []diagnosis.Rule{checkAdvertisedVIP},
	Details: []string{
		"Set etcd's `advertisedSubnets` to the nodes' subnet and `!VIP/32` (`!VIP/128` for IPv6). Change and reboot " +
			"one node at a time.",
	},
}

var (
	peerInOtherSubnet = diagnosis.Type{
		Check: PeerAddressesID, Severity: diagnosis.Warn, IsLatent: true, Breaks: diagnosis.PeerAddress,
		Summary:  "etcd on {nodes} uses a different subnet than the other members",
		Evidence: "The address is {peerAddress}, but the other members use addresses in {subnet}.",
		Fix: []string{
			"Before any node reboots, set {etcdSubnetsSetting} and {nodeIPSetting} to {subnet}{andNoVIP}:",
			diagnosis.EditAllConfigs,
		},
	}
	wrongPeerAddress = diagnosis.Type{
		Check: PeerAddressesID, Severity: diagnosis.Fail, Breaks: diagnosis.PeerAddress, Needs: diagnosis.VPNAddress,
		Summary:  "etcd has the wrong peer address for {nodes}",
		Evidence: "The member list has {peerAddresses}, but {the node is|the nodes are} at {addresses}.",
		Impact:   "The other etcd members cannot connect to {nodes}.",
		Fix:      []string{"Restore the old address, unless the change was intended. If DHCP assigns the address, reserve it."},
	}
	sharedPeerAddress = diagnosis.Type{
		Check: PeerAddressesID, Severity: diagnosis.Fail, Breaks: diagnosis.PeerAddress,
		Summary:  "etcd on {nodes} advertises a shared address",
		Evidence: "Every node has the address {peerAddress}.",
		Impact:   "A member that dials this address connects to itself.",
		Fix:      []string{setSubnets, diagnosis.EditAllConfigs},
	}
	cniPeerAddress = diagnosis.Type{
		Check: PeerAddressesID, Severity: diagnosis.Warn, IsLatent: true,
		Summary:  "etcd on {nodes} advertises an address of the CNI plugin",
		Evidence: "etcd on {node} uses {peerAddress} on {link}.",
		Impact:   "The CNI plugin needs the Kubernetes API to create that interface, so etcd cannot regain quorum after a power cut.",
		Fix:      []string{setSubnets, diagnosis.EditAllConfigs},
	}
	dhcpPeerAddress = diagnosis.Type{
		Check: PeerAddressesID, Severity: diagnosis.Note,
		Summary:  "etcd on {nodes} advertises a DHCP address",
		Evidence: "etcd on {node} uses {peerAddress}, although the node has a static address in the same subnet.",
		Fix:      []string{"Reserve the {address|addresses} on the DHCP server, or disable DHCP on the interface, one node at a time."},
	}
	advertisesVIP = diagnosis.Type{
		Check: NotOnVIPID, Severity: diagnosis.Fail,
		Summary: "etcd on {nodes} advertises the VIP {vip}",
		Fix:     []string{setSubnets, diagnosis.EditAllConfigs},
	}
)

const setSubnets = "Set {etcdSubnetsSetting} to the nodes' subnet{andNoVIP}:"

// checkPeerSubnets reports members that use a different subnet than most members. That is a failure if it does harm.
func checkPeerSubnets(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	peerAddrs := map[*cluster.Node]netip.Addr{}
	for _, n := range d.Nodes.Each() {
		if m := d.Etcd.MemberOn(n); m != nil && len(m.PeerURLs) > 0 {
			peerAddrs[n] = analysis.AddrFromURL(m.PeerURLs[0])
		}
	}
	usualSubnets := d.Nodes.SubnetOutliers(peerAddrs)
	for _, n := range d.Nodes.Each() {
		if !usualSubnets[n].IsValid() {
			continue
		}
		s := found.Add(&peerInOtherSubnet, n.Name).With("peerAddress", peerAddrs[n]).With("subnet", usualSubnets[n])
		s.AddFixIfEtcdNeedsReboot("etcd on {nodes} advertises the new address after its next reboot.")
		s.Affected = nodesUnableToDial(d, netip.AddrPortFrom(peerAddrs[n], analysis.PeerPort))
		if len(s.Affected) > 0 {
			s.Severity, s.IsLatent = diagnosis.Fail, false
			s.With("clients", s.Affected)
			s.Impact = "etcd on {clients} cannot connect to {peerAddress}. Established connections may keep working until a node reboots."
		}
	}
}

// nodesUnableToDial returns the nodes whose etcd gets no response from a peer address. An etcd that keeps exiting has no
// connections between two starts, but has logged the timeout.
func nodesUnableToDial(d *diagnosis.Diagnosis, peer netip.AddrPort) []string {
	isUnanswered := func(c cluster.Connection) bool { return c.Remote == peer && c.State == cluster.TCPSynSent }
	return d.Nodes.NamesMatching(func(n *cluster.Node) bool {
		return slices.ContainsFunc(n.Peers.Value, isUnanswered) || d.Nodes.HasJustLogged(n, peer.String()+": i/o timeout")
	})
}

// cniInterfaces are the interfaces on which Kube-OVN, Cilium, Flannel and Calico give a node an address.
var cniInterfaces = []string{"ovn0", "cilium_host", "flannel.1", "cni0", "vxlan.calico"}

// checkPeerAddresses reports members whose peer address is wrong or unreliable.
func checkPeerAddresses(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	var misaddressed, entries []string
	for _, m := range d.Etcd.Members {
		// If two members match one node, it is unknown which of them is stale.
		sharesNode := func(other *analysis.Member) bool {
			return other.Node == m.Node && other != m && other.State != analysis.Replaced
		}
		if m.State == analysis.Replaced || m.Node == nil || slices.ContainsFunc(d.Etcd.Members, sharesNode) {
			continue
		}
		if wrong := analysis.UnassignedPeerAddress(d.Snapshot, m, m.Node); wrong.IsValid() {
			misaddressed, entries = append(misaddressed, m.Name()), append(entries, wrong.String()+" for "+m.Name())
		}
		addr := analysis.PeerAddr(m)
		if d.Nodes.ClientEndpoints.IsAnycast(addr) {
			found.Add(&sharedPeerAddress, m.Name()).With("peerAddress", addr)
		}
		if link, _ := m.Node.Holds(addr); len(d.Etcd.Members) > 1 && slices.Contains(cniInterfaces, link) {
			found.Add(&cniPeerAddress, m.Name()).With("peerAddress", addr).With("link", link).AddFixIfEtcdNeedsReboot(rebootToApplySettings)
		}
		if analysis.IsExtraDHCPAddress(m.Node, addr) {
			found.Add(&dhcpPeerAddress, m.Name()).With("peerAddress", addr)
		}
	}
	if len(misaddressed) > 0 {
		s := found.Add(&wrongPeerAddress, misaddressed...).With("peerAddresses", entries)
		s.AddReboot(remedy.OnlyIf("the new address is permanent"),
			"Reboot {node}, so that Talos updates its peer address in etcd. Run {vipctl doctor} again before the next node:")
	}
}

// checkAdvertisedVIP reports members that advertise a VIP as their peer or client address.
func checkAdvertisedVIP(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, v := range d.VIPs {
		hasVIP := func(url string) bool { return analysis.AddrFromURL(url) == v.Addr }
		for _, n := range d.Nodes.Each() {
			m := d.Etcd.MemberOn(n)
			isListed := m != nil && slices.ContainsFunc(slices.Concat(m.PeerURLs, m.ClientURLs), hasVIP)
			if isListed || slices.Contains(n.Advertise.Value, v.Addr) {
				found.Add(&advertisesVIP, n.Name).On(v.Addr).AddFixIfEtcdNeedsReboot(rebootToApplySettings)
			}
		}
	}
}
