package lint

import "github.com/vipctl/vipctl/pkg/lint/internal/tree"

// The rules for what the YAML library and Talos's own loader report.
const (
	Syntax  = "syntax"
	Invalid = "invalid"
)

// Rule is something that Lint checks.
type Rule struct {
	// ID never changes. It is the heading in docs/lint.md.
	ID string
	// Title is true if nothing is found.
	Title string
	find  func(*group, found)
}

// found records a finding of a rule. instead is what to write, or "".
type found func(at *tree.Node, severity Severity, instead, what string, values ...any)

// Rules has all rules, in the order of docs/lint.md.
var Rules = []Rule{
	{Syntax, "the file is valid YAML", nil},
	{Invalid, "Talos accepts the configuration", nil},

	{"release", "the Talos version supports all documents and keys", eachMachine(judgeRelease)},
	{"vip-address", "the VIP is a valid host address", eachVIP(judgeAddress)},
	{"vip-subnet", "the VIP is in a subnet of its interface", eachVIP(judgeSubnet)},
	{"vip-link", "the VIP is configured on the interface that is connected to the VIP's subnet", all(eachVIP(judgeLink), eachCluster(judgeLayerLink))},
	{"link-missing", "every referenced interface is defined", eachMachine(judgeLinkExists)},
	{"vip-link-unaddressed", "the VIP's interface has a static address or uses DHCP", eachVIP(judgeUnaddressed)},
	{"vip-taken", "the VIP does not conflict with another address", all(eachCluster(judgeTaken), judgeServices, judgeShared)},
	{"vip-cluster-network", "the VIP and node addresses are outside the pod and service subnets", eachMachine(judgeClusterNetwork)},
	{"address-prefix", "every address has a prefix length", eachMachine(judgePrefix)},
	{"gateway-unreachable", "every gateway is reachable from its interface", eachMachine(judgeGateways)},

	{"vip-alike", "all control plane nodes have the same VIPs", eachCluster(judgeAlike)},
	{"vip-links-alike", "the VIP uses the same interface on all nodes", eachCluster(judgeLinksAlike)},
	{"vlans-alike", "each VLAN has the same subnet on all nodes", eachCluster(judgeOddVLAN)},
	{"vip-on-worker", "the VIP is configured only on control plane nodes", eachMachine(judgeWorker)},
	{"machine-type", "the machine type is valid", eachMachine(judgeType)},
	{"machines-apart", "IP addresses, MAC addresses and hostnames are unique", all(eachCluster(judgeApart), eachMachine(judgeTwice))},
	{"tokens-alike", "workers have the same join tokens as the control plane", eachCluster(judgeTokens)},
	{"control-planes", "the control plane tolerates the failure of one node", eachCluster(judgeCount)},

	{"endpoint-reached", "the cluster endpoint points to the control plane and is the same on all nodes", all(
		eachCluster(judgeEndpointsAlike), eachCluster(judgeEndpointLeads), judgeForeignEndpoint,
	)},
	{"endpoint-one-machine", "the cluster endpoint does not depend on a single node", eachCluster(judgeEndpoint)},
	{"kubeprism-off", "KubePrism is enabled", eachMachine(judgeKubePrism)},
	{"subnets-only-vip", "etcd and the kubelet can use an address other than the VIP", eachMachine(judgeSubnets)},
	{"etcd-missing", "every node with the VIP configured runs etcd", eachMachine(judgeEtcd)},
	{"etcd-timeouts", "etcd uses its default timeouts", eachMachine(judgeTimeouts)},
	{"etcd-flags", "etcd 3.7 accepts all configured flags", eachMachine(judgeFlags)},
	{"ipv6-notice", "an IPv6 VIP is announced after a failover", eachVIP(judgeNotice)},

	{"talosconfig-endpoint", "the talosconfig endpoints are control plane nodes, not the VIP", judgeTalosconfigs},
	{"kubeconfig-server", "the kubeconfig points to the VIP", judgeKubeconfigs},
}

// all applies several functions for one rule.
func all(judges ...func(*group, found)) func(*group, found) {
	return func(g *group, found found) {
		for _, judge := range judges {
			judge(g, found)
		}
	}
}

func eachCluster(judge func(*cluster, found)) func(*group, found) {
	return func(g *group, found found) {
		for _, c := range g.clusters {
			judge(c, found)
		}
	}
}

func eachMachine(judge func(*cluster, *machine, found)) func(*group, found) {
	return eachCluster(func(c *cluster, found found) {
		for _, m := range c.machines {
			judge(c, m, found)
		}
	})
}

func eachVIP(judge func(*machine, *virtualIP, found)) func(*group, found) {
	return eachMachine(func(_ *cluster, m *machine, found found) {
		for _, v := range m.vips {
			judge(m, v, found)
		}
	})
}
