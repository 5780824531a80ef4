package probe

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
	"github.com/vipctl/vipctl/internal/util/proxy"
	"github.com/vipctl/vipctl/pkg/outage"
)

type proxyDialer struct{ url *url.URL }

func (d proxyDialer) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return proxy.Dial(ctx, &net.Dialer{}, d.url, addr)
}

func TestProbesMeasureTheServerBehindAProxy(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	for _, isUp := range []bool{true, false} {
		handler := proxytest.Proxy{IsEager: true}
		if !isUp {
			handler.Routes = map[string]string{}
		}
		eager := httptest.NewServer(handler)
		through := proxyDialer{proxytest.URL(eager.Listener.Addr())}
		reused := NewReused(at, probeTLSConfig(nil))
		reused.SetProxy(through)
		for _, prober := range []Prober{Port(at, through), HTTPS{Addr: at, Proxy: through}, API{Addr: at, Proxy: through}, reused} {
			if result, _ := prober.Probe(t.Context()); (result == outage.OK) != isUp {
				t.Errorf("%T = %q; want success: %t", prober, result, isUp)
			}
		}
		reused.Close()
		eager.Close()
	}
}
