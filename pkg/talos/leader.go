package talos

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// leaderPollInterval is the delay between two queries for the etcd leader. An election takes at least a
// second.
const leaderPollInterval = 500 * time.Millisecond

// Leaders polls the node's etcd member, and calls report with the member ID of the current leader and of each
// new leader. It returns when ctx is done or a query fails.
func (c *Client) Leaders(ctx context.Context, n cluster.Node, report func(member string)) error {
	conn, ctx, err := c.connectToNode(ctx, n)
	if err != nil {
		return err
	}
	defer conn.close()
	for last := ""; ctx.Err() == nil; _ = pause.For(ctx, leaderPollInterval) {
		queryCtx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout)
		status, err := readEtcdStatus(queryCtx, conn)
		cancel()
		if err != nil {
			return conn.classifyError(err)
		}
		if status.Leader != "" && status.Leader != last {
			last = status.Leader
			report(last)
		}
	}
	return ctx.Err()
}
