package kube

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
)

func servePlainHTTP(t *testing.T) (addr string) {
	t.Helper()
	s := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// newRouter returns a router whose direct connections to target are dropped while isDropping is true.
func newRouter(u *url.URL, target string) (r *router, isDropping *atomic.Bool) {
	r, isDropping = &router{selectProxy: func(string) *url.URL { return u }, proxyCAs: func() [][]byte { return nil }}, &atomic.Bool{}
	isDropping.Store(true)
	r.dialer.ControlContext = func(ctx context.Context, _, addr string, _ syscall.RawConn) error {
		if addr == target && isDropping.Load() {
			<-ctx.Done()
		}
		return ctx.Err()
	}
	return r, isDropping
}

// responds reports whether an HTTP server responds at addr.
func responds(t *testing.T, r *router, addr string) bool {
	t.Helper()
	conn, err := r.dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	response, _ := io.ReadAll(conn)
	return len(response) > 0
}

func TestRouterUsesProxyIfPacketsAreDropped(t *testing.T) {
	t.Parallel()
	target := servePlainHTTP(t)
	r, _ := newRouter(startProxy(t, proxytest.Proxy{}), target)
	if !responds(t, r, target) || !r.isProxied(target) || !r.isProxyOnly() {
		t.Errorf("paths = %v; want a response through the proxy", r.paths)
	}
}

func TestRouterDoesNotRememberEmptyTunnel(t *testing.T) {
	t.Parallel()
	target := servePlainHTTP(t)
	r, isDropping := newRouter(startProxy(t, proxytest.Proxy{Routes: map[string]string{}, IsEager: true}), target)
	if responds(t, r, target) {
		t.Fatal("the target responded during the outage")
	}
	isDropping.Store(false)
	if !responds(t, r, target) || r.isProxied(target) {
		t.Errorf("paths = %v; want a direct response after the outage", r.paths)
	}
}
