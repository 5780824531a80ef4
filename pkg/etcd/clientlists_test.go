package etcd

import (
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/vipctl/vipctl/internal/testutil/etcdtest"
)

// TestClientLists writes lists for two VIPs, of which one is a textual prefix of the other.
func TestClientLists(t *testing.T) {
	pool, cert := etcdtest.NewCertificate(t)
	member, ctx := etcdtest.Start(t, cert), t.Context()
	conn, err := newTestClient(member.Clients[0].Addr(), pool, cert).Open(ctx, node)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	vip, otherVIP := netip.MustParseAddr("10.5.0.5"), netip.MustParseAddr("10.5.0.50")
	var lease int64
	for i, addr := range []netip.Addr{vip, vip, otherVIP, vip} {
		if lease, err = conn.GrantLease(ctx, time.Hour); err != nil {
			t.Fatal(err)
		}
		if err := conn.PutClientList(ctx, addr, lease, []byte{byte(i)}); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := conn.ClientLists(ctx, vip, 2); err != nil || !reflect.DeepEqual(got, [][]byte{{3}, {1}}) {
		t.Errorf("ClientLists = %v, %v; want the VIP's two newest lists", got, err)
	}
	all, err := pb.NewKVClient(conn.conn).Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range all.GetKvs() {
		if !strings.HasPrefix(string(kv.GetKey()), "vipctl/connections/") || kv.GetLease() == 0 {
			t.Errorf("key %q has lease %x; want the documented prefix and a lease", kv.GetKey(), kv.GetLease())
		}
	}

	if exists, err := conn.RenewLease(ctx, lease); !exists || err != nil {
		t.Errorf("RenewLease = %v, %v; want true", exists, err)
	}
	if _, err := conn.Revoke(ctx, strconv.FormatInt(lease, 16)); err != nil {
		t.Fatal(err)
	}
	if exists, err := conn.RenewLease(ctx, lease); exists || err != nil {
		t.Errorf("RenewLease after a revocation = %v, %v; want false", exists, err)
	}
}
