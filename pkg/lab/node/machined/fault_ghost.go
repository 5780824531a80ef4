//go:build linux

package machined

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/operator"
)

// operatorClients are the etcd clients of the node's VIP operators.
type operatorClients struct {
	mu      sync.Mutex // guards clients
	clients map[node.VIP]*clientv3.Client
}

func (c *operatorClients) set(vip node.VIP, client *clientv3.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clients == nil {
		c.clients = map[node.VIP]*clientv3.Client{}
	}
	c.clients[vip] = client
}

// disconnect ends the connections to etcd of a VIP's operators, so that they leave their keys and
// leases behind. The operators campaign again.
func (c *operatorClients) disconnect(vip netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for of, client := range c.clients {
		if of.Addr == vip {
			_ = client.ActiveConnection().Close() // first, otherwise a last request could get through
			_ = client.Close()
		}
	}
}

// ghost is a key in the queue of an election that belongs to no operator.
type ghost struct {
	client *clientv3.Client // keeps its lease alive
	lease  clientv3.LeaseID
	stop   func() // stops keeping it alive
}

// leaveGhost leaves a key in the VIP's election and keeps its lease alive.
//
// A candidate's own key stays in its place in the queue, while its operator campaigns again with a new one.
// That is what Talos before v1.12.11 and v1.13.8 did when a waiting operator was stopped. If the node is not a
// waiting candidate, a key is added at the end of the queue.
func (f *faults) leaveGhost(ctx context.Context, args node.FaultArgs) (err error) {
	vip, err := f.m.Config.FaultVIP(args)
	if err != nil {
		return err
	}
	self, err := os.Hostname()
	if err != nil {
		return err
	}
	client, err := f.m.etcd.Client(true)
	if err != nil {
		return err
	}
	stop := func() {}
	defer func() {
		if err != nil {
			stop()
			_ = client.Close()
		}
	}()
	name := cmp.Or(args["hostname"], self)
	waiting, err := waitingKey(ctx, client, vip, self)
	if err != nil {
		return err
	}
	var key string
	if waiting != nil {
		f.ghost, key = ghost{client: client, lease: clientv3.LeaseID(waiting.Lease)}, string(waiting.Key)
	} else {
		lease, err := client.Grant(ctx, int64(f.m.Config.LeaseTTL/time.Second))
		if err != nil {
			return err
		}
		f.ghost, key = ghost{client: client, lease: lease.ID}, fmt.Sprintf("%s/%x", operator.ElectionPrefix(vip), int64(lease.ID))
	}
	if _, err := client.KeepAliveOnce(ctx, f.ghost.lease); err != nil {
		return fmt.Errorf("failed to renew the lease: %w", err)
	}
	kept := f.ghost
	stop = background.Start(func(ctx context.Context) { kept.keepAlive(ctx, f.m.Log) })
	f.ghost.stop = stop
	if waiting != nil {
		f.m.operatorClients.disconnect(vip)
	}
	_, err = client.Put(ctx, key, name, clientv3.WithLease(f.ghost.lease)) // an existing key keeps its place
	return err
}

func (g ghost) keepAlive(ctx context.Context, log *log.Logger) {
	answers, err := g.client.KeepAlive(ctx, g.lease)
	if err != nil {
		log.Printf("failed to renew the stale key's lease: %v", err)
		return
	}
	for range answers {
	}
}

// waitingKey returns the key with which the host waits in the VIP's election, or nil if the host is the leader
// or not a candidate.
func waitingKey(ctx context.Context, client *clientv3.Client, vip netip.Addr, host string) (*mvccpb.KeyValue, error) {
	queue, err := client.Get(ctx, operator.ElectionPrefix(vip)+"/", clientv3.WithPrefix(),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return nil, fmt.Errorf("failed to read the VIP election: %w", err)
	}
	i := slices.IndexFunc(queue.Kvs, func(kv *mvccpb.KeyValue) bool { return string(kv.Value) == host })
	if i < 1 {
		return nil, nil
	}
	return queue.Kvs[i], nil
}

// removeGhost revokes the ghost's lease, which deletes its key.
func (f *faults) removeGhost(ctx context.Context, _ node.FaultArgs) error {
	_, err := f.ghost.client.Revoke(ctx, f.ghost.lease)
	if err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return err
	}
	f.ghost.stop()
	_ = f.ghost.client.Close()
	f.ghost = ghost{}
	return nil
}
