package vips

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	kubePrismDisabled = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Note,
		Summary: "KubePrism is disabled on {nodes}",
	}
	kubePrismWithoutPeers = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Note,
		Summary: "KubePrism on {nodes} has no other kube-apiserver to use",
	}
)

// checkKubePrism checks that the kubelets can reach the Kubernetes API while the VIP is down.
func checkKubePrism(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if len(d.VIPs) == 0 {
		return
	}
	isEnabledAnywhere := d.Nodes.Any(func(n *cluster.Node) bool { return n.KubePrism.Value })
	for _, n := range d.Nodes.Each() {
		isUpstream := func(other *cluster.Node) bool {
			return other != n && slices.Contains(n.PrismServers.Value, other.Addr.String())
		}
		switch isEnabled, isKnown := n.KubePrism.Get(); {
		case isEnabled:
			if n.PrismServers.Known() && len(d.Snapshot.Nodes) > 1 && !d.Nodes.Any(isUpstream) {
				reportKubePrism(d, found, &kubePrismWithoutPeers, n)
			}
		case isKnown && isEnabledAnywhere:
			s := found.Add(&kubePrismDisabled, n.Name)
			s.Severity, s.Impact = diagnosis.Warn, "Kubelets cannot reach the Kubernetes API while the cluster endpoint is down."
			s.AddFix("Set {prismSetting} to match the other nodes:", diagnosis.EditConfig)
		case isKnown:
			reportKubePrism(d, found, &kubePrismDisabled, n)
		}
	}
}

// reportKubePrism adds a note, unless the node's cluster endpoint is known not to be a VIP.
func reportKubePrism(d *diagnosis.Diagnosis, found *diagnosis.Report, t *diagnosis.Type, n *cluster.Node) {
	endpoint := resolveEndpoint(d, cmp.Or(n.Endpoint.Value, d.Nodes.ClientEndpoints.ClusterEndpoint()))
	if len(endpoint.Addresses) == 0 || !bypassesVIPs(d, endpoint) {
		found.Add(t, n.Name).Impact = "Kubelets cannot reach the Kubernetes API during a VIP failover."
	}
}
