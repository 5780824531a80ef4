package etcd

import (
	"context"
	"crypto/tls"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/vipctl/vipctl/internal/testutil/etcdtest"
)

func TestConnReloadsCredentialsAfterCARotation(t *testing.T) {
	oldPool, oldCert := etcdtest.NewCertificate(t)
	pool, cert := etcdtest.NewCertificate(t)
	client := newTestClient(etcdtest.Start(t, cert).Clients[0].Addr(), pool, cert)
	var current atomic.Pointer[tls.Config]
	current.Store(&tls.Config{RootCAs: oldPool, Certificates: []tls.Certificate{oldCert}})
	client.Credentials = func(context.Context, netip.Addr) (*tls.Config, error) { return current.Load(), nil }
	conn, err := client.Open(t.Context(), node)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Leadership(t.Context()); err == nil {
		t.Fatal("etcd accepted the credentials from the old CA")
	}

	current.Store(&tls.Config{RootCAs: pool, Certificates: []tls.Certificate{cert}})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for state := conn.conn.GetState(); state != connectivity.Ready; state = conn.conn.GetState() {
		if !conn.conn.WaitForStateChange(ctx, state) {
			t.Fatalf("the connection is %s after the credentials were replaced; want it to be ready", state)
		}
	}
	if _, err := conn.Leadership(ctx); err != nil {
		t.Errorf("Leadership = %v after the credentials were replaced; want no error", err)
	}
}
