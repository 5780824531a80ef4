// Package etcd reads the VIP elections through the etcd API: the queue of candidates, and the time left on
// each lease. It can also revoke a lease and transfer leadership. The only keys that it writes are the
// agent's client lists (see Conn.PutClientList).
package etcd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Port is etcd's client port on Talos (constants.EtcdClientPort, Talos v1.13.9).
const Port = 2379

// prefix starts the key of every VIP election (constants.EtcdRootTalosKey and vip.go of the VIP operator,
// Talos v1.13.9). It is followed by the VIP, a slash and the lease ID (client/v3/concurrency/election.go,
// etcd v3.6.12).
const prefix = "talos:v1:vip:election:"

// Client connects directly to the etcd members on a cluster's nodes. Reads are linearizable, so they require
// quorum and never return a stale queue.
type Client struct {
	// Timeout limits all requests to one node together, including the call to Credentials.
	Timeout time.Duration
	// Credentials returns the TLS configuration for a client of the node's etcd member. Its error may be a
	// *cluster.MissingError. A Conn calls Credentials again, from another goroutine, whenever it reconnects.
	Credentials func(ctx context.Context, node netip.Addr) (*tls.Config, error)
	// Dial opens the connections. If it is nil, the client dials TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Source is a collect.Source that records each etcd member's view of every VIP election.
func (c *Client) Source(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
	if about.VIP {
		return nil
	}
	started := time.Now()
	ctx, cancel := stall.WithTimeout(ctx, c.Timeout)
	defer cancel()
	elections, revision, err := c.readElections(ctx, about.Addr)
	err = classifyError(ctx, err, started)
	return func(snap *cluster.Snapshot) {
		for _, n := range snap.Each() {
			if n.Addr != about.Addr {
				continue
			}
			for j := range snap.VIPs {
				v := &snap.VIPs[j]
				e := cluster.Election{Revision: revision, Candidates: append([]cluster.Candidate{}, elections[v.Addr]...)}
				v.Elections = append(v.Elections, cluster.ElectionView{Node: n.Name, Election: cluster.See(e, err)})
				slices.SortFunc(v.Elections, func(a, b cluster.ElectionView) int { return cmp.Compare(a.Node, b.Node) })
			}
		}
	}
}

// readElections reads the queue of every VIP and the lease of each candidate. If a lease expires between the
// two reads, the candidate is returned with unknown lease times.
func (c *Client) readElections(ctx context.Context, node netip.Addr) (elections map[netip.Addr][]cluster.Candidate, revision int64, err error) {
	conn, err := c.connect(ctx, node)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = conn.Close() }()
	queue, err := rangePrefix(ctx, conn, prefix)
	if err != nil {
		return nil, 0, err
	}
	candidates := make([]cluster.Candidate, len(queue.Kvs))
	var wg sync.WaitGroup
	for i, kv := range queue.Kvs {
		wg.Go(func() { candidates[i] = readCandidate(ctx, pb.NewLeaseClient(conn), kv) })
	}
	wg.Wait()
	return groupByVIP(candidates), queue.Header.GetRevision(), nil
}

// groupByVIP groups candidates by the VIP in their key.
func groupByVIP(all []cluster.Candidate) map[netip.Addr][]cluster.Candidate {
	elections := map[netip.Addr][]cluster.Candidate{}
	for _, candidate := range all {
		text, _, _ := strings.Cut(strings.TrimPrefix(candidate.Key, prefix), "/")
		if addr, err := netip.ParseAddr(text); err == nil {
			elections[addr] = append(elections[addr], candidate)
		}
	}
	return elections
}

// connect creates a gRPC client for the node's etcd member.
func (c *Client) connect(ctx context.Context, node netip.Addr, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	config, err := c.Credentials(ctx, node)
	if err != nil {
		return nil, err
	}
	options = append(options, grpc.WithNoProxy(), grpc.WithTransportCredentials(reloadingCredentials{
		TransportCredentials: credentials.NewTLS(config),
		load:                 func(ctx context.Context) (*tls.Config, error) { return c.Credentials(ctx, node) },
		wasUsed:              new(atomic.Bool),
	}))
	if c.Dial != nil {
		options = append(options, grpc.WithContextDialer(c.Dial))
	}
	return grpc.NewClient("passthrough:///"+netip.AddrPortFrom(node, Port).String(), options...)
}

// rangePrefix reads the keys with a prefix, oldest first. A member without a leader returns an error
// immediately instead of waiting for an election.
func rangePrefix(ctx context.Context, conn *grpc.ClientConn, prefix string) (*pb.RangeResponse, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	return pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{
		Key: []byte(prefix), RangeEnd: prefixEnd(prefix), SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
	})
}

// prefixEnd returns the first key after all keys with the prefix.
func prefixEnd(prefix string) []byte {
	end := []byte(prefix)
	end[len(end)-1]++
	return end
}

// newCandidate converts an election key to a candidate without lease times.
func newCandidate(kv *mvccpb.KeyValue) cluster.Candidate {
	return cluster.Candidate{Key: string(kv.Key), Hostname: string(kv.Value), Lease: strconv.FormatInt(kv.Lease, 16), CreateRevision: kv.CreateRevision}
}

// readCandidate is like newCandidate, but also reads the lease's TTL and remaining time, in seconds. The etcd
// leader rounds the remaining time down, so the true value can be up to a second higher, minus the response
// latency. Right after a leader election, the remaining time can exceed the TTL.
func readCandidate(ctx context.Context, leases pb.LeaseClient, kv *mvccpb.KeyValue) cluster.Candidate {
	one := newCandidate(kv)
	resp, err := leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: kv.Lease})
	switch {
	case kv.Lease == 0:
		err = errors.New("the VIP election key has no etcd lease and will never expire")
	case err == nil && resp.GrantedTTL <= 0: // etcd's response for an unknown lease
		err = errors.New("the etcd lease has expired or was revoked")
	}
	one.TTL, one.Remaining = cluster.See(float64(resp.GetGrantedTTL()), err), cluster.See(float64(max(resp.GetTTL(), 0)), err)
	return one
}

// knownErrors maps substrings of etcd and connection errors to reasons (api/v3rpc/rpctypes/error.go, etcd
// v3.6.12).
var knownErrors = []struct {
	substring string
	reason    cluster.Reason
	detail    string
}{
	{"no leader", cluster.Failed, "etcd member has no leader (no quorum)"},
	{"rpc not supported for learner", cluster.Unsupported, "etcd member is a learner and cannot serve this request"},
	{"request timed out", cluster.Silent, "request timed out waiting for quorum"},
	{"signed by unknown authority", cluster.WrongCertificate, "server certificate is signed by an unknown authority"},
	{
		"certificate has expired or is not yet valid",
		cluster.Expired,
		"server certificate has expired or is not yet valid (check the clocks of the node and this host)",
	},
	{"certificate is valid for", cluster.WrongName, "server certificate is not valid for this address"},
	{"cannot validate certificate for", cluster.WrongName, "server certificate is not valid for this address"},
	{"certificate", cluster.WrongCertificate, cluster.DetailCertificateRejected},
	// A server that rejects the client certificate closes the connection, possibly while the client is still
	// writing.
	{"broken pipe", cluster.WrongCertificate, "connection closed (the etcd member rejected the client certificate or is shutting down)"},
	{"connection reset", cluster.WrongCertificate, "connection closed (the etcd member rejected the client certificate or is shutting down)"},
	{"connection refused", cluster.Refused, "connection refused (etcd is not running)"},
	{"i/o timeout", cluster.Silent, "connection timed out"},
}

// classifyError converts an etcd or connection error to a *cluster.MissingError with a reason and a readable
// message.
func classifyError(ctx context.Context, err error, started time.Time) error {
	if _, ok := errors.AsType[*cluster.MissingError](err); ok || err == nil {
		return err
	}
	if ctx.Err() != nil || status.Code(err) == codes.DeadlineExceeded {
		return &cluster.MissingError{Reason: cluster.Silent, Detail: fmt.Sprintf("etcd did not respond within %s", text.TimeoutDuration(time.Since(started)))}
	}
	text := neterror.NormalizeMessage(status.Convert(err).Message())
	for _, w := range knownErrors {
		if strings.Contains(text, w.substring) {
			return &cluster.MissingError{Reason: w.reason, Detail: "etcd: " + w.detail}
		}
	}
	return &cluster.MissingError{Reason: cluster.Failed, Detail: "etcd: " + text}
}
