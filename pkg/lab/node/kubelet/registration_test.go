//go:build linux && (integration || slow)

package kubelet

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestNodeMonitorDoesNotRecreateADeletedNode(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s; want no write", r.Method, r.URL)
		}
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, `{"kind":"Status","status":"Failure","reason":"NotFound","code":404}`)
	}))
	t.Cleanup(server.Close)
	c := newKubeClient([]string{server.Listener.Addr().String()}, func() (*tls.Config, error) { return &tls.Config{InsecureSkipVerify: true}, nil })
	if err := c.markNodeUnknown(t.Context(), "cp-3"); err != nil {
		t.Error(err)
	}
}
