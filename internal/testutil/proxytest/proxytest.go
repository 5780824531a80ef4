// Package proxytest provides an HTTP proxy for tests.
package proxytest

import (
	"io"
	"net"
	"net/http"
	"net/url"
)

// The credentials that the proxy requires. No output may contain Password.
const (
	User     = "proxy-user"
	Password = "proxy-password"
)

// Proxy tunnels CONNECT requests.
type Proxy struct {
	// Routes maps the requested address to the address that the proxy connects to. If Routes is nil, the proxy connects
	// to the requested address.
	Routes map[string]string
	// IsEager makes the proxy confirm a tunnel even if the target is unreachable, as some proxies do.
	IsEager bool
}

// URL returns the URL of a proxy that listens on addr, including the credentials.
func URL(addr net.Addr) *url.URL {
	return &url.URL{Scheme: "http", User: url.UserPassword(User, Password), Host: addr.String()}
}

func (p Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	credentials := &http.Request{Header: http.Header{"Authorization": r.Header["Proxy-Authorization"]}}
	if user, password, _ := credentials.BasicAuth(); user != User || password != Password {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	addr := r.Host
	if p.Routes != nil {
		addr = p.Routes[addr]
	}
	target, err := new(net.Dialer).DialContext(r.Context(), "tcp", addr)
	if err == nil {
		defer target.Close()
	} else if !p.IsEager {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	if _, err := io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n"); err != nil || target == nil {
		return
	}
	go func() {
		_, _ = io.Copy(target, client)
		_ = target.Close()
	}()
	_, _ = io.Copy(client, target)
}
