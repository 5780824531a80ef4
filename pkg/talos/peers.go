package talos

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// peerPollInterval is the delay between two queries for a node's connections. The kernel retransmits after
// 0.2s, 0.6s and 1.4s.
const peerPollInterval = 200 * time.Millisecond

// WatchPeers polls the connections between a node's etcd member and its peers, and calls report with each
// sample. The failure of a peer shows in these connections within two seconds. WatchPeers returns when ctx is
// done or a query fails.
func (c *Client) WatchPeers(ctx context.Context, route Route, report func([]cluster.Connection)) error {
	conn, ctx, err := c.connect(ctx, route)
	if err != nil {
		return err
	}
	defer conn.close()
	for ; ctx.Err() == nil; _ = pause.For(ctx, peerPollInterval) {
		peers, err := readPeerConnections(ctx, conn)
		if err != nil {
			return conn.classifyError(err)
		}
		report(peers)
	}
	return ctx.Err()
}

// AwaitDroppedConnections returns those of the peer addresses to which the node's etcd has to repeat a connection attempt within
// the limit.
func (c *Client) AwaitDroppedConnections(ctx context.Context, n cluster.Node, peers []netip.Addr, limit time.Duration) (dropped []netip.Addr) {
	route, err := c.routeTo(n)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_ = c.WatchPeers(ctx, route, func(connections []cluster.Connection) { // it always ends with an error
		for _, connection := range connections {
			addr := connection.Remote.Addr()
			isRepeated := connection.State == cluster.TCPSynSent && connection.Retransmits > 0
			if isRepeated && slices.Contains(peers, addr) && !slices.Contains(dropped, addr) {
				dropped = append(dropped, addr)
			}
		}
		if len(dropped) == len(peers) {
			cancel()
		}
	})
	return dropped
}
