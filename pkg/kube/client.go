package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/internal/util/clientcert"
	"github.com/vipctl/vipctl/internal/util/proxy"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Port is the default port of a kube-apiserver on Talos (constants.DefaultControlPlanePort, Talos
// v1.13.9).
const Port = cluster.DefaultAPIServerPort

// maxHeaderBytes limits the size of the response headers. A kube-apiserver sends much less.
const maxHeaderBytes = 64 << 10

// Client queries kube-apiservers. It is safe for concurrent use.
type Client struct {
	// Ahead is the offset of the nodes' clocks from the local clock. It converts the acquire time of the
	// drill Lease to the nodes' time, because other clients read that time.
	Ahead time.Duration
	// LeaseDuration is how long the Lease of a crashed drill blocks other drills. The minimum is one minute.
	LeaseDuration time.Duration

	cfg        *Config
	adopted    *atomic.Pointer[Config]              // the candidate that belongs to this cluster
	nodeServer *atomic.Pointer[tls.ConnectionState] // a handshake with the kube-apiserver of a node
	router     *router

	timeout   time.Duration
	port      uint16    // the default for addresses that are not in ports
	ports     *sync.Map // the detected kube-apiserver port (uint16) of each address (netip.Addr)
	talosPort uint16
}

// At returns the address and port of the kube-apiserver on a node address or VIP. It uses the port that
// Source last detected, or else the default port.
func (c *Client) At(addr netip.Addr) netip.AddrPort {
	if port, ok := c.ports.Load(addr); ok {
		return netip.AddrPortFrom(addr, port.(uint16))
	}
	return netip.AddrPortFrom(addr, c.port)
}

// New returns a client. The timeout limits each request, including the time to connect. New does not connect.
func New(cfg *Config, timeout time.Duration) (*Client, error) {
	if timeout <= 0 {
		return nil, fmt.Errorf("timeout must be positive, got %s", timeout)
	}
	c := &Client{
		cfg:        cfg,
		adopted:    &atomic.Pointer[Config]{},
		nodeServer: &atomic.Pointer[tls.ConnectionState]{},
		timeout:    timeout,
		port:       Port,
		ports:      &sync.Map{},
		talosPort:  TalosPort,
	}
	c.router = &router{selectProxy: c.selectProxy, proxyCAs: c.proxyCAs}
	return c, nil
}

// Server returns the server in the kubeconfig with its resolved addresses. It returns nil if no kubeconfig was
// specified, or if a proxy resolves the server. The default kubeconfig is not reported, because it must never cause a finding.
func (c *Client) Server(ctx context.Context) *cluster.Endpoint {
	ctx, cancel := stall.WithTimeout(ctx, c.timeout)
	defer cancel()
	at, full := c.resolveEndpoint(ctx, c.cfg.Server), c.cfg.full
	if at == nil || full.Proxy != nil {
		return nil
	}
	at.ServerName = cmp.Or(full.ServerName, at.ServerName)
	if full.Insecure {
		at.ServerName = "*"
	}
	if len(c.cfg.certificates) > 0 {
		at.ClientExpires = c.cfg.certificates[0].Leaf.NotAfter
	}
	return at
}

// resolveEndpoint resolves the host of a server URL on this machine. It returns nil if the URL has no host, or if
// the name may resolve only at the proxy.
func (c *Client) resolveEndpoint(ctx context.Context, server string) *cluster.Endpoint {
	u, err := url.Parse(server)
	if err != nil || u.Hostname() == "" {
		return nil
	}
	at := &cluster.Endpoint{Name: server, ServerName: u.Hostname()}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname()) // an IP address resolves to itself
	if err != nil && c.router.isProxyOnly() {
		return nil
	}
	if err != nil {
		at.Error = "cannot resolve " + u.Hostname()
	}
	for _, addr := range addrs {
		at.Addresses = append(at.Addresses, addr.Unmap())
	}
	return at
}

// Look probes one kube-apiserver for its certificate and its /readyz status. A failure is reported in the
// Error field of the result.
func (c *Client) Look(ctx context.Context, at netip.AddrPort) cluster.APIServer {
	return c.probeWithServerName(ctx, at, at.Addr().String()).APIServer
}

// probeResult is the result of a request for /readyz.
type probeResult struct {
	cluster.APIServer
	accepted  *Config   // the candidate whose credentials the server accepted, or nil
	untried   []*Config // the other candidates whose CA verifies the server
	handshake *tls.ConnectionState
}

// probeWithServerName is like Look, but sends a server name. A proxy can route by that name, and a server can
// select its certificate by it.
func (c *Client) probeWithServerName(ctx context.Context, at netip.AddrPort, name string) probeResult {
	ctx, cancel := stall.WithTimeout(ctx, c.timeout)
	defer cancel()
	started := time.Now()
	var server probeResult
	if err := c.probe(ctx, c.config(), at, name, &server); err != nil {
		why := classifyError(ctx, at, started, err)
		server.Reason, server.Error = why.Reason, why.Detail
	}
	if server.Status != http.StatusUnauthorized {
		return server
	}
	for _, candidate := range server.untried {
		var retry probeResult
		if err := c.probe(ctx, candidate, at, name, &retry); err == nil && retry.accepted != nil {
			return retry
		}
	}
	return server
}

// probe fills in the certificate and /readyz status of a server. It dials the connection itself, because an
// http.Transport would keep connecting after the timeout.
func (c *Client) probe(ctx context.Context, cfg *Config, at netip.AddrPort, name string, server *probeResult) error {
	var credentials *Config
	config := &tls.Config{
		InsecureSkipVerify: true, // the certificate is inspected, not trusted
		MinVersion:         tls.VersionTLS12,
		ServerName:         name, // SNI is omitted for an IP address
		VerifyConnection: func(state tls.ConnectionState) error {
			matching := cfg.credentialsFor(state)
			credentials, server.untried = matching[0], matching[1:]
			server.handshake = &state
			return nil
		},
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return clientcert.Select(request, credentials.certificates), nil
		},
	}
	conn, err := c.dialTLS(ctx, at, config)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	server.Certificate = describeCertificate(conn.ConnectionState().PeerCertificates[0])
	transport := &http.Transport{
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DialTLSContext:         func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(name, fmt.Sprint(at.Port()))+"/readyz", nil)
	if err != nil {
		return err
	}
	if token := credentials.token(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	sent := time.Now()
	resp, err := transport.RoundTrip(req) // an http.Client would follow redirects
	if err != nil {
		return err
	}
	server.Answered, server.Status, server.Clock = true, resp.StatusCode, clockOffset(resp, sent, time.Since(sent))
	_ = resp.Body.Close() // only the status matters
	if credentials.isDiscovered && resp.StatusCode != http.StatusUnauthorized {
		server.accepted = credentials
	}
	return nil
}

// clockOffset compares the Date header of a response with the local clock. It returns the zero value if the
// header is missing. The header has a resolution of one second, so half a second is added to the time and to
// the error.
func clockOffset(resp *http.Response, sent time.Time, took time.Duration) cluster.Clock {
	date, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil {
		return cluster.Clock{}
	}
	const half = time.Second / 2
	return cluster.Clock{Ahead: date.Add(half).Sub(sent.Add(took / 2)).Seconds(), Error: (half + took/2).Seconds()}
}

// Source returns a collect.Source that records the certificate on the kube-apiserver port of an address. If
// readyz is true, it also records whether the kube-apiserver is ready. If that port serves no certificate,
// the source records the certificate of apid on port 50000, which identifies the machine.
func (c *Client) Source(readyz bool) func(context.Context, cluster.Subject) func(*cluster.Snapshot) {
	return func(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
		if about.Port != 0 {
			c.ports.Store(about.Addr, about.Port)
		}
		at := c.At(about.Addr)
		server := c.queryServer(ctx, at, readyz, about.VIP)
		apid := c.queryApidInstead(ctx, about.Addr, &server)
		if apid.Known() {
			server = c.retryIfPortAppearsBlocked(ctx, server, at, readyz, about.VIP)
		}
		hasCertificate := server.Certificate.Fingerprint != ""
		wasCanceled := isCanceled(ctx) // a canceled probe is no evidence about the server
		switch {
		case wasCanceled && !hasCertificate && (!apid.Known() || server.Reason == cluster.NoConnection):
			return nil
		case wasCanceled && hasCertificate && !server.Answered:
			server.Reason, server.Error = "", ""
		}
		return func(snap *cluster.Snapshot) {
			snap.NoKubeconfig = c.cfg.Unused
			isKnown := slices.ContainsFunc(snap.Nodes, func(n cluster.Node) bool { return n.APIServerPort.Known() })
			if port := cluster.APIServerPort(snap.Nodes, about.Addr); isKnown && port != at.Port() {
				c.ports.Store(about.Addr, port) // discard this probe of the wrong port, and correct the next collection
				return
			}
			if v := snap.VIP(about.Addr); v != nil && about.VIP {
				v.APIServer, v.Apid = cluster.Got(server.APIServer), apid
			}
			for _, n := range snap.Each() {
				if n.Addr == about.Addr && !about.VIP {
					n.APIServer, n.Apid = cluster.Got(server.APIServer), apid
					c.adopt(server, n)
				}
			}
		}
	}
}

// retryIfPortAppearsBlocked repeats a query that got no connection although apid responded. Either a firewall blocks the
// port, or an outage has just ended. The retry can tell them apart only if it has its full time.
func (c *Client) retryIfPortAppearsBlocked(ctx context.Context, first probeResult, at netip.AddrPort, readyz, isVIP bool) probeResult {
	ctx, cancel := withoutTimeout(ctx)
	defer cancel()
	if first.Reason != cluster.NoConnection || !c.acceptsConnections(ctx, at) {
		return first
	}
	return c.queryServer(ctx, at, readyz, isVIP)
}

// isCanceled reports whether ctx has ended for a reason other than a timeout.
func isCanceled(ctx context.Context) bool { return errors.Is(context.Cause(ctx), context.Canceled) }

// withoutTimeout returns a context that ends if parent is canceled, but not if parent times out.
func withoutTimeout(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		if isCanceled(parent) {
			cancel()
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// queryApidInstead reads the certificate of apid if the kube-apiserver presented none. It corrects the reason of that failure.
func (c *Client) queryApidInstead(ctx context.Context, addr netip.Addr, server *probeResult) (apid cluster.Fact[cluster.Certificate]) {
	if server.Certificate.Fingerprint != "" || ctx.Err() != nil {
		return apid
	}
	apid = cluster.See(c.Certificate(ctx, netip.AddrPortFrom(addr, c.talosPort)))
	if apid.Known() && server.Error == proxy.TargetUnreachable { // the proxy reaches the host, so the port is closed
		server.Reason = cluster.Refused
	}
	return apid
}

// acceptsConnections reports whether a port accepts a connection promptly.
func (c *Client) acceptsConnections(ctx context.Context, at netip.AddrPort) bool {
	ctx, cancel := stall.WithTimeout(ctx, timeout.Connect)
	defer cancel()
	conn, err := c.DialContext(ctx, "tcp", at.String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil && !c.IsProxied(at) // a proxy accepts every connection
}

// queryServer reads the certificate of a kube-apiserver and, if readyz is true, its readiness. It uses at
// most half of the timeout, to leave time for querying apid.
func (c *Client) queryServer(ctx context.Context, at netip.AddrPort, readyz, isVIP bool) (server probeResult) {
	ctx, cancel := stall.WithTimeout(ctx, c.timeout/2)
	defer cancel()
	if !readyz {
		cert := cluster.See(c.Certificate(ctx, at))
		server.Certificate = cert.Value
		if !cert.Known() {
			server.Reason, server.Error = cert.Reason, cert.Detail
		}
		return server
	}
	if !isVIP {
		return c.probeWithServerName(ctx, at, at.Addr().String())
	}
	counted := make(chan cluster.Tries, 1)
	go func() { counted <- countLostConnections(ctx, at) }()
	server.APIServer = c.Look(ctx, at)
	if c.IsProxied(at) { // the direct connections do not test the path that is in use
		return server
	}
	tries := <-counted
	server.Tried, server.Lost = tries.Tried, tries.Lost
	return server
}
