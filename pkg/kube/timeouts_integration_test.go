//go:build integration || slow || race

package kube

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestHTTPSProxyIsVerifiedWithTheKubeconfigCA(t *testing.T) {
	t.Parallel()
	_, server := serve(t, respondReady)
	at := closedPort(t)
	secure := httptest.NewTLSServer(proxytest.Proxy{Routes: map[string]string{at.String(): server.String()}})
	t.Cleanup(secure.Close)
	u := proxytest.URL(secure.Listener.Addr())
	u.Scheme = "https"
	for _, isTrusted := range []bool{true, false} {
		c := newTokenClient(t, at.Port())
		c.cfg.full.Proxy = http.ProxyURL(u)
		if isTrusted {
			c.cfg.full.CAData = certificatePEM(&secure.TLS.Certificates[0])
		}
		if got := probeVIP(t, c, at); (got.Status == http.StatusOK) != isTrusted {
			t.Errorf("the kubeconfig has the proxy's CA: %t, but the probe is %+v", isTrusted, got)
		}
	}
}

// If the kube-apiserver presents no certificate, the certificate of apid identifies the machine.
func TestSourceFallsBackToApid(t *testing.T) {
	for name, tt := range map[string]struct {
		handle func(net.Conn)
		reason cluster.Reason
	}{
		"the kube-apiserver hangs":                 {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, cluster.Silent},
		"the kube-apiserver closes the connection": {func(c net.Conn) { _, _ = c.Read(make([]byte, 1<<12)); _ = c.Close() }, cluster.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, at, _, apid := startControlPlane(t, tt.handle)
			c.timeout = 4 * time.Second
			for _, readyz := range []bool{true, false} {
				v := querySource(t, c, at, true, readyz).VIPs[0]
				if v.Apid.Value.Fingerprint != apid || v.APIServer.Value.Reason != tt.reason || v.APIServer.Value.Error == "" {
					t.Errorf("VIP = %+v; want apid's certificate %s, and a kube-apiserver error with reason %s", v, apid, tt.reason)
				}
			}
		})
	}
}

// An outage can end between the probes of the kube-apiserver and of apid. That must not look like a blocked port, even if
// the collection ends at the same moment.
func TestSourceWhenAnOutageEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		cause      error // why the collection ends once apid has presented its certificate, or nil if it continues
		isBlocked  bool  // the kube-apiserver port still drops connections after the outage
		wantResult bool
	}{
		"collection continues":                   {wantResult: true},
		"collection times out":                   {cause: context.DeadlineExceeded, wantResult: true},
		"collection times out, and port blocked": {cause: context.DeadlineExceeded, isBlocked: true, wantResult: true},
		"collection is canceled":                 {cause: context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			c, at, server, _ := startControlPlane(t, nil)
			c.timeout = 4 * time.Second
			var hasEnded atomic.Bool
			c.router.dialer.ControlContext = func(ctx context.Context, _, addr string, _ syscall.RawConn) error {
				if addr == c.At(at).String() && (!hasEnded.Load() || tt.isBlocked) {
					<-ctx.Done()
				}
				return ctx.Err()
			}
			c.talosPort = serveTLS(t, "127.0.0.2:0", &tls.Config{
				Certificates: []tls.Certificate{newCertificate(t)},
				ClientAuth:   tls.RequestClientCert,
				MaxVersion:   tls.VersionTLS12, // the client then waits for VerifyConnection
				VerifyConnection: func(tls.ConnectionState) error {
					hasEnded.Store(true)
					if tt.cause != nil {
						cancel(tt.cause)
					}
					return nil
				},
			}).Port()

			fill := c.Source(false)(ctx, cluster.Subject{Addr: at, VIP: true})
			if fill == nil {
				if tt.wantResult {
					t.Error("Source returned nil; want a result")
				}
				return
			}
			snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: at}}}
			fill(snap)
			got := snap.VIPs[0]
			looksBlocked := got.Apid.Known() && got.APIServer.Value.Reason == cluster.NoConnection
			if looksBlocked != tt.isBlocked || (tt.wantResult && !tt.isBlocked && got.APIServer.Value.Certificate.Fingerprint != server) {
				t.Errorf("VIP = %+v; want blocked = %t, and otherwise the certificate %s", got, tt.isBlocked, server)
			}
		})
	}
}
