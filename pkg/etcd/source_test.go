package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/testutil/etcdtest"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	node = netip.MustParseAddr("10.5.0.2")
	vip4 = netip.MustParseAddr("10.5.0.50")
	vip6 = netip.MustParseAddr("fd10:5::50")
)

// newTestClient returns a client that reaches the node's etcd member at a local port.
func newTestClient(addr net.Addr, pool *x509.CertPool, cert tls.Certificate) *Client {
	return &Client{
		Timeout: 20 * time.Second,
		Credentials: func(_ context.Context, at netip.Addr) (*tls.Config, error) {
			if at != node {
				return nil, fmt.Errorf("credentials for %s; want them for %s", at, node)
			}
			return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{cert}}, nil
		},
		Dial: func(ctx context.Context, to string) (net.Conn, error) {
			if to != "10.5.0.2:2379" {
				return nil, fmt.Errorf("dialed %s; want 10.5.0.2:2379", to)
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr.String())
		},
	}
}

// collectElections queries the elections into a snapshot that has two nodes and two VIPs.
func collectElections(t *testing.T, c *Client) *cluster.Snapshot {
	snap := &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Addr: node}, {Name: "cp-2"}}, VIPs: []cluster.VIP{{Addr: vip4}, {Addr: vip6}}}
	snap.VIPs[0].Elections = []cluster.ElectionView{{Node: "cp-0"}, {Node: "cp-3"}} // earlier responses
	c.Source(t.Context(), cluster.Subject{Addr: node})(snap)
	var viewers []string
	for _, view := range snap.VIPs[0].Elections {
		viewers = append(viewers, view.Node)
	}
	if want := []string{"cp-0", "cp-1", "cp-3"}; !slices.Equal(viewers, want) {
		t.Fatalf("the IPv4 VIP has the views of %q; want %q", viewers, want)
	}
	if views := snap.VIPs[1].Elections; len(views) != 1 {
		t.Fatalf("the IPv6 VIP has the views %+v; want one view", views)
	}
	return snap
}

// checkElectionFails checks the reason why the client cannot read an election, and a substring of the detail.
func checkElectionFails(t *testing.T, c *Client, wantReason cluster.Reason, wantDetail string) {
	t.Helper()
	got := collectElections(t, c).VIPs[1].Elections[0].Election
	if got.Reason != wantReason || !strings.Contains(got.Detail, wantDetail) {
		t.Errorf("election = %+v; want the reason %s and a detail with %q", got, wantReason, wantDetail)
	}
}

func TestElections(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	member := etcdtest.Start(t, cert)
	c := newTestClient(member.Clients[0].Addr(), pool, cert)
	for i, put := range []struct {
		key, host string
		lease     int64
	}{
		{key: "10.5.0.50/1a0", host: "cp-2", lease: 0x1a0},
		{key: "10.5.0.50/1a1", host: "cp-1", lease: 0x1a1},
		{key: "fd10:5::50/1a2", host: "cp-3", lease: 0x1a2},
		{key: "10.5.0.50/0", host: "cp-4"},
		{key: "10.5.0.5/1", host: "other"},
		{key: "x/1", host: "other"},
	} {
		if put.lease > 0 {
			if _, err := member.Server.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: put.lease, TTL: int64(600 + i)}); err != nil {
				t.Fatal(err)
			}
		}
		request := &pb.PutRequest{
			Key:   []byte("talos:v1:vip:election:" + put.key),
			Value: []byte(put.host),
			Lease: put.lease,
		}
		if _, err := member.Server.Put(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	for _, other := range []string{"talos:v1:vip:electio", "talos:v1:vip:election;", "talos:v1:vip:election"} {
		if _, err := member.Server.Put(t.Context(), &pb.PutRequest{Key: []byte(other)}); err != nil {
			t.Fatal(err)
		}
	}
	snap := collectElections(t, c)
	noLease := cluster.Fact[float64]{
		Reason: cluster.Failed,
		Detail: "the VIP election key has no etcd lease and will never expire",
	}
	for addr, want := range map[netip.Addr][]cluster.Candidate{
		vip4: {
			{
				Key:            "talos:v1:vip:election:10.5.0.50/1a0",
				Hostname:       "cp-2",
				Lease:          "1a0",
				CreateRevision: 2,
				TTL:            cluster.Got(600.0),
			},
			{
				Key:            "talos:v1:vip:election:10.5.0.50/1a1",
				Hostname:       "cp-1",
				Lease:          "1a1",
				CreateRevision: 3,
				TTL:            cluster.Got(601.0),
			},
			{Key: "talos:v1:vip:election:10.5.0.50/0", Hostname: "cp-4", Lease: "0", CreateRevision: 5, TTL: noLease},
		},
		vip6: {
			{
				Key:            "talos:v1:vip:election:fd10:5::50/1a2",
				Hostname:       "cp-3",
				Lease:          "1a2",
				CreateRevision: 4,
				TTL:            cluster.Got(602.0),
			},
		},
	} {
		var view cluster.ElectionView
		for _, v := range snap.VIP(addr).Elections {
			if v.Node == "cp-1" {
				view = v
			}
		}
		got := view.Election.Value
		if got.Revision != 10 {
			t.Errorf("election of %s = %+v; want revision 10", addr, view.Election)
		}
		if diff := cmp.Diff(want, got.Candidates, cmpopts.IgnoreFields(cluster.Candidate{}, "Remaining")); diff != "" {
			t.Errorf("candidates for %s (-want +got):\n%s", addr, diff)
		}
		for _, candidate := range got.Candidates {
			remaining, ttl := candidate.Remaining.Value, candidate.TTL.Value
			if candidate.TTL.Known() && (remaining < 500 || remaining > ttl) {
				t.Errorf("%s has %vs remaining; want slightly less than %vs", candidate.Hostname, remaining, ttl)
			}
		}
	}
	t.Run("expired lease", func(t *testing.T) {
		creds := credentials.NewTLS(&tls.Config{RootCAs: pool, Certificates: []tls.Certificate{cert}})
		conn, err := grpc.NewClient(member.Clients[0].Addr().String(), grpc.WithTransportCredentials(creds))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		got := readCandidate(t.Context(), pb.NewLeaseClient(conn), &mvccpb.KeyValue{Value: []byte("cp-1"), Lease: 0x999})
		if got.Hostname != "cp-1" || !strings.Contains(got.TTL.Why(), "expired") || got.Remaining.Known() {
			t.Errorf("candidate = %+v; want cp-1 without lease times", got)
		}
	})
	t.Run("rejected certificates", func(t *testing.T) {
		otherPool, other := etcdtest.NewCertificate(t)
		addr := member.Clients[0].Addr()
		for range 10 { // the TLS alert and the close can arrive in either order
			checkElectionFails(t, newTestClient(addr, pool, other), cluster.WrongCertificate, "rejected")
		}
		checkElectionFails(t, newTestClient(addr, otherPool, cert), cluster.WrongCertificate, "authority")
	})
}

func TestWinners(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	member := etcdtest.Start(t, cert)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	winners, done := make(chan string), make(chan error, 1)
	go func() {
		done <- newTestClient(member.Clients[0].Addr(), pool, cert).Winners(ctx, node, vip4, func(hostname string) { winners <- hostname })
	}()
	put := func(key, host string) {
		if _, err := member.Server.Put(t.Context(), &pb.PutRequest{Key: []byte(prefix + key), Value: []byte(host)}); err != nil {
			t.Error(err)
		}
	}
	expectWinner := func(want string) {
		t.Helper()
		select {
		case got := <-winners:
			if got != want {
				t.Errorf("winner = %s; want %s", got, want)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("timed out waiting for a winner; want %s", want)
		}
	}
	put("10.5.0.5/1", "other")
	put("10.5.0.50/1", "cp-1")
	expectWinner("cp-1")
	put("10.5.0.50/2", "cp-2") // a waiting candidate
	if _, err := member.Server.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte(prefix + "10.5.0.50/1")}); err != nil {
		t.Fatal(err)
	}
	expectWinner("cp-2")
	cancel()
	if err := <-done; err == nil {
		t.Error("Winners = nil; want an error after cancellation")
	}
}

func TestSourceSkipsVIPs(t *testing.T) {
	if fill := new(Client).Source(t.Context(), cluster.Subject{Addr: vip4, VIP: true}); fill != nil {
		t.Error("Source queried a VIP; want only nodes queried")
	}
}

// leaderlessServer is a member without quorum. It fails immediately only for requests that require a leader
// (etcd v3.6.12 server/etcdserver/api/v3rpc/interceptor.go).
type leaderlessServer struct{ pb.UnimplementedKVServer }

func (*leaderlessServer) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	if !slices.Equal(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), []string{rpctypes.MetadataHasLeader}) {
		return nil, rpctypes.ErrGRPCTimeout
	}
	return nil, rpctypes.ErrGRPCNoLeader
}

func TestMemberWithoutALeader(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{cert}})))
	t.Cleanup(s.Stop)
	pb.RegisterKVServer(s, &leaderlessServer{})
	go func() { _ = s.Serve(l) }()
	checkElectionFails(t, newTestClient(l.Addr(), pool, cert), cluster.Failed, "quorum")
}

func TestUnresponsiveMemberTimesOut(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	l, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	c := newTestClient(l.Addr(), pool, cert)
	c.Timeout = 100 * time.Millisecond
	checkElectionFails(t, c, cluster.Silent, "within 0.")
}

func TestMemberErrorReasons(t *testing.T) {
	denied := &cluster.MissingError{Reason: cluster.Unauthorized, Detail: "os:admin"}
	var messages strings.Builder
	for _, tt := range []struct {
		err    error
		reason cluster.Reason
	}{
		{denied, cluster.Unauthorized},
		{rpctypes.ErrGRPCNotSupportedForLearner, cluster.Unsupported},
		{rpctypes.ErrGRPCTimeout, cluster.Silent},
		{status.FromContextError(context.DeadlineExceeded).Err(), cluster.Silent},
		{errors.New("dial tcp: connect: connection refused"), cluster.Refused},
		{errors.New("dial tcp 10.5.0.2:2379: i/o timeout"), cluster.Silent},
		{errors.New("write: broken pipe"), cluster.WrongCertificate},
		{errors.New("read: connection reset by peer"), cluster.WrongCertificate},
		{errors.New("remote error: tls: expired certificate"), cluster.WrongCertificate},
		{errors.New("x509: certificate has expired or is not yet valid: current time 2026"), cluster.Expired},
		{errors.New("x509: certificate is valid for 10.5.0.3, not 10.5.0.2"), cluster.WrongName},
		{errors.New("x509: cannot validate certificate for 10.5.0.2 because it doesn't contain any IP SANs"), cluster.WrongName},
		{errors.New("else"), cluster.Failed},
	} {
		got := cluster.See(0, classifyError(t.Context(), tt.err, time.Now().Add(-2*time.Second)))
		if got.Reason != tt.reason {
			t.Errorf("classifyError(%v) = %+v; want %s", tt.err, got, tt.reason)
		}
		fmt.Fprintf(&messages, "%v\n  %s\n", tt.err, got.Detail)
	}
	if err := classifyError(t.Context(), nil, time.Now()); err != nil {
		t.Errorf("classifyError(nil) = %v; want nil", err)
	}
	golden.Compare(t, "testdata/errors.txt", messages.String())
}
