package agent

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/vipctl/vipctl/pkg/etcd"
)

func TestDialLocal(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("IPv6 is unavailable: ", err)
	}
	defer func() { _ = l.Close() }()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	conn, err := dialLocal(t.Context(), "127.0.0.1:"+port)
	if err != nil {
		t.Fatalf("%v; want a connection to [::1]:%s, because nothing listens at 127.0.0.1", err, port)
	}
	_ = conn.Close()
	_ = l.Close()
	if conn, err = dialLocal(t.Context(), "127.0.0.1:"+port); err == nil {
		_ = conn.Close()
		t.Error("dialLocal succeeded without a listener")
	}
}

// One node changes its address and another leaves the cluster.
func TestSyncNodesFollowsMemberList(t *testing.T) {
	a := newLeaderAgent(t)
	for _, n := range a.nodes {
		n.etcd = dialEtcd(t.Context(), n.addr.Addr(), a.currentTLSConfig, refuse)
	}
	moved := netip.MustParseAddr("224.0.0.20") // multicast: the kernel refuses TCP to it, so nothing is sent
	members := []etcd.Member{a.nodes[2].member, {ID: 1, Name: "cp-1", Addr: moved, Addrs: []netip.Addr{moved}}}
	a.syncNodes(t.Context(), members)
	if len(a.nodes) != 2 || a.nodes[1].addr.Addr() != moved || a.nodes[1].observed.Name != "cp-1" {
		t.Errorf("the nodes are %v; want cp-1 at %s, and cp-2", a.nodes, moved)
	}
}

func refuse(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }

// The hostname of cp-1 changes while its etcd member keeps running.
func TestHostnameChangeKeepsNodeIdentity(t *testing.T) {
	a := newLeaderAgent(t)
	queue := newQueue("cp-1 cp-1 cp-2 cp-3")
	queue[1].Hostname = "new-1" // the first interface keeps the old name until it campaigns again
	a.markUnresponsive(&a.vips[address].host, 400*ms)
	a.markUnresponsive(&a.nodes[1].host, 400*ms)
	for _, id := range []uint64{2, 3} {
		a.nodes[id].lastSuccess = a.clock.Now()
	}
	if decision := a.decideAction(address, queue); decision.Host != "new-1" || len(decision.LeasesToRevoke(queue)) != 2 {
		t.Errorf("decision = %+v; want both leases of new-1 revoked", decision)
	}
}

func TestIsServingUsesEndpointsInEtcd(t *testing.T) {
	for _, tt := range []struct {
		serving string // kube-apiserver endpoints listed in etcd
		want    bool
	}{
		{"10.5.0.2 10.5.0.3", true},
		{"10.5.0.3 10.5.0.4", false},
		{"", true}, // no kube-apiserver advertises its address
		{"10.5.0.3 192.168.7.2", true},
	} {
		a := newLeaderAgent(t)
		for addr := range strings.FieldsSeq(tt.serving) {
			a.servers.Serving = append(a.servers.Serving, netip.MustParseAddr(addr))
		}
		if got := a.isServing(a.nodes[1]); got != tt.want {
			t.Errorf("with %q in etcd, cp-1 serves: %t; want %t", tt.serving, got, tt.want)
		}
	}
}

// emptyEtcd is a fake etcd server without keys.
type emptyEtcd struct{ pb.UnimplementedKVServer }

func (*emptyEtcd) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{}, nil
}

// listen returns a loopback listener. Connections hang unless the caller accepts them.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Neither kube-apiserver nor etcd responds.
func TestProbeNodeWithUnreachableServices(t *testing.T) {
	t.Parallel()
	a := newLeaderAgent(t)
	n := a.nodes[1]
	n.etcd = dialEtcd(t.Context(), n.addr.Addr(), a.currentTLSConfig, refuse)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // before anything is sent
	if a.probeNode(ctx, n, readinessTarget{peer: n.addr, isServing: true}, a.clock.Now()); n.observed.Ready.IsUp() || n.observed.Etcd.IsUp() {
		t.Errorf("the node is %+v; want etcd and kube-apiserver down", n.observed)
	}
}
