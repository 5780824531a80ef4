package rules

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

func checkTalosconfigs(inv *model.Inventory, report reportFunc) {
	for _, context := range inv.Contexts {
		endpoints := context.Get("endpoints").Items()
		hasOther := slices.ContainsFunc(endpoints, func(at *tree.Node) bool {
			_, isVIP, node := inv.FindClusterByHost(at.Text())
			return !isVIP && (node == nil || node.Role != schema.Worker)
		})
		for _, at := range endpoints {
			c, isVIP, node := inv.FindClusterByHost(at.Text())
			switch {
			case isVIP && hasOther:
				report(at, finding.Note, "", "the VIP is unnecessary as a talosconfig endpoint because other endpoints are listed")
			case isVIP:
				report(at, finding.Error, renderEndpointList(c),
					"the talosconfig uses the VIP as its endpoint, so talosctl cannot connect while the VIP is down")
			case node != nil && node.Role == schema.Worker:
				report(at, finding.Warning, renderEndpointList(c), "talosconfig endpoint %s is a worker and cannot proxy requests to other nodes", node.Name)
			}
		}
		for _, at := range context.Get("nodes").Items() {
			if c, isVIP, _ := inv.FindClusterByHost(at.Text()); isVIP {
				report(at, finding.Warning, renderEndpointList(c),
					"the talosconfig lists the VIP under nodes, so talosctl targets a different node after each failover")
			}
		}
	}
}

// renderEndpointList returns a YAML list with one address per control plane node, for use in a talosconfig.
func renderEndpointList(c *model.Cluster) string {
	var list []string
	for _, m := range model.LimitCandidates(c.ControlPlanes) {
		if own := m.KnownAddresses(); len(own) > 0 {
			list = append(list, "- "+own[0].Addr().String())
		}
	}
	return strings.Join(model.Unique(list), "\n")
}

func checkKubeconfigs(inv *model.Inventory, report reportFunc) {
	for _, entry := range inv.KubeClusters {
		at := entry.Get("cluster", "server")
		c, isVIP, node := inv.FindClusterByHost(at.Text())
		if !isVIP && node != nil && len(c.VIPs) > 0 {
			report(at, finding.Warning, replaceHostWithVIP(c, at.Text()),
				"the kubeconfig points to %s instead of the VIP, so kubectl fails when that node is down", node.Name)
		}
	}
}
