package lint

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// countSharedDirectories returns the number of leading directories that a node's file shares with the cluster's location.
func (c *cluster) countSharedDirectories(at *tree.Node) int {
	return countCommonSegments(path.Dir(path.Clean(at.File)), c.location(), "/")
}

// readServices collects the addresses of Services and load balancer pools from the Kubernetes manifests.
func (g *fileGroup) readServices() {
	for _, s := range g.sources {
		if s.consumed || len(g.clusters) == 0 {
			continue
		}
		for _, d := range s.documents {
			list := services.Find(d)
			g.services, s.consumed = append(g.services, list...), s.consumed || len(list) > 0
		}
	}
	requested := make(map[netip.Addr]bool)
	for _, a := range g.services {
		requested[a.Addr()] = true
	}
	for _, c := range g.clusters {
		c.serviceAddresses = requested
	}
}

// checkServiceConflicts reports VIPs that a Service requests or that a load balancer pool is likely to assign.
// Manifests do not name their cluster, so each is attributed to the cluster in the closest directory. A pool is ignored
// if that cluster has a closer pool.
func checkServiceConflicts(g *fileGroup, report reportFunc) {
	pools := make(map[string]bool) // the directories that enclose a pool
	for _, a := range g.services {
		for directory := range enclosingPaths(path.Dir(path.Clean(a.At.File))) {
			pools[directory] = pools[directory] || a.Pool != ""
		}
	}
	for _, a := range g.services {
		nearby := g.clusterIndex.lookup(path.Dir(path.Clean(a.At.File)), indexKey{})
		for _, c := range nearby {
			for _, vip := range c.vips {
				mayBelongTo := func(other *cluster) bool {
					isCluster := len(other.vips)+len(other.controlPlanes) > 0 // false for a group of patches only
					return isCluster && !slices.Contains(other.vips, vip) && other.countSharedDirectories(a.At) >= c.countSharedDirectories(a.At)
				}
				switch {
				case !a.Contains(vip) || a.IsAPIServer || slices.ContainsFunc(nearby, mayBelongTo):
				case a.Pool == "":
					report(a.At, Warning, "", "VIP %s is also assigned to a Kubernetes Service", vip)
				case c.serviceAddresses[vip]: // the Service is the cause
				case c.isReservedForServices(a) && !c.hasCloserPool(a.At, pools):
					report(a.At, Warning, "Exclude "+vip.String()+" from the pool.", "%s contains VIP %s, so the VIP could be assigned to a Service", a.Pool, vip)
				}
			}
		}
	}
}

// isReservedForServices reports whether a pool is meant for automatic assignment. A pool that covers the node network
// would also assign the addresses of the nodes and the router, so its users choose the address of each Service.
func (c *cluster) isReservedForServices(pool services.Addresses) bool {
	return !pool.IsWholeSubnet() && !slices.ContainsFunc(limitCandidates(c.machines), func(m *machine) bool {
		return slices.ContainsFunc(m.knownAddresses(), func(a address) bool { return pool.Contains(a.Addr()) })
	})
}

// hasCloserPool reports whether a pool shares more directories with the cluster than the given node does.
func (c *cluster) hasCloserPool(at *tree.Node, pools map[string]bool) bool {
	for directory := range enclosingPaths(c.location()) {
		if pools[directory] {
			return strings.Count(directory, "/") > c.countSharedDirectories(at)
		}
	}
	return false
}
