package snap

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// TalksTo has the others' etcds be connected with that of a node.
func TalksTo(i int) Change {
	return func(s *cluster.Snapshot) {
		for j := range s.Nodes {
			if j+1 != i && s.Nodes[j].Peers.Known() {
				s.Nodes[j].Peers.Value = append(s.Nodes[j].Peers.Value, Connection(j+1, i, "ESTABLISHED"))
			}
		}
	}
}

// BootedAll has every node boot so long ago.
func BootedAll(ago time.Duration) Change {
	return func(s *cluster.Snapshot) {
		for i := range s.Nodes {
			s.Nodes[i].BootTime = cluster.Got(TestTime.Add(-ago))
		}
	}
}

// Via has node i be read through another one.
func Via(i int) Change {
	return Node(i, func(n *cluster.Node) { n.Via, n.ViaReason = "192.0.2.1", "no response" })
}

// Stage sets the stage of node i.
func Stage(i int, stage cluster.Stage) Change {
	return Node(i, func(n *cluster.Node) { n.Stage = cluster.Got(stage) })
}

// Runs has node i run a release of Talos on a machine.
func Runs(i int, tag string) Change {
	return Node(i, func(n *cluster.Node) { n.Version = cluster.Got(cluster.Version{Tag: tag, Platform: "metal"}) })
}

// Named gives node i a host name.
func Named(i int, hostname string) Change {
	return Node(i, func(n *cluster.Node) { n.Hostname = cluster.Got(hostname) })
}

// Clock puts a node's clock ahead of ours by so many seconds.
func Clock(i int, ahead, err float64) Change {
	return Node(i, func(n *cluster.Node) { n.Clock = cluster.Got(cluster.Clock{Ahead: ahead, Error: err}) })
}

// Endpoint replaces the first endpoint of the talosconfig.
func Endpoint(e cluster.Endpoint) Change { return func(s *cluster.Snapshot) { s.Endpoints[0] = e } }

// Pod has the pod of a node's kube-apiserver be in that phase, and not ready.
func Pod(i int, phase string) Change {
	return Node(i, func(n *cluster.Node) { n.StaticPod = cluster.Got(cluster.APIServerPod{Phase: phase}) })
}

// NoPod has the pod of a node's kube-apiserver be unknown.
func NoPod(i int, reason cluster.Reason) Change {
	return Node(i, func(n *cluster.Node) { n.StaticPod = Missing[cluster.APIServerPod](reason) })
}

// Expires has the node's serving certificate end so long after testTime.
func Expires(i int, after time.Duration) Change {
	return Node(i, func(n *cluster.Node) { n.APIServer.Value.Certificate.NotAfter = TestTime.Add(after) })
}

// Candidate changes one key in the first queue.
func Candidate(i int, change func(*cluster.Candidate)) Change {
	return OnVIP(func(v *cluster.VIP) { change(&v.Elections[0].Election.Value.Candidates[i-1]) })
}

// EndpointAt is the cluster's endpoint, as all nodes have it.
func EndpointAt(url string) Change {
	return All(func(i int) Change { return Node(i, func(n *cluster.Node) { n.Endpoint = cluster.Got(url) }) })
}

// Configured are the VIPs that the node has configured.
func Configured(i int, vips ...netip.Addr) Change {
	return Node(i, func(n *cluster.Node) { n.VIPs = cluster.Got(vips) })
}

// SecondLinkDown has the second link of a node be down, and the node campaign on the first one only.
func SecondLinkDown(i int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Links.Value[1].State = "down"
		Campaigns(i, "eth0")(s)
	}
}

// TellsNeighbours has node i tell its neighbours when an IPv6 address moves there.
func TellsNeighbours(i int) Change {
	return Node(i, func(n *cluster.Node) { n.NDISCNotify = cluster.Got(true) })
}

// Link sets the state of the link of node i.
func Link(i int, state string) Change {
	return Node(i, func(n *cluster.Node) { n.Links.Value[0].State = state })
}

// Campaigns leaves the node campaigning on those links.
func Campaigns(i int, links ...string) Change {
	return Node(i, func(n *cluster.Node) { n.Campaigns = cluster.Got(links) })
}

// Agents says whether an agent runs on cp-1, on cp-2, and so on.
func Agents(runs ...bool) Change {
	return func(s *cluster.Snapshot) {
		for i := range runs {
			s.Nodes[i].Agent = cluster.Got(runs[i])
		}
	}
}

// AgentTrouble has the agent on a node say why it is unable to move the VIPs.
func AgentTrouble(i int, why string) Change {
	return Node(i, func(n *cluster.Node) { n.AgentTrouble = why })
}

// AtService has Kubernetes tell which Service has the VIP's address.
func AtService(name string) Change {
	return OnVIP(func(v *cluster.VIP) { v.Service = cluster.Got(name) })
}

// TwoVIPs adds another one, 192.0.2.51, which is on cp-1 too.
func TwoVIPs(s *cluster.Snapshot) {
	addr := NodeAddr(51)
	s.VIPs = append(s.VIPs, cluster.VIP{Addr: addr, APIServer: s.VIPs[0].APIServer})
	for i := range s.VIPs {
		server := &s.VIPs[i].APIServer.Value
		server.Certificate.Addresses = append(slices.Clone(server.Certificate.Addresses), addr)
	}
	All(func(i int) Change { return Configured(i, TestVIP, addr) })(s)
	Carries(1, "192.0.2.51/32", "eth0")(s)
}

// ByKubeVIP has another program than Talos put the VIP on cp-1.
func ByKubeVIP(s *cluster.Snapshot) {
	All(func(i int) Change { return Configured(i) })(s)
	All(func(i int) Change { return Campaigns(i) })(s)
	Wanted(1, "", "", "")(s)
}

// NoVIPs has no VIP be known.
func NoVIPs(s *cluster.Snapshot) { s.VIPs = nil }

// VIPsOnTwoLinks adds a VIP on a second link of every node, 198.51.100.50, which is on cp-2.
func VIPsOnTwoLinks(s *cluster.Snapshot) {
	addr := netip.MustParseAddr("198.51.100.50")
	s.VIPs = append(s.VIPs, cluster.VIP{Addr: addr})
	for i := range s.Nodes {
		Carries(i+1, fmt.Sprintf("198.51.100.%d/24", i+1), "eth1")(s)
		Configured(i+1, TestVIP, addr)(s)
		Campaigns(i+1, "eth0", "eth1")(s)
		s.Nodes[i].Links.Value = append(s.Nodes[i].Links.Value, cluster.Link{Name: "eth1", State: "up", HardwareAddr: Hardware(i + 11)})
	}
	Carries(2, "198.51.100.50/32", "eth1")(s)
}

// IsIPv6 makes the VIP an IPv6 address.
func IsIPv6(s *cluster.Snapshot) { s.VIPs[0].Addr = netip.MustParseAddr("2001:db8::50") }

// Nobody makes the VIP unanswered.
func Nobody(s *cluster.Snapshot) { Server(cluster.APIServer{Error: "no route to host"})(s) }
