package talos

import (
	"context"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// leaderPause is the time between two questions for the leader. An election takes a second or more.
const leaderPause = 500 * time.Millisecond

// Leaders reports the ID of the member that leads etcd, as the node's own member knows it: first the
// current one, then each new one. It returns when ctx has ended, or with the reason why the node does not
// answer.
func (c *Client) Leaders(ctx context.Context, n cluster.Node, report func(member string)) error {
	conn, ctx, err := c.reach(ctx, n)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for last := ""; ctx.Err() == nil; _ = pause.For(ctx, leaderPause) {
		asked, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
		status, err := readEtcd(asked, conn)
		cancel()
		if err != nil {
			return conn.explain(err)
		}
		if status.Leader != "" && status.Leader != last {
			last = status.Leader
			report(last)
		}
	}
	return ctx.Err()
}
