package probe

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// These timeouts match client-go. The first two control the detection of dead connections
// (k8s.io/apimachinery v0.36, pkg/util/net/http.go: HTTP2_READ_IDLE_TIMEOUT_SECONDS and
// HTTP2_PING_TIMEOUT_SECONDS). The third limits dialing (k8s.io/client-go v0.36, transport/cache.go).
const (
	readIdleTimeout = 30 * time.Second
	pingTimeout     = 15 * time.Second
	dialTimeout     = 30 * time.Second
)

// watchPath selects the object that Watch watches, a small Service that exists in every cluster and does not
// change. Like kubectl, Watch requests no bookmarks, so the server sends nothing after the first event.
const watchPath = "/api/v1/namespaces/default/services?watch=true&fieldSelector=metadata.name%3Dkubernetes"

// Reused probes a kube-apiserver over one persistent HTTP/2 connection. Like kubectl and Kubernetes
// controllers, it keeps the connection until the connection breaks or a ping times out. Its outage can
// therefore last longer than the outage of new connections.
type Reused struct {
	addr      netip.AddrPort
	transport *http.Transport
	tokens    TokenSource // nil if no token is sent
}

// NewReused returns a prober that has not connected yet. config holds the client certificate, if any.
func NewReused(addr netip.AddrPort, config *tls.Config) *Reused {
	return NewReusedWithToken(addr, config, nil)
}

// NewReusedWithToken is like NewReused, but also sends a bearer token if config has a VerifyConnection function.
func NewReusedWithToken(addr netip.AddrPort, config *tls.Config, tokens TokenSource) *Reused {
	if config == nil || config.VerifyConnection == nil {
		tokens = nil
	}
	return &Reused{addr: addr, tokens: tokens, transport: &http.Transport{
		TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true, MaxConnsPerHost: 1,
		DialContext: (&net.Dialer{Timeout: dialTimeout, KeepAlive: dialTimeout}).DialContext,
		HTTP2:       &http.HTTP2Config{SendPingTimeout: readIdleTimeout, PingTimeout: pingTimeout},
	}}
}

// SetProxy makes the prober connect through a proxy, unless proxy is nil. It must be called before the first request.
func (p *Reused) SetProxy(proxy Dialer) {
	if proxy != nil {
		p.transport.DialContext = proxy.DialContext
	}
}

// Probe sends a GET request. Any response counts as a success, because only the connection is being tested.
// The returned node name is always "".
func (p *Reused) Probe(ctx context.Context) (outage.Result, string) {
	resp, err := p.get(ctx, "/readyz")
	if err != nil {
		return classifyProbeError(err), ""
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return outage.OK, ""
}

// Watch runs a Kubernetes watch over the same connection, as "kubectl get --watch" and controllers do. It
// calls opened once the watch is established, and returns when the watch ends. If the server rejects the
// watch, the error is a *StatusError.
//
// Calls to Probe reveal a dead connection to the watch as well. To measure an idle watch, use a separate Reused.
func (p *Reused) Watch(ctx context.Context, opened func()) error {
	resp, err := p.get(ctx, watchPath)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return &StatusError{resp.StatusCode}
	}
	opened()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// StatusError reports an unsuccessful HTTP status.
type StatusError struct{ Status int }

func (e *StatusError) Error() string {
	return fmt.Sprintf("kube-apiserver returned %d %s", e.Status, http.StatusText(e.Status))
}

func (p *Reused) get(ctx context.Context, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+p.addr.String()+path, nil)
	if err != nil {
		return nil, err
	}
	authorize(req, p.tokens)
	return p.transport.RoundTrip(req) // an http.Client would follow redirects
}

// Close closes the connection.
func (p *Reused) Close() { p.transport.CloseIdleConnections() }
