// Package talos reads the facts of a cluster.Node from the Talos API of a control-plane node, watches the
// addresses of a node, and reboots it.
//
// Every call has its own connection. A node is asked directly if possible: an answer that another node
// forwarded shows neither when it was true nor whether the node is reachable.
//
// Reading requires the role os:reader; a reboot, a shutdown or the restart of a service os:operator; and
// etcd's certificates os:admin.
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
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Client asks the nodes of one cluster. It can be used by several goroutines.
type Client struct {
	cfg *Config
	tls *tls.Config // nil if the client library makes it
}

// New returns a client for the context. It does not connect yet.
func New(cfg *Config) (*Client, error) {
	c := &Client{cfg: cfg}
	var err error // unusable credentials must show now, not on the row of each node
	if c.tls, err = cfg.tls(); err != nil {
		return nil, &FileError{Path: cfg.Path, Err: err}
	}
	return c, nil
}

// Way is how a node is reached.
type Way struct {
	// Addr is the address to connect to, written like an endpoint of a talosconfig; "" for the context's
	// own endpoints, which lead to a proxy.
	Addr string
	// Node is the node to which Addr forwards, "" if it answers for itself.
	Node string
}

// Direct is the way to a node at its own address.
func Direct(addr netip.Addr) Way {
	return Way{Addr: netip.AddrPortFrom(addr, constants.ApidPort).String()}
}

// to returns the way to a node of a snapshot.
func (c *Client) to(n cluster.Node) (Way, error) {
	switch {
	case c.cfg.Forwarded:
		return Way{Node: n.At()}, nil
	case !n.Addr.IsValid():
		return Way{}, missing(cluster.NoConnection, "the node has no known IP address of its own")
	case n.Via != "":
		return Way{Addr: n.Via, Node: n.Addr.String()}, nil
	default:
		return Direct(n.Addr), nil
	}
}

// connection is an open connection.
type connection struct {
	*talosclient.Client
	timeout   time.Duration // for each part of a log
	dialled   atomic.Value  // string: the address that it last connected to, always with a port
	accepted  atomic.Bool   // whether the last attempt led to a TCP connection
	lookingUp atomic.Bool   // whether a name server has still to resolve the endpoint's name
	heard     atomic.Int64  // time of the node's first answer, in Unix nanoseconds; 0 if there is none
}

// lenientConn is a connection whose peer may hang up early. A node that refuses our certificate says so and
// closes while we are still writing. The write fails, but reading still returns the reason.
type lenientConn struct{ net.Conn }

func (c lenientConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if neterror.Is(err, syscall.EPIPE, syscall.ECONNRESET, syscall.ECONNABORTED) {
		return len(p), nil
	}
	return n, err
}

// open connects within half of the client's timeout. The returned context names the node to forward to.
// The error is a *cluster.MissingError.
func (c *Client) open(ctx context.Context, way Way) (*connection, context.Context, error) {
	conn := &connection{timeout: c.cfg.Timeout}
	if way.Node != "" {
		ctx = talosclient.WithNode(ctx, way.Node)
	}
	dial := c.cfg.dialer()
	endpoints := c.cfg.Endpoints
	if way.Addr != "" {
		endpoints = []string{way.Addr}
	}
	options := []talosclient.OptionFunc{
		talosclient.WithConfig(c.cfg.file), talosclient.WithContextName(c.cfg.Context),
		talosclient.WithEndpoints(endpoints...), talosclient.WithSideroV1KeysDir(c.cfg.keysDir),
		talosclient.WithGRPCDialOptions(
			grpc.WithDisableRetry(),        // a repeated reboot reboots twice
			grpc.WithReadBufferSize(4<<10), // with 32 KiB, a monitor of 1,000 nodes needs 60 MiB more
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				conn.dialled.Store(addr)
				tcp, err := dial(conn.noticeLookup(ctx), addr)
				conn.accepted.Store(err == nil)
				return lenientConn{tcp}, err
			}),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: c.cfg.Timeout}),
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
		return nil, ctx, conn.explain(err)
	}
	connecting, cancel := context.WithTimeout(ctx, c.cfg.Timeout/2)
	defer cancel()
	if err := conn.ready(connecting); err != nil {
		_ = conn.Close()
		err = conn.explain(err)
		addr, _ := conn.dialled.Load().(string)
		isProxy := way.Addr == ""
		if hasReason(err, cluster.WrongCertificate, cluster.WrongName) && !isProxy && c.inMaintenance(connecting, addr) {
			err = errMaintenance
		}
		return nil, ctx, err
	}
	return conn, ctx, nil
}

// noticeLookup returns a context for a dial that keeps lookingUp up to date.
func (c *connection) noticeLookup(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { c.lookingUp.Store(true) },
		DNSDone:  func(done httptrace.DNSDoneInfo) { c.lookingUp.Store(done.Err != nil) }, // such as a timeout
	})
}

// ready waits until the connection is open, or returns why it is not.
func (c *connection) ready(ctx context.Context) error {
	for {
		c.Conn().Connect()
		switch state := c.Conn().GetState(); state {
		case connectivity.Ready:
			return nil
		case connectivity.TransientFailure, connectivity.Shutdown: // in this state a call fails at once, with the reason
			_, err := c.Version(ctx)
			return err
		default:
			if !c.Conn().WaitForStateChange(ctx, state) {
				return ctx.Err()
			}
		}
	}
}

// tls returns the TLS configuration of every connection. It is nil if the context authenticates in another
// way (Omni), which the client library handles.
func (c *Config) tls() (*tls.Config, error) {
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
