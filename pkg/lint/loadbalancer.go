package lint

import (
	"path"
	"slices"

	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// proximity returns the number of leading directories that a node's file shares with the cluster's location.
func (c *cluster) countSharedDirectories(at *tree.Node) int {
	return countCommonSegments(path.Dir(path.Clean(at.File)), c.location(), "/")
}

// checkServiceConflicts reports VIPs that a Service requests or that a load balancer pool contains. Manifests
// do not name their cluster, so each is attributed to the cluster in the closest directory. A pool is ignored
// if that cluster has a closer pool.
func checkServiceConflicts(g *fileGroup, report reportFunc) {
	var assigned []services.Addresses
	for _, s := range g.sources {
		if s.consumed || len(g.clusters) == 0 {
			continue
		}
		for _, d := range s.documents {
			list := services.Find(d)
			assigned, s.consumed = append(assigned, list...), s.consumed || len(list) > 0
		}
	}
	for _, c := range g.clusters {
		hasNearerPool := func(a services.Addresses) bool {
			return slices.ContainsFunc(assigned, func(b services.Addresses) bool {
				return b.Pool != "" && c.countSharedDirectories(b.At) > c.countSharedDirectories(a.At)
			})
		}
		for _, vip := range c.vips {
			for _, a := range assigned {
				mayBelongTo := func(other *cluster) bool {
					isCluster := len(other.vips)+len(other.controlPlanes) > 0 // false for a group of patches only
					return isCluster && !slices.Contains(other.vips, vip) && other.countSharedDirectories(a.At) >= c.countSharedDirectories(a.At)
				}
				switch {
				case !a.Contains(vip) || slices.ContainsFunc(g.clusters, mayBelongTo):
				case a.Pool == "":
					report(a.At, Warning, "", "VIP %s is also assigned to a Kubernetes Service", vip)
				case !hasNearerPool(a):
					report(a.At, Warning, "Exclude "+vip.String()+" from the pool.", "%s contains VIP %s, so the VIP could be assigned to a Service", a.Pool, vip)
				}
			}
		}
	}
}
