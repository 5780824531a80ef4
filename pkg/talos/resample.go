package talos

import (
	"context"

	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ResampleEtcd reads the status of a node's etcd member again and stores the result, or the error, in n.EtcdLater.
func (c *Client) ResampleEtcd(ctx context.Context, n *cluster.Node) {
	ctx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	conn, ctx, err := c.connectToNode(ctx, *n)
	if err != nil {
		n.EtcdLater = cluster.See(cluster.EtcdStatus{}, err)
		return
	}
	defer conn.close()
	store, _ := secondEtcdStatusQuery(n).run(ctx, conn) // store records the error too
	store()
	n.EtcdLater = redact.Node(cluster.Node{EtcdLater: n.EtcdLater}).EtcdLater
}

// secondEtcdStatusQuery returns the query for the second sample of an etcd member's status.
func secondEtcdStatusQuery(n *cluster.Node) query {
	return etcdQuery(n, &n.EtcdLater, readEtcdStatus)
}
