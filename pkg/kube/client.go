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
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Port is the default port of a kube-apiserver on Talos (constants.DefaultControlPlanePort, Talos
// v1.13.9).
const Port = cluster.DefaultAPIServerPort

// maxHeader limits how much of a response is read, in bytes. A kube-apiserver sends less.
const maxHeader = 64 << 10

// Client asks kube-apiservers. It can be used by several goroutines.
type Client struct {
	// Ahead is how far the nodes' clocks are ahead of this machine's. Others read in the Lease since when a
	// drill has it, in the time of the nodes.
	Ahead time.Duration
	// LeaseDuration is how long the Lease of a drill that died blocks other drills; a minute at least.
	LeaseDuration time.Duration

	cfg       *Config
	timeout   time.Duration
	port      uint16    // of kube-apiservers that are not in ports
	ports     *sync.Map // of netip.Addr to uint16
	talosPort uint16
}

// At returns where to ask the kube-apiserver at a node's address or a VIP, on the port that the Source
// learned last.
func (c *Client) At(addr netip.Addr) netip.AddrPort {
	if port, ok := c.ports.Load(addr); ok {
		return netip.AddrPortFrom(addr, port.(uint16))
	}
	return netip.AddrPortFrom(addr, c.port)
}

// New returns a client that gives each server that long to answer, including the connection. It does not
// connect yet.
func New(cfg *Config, timeout time.Duration) (*Client, error) {
	if timeout <= 0 {
		return nil, fmt.Errorf("timeout must be positive, got %s", timeout)
	}
	return &Client{cfg: cfg, timeout: timeout, port: Port, ports: &sync.Map{}, talosPort: TalosPort}, nil
}

// Server returns the server that the kubeconfig names, with its addresses; nil if no kubeconfig is used,
// or if the server is only reachable through a proxy.
func (c *Client) Server(ctx context.Context) *cluster.Endpoint {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	at, full := resolve(ctx, c.cfg.Server), c.cfg.full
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

// resolve returns a server's URL with the addresses that it resolves to from here, nil if it names no
// host.
func resolve(ctx context.Context, server string) *cluster.Endpoint {
	u, err := url.Parse(server)
	if err != nil || u.Hostname() == "" {
		return nil
	}
	at := &cluster.Endpoint{Name: server, ServerName: u.Hostname()}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname()) // an address resolves to itself
	if err != nil {
		at.Error = "cannot resolve " + u.Hostname()
	}
	for _, addr := range addrs {
		at.Addresses = append(at.Addresses, addr.Unmap())
	}
	return at
}

// Look asks one kube-apiserver for its certificate and for /readyz. Error says what went wrong.
func (c *Client) Look(ctx context.Context, at netip.AddrPort) cluster.APIServer {
	return c.lookFor(ctx, at, at.Addr().String())
}

// lookFor is Look for a server that has that name: a proxy can choose the server by it, and a server the
// certificate.
func (c *Client) lookFor(ctx context.Context, at netip.AddrPort, name string) cluster.APIServer {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	begun := time.Now()
	var server cluster.APIServer
	if err := c.look(ctx, at, name, &server); err != nil {
		why := explain(ctx, at, begun, err)
		server.Reason, server.Error = why.Reason, why.Detail
	}
	return server
}

// look makes the connection itself, because a transport would go on connecting after the timeout, and
// would use a proxy of the environment.
func (c *Client) look(ctx context.Context, at netip.AddrPort, name string, server *cluster.APIServer) error {
	config, _ := c.ProbeTLS()
	config.ServerName = name // not sent if it is an address
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	server.Certificate = describe(conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
	transport := &http.Transport{
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: maxHeader,
		DialTLSContext:         func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(name, fmt.Sprint(at.Port()))+"/readyz", nil)
	if err != nil {
		return err
	}
	asked := time.Now()
	resp, err := transport.RoundTrip(req) // not through a client, which would follow redirects
	if err != nil {
		return err
	}
	server.Answered, server.Status, server.Clock = true, resp.StatusCode, clockOf(resp, asked, time.Since(asked))
	_ = resp.Body.Close() // its text does not matter
	return nil
}

// clockOf compares the clock of the machine that answered with ours; the zero value if the response has no
// date. A date is in whole seconds, so half a second is added to the time and to the error.
func clockOf(resp *http.Response, asked time.Time, took time.Duration) cluster.Clock {
	date, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil {
		return cluster.Clock{}
	}
	const half = time.Second / 2
	return cluster.Clock{Ahead: date.Add(half).Sub(asked.Add(took / 2)).Seconds(), Error: (half + took/2).Seconds()}
}

// ProbeTLS returns the TLS configuration for looking at a kube-apiserver. It accepts any certificate,
// because the certificate is what the caller wants to know. It shows the client certificate of the
// kubeconfig if there is one, which is safe with any server, but no token, which whoever answers on the
// VIP could steal. authenticated says that there is a client certificate, so that /readyz is not answered
// with 401.
func (c *Client) ProbeTLS() (config *tls.Config, authenticated bool) {
	return &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // looked at, not trusted: see above
		Certificates:       c.cfg.certificates,
		MinVersion:         tls.VersionTLS12,
	}, len(c.cfg.certificates) > 0
}

// Source adds to a snapshot which certificate answers on the kube-apiserver's port of an address and, with
// readyz, whether the kube-apiserver is ready. If there is no certificate, apid's on port 50000 identifies
// the machine.
func (c *Client) Source(readyz bool) func(context.Context, cluster.Subject) func(*cluster.Snapshot) {
	return func(ctx context.Context, about cluster.Subject) func(*cluster.Snapshot) {
		if about.Port != 0 {
			c.ports.Store(about.Addr, about.Port)
		}
		at := c.At(about.Addr)
		server := c.askServer(ctx, at, readyz, about.VIP)
		hasCertificate := server.Certificate.Fingerprint != ""
		var apid cluster.Fact[cluster.Certificate]
		if !hasCertificate && ctx.Err() == nil {
			apid = cluster.See(c.Certificate(ctx, netip.AddrPortFrom(about.Addr, c.talosPort)))
		}
		isCutShort := errors.Is(context.Cause(ctx), context.Canceled) // which says nothing about the server
		switch {
		case isCutShort && !hasCertificate && !apid.Known():
			return nil
		case isCutShort && hasCertificate && !server.Answered:
			server.Reason, server.Error = "", ""
		}
		return func(snap *cluster.Snapshot) {
			snap.NoKubeconfig = c.cfg.Unused
			isKnown := slices.ContainsFunc(snap.Nodes, func(n cluster.Node) bool { return n.APIServerPort.Known() })
			if port := cluster.APIServerPort(snap.Nodes, about.Addr); isKnown && port != at.Port() {
				c.ports.Store(about.Addr, port) // for the next look: this one asked before the port was known
				return
			}
			if v := snap.VIP(about.Addr); v != nil && about.VIP {
				v.APIServer, v.Apid = cluster.Got(server), apid
			}
			for i := range snap.Nodes {
				if n := &snap.Nodes[i]; n.Addr == about.Addr && !about.VIP {
					n.APIServer, n.Apid = cluster.Got(server), apid
				}
			}
		}
	}
}

// askServer asks a kube-apiserver for its certificate and, with readyz, whether it is ready. It takes no more
// than half of the timeout: the rest is for apid.
func (c *Client) askServer(ctx context.Context, at netip.AddrPort, readyz, isVIP bool) (server cluster.APIServer) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout/2)
	defer cancel()
	if !readyz {
		cert := cluster.See(c.Certificate(ctx, at))
		if !cert.Known() {
			return cluster.APIServer{Reason: cert.Reason, Error: cert.Detail}
		}
		return cluster.APIServer{Certificate: cert.Value}
	}
	if !isVIP {
		return c.Look(ctx, at)
	}
	lost := make(chan int, 1)
	go func() { lost <- countLost(ctx, at) }()
	server = c.Look(ctx, at)
	server.Tried, server.Lost = connections, <-lost
	return server
}
