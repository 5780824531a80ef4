// Package rules is the last stage of lint. It finds mistakes that Talos accepts.
//
// One mistake produces one finding for each place where it occurs. If several rules or machines report the same value,
// the most severe finding remains.
package rules

import (
	"fmt"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// maxListedNames is the number of machines that a message names.
const maxListedNames = 10

// truncateNameList shortens a long list of names, so that the size of a message does not grow with the cluster.
func truncateNameList(names []string) []string {
	if len(names) <= maxListedNames {
		return names
	}
	const kept = maxListedNames - 1
	return append(names[:kept:kept], fmt.Sprintf("%d more", len(names)-kept))
}

// reportMissingSetting reports a missing setting. The finding is an error for a complete configuration. Otherwise it
// is a warning, because another file may supply the setting. Nothing is reported for a template with
// omitted blocks.
func reportMissingSetting(m *model.Machine, report reportFunc, at *tree.Node, fix, message string) {
	if m.HasOmittedBlocks {
		return
	}
	severity := finding.Error
	if !m.Complete {
		severity, message = finding.Warning, message+finding.UnlessSetElsewhere
	}
	report(at, severity, fix, "%s", message)
}

// Rule is a check that Lint performs.
type Rule struct {
	// ID is stable across releases. It is also the rule's heading in docs/lint.md.
	ID string
	// Title is a statement that is true when the rule has no findings.
	Title string
	check checkFunc
}

// checkFunc evaluates a rule, or a part of a rule.
type checkFunc func(*model.Inventory, reportFunc)

// reportFunc records a finding of the current rule. fix is the suggested correction, or "". message is a
// format string for values.
type reportFunc func(at *tree.Node, severity finding.Severity, fix, message string, values ...any)

// All lists all rules in the order of docs/lint.md.
var All = []Rule{
	{finding.Syntax, "the file is valid YAML", nil},
	{finding.Invalid, "Talos accepts the configuration", nil},

	{"release", "the Talos version supports all documents and keys", forEachMachine(CheckTalosVersionSupport)},
	{"vip-address", "the VIP is a valid host address", forEachVIP(checkVIPAddress)},
	{"vip-subnet", "the VIP is in a subnet of its interface", forEachVIP(checkVIPSubnet)},
	{"vip-link", "the VIP is configured on the interface that is connected to the VIP's subnet", combineChecks(
		forEachVIP(checkVIPLink), forEachCluster(checkSharedVIPLink),
	)},
	{"link-missing", "every referenced interface is defined", forEachCluster(checkLinkReferences)},
	{"vip-link-unaddressed", "the VIP's interface has a static address or uses DHCP", forEachVIP(checkVIPLinkHasAddress)},
	{"vip-link-dhcp", "the VIP's interface does not combine DHCP with a static address", forEachVIP(checkVIPLinkDHCP)},
	{"vip-ingress", "the VIP's interface accepts packets to the VIP", forEachMachine(checkLinkIngress)},
	{"machine-unaddressed", "every machine gets an address", forEachCluster(checkMachinesHaveAddresses)},
	{"vip-taken", "the VIP does not conflict with another address", combineChecks(
		forEachCluster(checkVIPConflicts), checkServiceConflicts, checkCrossClusterConflicts,
	)},
	{"vip-cluster-network", "the VIP and node addresses are outside the pod and service subnets", forEachCluster(checkKubernetesSubnets)},
	{"address-prefix", "every address has a prefix length", forEachMachine(checkPrefixLength)},
	{"gateway-unreachable", "every gateway is reachable from its interface", forEachMachine(checkGateways)},

	{"vip-alike", "all control plane nodes have the same VIPs", combineChecks(forEachCluster(checkVIPsMatch), checkLoneVIPs)},
	{"vip-links-alike", "the VIP uses the same interface on all nodes", combineChecks(forEachCluster(checkVIPVLANs), forEachCluster(checkVIPLinksMatch))},
	{"vlans-alike", "each VLAN has the same subnet on all nodes", forEachCluster(checkVLANSubnets)},
	{"vip-on-worker", "the VIP is configured only on control plane nodes", forEachMachine(checkVIPOnWorker)},
	{"machine-type", "the machine type is valid", forEachMachine(checkMachineType)},
	{"machines-apart", "IP addresses, MAC addresses and hostnames are unique", combineChecks(
		forEachCluster(checkDuplicateHostnamesAndAddresses), forEachMachine(checkRepeatedAddress),
	)},
	{"tokens-alike", "workers have the same join tokens as the control plane", forEachCluster(checkJoinTokens)},
	{"control-planes", "the control plane tolerates the failure of one node", forEachCluster(checkControlPlaneCount)},

	{"endpoint-reached", "the cluster endpoint points to the control plane and is the same on all nodes", combineChecks(
		forEachCluster(checkEndpointsMatch), forEachCluster(checkIssuersMatch), forEachCluster(checkEndpointTarget), checkEndpointsWithoutVIP,
	)},
	{"endpoint-one-machine", "the cluster endpoint does not depend on a single node", forEachCluster(checkSingleNodeEndpoint)},
	{"kubeprism-off", "KubePrism is enabled", combineChecks(forEachCluster(checkKubePrism), forEachMachine(checkKubePrismReadiness))},
	{"subnets-only-vip", "etcd and the kubelet can use an address other than the VIP", forEachCluster(checkAllowedSubnets)},
	{"etcd-missing", "every node with the VIP configured runs etcd", combineChecks(forEachCluster(checkEtcdConfigured), forEachCluster(checkEtcdMember))},
	{"etcd-timeouts", "etcd uses its default timeouts", forEachMachine(checkEtcdTimeouts)},
	{"etcd-flags", "etcd 3.7 accepts all configured flags", forEachMachine(checkEtcdFlags)},
	{"ipv6-notice", "an IPv6 VIP is announced after a failover", forEachVIP(checkIPv6Announcement)},
	{"vip-kubespan", "KubeSpan does not advertise the VIP", forEachCluster(checkKubeSpan)},

	{"talosconfig-endpoint", "the talosconfig endpoints are control plane nodes, not the VIP", checkTalosconfigs},
	{"kubeconfig-server", "the kubeconfig points to the VIP", checkKubeconfigs},
}

// combineChecks returns a check that runs the given checks in order.
func combineChecks(checks ...checkFunc) checkFunc {
	return func(inv *model.Inventory, report reportFunc) {
		for _, check := range checks {
			check(inv, report)
		}
	}
}

func forEachCluster(check func(*model.Cluster, reportFunc)) checkFunc {
	return func(inv *model.Inventory, report reportFunc) {
		for _, c := range inv.Clusters {
			check(c, report)
		}
	}
}

func forEachMachine(check func(*model.Cluster, *model.Machine, reportFunc)) checkFunc {
	return forEachCluster(func(c *model.Cluster, report reportFunc) {
		for _, m := range c.Machines {
			check(c, m, report)
		}
	})
}

func forEachVIP(check func(*model.Machine, *model.VIP, reportFunc)) checkFunc {
	return forEachMachine(func(_ *model.Cluster, m *model.Machine, report reportFunc) {
		for _, v := range m.VIPs {
			check(m, v, report)
		}
	})
}
