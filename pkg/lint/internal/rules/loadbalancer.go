package rules

import (
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// countSharedDirectories returns the number of leading directories that a node's file shares with the cluster's location.
func countSharedDirectories(c *model.Cluster, at *tree.Node) int {
	return schema.CountCommonSegments(path.Dir(at.File), c.Location(), "/")
}

// checkServiceConflicts reports VIPs that a Service requests or that a load balancer pool is likely to assign.
// Manifests do not name their cluster, so each is attributed to the cluster in the closest directory. A pool is ignored
// if that cluster has a closer pool.
func checkServiceConflicts(inv *model.Inventory, report reportFunc) {
	pools := make(map[string]bool) // the directories that enclose a pool
	for _, a := range inv.Services {
		for directory := range model.EnclosingPaths(path.Dir(a.At.File)) {
			pools[directory] = pools[directory] || a.Pool != ""
		}
	}
	for _, a := range inv.Services {
		nearby := inv.ClusterIndex.Lookup(path.Dir(a.At.File), model.IndexKey{})
		for _, c := range nearby {
			for _, vip := range c.VIPs {
				mayBelongTo := func(other *model.Cluster) bool {
					isCluster := len(other.VIPs)+len(other.ControlPlanes) > 0 // false for a group of patches only
					return isCluster && !slices.Contains(other.VIPs, vip) && countSharedDirectories(other, a.At) >= countSharedDirectories(c, a.At)
				}
				switch {
				case !a.Contains(vip) || a.IsAPIServer || slices.ContainsFunc(nearby, mayBelongTo):
				case a.Pool == "":
					report(a.At, finding.Warning, "", "VIP %s is also assigned to a Kubernetes Service", vip)
				case c.ServiceAddresses[vip]: // the Service is the cause
				case isReservedForServices(c, a) && !hasCloserPool(c, a.At, pools):
					report(a.At, finding.Warning, "Exclude "+vip.String()+" from the pool.",
						"%s contains VIP %s, so the VIP could be assigned to a Service", a.Pool, vip)
				}
			}
		}
	}
}

// isReservedForServices reports whether a pool is meant for automatic assignment. A pool that covers the node network
// would also assign the addresses of the nodes and the router, so its users choose the address of each Service.
func isReservedForServices(c *model.Cluster, pool services.Addresses) bool {
	return !pool.IsWholeSubnet() && !slices.ContainsFunc(model.LimitCandidates(c.Machines), func(m *model.Machine) bool {
		return slices.ContainsFunc(m.KnownAddresses(), func(a model.Address) bool { return pool.Contains(a.Addr()) })
	})
}

// hasCloserPool reports whether a pool shares more directories with the cluster than the given node does.
func hasCloserPool(c *model.Cluster, at *tree.Node, pools map[string]bool) bool {
	for directory := range model.EnclosingPaths(c.Location()) {
		if pools[directory] {
			return strings.Count(directory, "/") > countSharedDirectories(c, at)
		}
	}
	return false
}
