package snap

import (
	"net/netip"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// FirewallAllowsPeers gives node i a Talos firewall that blocks by default, and accepts etcd peers only from the given subnets.
func FirewallAllowsPeers(i int, subnets ...string) Change {
	rules := []cluster.FirewallRule{{Verdict: cluster.FirewallAccept, Interfaces: []string{"lo", "siderolink", "kubespan"}}}
	for _, subnet := range subnets {
		source := &cluster.AddressSet{Include: []netip.Prefix{netip.MustParsePrefix(subnet)}}
		rules = append(rules, cluster.FirewallRule{Verdict: cluster.FirewallAccept, Source: source})
	}
	return SetFirewall(i, append(rules, cluster.FirewallRule{Verdict: cluster.FirewallDrop})...)
}

// FirewallBlocksPeers gives node i a Talos firewall that drops every new etcd peer connection.
func FirewallBlocksPeers(i int) Change { return FirewallAllowsPeers(i) }

// SetFirewall sets the firewall rules of node i, if that node is reachable.
func SetFirewall(i int, rules ...cluster.FirewallRule) Change {
	return EditNode(i, func(n *cluster.Node) {
		if n.Reachable.Known() {
			n.PeerFirewall = cluster.Got(rules)
		}
	})
}
