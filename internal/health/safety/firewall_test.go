package safety

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var allBlockPeers = snap.ForEachNode(snap.FirewallBlocksPeers)

func allAllow(subnets ...string) snap.Change {
	return snap.ForEachNode(func(i int) snap.Change { return snap.FirewallAllowsPeers(i, subnets...) })
}

func allHaveRules(rules ...cluster.FirewallRule) snap.Change {
	return snap.ForEachNode(func(i int) snap.Change { return snap.SetFirewall(i, rules...) })
}

func TestRebootRequiresAFirewallThatLetsEtcdReconnect(t *testing.T) {
	accept, drop := cluster.FirewallRule{Verdict: cluster.FirewallAccept}, cluster.FirewallRule{Verdict: cluster.FirewallDrop}
	dropExcept := func(subnet string, excluded ...netip.Prefix) cluster.FirewallRule {
		source := &cluster.AddressSet{Include: []netip.Prefix{netip.MustParsePrefix(subnet)}, Exclude: excluded, Invert: true}
		return cluster.FirewallRule{Verdict: cluster.FirewallDrop, Source: source}
	}
	kubeSpan := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.KubeSpan = cluster.Got(cluster.KubeSpan{Enabled: true}) })
	})
	unread := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.PeerFirewall = snap.Missing[[]cluster.FirewallRule](cluster.Silent) })
	}
	runCases(t, Request{Action: Reboot, Node: "cp-2"}, map[string]policyCase{
		"all nodes block the port":    {policyOf(3, allBlockPeers), "return(cp-2)"},
		"only the target blocks it":   {policyOf(3, snap.FirewallBlocksPeers(2)), ""},
		"only the others block it":    {policyOf(3, snap.FirewallBlocksPeers(1), snap.FirewallBlocksPeers(3)), ""},
		"the target and one other":    {policyOf(3, snap.FirewallBlocksPeers(1), snap.FirewallBlocksPeers(2)), "return(cp-2)"},
		"the subnet is allowed":       {policyOf(3, allAllow("192.0.2.0/24")), ""},
		"each node is allowed":        {policyOf(3, allAllow("192.0.2.1/32", "192.0.2.2/32", "192.0.2.3/32")), ""},
		"another subnet is allowed":   {policyOf(3, allAllow("198.51.100.0/24")), "return(cp-2)"},
		"only the VIP is allowed":     {policyOf(3, allAllow("192.0.2.50/32")), "return(cp-2)"},
		"only IPv6 is allowed":        {policyOf(3, allAllow("::/0")), "return(cp-2)"},
		"accept, with a right rule":   {policyOf(3, allHaveRules(dropExcept("192.0.2.0/24"), accept)), ""},
		"accept, with a wrong rule":   {policyOf(3, allHaveRules(dropExcept("10.0.0.0/8"), accept)), "return(cp-2)"},
		"accept, with an exception":   {policyOf(3, allHaveRules(dropExcept("0.0.0.0/0", netip.MustParsePrefix("192.0.2.0/24")), accept)), "return(cp-2)"},
		"KubeSpan carries the peers":  {policyOf(3, allBlockPeers, kubeSpan), ""},
		"a rule cannot be evaluated":  {policyOf(3, allHaveRules(cluster.FirewallRule{}, drop)), ""},
		"the target's rules are lost": {policyOf(3, allBlockPeers, unread(2)), "return?(cp-2)"},
		"the others' rules are lost":  {policyOf(3, allBlockPeers, unread(1), unread(3)), "return?(cp-2)"},
	})
}

func TestFirewallBlocksADrillButNotItsRepair(t *testing.T) {
	runCases(t, Request{Action: Reboot, Procedure: Drill, Node: "cp-2"}, map[string]policyCase{
		"the connections have survived": {policyOf(3, snap.FirewallBlocksPeers(3)), ""},
		"the connections are lost":      {policyOf(3, snap.FirewallBlocksPeers(3), snap.BlocksInboundPeers(3)), "etcd-peers-connected(cp-3)"},
	})
	expectBlockers(t, "repair", policyOf(3, allBlockPeers).Blockers(Request{Action: Reconfigure, Procedure: Roll, Node: "cp-2"}), "")
}

// In these snapshots, the Talos firewall of every node blocks port 2380, but the rules were not collected.
func TestNoNodeIsKnownToReturnWhileItsPeerConnectionsFail(t *testing.T) {
	for _, name := range []string{"talos-main-firewall-looks-like-a-partition", "talos-main-firewall-drops-few-attempts"} {
		s := snap.Load(t, "../../../pkg/checks/testdata/causes/"+name+".json")
		for _, n := range s.Each() {
			if blockers := NewPolicy(rules.Diagnose(s)).Blockers(Request{Action: Reboot, Node: n.Name}); len(blockers) == 0 {
				t.Errorf("%s: a reboot of %s has no blocker", name, n.Name)
			}
		}

		allBlockPeers(s)
		p := NewPolicy(rules.Diagnose(s))
		for _, n := range s.Each() {
			expectBlockers(t, name+" with the rules", p.Blockers(Request{Action: Reboot, Node: n.Name}), "return("+n.Name+")")
			blockers := p.Blockers(Request{Action: Reconfigure, Procedure: Roll, Node: n.Name})
			if slices.ContainsFunc(blockers, func(b Blocker) bool { return b.ID == BlockerQuorum || ConcernsEtcd(b) }) {
				t.Errorf("%s: the repair of %s has the blockers %+v", name, n.Name, blockers)
			}
		}
	}
}

func TestDroppedProbesBlockBothEnds(t *testing.T) {
	p := policyOf(3, snap.EditNode(2, func(n *cluster.Node) { n.DroppedPeers = []netip.Addr{snap.NodeAddr(1)} }))
	for node, want := range map[string]string{"cp-1": "return?(cp-1)", "cp-2": "return?(cp-2)", "cp-3": ""} {
		expectBlockers(t, node, p.Blockers(Request{Action: Reboot, Node: node}), want)
	}
}
