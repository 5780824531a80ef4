//go:build integration || slow || race

package kube

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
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
