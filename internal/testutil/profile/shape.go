package profile

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// defaultRelease is the Talos release of a node that no fault has changed.
var defaultRelease = snap.HealthyNode(1, nil).Version.Value.Tag

func workers(n *cluster.Node) {
	for i := 1; i <= 2; i++ {
		worker := cluster.PeerAddress{Hostname: fmt.Sprint("worker-", i), Addresses: []netip.Addr{snap.NodeAddr(20 + i)}}
		n.Discovery.Value = append(n.Discovery.Value, worker)
	}
}

func twoVIPs(s *cluster.Snapshot) { addVIP(s, snap.NodeAddr(52)) }

func dualStack(s *cluster.Snapshot) {
	for i, n := range s.Each() {
		if n.Addresses.Known() {
			snap.AddAddress(i+1, fmt.Sprintf("2001:db8::%d/64", i+1), "eth0")(s)
			n.NDISCNotify = cluster.Got(false) // the kernel's default
		}
	}
	addVIP(s, netip.MustParseAddr("2001:db8::52"))
}

// addVIP adds a VIP that has the same configuration, owners and responses as the first VIP.
func addVIP(s *cluster.Snapshot, addr netip.Addr) {
	if len(s.VIPs) == 0 {
		return
	}
	for _, response := range apiResponses(s) {
		response.Certificate.Addresses = append(slices.Clone(response.Certificate.Addresses), addr)
	}
	added := s.VIPs[0]
	added.Addr = addr
	s.VIPs = append(s.VIPs, added)
	prefix := netip.PrefixFrom(addr, addr.BitLen())
	for _, n := range s.Each() {
		if slices.Contains(n.VIPs.Value, snap.TestVIP) {
			n.VIPs.Value = append(slices.Clone(n.VIPs.Value), addr)
		}
		link, isOwner := n.Holds(snap.TestVIP)
		if !isOwner {
			continue
		}
		n.Addresses.Value = append(n.Addresses.Value, cluster.Address{Prefix: prefix, Link: link})
		if n.Layers.Known() {
			n.Layers.Value = append(n.Layers.Value, cluster.Layered{Prefix: prefix, Link: link, Layer: "operator"})
		}
	}
}

// vlan moves the addresses and the VIP from eth0 to a VLAN on that interface.
func vlan(n *cluster.Node) {
	const parent, name = "eth0", "eth0.20"
	move := func(link *string) {
		if *link == parent {
			*link = name
		}
	}
	for _, link := range n.Links.Value {
		if link.Name == parent {
			link.Name, link.Kind = name, "vlan"
			n.Links.Value = append(n.Links.Value, link)
		}
	}
	for i := range n.Addresses.Value {
		move(&n.Addresses.Value[i].Link)
	}
	for i := range n.Layers.Value {
		move(&n.Layers.Value[i].Link)
	}
	n.Campaigns.Value = slices.Clone(n.Campaigns.Value)
	for i := range n.Campaigns.Value {
		move(&n.Campaigns.Value[i])
	}
}

// dnsEndpoint replaces the VIP with a DNS name in the cluster endpoint and in the kubeconfig.
func dnsEndpoint(s *cluster.Snapshot) {
	const host = "api.example"
	endpoint := cluster.Endpoint{Name: "https://" + host + ":6443", ServerName: host, Addresses: []netip.Addr{snap.TestVIP}}
	for _, n := range s.Each() {
		if n.Endpoint.Value == vipURL {
			n.Endpoint.Value, s.ClusterEndpoint = endpoint.Name, &endpoint
		}
	}
	if s.Kubeconfig.Name == vipURL {
		s.Kubeconfig = &endpoint
	}
	for _, response := range apiResponses(s) {
		if response.Certificate.DNSNames == nil {
			response.Certificate.DNSNames = []string{"kubernetes", host}
		}
	}
}

// talos18 is the oldest supported release. It has no boot ID, and makes the VIP its own broadcast address.
func talos18(n *cluster.Node) {
	if n.Version.Value.Tag != defaultRelease {
		return
	}
	n.Version.Value.Tag, n.BootID = "v1.8.4", snap.Missing[string](cluster.Unsupported)
	for i, address := range n.Addresses.Value {
		if address.Prefix.Addr() == snap.TestVIP {
			n.Addresses.Value[i].Broadcast = snap.TestVIP
		}
	}
}

func mixedPatchReleases(n *cluster.Node) {
	if n.Name == snap.NodeName(2) && n.Version.Value.Tag == defaultRelease {
		n.Version.Value.Tag = "v1.13.4"
	}
}

// schematic is an Image Factory image with an extension service, which has no health check.
func schematic(n *cluster.Node) {
	if n.Schematic.Reason == cluster.NotAsked {
		n.Schematic = cluster.Got(strings.Repeat("c", 64))
	}
	if n.Services.Known() {
		n.Services.Value = append(n.Services.Value, cluster.Service{ID: "ext-iscsid", State: cluster.ServiceRunning})
	}
}
