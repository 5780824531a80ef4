package kube

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// startProxy returns the URL of a proxy that runs until the test ends.
func startProxy(t *testing.T, handler http.Handler) *url.URL {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return proxytest.URL(s.Listener.Addr())
}

func respondReady(http.ResponseWriter, *http.Request) {}

func probeVIP(t *testing.T, c *Client, at netip.AddrPort) cluster.APIServer {
	t.Helper()
	snap := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: at.Addr()}}}
	c.Source(true)(t.Context(), cluster.Subject{Addr: at.Addr(), Port: at.Port(), VIP: true})(snap)
	return snap.VIPs[0].APIServer.Value
}

func TestProbesAndLeaseUseProxyURL(t *testing.T) {
	t.Parallel()
	store := &leaseStore{}
	_, server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			store.ServeHTTP(w, r)
		}
	})
	at := closedPort(t)
	c := newTokenClient(t, at.Port())
	c.cfg.full.Proxy = http.ProxyURL(startProxy(t, proxytest.Proxy{Routes: map[string]string{at.String(): server.String()}}))
	if got := probeVIP(t, c, at); got.Status != http.StatusOK || got.Tried != 0 || !c.IsProxied(at) {
		t.Errorf("probe = %+v; want status 200 through the proxy, without a count of direct connections", got)
	}
	release, err := c.TakeLease(t.Context(), []netip.Addr{at.Addr()}, "ann@desk", false)
	if err != nil {
		t.Fatal(err)
	}
	release()
}

func TestDirectPathIgnoresProxy(t *testing.T) {
	t.Parallel()
	_, at := serve(t, respondReady)
	c := newTokenClient(t, at.Port())
	c.cfg.full.Proxy = http.ProxyURL(startProxy(t, proxytest.Proxy{Routes: map[string]string{}}))
	if got := probeVIP(t, c, at); got.Status != http.StatusOK || got.Tried == 0 || c.IsProxied(at) {
		t.Errorf("probe = %+v; want status 200 and a count of direct connections", got)
	}
	if got := c.Look(t.Context(), closedPort(t)); got.Reason != cluster.Refused || strings.Contains(got.Error, "proxy") {
		t.Errorf("probe of a closed port = %+v; want the refusal of the direct connection", got)
	}
}

// A kube-apiserver that is down must not look like a firewall, which would hide the outage.
func TestClosedPortBehindProxyIsRefused(t *testing.T) {
	t.Parallel()
	server, serverAt := serve(t, respondReady)
	_, apid := serve(t, respondReady)
	at, apidAt := closedPort(t), closedPort(t)
	c := newTokenClient(t, at.Port())
	c.talosPort = apidAt.Port()
	routes := map[string]string{at.String(): serverAt.String(), apidAt.String(): apid.String()}
	c.cfg.full.Proxy = http.ProxyURL(startProxy(t, proxytest.Proxy{Routes: routes}))
	probeVIP(t, c, at)
	server.Close()
	if got := probeVIP(t, c, at); got.Reason != cluster.Refused || !strings.Contains(got.Error, "proxy") {
		t.Errorf("probe = %+v; want a refusal that mentions the proxy", got)
	}
}

// setProxyVariables selects the proxy environment.example, regardless of the variables that the test has inherited.
func setProxyVariables(t *testing.T, noProxy string) {
	t.Helper()
	t.Setenv("https_proxy", "")
	t.Setenv("no_proxy", "")
	t.Setenv("HTTPS_PROXY", "http://environment.example:3128")
	t.Setenv("NO_PROXY", noProxy)
}

func TestSelectProxy(t *testing.T) {
	setProxyVariables(t, "198.51.100.0/24")
	withURL := &Config{full: &rest.Config{Proxy: http.ProxyURL(&url.URL{Scheme: "socks5", Host: "kubeconfig.example:1080"})}}
	_, direct := serve(t, respondReady)
	for name, tt := range map[string]struct {
		cfg           *Config
		hasDirectPath bool
		addr, want    string
	}{
		"environment":             {cfg: &Config{}, addr: "192.0.2.1:6443", want: "environment.example"},
		"NO_PROXY":                {cfg: &Config{}, addr: "198.51.100.1:6443"},
		"proxy-url":               {cfg: withURL, addr: "198.51.100.1:6443", want: "kubeconfig.example"},
		"default kubeconfig":      {cfg: &Config{current: withURL}, addr: "198.51.100.1:6443", want: "kubeconfig.example"},
		"maybe another cluster's": {cfg: &Config{current: withURL}, hasDirectPath: true, addr: "198.51.100.1:6443"},
	} {
		c := newClient(t, tt.cfg)
		if tt.hasDirectPath {
			c.Look(t.Context(), direct)
		}
		got := ""
		if u := c.selectProxy(tt.addr); u != nil {
			got = u.Hostname()
		}
		if got != tt.want {
			t.Errorf("%s: proxy = %q; want %q", name, got, tt.want)
		}
	}
}

// A proxy that inspects TLS responds for any address, so a VIP that is down would look like another host.
func TestEnvironmentProxyDoesNotReplaceANodeThatIsDown(t *testing.T) {
	setProxyVariables(t, "192.0.2.1")
	c := newClient(t, &Config{})
	c.router.remember("192.0.2.1:6443", pathDirect)
	for addr, wantProxy := range map[string]bool{
		"192.0.2.50:6443":  false,
		"192.0.2.50:50000": false,
		"192.0.2.2:2379":   true,
		"k8s.example:6443": true,
	} {
		if u := c.selectProxy(addr); (u != nil) != wantProxy {
			t.Errorf("proxy for %s = %v; want a proxy: %t", addr, u, wantProxy)
		}
	}
}
