package vips

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	kubePrismDisabled = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Note,
		Summary: "KubePrism is disabled on {nodes}",
		Impact:  kubeletsLoseAPI,
	}
	kubePrismWithoutPeers = diagnosis.Type{
		Check: UsedID, Severity: diagnosis.Note,
		Summary: "KubePrism on {nodes} has no other kube-apiserver to use",
		Impact:  kubeletsLoseAPI,
	}
)

const kubeletsLoseAPI = "Kubelets cannot reach the Kubernetes API during a VIP failover."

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
				found.Add(&kubePrismWithoutPeers, n.Name)
			}
		case isKnown:
			if s := found.Add(&kubePrismDisabled, n.Name); isEnabledAnywhere {
				s.Severity, s.Fix = diagnosis.Warn, []string{"Set {prismSetting} to match the other nodes:", diagnosis.EditConfig}
			}
		}
	}
}
