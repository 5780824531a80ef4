// Package talos is a client for the Talos API of control plane nodes. It reads the facts of a cluster.Node,
// watches a node's addresses, and reboots nodes.
//
// Every call opens its own connection. Nodes are queried directly if possible, because a forwarded response
// shows neither how fresh the data is nor whether the node is reachable from this machine.
//
// Reading requires the os:reader role. Rebooting, shutting down and restarting a service require os:operator.
// Reading the etcd certificates requires os:admin.
package talos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Client queries the nodes of one cluster. It is safe for concurrent use.
type Client struct {
	cfg *Config
	tls *tls.Config // nil if the Talos client library builds the TLS configuration
}

// New returns a client for a talosconfig context. It does not connect.
func New(cfg *Config) (*Client, error) {
	c := &Client{cfg: cfg}
	var err error // report invalid credentials once here, rather than for each node
	if c.tls, err = cfg.tlsConfig(); err != nil {
		return nil, &FileError{Path: cfg.Path, Err: err}
	}
	return c, nil
}

// Route describes how requests reach a node: directly, forwarded by another node, or through a proxy.
type Route struct {
	// Addr is the address to connect to, in the format of a talosconfig endpoint. If Addr is empty, the
	// context's endpoints are used, which then belong to a proxy.
	Addr string
	// Node is the node to which Addr forwards requests. If Node is empty, Addr handles the requests itself.
	Node string
}

// Direct returns the route to a node at its own address.
func Direct(addr netip.Addr) Route {
	return Route{Addr: netip.AddrPortFrom(addr, constants.ApidPort).String()}
}

// routeTo returns the route to a node in a snapshot.
func (c *Client) routeTo(n cluster.Node) (Route, error) {
	switch {
	case c.cfg.Forwarded:
		return Route{Node: n.At()}, nil
	case !n.Addr.IsValid():
		return Route{}, newMissingError(cluster.NoConnection, "the node has no known IP address of its own")
	case n.Via != "":
		return Route{Addr: n.Via, Node: n.Addr.String()}, nil
	default:
		return Direct(n.Addr), nil
	}
}

type acceptHookKey struct{}

// WithAcceptHook returns a context whose requests call hook when the first hop of their route accepts a TCP connection.
// This distinguishes a slow host from one that is down. hook can be called more than once, from any goroutine.
func WithAcceptHook(ctx context.Context, hook func()) context.Context {
	return context.WithValue(ctx, acceptHookKey{}, hook)
}

// connection is an open connection to the Talos API.
type connection struct {
	*talosclient.Client
	timeout       time.Duration // limits the wait for each chunk of a log
	readsAllLogs  bool          // the log of a healthy etcd is read too
	dialed        atomic.Value  // the last address dialed, as a string that includes the port
	accepted      atomic.Bool   // whether the last dial established a TCP connection
	resolving     atomic.Bool   // whether the DNS lookup of the endpoint is pending or has failed
	firstResponse atomic.Int64  // time of the node's first response, in Unix nanoseconds, or 0
}

func (c *connection) close() { _ = c.Close() }

// lenientConn ignores the write errors that occur when the peer closes early. A node that rejects the client
// certificate sends a TLS alert and closes while the client is still writing. The next read then returns the
// alert, which is the more useful error.
type lenientConn struct{ net.Conn }

func (c lenientConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if neterror.Is(err, syscall.EPIPE, syscall.ECONNRESET, syscall.ECONNABORTED) {
		return len(p), nil
	}
	return n, err
}

// connect opens a connection over route within half of the client's timeout. The returned context carries the
// node to forward to. The error is a *cluster.MissingError.
func (c *Client) connect(ctx context.Context, route Route) (*connection, context.Context, error) {
	conn := &connection{timeout: c.cfg.Timeout}
	if route.Node != "" {
		ctx = talosclient.WithNode(ctx, route.Node)
	}
	dial := c.cfg.dialer()
	acceptHook, _ := ctx.Value(acceptHookKey{}).(func())
	endpoints := c.cfg.Endpoints
	if route.Addr != "" {
		endpoints = []string{route.Addr}
	}
	options := []talosclient.OptionFunc{
		talosclient.WithConfig(c.cfg.file), talosclient.WithContextName(c.cfg.Context),
		talosclient.WithEndpoints(endpoints...), talosclient.WithSideroV1KeysDir(c.cfg.keysDir),
		talosclient.WithGRPCDialOptions(
			grpc.WithDisableRetry(),        // a retried reboot would reboot the node twice
			grpc.WithReadBufferSize(4<<10), // with 32 KiB, a monitor of 1,000 nodes needs 60 MiB more
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				conn.dialed.Store(addr)
				tcp, err := dial(conn.traceDNS(ctx), addr)
				conn.accepted.Store(err == nil)
				if err == nil && acceptHook != nil {
					acceptHook()
				}
				return lenientConn{tcp}, err
			}),
			// The context of each request decides when to give up, because it excludes pauses of this process.
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: c.cfg.Timeout + time.Minute}),
		),
	}
	if c.tls != nil {
		options = append(options, talosclient.WithTLSConfig(c.tls))
	}
	if c.cfg.cluster != "" {
		options = append(options, talosclient.WithCluster(c.cfg.cluster))
	}
	var err error
	if conn.Client, err = talosclient.New(ctx, options...); err != nil {
		return nil, ctx, conn.classifyError(err)
	}
	connecting, cancel := stall.WithTimeout(ctx, c.cfg.Timeout/2)
	defer cancel()
	if err := conn.waitReady(connecting); err != nil {
		conn.close()
		err = conn.classifyError(err)
		addr, _ := conn.dialed.Load().(string)
		isProxy := route.Addr == ""
		if hasReason(err, cluster.WrongCertificate, cluster.WrongName) && !isProxy && c.isInMaintenanceMode(connecting, addr) {
			err = errMaintenance
		}
		return nil, ctx, err
	}
	return conn, ctx, nil
}

// traceDNS returns a context that updates c.resolving during a dial.
func (c *connection) traceDNS(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { c.resolving.Store(true) },
		DNSDone:  func(done httptrace.DNSDoneInfo) { c.resolving.Store(done.Err != nil) }, // a timeout leaves the name unresolved
	})
}

// waitReady waits until the connection is established, or returns the connection error.
func (c *connection) waitReady(ctx context.Context) error {
	for {
		c.Conn().Connect()
		switch state := c.Conn().GetState(); state {
		case connectivity.Ready:
			return nil
		case connectivity.TransientFailure, connectivity.Shutdown: // in these states a call fails immediately with the cause
			_, err := c.Version(ctx)
			return err
		default:
			if !c.Conn().WaitForStateChange(ctx, state) {
				return ctx.Err()
			}
		}
	}
}

// tlsConfig returns the TLS configuration for all connections. It returns nil if the context uses basic or
// SideroV1 (Omni) authentication, which the Talos client library handles.
func (c *Config) tlsConfig() (*tls.Config, error) {
	selected := c.file.Contexts[c.Context]
	if selected.Auth.Basic != nil || selected.Auth.SideroV1 != nil {
		return nil, nil
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if selected.CA != "" {
		pem, err := base64.StdEncoding.DecodeString(selected.CA)
		if err != nil {
			return nil, fmt.Errorf("the CA certificate is not valid base64: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("the ca field of the talosconfig contains no certificate")
		}
	}
	if c.pair != nil {
		cfg.Certificates = []tls.Certificate{*c.pair}
	}
	return cfg, nil
}
