package talos

import (
	"context"
	"net/netip"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/resources/network"
)

// Presence holds a node's addresses and boot time. It describes the state of a node that has become reachable
// again.
type Presence struct {
	Addresses []netip.Addr
	Uptime    time.Duration // accurate to a few percent
	Booted    time.Time     // on the node's clock
}

// Presence queries a node directly for its addresses and boot time.
func (c *Client) Presence(ctx context.Context, node netip.Addr) (p Presence, err error) {
	conn, ctx, err := c.connect(ctx, Direct(node))
	if err != nil {
		return p, err
	}
	defer conn.close()
	kernel, err := readBootTimeAndUptime(ctx, conn)
	if err == nil {
		p.Uptime, p.Booted = time.Duration(kernel.Uptime*float64(time.Second)), kernel.BootedAt
		p.Addresses, err = listResources(func(r *network.AddressStatus) netip.Addr { return r.TypedSpec().Address.Addr() })(ctx, conn)
	}
	return p, conn.classifyError(err)
}

// AnswersThrough reports whether a node's Talos API responds to a request that is forwarded by the node at
// address via. If both addresses are equal, the request is direct. A false result means only that the request
// did not succeed before ctx was done.
func (c *Client) AnswersThrough(ctx context.Context, via, node netip.Addr) bool {
	route := Direct(via)
	if node != via {
		route.Node = node.String()
	}
	conn, ctx, err := c.connect(ctx, route)
	if err != nil {
		return false
	}
	defer conn.close()
	_, err = readHostname(ctx, conn)
	return err == nil
}
