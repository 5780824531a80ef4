package lint

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// clusterWith returns the cluster that has a host as a VIP, or as the address of a machine.
func (g *group) clusterWith(host string) (c *cluster, isVIP bool, holder *machine) {
	for _, c := range g.clusters {
		isVIP, holder := c.hasVIP(host), c.holder(host)
		if isVIP || holder != nil {
			return c, isVIP, holder
		}
	}
	return nil, false, nil
}

// listed returns the hosts that talosconfigs list as endpoints or nodes.
func (g *group) listed() (hosts []string) {
	for _, context := range g.contexts {
		for _, at := range slices.Concat(context.Get("endpoints").Items(), context.Get("nodes").Items()) {
			hosts = append(hosts, hostOf(at.Text()))
		}
	}
	return hosts
}

func judgeTalosconfigs(g *group, found found) {
	for _, context := range g.contexts {
		endpoints := context.Get("endpoints").Items()
		hasOther := slices.ContainsFunc(endpoints, func(at *tree.Node) bool {
			_, isVIP, holder := g.clusterWith(hostOf(at.Text()))
			return !isVIP && (holder == nil || holder.kind != worker)
		})
		for _, at := range endpoints {
			c, isVIP, holder := g.clusterWith(hostOf(at.Text()))
			switch {
			case isVIP && hasOther:
				found(at, Note, "", "the VIP is unnecessary as a talosconfig endpoint because other endpoints are listed")
			case isVIP:
				found(at, Error, c.addresses(), "the talosconfig uses the VIP as its endpoint, so talosctl cannot connect while the VIP is down")
			case holder != nil && holder.kind == worker:
				found(at, Warning, c.addresses(), "talosconfig endpoint %s is a worker and cannot proxy requests to other nodes", holder.name)
			}
		}
		for _, at := range context.Get("nodes").Items() {
			if c, isVIP, _ := g.clusterWith(hostOf(at.Text())); isVIP {
				found(at, Warning, c.addresses(), "the talosconfig lists the VIP under nodes, so talosctl targets a different node after each failover")
			}
		}
	}
}

// addresses lists an address of each control-plane node, as a talosconfig does.
func (c *cluster) addresses() string {
	var list []string
	for _, m := range c.controlPlanes {
		if own := m.own(); len(own) > 0 {
			list = text.Add(list, "- "+own[0].Addr().String())
		}
	}
	return strings.Join(list, "\n")
}

func judgeKubeconfigs(g *group, found found) {
	for _, entry := range g.kubeClusters {
		at := entry.Get("cluster", "server")
		c, isVIP, holder := g.clusterWith(hostOf(at.Text()))
		if !isVIP && holder != nil && len(c.vips) > 0 {
			found(at, Warning, c.byVIP(at.Text()), "the kubeconfig points to %s instead of the VIP, so kubectl fails when that node is down", holder.name)
		}
	}
}
