//go:build integration || slow || race

package kube

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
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
