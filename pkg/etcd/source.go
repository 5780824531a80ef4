// Package etcd reads the elections of the VIPs from the nodes' etcd, over etcd's own API: the queue, and
// the time left on each lease. It can revoke such a lease, but writes no keys.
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
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Port is etcd's client port on Talos (constants.EtcdClientPort, Talos v1.13.9).
const Port = 2379

// prefix precedes the VIP in the keys of its election (constants.EtcdRootTalosKey and vip.go of the VIP
// operator, Talos v1.13.9). The VIP is followed by a slash and the lease
// (client/v3/concurrency/election.go, etcd v3.6.12).
const prefix = "talos:v1:vip:election:"

// Client asks the members of etcd on a cluster's nodes, each directly. Reads need a quorum, so that no
// member returns an outdated queue.
type Client struct {
	// Timeout is for everything that one node is asked, including Credentials.
	Timeout time.Duration
	// Credentials returns the TLS configuration for a client of the etcd on that node. Its error may be a
	// *cluster.MissingError.
	Credentials func(ctx context.Context, node netip.Addr) (*tls.Config, error)
	// Dial makes the connections; nil means TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// Source adds the election of every VIP to a snapshot, as the etcd of each node sees it.
func (c *Client) Source(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
	if about.VIP {
		return nil
	}
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	elections, revision, err := c.read(ctx, about.Addr)
	err = explain(ctx, err, begun)
	return func(snap *cluster.Snapshot) {
		for i := range snap.Nodes {
			if snap.Nodes[i].Addr != about.Addr {
				continue
			}
			for j := range snap.VIPs {
				v := &snap.VIPs[j]
				e := cluster.Election{Revision: revision, Candidates: append([]cluster.Candidate{}, elections[v.Addr]...)}
				v.Elections = append(v.Elections, cluster.ElectionView{Node: snap.Nodes[i].Name, Election: cluster.See(e, err)})
				slices.SortFunc(v.Elections, func(a, b cluster.ElectionView) int { return cmp.Compare(a.Node, b.Node) })
			}
		}
	}
}

// read reads the queue of every VIP, and each candidate's lease. If a lease ends in between, its times are
// unknown but the candidate stays.
func (c *Client) read(ctx context.Context, node netip.Addr) (elections map[netip.Addr][]cluster.Candidate, revision int64, err error) {
	conn, err := c.connect(ctx, node)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = conn.Close() }()
	queue, err := keysIn(ctx, conn, prefix)
	if err != nil {
		return nil, 0, err
	}
	candidates := make([]cluster.Candidate, len(queue.Kvs))
	var wg sync.WaitGroup
	for i, kv := range queue.Kvs {
		wg.Go(func() { candidates[i] = readCandidate(ctx, pb.NewLeaseClient(conn), kv) })
	}
	wg.Wait()
	return byVIP(candidates), queue.Header.GetRevision(), nil
}

// byVIP sorts the candidates of several elections.
func byVIP(all []cluster.Candidate) map[netip.Addr][]cluster.Candidate {
	elections := map[netip.Addr][]cluster.Candidate{}
	for _, candidate := range all {
		text, _, _ := strings.Cut(strings.TrimPrefix(candidate.Key, prefix), "/")
		if addr, err := netip.ParseAddr(text); err == nil {
			elections[addr] = append(elections[addr], candidate)
		}
	}
	return elections
}

// connect opens a connection to the etcd of the node.
func (c *Client) connect(ctx context.Context, node netip.Addr, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	config, err := c.Credentials(ctx, node)
	if err != nil {
		return nil, err
	}
	options = append(options, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy())
	if c.Dial != nil {
		options = append(options, grpc.WithContextDialer(c.Dial))
	}
	return grpc.NewClient("passthrough:///"+netip.AddrPortFrom(node, Port).String(), options...)
}

// keysIn reads the keys with a prefix, oldest first. A member without a leader returns an error at once instead of waiting for
// one.
func keysIn(ctx context.Context, conn *grpc.ClientConn, prefix string) (*pb.RangeResponse, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	return pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{
		Key: []byte(prefix), RangeEnd: endOf(prefix), SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
	})
}

// endOf returns the key after all those with a prefix.
func endOf(prefix string) []byte {
	end := []byte(prefix)
	end[len(end)-1]++
	return end
}

// candidate returns the candidate of a key, without the times of its lease.
func candidate(kv *mvccpb.KeyValue) cluster.Candidate {
	return cluster.Candidate{Key: string(kv.Key), Hostname: string(kv.Value), Lease: strconv.FormatInt(kv.Lease, 16), CreateRevision: kv.CreateRevision}
}

// readCandidate also reads the length of the key's lease and the time left, in seconds. etcd's leader rounds
// the time left down: it can be up to a second more, and is less by the time that the answer took. Right
// after the election of a leader it can exceed the length.
func readCandidate(ctx context.Context, leases pb.LeaseClient, kv *mvccpb.KeyValue) cluster.Candidate {
	one := candidate(kv)
	resp, err := leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: kv.Lease})
	switch {
	case kv.Lease == 0:
		err = errors.New("the VIP election key has no etcd lease and will never expire")
	case err == nil && resp.GrantedTTL <= 0: // this is its answer for an unknown lease
		err = errors.New("the etcd lease has expired or was revoked")
	}
	one.TTL, one.Remaining = cluster.See(float64(resp.GetGrantedTTL()), err), cluster.See(float64(max(resp.GetTTL(), 0)), err)
	return one
}

// words translate the errors of etcd and of the connection to it (api/v3rpc/rpctypes/error.go, etcd
// v3.6.12).
var words = []struct {
	has    string
	reason cluster.Reason
	means  string
}{
	{"no leader", cluster.Failed, "etcd member has no leader (no quorum)"},
	{"rpc not supported for learner", cluster.Unsupported, "etcd member is a learner and cannot serve this request"},
	{"request timed out", cluster.Silent, "request timed out waiting for quorum"},
	{"signed by unknown authority", cluster.WrongCertificate, "server certificate is signed by an unknown authority"},
	{"certificate has expired or is not yet valid", cluster.Expired, "server certificate has expired or is not yet valid (check the clocks of the node and this host)"},
	{"certificate is valid for", cluster.WrongName, "server certificate is not valid for this address"},
	{"cannot validate certificate for", cluster.WrongName, "server certificate is not valid for this address"},
	{"certificate", cluster.WrongCertificate, cluster.DetailCertificateRejected},
	// A server that refuses our certificate says so and closes, possibly while we are still writing.
	{"broken pipe", cluster.WrongCertificate, "connection closed (the etcd member rejected the client certificate or is shutting down)"},
	{"connection reset", cluster.WrongCertificate, "connection closed (the etcd member rejected the client certificate or is shutting down)"},
	{"connection refused", cluster.Refused, "connection refused (etcd is not running)"},
}

// explain says in plain words why a member did not answer.
func explain(ctx context.Context, err error, begun time.Time) error {
	if _, ok := errors.AsType[*cluster.MissingError](err); ok || err == nil {
		return err
	}
	if ctx.Err() != nil || status.Code(err) == codes.DeadlineExceeded {
		return &cluster.MissingError{Reason: cluster.Silent, Detail: fmt.Sprintf("etcd did not respond within %s", text.Waited(time.Since(begun)))}
	}
	text := neterror.Plain(status.Convert(err).Message())
	for _, w := range words {
		if strings.Contains(text, w.has) {
			return &cluster.MissingError{Reason: w.reason, Detail: "etcd: " + w.means}
		}
	}
	return &cluster.MissingError{Reason: cluster.Failed, Detail: "etcd: " + text}
}
