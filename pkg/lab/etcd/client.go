//go:build linux

package etcd

import (
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// NewClient returns a client for the etcd members at the endpoints, which have the form "https://HOST:PORT". The
// client connects in the background, and calls block until it is connected or their context is done. It
// retries about once a second, because lab nodes boot within a few seconds.
func NewClient(files pki.EtcdFiles, endpoints ...string) (*clientv3.Client, error) {
	tls, err := files.ClientTLS()
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	retry := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
		MinConnectTimeout: 2 * time.Second,
	}
	return clientv3.New(clientv3.Config{
		Endpoints:   endpoints,
		TLS:         tls,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(retry)},
		Logger:      zap.NewNop(),
	})
}
