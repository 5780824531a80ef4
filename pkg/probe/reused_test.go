package probe

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestReusedKeepsItsConnection(t *testing.T) {
	var opened atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 2 {
			t.Errorf("protocol = %s; want HTTP/2", r.Proto)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	server.EnableHTTP2 = true
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			opened.Add(1)
		}
	}
	server.StartTLS()
	defer server.Close()
	p := NewReused(netip.MustParseAddrPort(server.Listener.Addr().String()), server.Client().Transport.(*http.Transport).TLSClientConfig)
	defer p.Close()
	sendProbe := func() outage.Result {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		result, _ := p.Probe(ctx)
		return result
	}
	for range 5 {
		if got := sendProbe(); got != outage.OK {
			t.Fatalf("Probe = %s; want ok", got)
		}
	}
	if n := opened.Load(); n != 1 {
		t.Errorf("%d connections for five probes; want one", n)
	}
	server.CloseClientConnections()
	for end := time.Now().Add(10 * time.Second); sendProbe() != outage.OK; {
		if time.Now().After(end) {
			t.Fatal("the prober did not reconnect")
		}
	}
	if n := opened.Load(); n != 2 {
		t.Errorf("%d connections after the first broke; want two", n)
	}
}

func TestWatchEndsWithItsConnection(t *testing.T) {
	var refuse atomic.Bool
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refuse.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	p := NewReused(netip.MustParseAddrPort(server.Listener.Addr().String()), server.Client().Transport.(*http.Transport).TLSClientConfig)
	defer p.Close()
	opened := false
	if err := p.Watch(t.Context(), func() { opened = true; go server.CloseClientConnections() }); err == nil || !opened {
		t.Errorf("Watch = %v, opened %v; want the watch to open and then fail", err, opened)
	}
	refuse.Store(true)
	err := p.Watch(t.Context(), func() { t.Error("a forbidden watch was reported as open") })
	if refused, ok := errors.AsType[*StatusError](err); !ok || refused.Status != http.StatusForbidden {
		t.Fatalf("Watch = %v; want a StatusError with status 403", err)
	}
	if want := "kube-apiserver returned 403 Forbidden"; err.Error() != want {
		t.Errorf("Watch = %q; want %q", err, want)
	}
}
