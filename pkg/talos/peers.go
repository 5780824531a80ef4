package talos

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// peersPause is the time between two questions for a node's connections. The kernel resends after 0.2, 0.6 and 1.4 s.
const peersPause = 200 * time.Millisecond

// WatchPeers reports the connections between a node's etcd and the other members, again and again. They show within two seconds that
// another node is gone. It returns when ctx has ended, or with the reason why the node does not answer.
func (c *Client) WatchPeers(ctx context.Context, way Way, report func([]cluster.Connection)) error {
	conn, ctx, err := c.open(ctx, way)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for ; ctx.Err() == nil; _ = pause.For(ctx, peersPause) {
		peers, err := readPeers(ctx, conn)
		if err != nil {
			return conn.explain(err)
		}
		report(peers)
	}
	return ctx.Err()
}
