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

// operatorClients tracks the etcd clients of the node's VIP operators.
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

// disconnect closes the etcd connections of a VIP's operators, so that the operators cannot clean up their
// keys and leases. The operators then campaign again.
func (c *operatorClients) disconnect(vip netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for of, client := range c.clients {
		if of.Addr == vip {
			_ = client.ActiveConnection().Close() // close the connection first, so that no final request reaches etcd
			_ = client.Close()
		}
	}
}

// staleKey is an election key that does not belong to any running operator.
type staleKey struct {
	client *clientv3.Client // renews the lease
	lease  clientv3.LeaseID
	stop   func() // stops renewing the lease
}

// addStaleKey creates a stale key in the VIP election and keeps renewing its lease.
//
// If the node is a waiting candidate, its current key becomes stale and keeps its position in the queue,
// while the operator campaigns again with a new key. Talos before v1.12.11 and v1.13.8 behaved this way when
// a waiting operator was stopped. If the node is not a waiting candidate, a new key is added at the end of
// the queue.
func (f *faultInjector) addStaleKey(ctx context.Context, args node.FaultArgs) (err error) {
	vip, err := f.m.Config.VIPFromArgs(args)
	if err != nil {
		return err
	}
	self, err := os.Hostname()
	if err != nil {
		return err
	}
	client, err := f.m.etcd.NewFaultClient(ctx)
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
	waiting, err := findNonLeaderElectionKey(ctx, client, vip, self)
	if err != nil {
		return err
	}
	var key string
	if waiting != nil {
		f.staleKey, key = staleKey{client: client, lease: clientv3.LeaseID(waiting.Lease)}, string(waiting.Key)
	} else {
		lease, err := client.Grant(ctx, int64(f.m.Config.LeaseTTL/time.Second))
		if err != nil {
			return err
		}
		f.staleKey, key = staleKey{client: client, lease: lease.ID}, fmt.Sprintf("%s/%x", operator.ElectionPrefix(vip), int64(lease.ID))
	}
	if _, err := client.KeepAliveOnce(ctx, f.staleKey.lease); err != nil {
		return fmt.Errorf("failed to renew the lease: %w", err)
	}
	kept := f.staleKey
	stop = background.Start(func(ctx context.Context) { kept.keepAlive(ctx, f.m.Log) })
	f.staleKey.stop = stop
	if waiting != nil {
		f.m.operatorClients.disconnect(vip)
	}
	_, err = client.Put(ctx, key, name, clientv3.WithLease(f.staleKey.lease)) // an existing key keeps its position in the queue
	return err
}

func (g staleKey) keepAlive(ctx context.Context, log *log.Logger) {
	responses, err := g.client.KeepAlive(ctx, g.lease)
	if err != nil {
		log.Printf("failed to renew the stale key's lease: %v", err)
		return
	}
	for range responses {
	}
}

// findNonLeaderElectionKey returns the host's key in the VIP election. It returns nil if the host is the election
// leader or is not a candidate.
func findNonLeaderElectionKey(ctx context.Context, client *clientv3.Client, vip netip.Addr, host string) (*mvccpb.KeyValue, error) {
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

// removeStaleKey revokes the stale key's lease, which deletes the key.
func (f *faultInjector) removeStaleKey(ctx context.Context, _ node.FaultArgs) error {
	_, err := f.staleKey.client.Revoke(ctx, f.staleKey.lease)
	if err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		return err
	}
	f.staleKey.stop()
	_ = f.staleKey.client.Close()
	f.staleKey = staleKey{}
	return nil
}
