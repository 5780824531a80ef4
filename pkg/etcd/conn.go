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

// Conn is a long-lived connection to one node's etcd member, suitable for frequent requests. It reconnects
// automatically.
type Conn struct{ conn *grpc.ClientConn }

// reconnectBackoff is short, because a node that has just booted may be the next VIP owner.
var reconnectBackoff = backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second}

// keepaliveParams closes a connection that stops acknowledging pings. Without it, TCP retransmission backoff
// could stall the connection for up to two minutes after a network outage. etcd allows one ping every 5s.
var keepaliveParams = keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 2 * time.Second}

// Open returns a connection to a node's etcd member without waiting for it to be established. It fails if the
// credentials are unavailable.
func (c *Client) Open(ctx context.Context, node netip.Addr) (*Conn, error) {
	started := time.Now()
	conn, err := c.connect(ctx, node, grpc.WithKeepaliveParams(keepaliveParams),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnectBackoff, MinConnectTimeout: time.Second}))
	if err != nil {
		return nil, classifyError(ctx, err, started)
	}
	conn.Connect()
	return &Conn{conn}, nil
}

// Close closes the connection.
func (c *Conn) Close() error { return c.conn.Close() }

// IsConnected reports whether the connection is established. If the connection is idle, IsConnected starts to
// reconnect.
func (c *Conn) IsConnected() bool {
	state := c.conn.GetState()
	if state == connectivity.Idle {
		c.conn.Connect()
	}
	return state == connectivity.Ready
}

// Queue returns the candidates in a VIP's election, owner first, without their lease times. A member without
// a leader returns an error immediately.
func (c *Conn) Queue(ctx context.Context, vip netip.Addr) ([]cluster.Candidate, error) {
	return c.listCandidates(ctx, electionPrefix(vip))
}

// Elections is like Queue, but returns the candidates for all VIPs.
func (c *Conn) Elections(ctx context.Context) (map[netip.Addr][]cluster.Candidate, error) {
	all, err := c.listCandidates(ctx, prefix)
	return groupByVIP(all), err
}

func (c *Conn) listCandidates(ctx context.Context, prefix string) ([]cluster.Candidate, error) {
	started := time.Now()
	keys, err := rangePrefix(ctx, c.conn, prefix)
	list := make([]cluster.Candidate, len(keys.GetKvs()))
	for i, kv := range keys.GetKvs() {
		list[i] = newCandidate(kv)
	}
	return list, classifyError(ctx, err, started)
}

// Revoke revokes a lease, which deletes its key. The lease ID has the format of cluster.Candidate.Lease.
// Revoke returns false if the lease no longer exists.
func (c *Conn) Revoke(ctx context.Context, lease string) (existed bool, err error) {
	started := time.Now()
	id, err := strconv.ParseInt(lease, 16, 64)
	if err != nil {
		return false, err
	}
	_, err = pb.NewLeaseClient(c.conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id})
	if errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound) {
		return false, nil
	}
	return err == nil, classifyError(ctx, err, started)
}

// Winners watches a VIP's election on one node's etcd member, and calls report with the hostname of the
// current winner and of each new winner. The winner is the first candidate in the queue. Winners returns when
// ctx is done or the watch fails.
func (c *Client) Winners(ctx context.Context, node, vip netip.Addr, report func(hostname string)) error {
	started := time.Now()
	conn, err := c.Open(ctx, node)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	changes, err := pb.NewWatchClient(conn.conn).Watch(ctx)
	if err == nil {
		err = changes.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte(electionPrefix(vip)), RangeEnd: prefixEnd(electionPrefix(vip))},
		}})
	}
	for last := ""; err == nil; {
		if _, err = changes.Recv(); err != nil { // the first message confirms the watch, and later messages are changes
			break
		}
		var queue []cluster.Candidate
		queue, err = conn.Queue(ctx, vip)
		if len(queue) > 0 && queue[0].Hostname != last {
			last = queue[0].Hostname
			report(last)
		}
	}
	return classifyError(ctx, err, started)
}

// MoveLeader transfers etcd leadership from the member on the given node to the member with the hexadecimal
// ID to. It returns when the transfer is complete. The VIPs do not move, but every lease is reset to its full
// TTL.
func (c *Client) MoveLeader(ctx context.Context, leader netip.Addr, to string) error {
	started := time.Now()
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
	return classifyError(ctx, err, started)
}

// electionPrefix returns the key prefix of a VIP's election.
func electionPrefix(vip netip.Addr) string { return prefix + vip.String() + "/" }
