package kube

import (
	"context"
	"net/netip"

	core "k8s.io/api/core/v1"
)

// Cordoned reports whether the node is cordoned. It returns false if the query fails.
func (c *Client) Cordoned(ctx context.Context, at []netip.Addr, node string) bool {
	return c.readNode(ctx, at, node).Spec.Unschedulable
}

// NodeAddresses returns the internal addresses of a Node. It returns nil if the query fails.
func (c *Client) NodeAddresses(ctx context.Context, at []netip.Addr, node string) (addrs []netip.Addr) {
	for _, address := range c.readNode(ctx, at, node).Status.Addresses {
		if addr, err := netip.ParseAddr(address.Address); err == nil && address.Type == core.NodeInternalIP {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// readNode returns the zero value if the query fails.
func (c *Client) readNode(ctx context.Context, at []netip.Addr, name string) core.Node {
	nodes := &core.NodeList{}
	if err := c.listObjects(ctx, at, core.SchemeGroupVersion, "nodes", "metadata.name="+name, nodes); err != nil || len(nodes.Items) != 1 {
		return core.Node{}
	}
	return nodes.Items[0]
}
