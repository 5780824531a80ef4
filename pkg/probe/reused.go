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

// How client-go detects a dead connection (k8s.io/apimachinery v0.36, pkg/util/net/http.go:
// HTTP2_READ_IDLE_TIMEOUT_SECONDS and HTTP2_PING_TIMEOUT_SECONDS), and how long it tries to open a new one
// (k8s.io/client-go v0.36, transport/cache.go).
const (
	readIdle = 30 * time.Second
	pingTime = 15 * time.Second
	dialTime = 30 * time.Second
)

// watched is the object that Watch watches: a small one that every cluster has.
const watched = "/api/v1/namespaces/default/services?watch=true&fieldSelector=metadata.name%3Dkubernetes"

// Reused asks a kube-apiserver over one HTTP/2 connection, which it keeps, like kubectl and every
// controller, until it breaks or does not answer a ping. So it can be dead for longer than new connections
// fail.
type Reused struct {
	addr   netip.AddrPort
	client *http.Client
}

// NewReused returns a prober that has not connected yet. config holds the client certificate, if any.
func NewReused(addr netip.AddrPort, config *tls.Config) *Reused {
	return &Reused{addr, &http.Client{Transport: &http.Transport{
		TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true, MaxConnsPerHost: 1,
		DialContext: (&net.Dialer{Timeout: dialTime, KeepAlive: dialTime}).DialContext,
		HTTP2:       &http.HTTP2Config{SendPingTimeout: readIdle, PingTimeout: pingTime},
	}}}
}

// Probe sends a GET. Any answer is good, because the connection is what is tested. The returned name is
// always "".
func (p *Reused) Probe(ctx context.Context) (outage.Result, string) {
	resp, err := p.get(ctx, "/readyz")
	if err != nil {
		return classify(err), ""
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return outage.OK, ""
}

// Watch keeps a watch open over the same connection, like "kubectl get --watch" and every controller. It
// calls opened, and returns when the watch has ended; the error is a *StatusError if the server refuses
// it.
func (p *Reused) Watch(ctx context.Context, opened func()) error {
	resp, err := p.get(ctx, watched)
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

// StatusError is an HTTP status other than success.
type StatusError struct{ Status int }

func (e *StatusError) Error() string {
	return fmt.Sprintf("kube-apiserver returned %d %s", e.Status, http.StatusText(e.Status))
}

func (p *Reused) get(ctx context.Context, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+p.addr.String()+path, nil)
	if err != nil {
		return nil, err
	}
	return p.client.Do(req)
}

// Close closes the connection.
func (p *Reused) Close() { p.client.CloseIdleConnections() }
