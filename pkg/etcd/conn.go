package etcd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/keepalive"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Conn is a permanent connection to the etcd of one node, for several questions a second. It reconnects by
// itself.
type Conn struct{ conn *grpc.ClientConn }

// reconnect retries a broken connection soon, because a node that has just booted may be the next owner.
var reconnect = backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}

// alive has a connection end if nothing was acknowledged on it for a while. Otherwise it would hang for up to two minutes after
// the network has been down: the kernel waits longer before each attempt to send again. etcd allows a ping every 5 s.
var alive = keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}

// Open returns a connection to the etcd of a node. It may not be established yet. The error is that of the
// credentials.
func (c *Client) Open(ctx context.Context, node netip.Addr) (*Conn, error) {
	begun := time.Now()
	conn, err := c.connect(ctx, node, grpc.WithKeepaliveParams(alive), grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: time.Second}))
	if err != nil {
		return nil, explain(ctx, err, begun)
	}
	conn.Connect()
	return &Conn{conn}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// IsConnected reports whether the connection is established. If it had ended because it was not used, it is opened again.
func (c *Conn) IsConnected() bool {
	state := c.conn.GetState()
	if state == connectivity.Idle {
		c.conn.Connect()
	}
	return state == connectivity.Ready
}

// Queue reads the election of a VIP, owner first, without the times of the leases. A member without a
// leader returns an error at once.
func (c *Conn) Queue(ctx context.Context, vip netip.Addr) ([]cluster.Candidate, error) {
	return c.candidates(ctx, queueOf(vip))
}

// Elections reads the queues of all VIPs, as Queue does for one.
func (c *Conn) Elections(ctx context.Context) (map[netip.Addr][]cluster.Candidate, error) {
	all, err := c.candidates(ctx, prefix)
	return byVIP(all), err
}

func (c *Conn) candidates(ctx context.Context, prefix string) ([]cluster.Candidate, error) {
	begun := time.Now()
	keys, err := keysIn(ctx, c.conn, prefix)
	list := make([]cluster.Candidate, len(keys.GetKvs()))
	for i, kv := range keys.GetKvs() {
		list[i] = candidate(kv)
	}
	return list, explain(ctx, err, begun)
}

// Revoke ends a lease, given as in cluster.Candidate, which deletes its key. It returns false if the lease
// no longer exists.
func (c *Conn) Revoke(ctx context.Context, lease string) (existed bool, err error) {
	begun := time.Now()
	id, err := strconv.ParseInt(lease, 16, 64)
	if err != nil {
		return false, err
	}
	_, err = pb.NewLeaseClient(c.conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id})
	if errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound) {
		return false, nil
	}
	return err == nil, explain(ctx, err, begun)
}

// Winners reports the host name of the node that wins the election of a VIP, as the etcd on that node sees
// it: first the current one, then each new one. The winner is first in the queue. It returns when ctx has
// ended, or with the reason why the member does not answer.
func (c *Client) Winners(ctx context.Context, node, vip netip.Addr, report func(hostname string)) error {
	begun := time.Now()
	conn, err := c.Open(ctx, node)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	changes, err := pb.NewWatchClient(conn.conn).Watch(ctx)
	if err == nil {
		err = changes.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte(queueOf(vip)), RangeEnd: endOf(queueOf(vip))},
		}})
	}
	for last := ""; err == nil; {
		if _, err = changes.Recv(); err != nil { // the first message confirms the watch; then come the changes
			break
		}
		var queue []cluster.Candidate
		queue, err = conn.Queue(ctx, vip)
		if len(queue) > 0 && queue[0].Hostname != last {
			last = queue[0].Hostname
			report(last)
		}
	}
	return explain(ctx, err, begun)
}

// MoveLeader has the member on the node leader pass the leadership to the member with that ID, in
// hexadecimal. It returns when the other one leads. The VIPs stay where they are, but every lease starts
// again at its full length.
func (c *Client) MoveLeader(ctx context.Context, leader netip.Addr, to string) error {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	id, err := strconv.ParseUint(to, 16, 64)
	if err != nil {
		return fmt.Errorf("invalid etcd member ID %q: %w", to, err)
	}
	conn, err := c.Open(ctx, leader)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_, err = pb.NewMaintenanceClient(conn.conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id})
	return explain(ctx, err, begun)
}

// queueOf is the prefix of the keys in the election of a VIP.
func queueOf(vip netip.Addr) string { return prefix + vip.String() + "/" }
