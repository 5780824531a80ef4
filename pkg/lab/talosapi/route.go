package talosapi

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/grpc-proxy/proxy"
	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// router routes a call to the local node, to the node in the "node" metadata, or to all nodes in the "nodes"
// metadata.
type router struct {
	cfg   Config
	local *grpc.ClientConn // connection to this node's machined

	mu    sync.Mutex                  // guards conns
	conns map[string]*grpc.ClientConn // connections to the apid of other nodes, by target
}

// selectBackends is the proxy's director function. A call that another apid has already forwarded, as
// indicated by the "proxyfrom" metadata, is always handled locally.
func (r *router) selectBackends(ctx context.Context, method string) (proxy.Mode, []proxy.Backend, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	nodes, node := md["nodes"], md["node"]
	one := func(b *backend, err error) (proxy.Mode, []proxy.Backend, error) {
		return proxy.One2One, []proxy.Backend{b}, err
	}
	switch {
	case r.cfg.Maintenance, md["proxyfrom"] != nil, nodes == nil && node == nil:
		return one(&backend{conn: r.local, maintenance: r.cfg.Maintenance}, nil)
	case len(node) > 1:
		return one(nil, status.Error(codes.InvalidArgument, "node metadata must be single-valued"))
	case r.cfg.Worker && slices.ContainsFunc(slices.Concat(nodes, node), func(n string) bool { return !r.cfg.IsLocal(n) }):
		return one(nil, status.Error(codes.PermissionDenied, "no request forwarding"))
	case nodes == nil:
		return one(r.backendFor(node[0]))
	case strings.HasPrefix(method, "/cosi."): // COSI responses from multiple nodes cannot be merged
		return one(nil, status.Errorf(codes.InvalidArgument, "one-2-many proxying is not supported for method %s", method))
	}
	var backends []proxy.Backend
	for _, target := range nodes {
		b, err := r.backendFor(target)
		if err != nil {
			return proxy.One2Many, nil, err
		}
		backends = append(backends, b)
	}
	return proxy.One2Many, backends, nil
}

// backendFor returns the backend for a target, which is a hostname or an address without a port.
func (r *router) backendFor(target string) (*backend, error) {
	if _, _, err := net.SplitHostPort(target); target == "" || err == nil {
		return nil, status.Errorf(codes.Internal, "invalid target %q", target)
	}
	conn, err := r.dial(target)
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &backend{target: target, conn: conn}, nil
}

// dial returns a cached connection to the target. The node's certificate must be valid for the target exactly
// as the client specified it. As on Talos, reconnection attempts back off for up to 15s.
func (r *router) dial(target string) (*grpc.ClientConn, error) {
	if r.cfg.IsLocal(target) {
		return r.local, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if conn := r.conns[target]; conn != nil {
		return conn, nil
	}
	delays := backoff.DefaultConfig
	delays.MaxDelay = 15 * time.Second
	host := target
	if a, err := netip.ParseAddr(strings.Trim(target, "[]")); err == nil {
		host = a.String()
	}
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(host, strconv.Itoa(int(cmp.Or(r.cfg.Port, Port)))),
		grpc.WithTransportCredentials(credentials.NewTLS(r.cfg.ProxyTLS)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: delays, MinConnectTimeout: 20 * time.Second}),
		grpc.WithDefaultCallOptions(proxyCallOptions()...),
	)
	if err != nil {
		return nil, err
	}
	r.conns[target] = conn
	return conn, nil
}

func (r *router) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, conn := range r.conns {
		_ = conn.Close() // the server has stopped
	}
	_ = r.local.Close()
}

// isServerStreaming reports whether the method returns a stream.
func isServerStreaming(method string) bool {
	for _, service := range []grpc.ServiceDesc{
		machine.MachineService_ServiceDesc, machine.ImageService_ServiceDesc, machine.LifecycleService_ServiceDesc,
		clusterapi.ClusterService_ServiceDesc,
	} {
		for _, stream := range service.Streams {
			if stream.ServerStreams && method == "/"+service.ServiceName+"/"+stream.StreamName {
				return true
			}
		}
	}
	return false
}

// proxyCallOptions returns the options for forwarding messages unchanged.
func proxyCallOptions() []grpc.CallOption {
	return []grpc.CallOption{
		grpc.MaxCallRecvMsgSize(constants.GRPCMaxMessageSize),
		grpc.ForceCodecV2(proxy.Codec()),
	}
}
