package lint

import (
	"path"
	"slices"

	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// near counts the folders that a file has in common with a cluster.
func (c *cluster) near(at *tree.Node) int {
	return common(path.Dir(path.Clean(at.File)), c.place(), "/")
}

// judgeServices finds VIPs that the same cluster gives to its Services. Nothing in a manifest names its cluster, so it
// counts for the nearest one, unless that has a nearer pool.
func judgeServices(g *group, found found) {
	var given []services.Addresses
	for _, s := range g.sources {
		if s.read || len(g.clusters) == 0 {
			continue
		}
		for _, d := range s.documents {
			list := services.Find(d)
			given, s.read = append(given, list...), s.read || len(list) > 0
		}
	}
	for _, c := range g.clusters {
		hasNearerPool := func(a services.Addresses) bool {
			return slices.ContainsFunc(given, func(b services.Addresses) bool { return b.Pool != "" && c.near(b.At) > c.near(a.At) })
		}
		for _, vip := range c.vips {
			for _, a := range given {
				maybeTheirs := func(other *cluster) bool {
					isCluster := len(other.vips)+len(other.controlPlanes) > 0 // not only patches
					return isCluster && !slices.Contains(other.vips, vip) && other.near(a.At) >= c.near(a.At)
				}
				switch {
				case !a.Contain(vip) || slices.ContainsFunc(g.clusters, maybeTheirs):
				case a.Pool == "":
					found(a.At, Warning, "", "VIP %s is also assigned to a Kubernetes Service", vip)
				case !hasNearerPool(a):
					found(a.At, Warning, "Exclude "+vip.String()+" from the pool.", "%s contains VIP %s, so the VIP could be assigned to a Service", a.Pool, vip)
				}
			}
		}
	}
}
