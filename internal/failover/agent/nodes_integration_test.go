//go:build integration || slow || race

package agent

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptest"
	"net/netip"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// The node's etcd member still responds, so the node is able to release the VIP.
func TestProbeNodeWithHungAPIServer(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(nil) // only its certificate is used
	defer web.Close()
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: web.TLS.Certificates}))) // on loopback
	pb.RegisterKVServer(server, &emptyEtcd{})
	member, hanging := listen(t), listen(t)
	go func() { _ = server.Serve(member) }()
	defer server.Stop()

	a := newLeaderAgent(t)
	n := a.nodes[1]
	a.tls = &tls.Config{InsecureSkipVerify: true} // on loopback
	n.etcd = dialEtcd(t.Context(), n.addr.Addr(), a.currentTLSConfig, func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", member.Addr().String())
	})
	a.probeNode(t.Context(), n, readinessTarget{peer: netip.MustParseAddrPort(hanging.Addr().String()), isServing: true}, a.clock.Now())
	if n.observed.Ready.IsUp() || !n.observed.Etcd.IsUp() {
		t.Errorf("the node is %+v; want etcd up and kube-apiserver down", n.observed)
	}
}
