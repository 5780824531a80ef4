//go:build linux

package resources

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/protobuf/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// discoveryRetry is the delay before reconnecting to an unreachable node.
const discoveryRetry = 2 * time.Second

// DiscoverPeers emulates the Talos discovery service by watching the other nodes' addresses through their Talos
// APIs. Like the real service, it keeps the last known addresses of an unreachable node.
func (s *Store) DiscoverPeers(ctx context.Context, tls *tls.Config) {
	var wg sync.WaitGroup
	for _, p := range slices.Concat(s.Config.Peers, s.Config.Workers) {
		if p.Name != s.Config.Name {
			wg.Go(func() { s.watchPeerWithRetry(ctx, tls, p) })
		}
	}
	wg.Wait()
}

func (s *Store) watchPeerWithRetry(ctx context.Context, tls *tls.Config, p node.Peer) {
	for ctx.Err() == nil {
		_ = s.watchPeer(ctx, tls, p) // errors are retried after a delay
		background.Sleep(ctx, discoveryRetry)
	}
}

// watchPeer watches and publishes the peer's addresses until the connection fails.
func (s *Store) watchPeer(ctx context.Context, tls *tls.Config, p node.Peer) error {
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(p.Addr.String(), strconv.Itoa(talosapi.Port)),
		grpc.WithTransportCredentials(credentials.NewTLS(tls)), grpc.WithContextDialer(dialWithKeepAlive))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, talosapi.ReaderMetadata()...))
	defer cancel()
	peer := state.WrapCore(client.NewAdapter(cosiv1alpha1.NewStateClient(conn), client.WithDisableWatchRetry()))
	version, err := safe.StateGet[*runtime.Version](ctx, peer, runtime.NewVersion().Metadata())
	if err != nil {
		return err
	}
	events := make(chan safe.WrappedStateEvent[*network.NodeAddress])
	ptr := network.NewNodeAddress(network.NamespaceName, network.FilteredNodeAddressID(network.NodeAddressCurrentID, "no-k8s")).Metadata()
	if err := safe.StateWatch(ctx, peer, ptr, events); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-events:
			if err := e.Error(); err != nil {
				return err
			}
			if e.Type() != state.Created && e.Type() != state.Updated {
				continue
			}
			r, err := e.Resource()
			if err != nil {
				return fmt.Errorf("addresses of %s: %w", p.Name, err)
			}
			s.publishMember(p, version.TypedSpec().Version, addrsOf(r.TypedSpec().Addresses))
		}
	}
}

// dialWithKeepAlive connects with TCP keepalives, so that a connection to a powered-off node fails within
// 15s. gRPC keepalives cannot be used, because Talos rejects them.
func dialWithKeepAlive(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second, Count: 2}}
	return d.DialContext(ctx, "tcp", addr)
}
