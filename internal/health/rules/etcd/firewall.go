package etcd

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var firewallRules = diagnosis.FromEachNode("firewall rules", func(n *cluster.Node) cluster.Fact[[]cluster.FirewallRule] { return n.PeerFirewall }).
	Confirms("the Talos firewall allows etcd's peer connections").OnlyForActions()

// FirewallBlocksPeers is latent, so that a roll can repair the firewall. The safety policy refuses other disruptions.
var FirewallBlocksPeers = diagnosis.Type{
	Check: PeersID, Severity: diagnosis.Warn, IsLatent: true, Harm: diagnosis.Unintended,
	Supersedes: []*diagnosis.Type{&inboundBlocked},
	Summary:    "the Talos firewall on {nodes} blocks etcd's port 2380",
	Evidence:   "It drops new connections from {clients}.",
	Impact:     "etcd depends on the outbound connections from {nodes}. Followers cannot renew leases through a leader that blocks them.",
}

// checkFirewall reports the nodes whose firewall drops the connections of other members. Two members stay connected as long
// as either can dial the other.
func checkFirewall(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	firewall := d.Etcd.Peers.Firewall
	var servers, clients, isolated []string
	for _, n := range d.Nodes.Each() {
		for _, client := range firewall.BlockedClients(n) {
			servers, clients = text.AppendUnique(servers, n.Name), text.AppendUnique(clients, client.Name)
			if firewall.Drops(n, client) {
				isolated = text.AppendUnique(isolated, n.Name)
			}
		}
	}
	if len(servers) == 0 {
		return
	}
	slices.Sort(clients)
	s := found.Add(&FirewallBlocksPeers, servers...).With("clients", clients)
	s.Steps = d.AllowPeersSteps(d.Nodes.FilterByNames(servers))
	if len(isolated) == 0 {
		return
	}
	s.With("isolated", isolated)
	s.Severity, s.Blocks, s.BlockedNodes = diagnosis.Fail, diagnosis.WithBoot, isolated
	s.Impact = "A member cannot reconnect to its peers after a restart. Do not reboot {isolated}."
	s.BlockReason = "etcd could not reconnect to its peers, because the Talos firewall on {isolated} blocks port 2380"
	if slices.ContainsFunc(d.Etcd.Peers.Partitioned, func(p [2]*analysis.Member) bool { return isSeparatedByFirewall(d, p) }) {
		s.Breaks = diagnosis.PeerLinks
	}
}

func isSeparatedByFirewall(d *diagnosis.Diagnosis, p [2]*analysis.Member) bool {
	return d.Etcd.Peers.Firewall.Drops(p[0].Node, p[1].Node) && d.Etcd.Peers.Firewall.Drops(p[1].Node, p[0].Node)
}
