package proxy

import (
	"errors"
	"net"
	"net/http/httptest"
	"net/url"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
)

func TestErrorsOmitProxyURL(t *testing.T) {
	t.Parallel()
	closed := httptest.NewServer(nil)
	server := httptest.NewServer(proxytest.Proxy{Routes: map[string]string{}})
	defer server.Close()
	closed.Close() // only now, so that the proxy cannot get the same port
	working := server.Listener.Addr()
	credentials := url.UserPassword(proxytest.User, proxytest.Password)
	for want, urls := range map[string][]*url.URL{
		TargetUnreachable: {proxytest.URL(working)},
		"407":             {{Scheme: "http", User: url.UserPassword("other", proxytest.Password), Host: working.String()}},
		proxyUnreachable: {
			proxytest.URL(closed.Listener.Addr()),
			{Scheme: "socks5", User: credentials, Host: closed.Listener.Addr().String()},
			{Scheme: "ftp", User: credentials, Host: working.String()},
		},
	} {
		for _, u := range urls {
			_, err := Dial(t.Context(), &net.Dialer{}, u, closed.Listener.Addr().String())
			if err == nil {
				t.Fatalf("%s: connected to a closed port", u)
			}
			if err = Sanitize(t.Context(), err); !strings.Contains(err.Error(), want) {
				t.Errorf("%s: error = %v; want %q", u, err, want)
			}
			if strings.Contains(err.Error(), proxytest.Password) || strings.Contains(err.Error(), u.Hostname()) {
				t.Errorf("%s: the error %q quotes the URL", u, err)
			}
			if errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%s: the error %q looks like a refusal by the target", u, err)
			}
		}
	}
}
