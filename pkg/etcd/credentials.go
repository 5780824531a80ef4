package etcd

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
)

// reloadingCredentials loads the TLS configuration again for each reconnection, so that a long-lived connection survives a
// rotation of the etcd CA. It falls back to the initial configuration if loading fails.
type reloadingCredentials struct {
	credentials.TransportCredentials // the initial configuration

	load    func(context.Context) (*tls.Config, error)
	wasUsed *atomic.Bool
}

func (r reloadingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	current := r.TransportCredentials
	if r.wasUsed.Swap(true) {
		if config, err := r.load(ctx); err == nil {
			current = credentials.NewTLS(config)
		}
	}
	return current.ClientHandshake(ctx, authority, conn)
}

func (r reloadingCredentials) Clone() credentials.TransportCredentials {
	r.TransportCredentials = r.TransportCredentials.Clone()
	return r
}
