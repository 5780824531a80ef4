package talos

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/client/dialer"

	"golang.org/x/net/proxy"
)

// proxySchemes lists the valid schemes of a context's proxy-url. The value "direct" disables the proxy
// instead.
var proxySchemes = []string{"socks5", "http", "https"}

// proxySettings holds the proxy-url of each context. talosctl 1.14 writes this field, but the 1.13 machinery does not parse it.
type proxySettings struct {
	Contexts map[string]struct {
		ProxyURL string `yaml:"proxy-url"`
	}
}

// dialFunc opens a TCP connection.
type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// newDialer returns a dial function for a context's proxy-url. If the URL is empty, the function uses the
// proxy from the environment.
func newDialer(text string) (dialFunc, error) {
	direct := dialer.NetDialerWithTCPKeepalive()
	dial := direct.DialContext
	u, err := url.Parse(text)
	switch {
	case text == "":
		return dialer.DynamicProxyDialer, nil
	case text == "direct":
	case err != nil || u.Host == "" || !slices.Contains(proxySchemes, u.Scheme):
		return nil, errors.New("proxy-url must be socks5://HOST:PORT, http://HOST:PORT, https://HOST:PORT or direct")
	case u.Scheme == "socks5":
		socks, err := proxy.FromURL(u, direct)
		through, ok := socks.(proxy.ContextDialer)
		if err != nil || !ok {
			return nil, errors.New("invalid proxy-url")
		}
		dial = through.DialContext
	default:
		return func(ctx context.Context, addr string) (net.Conn, error) { return dialHTTPProxy(ctx, direct, u, addr) }, nil
	}
	return func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }, nil
}

// dialer returns the function that connects to nodes.
func (c *Config) dialer() dialFunc {
	if c.Dial != nil {
		return c.Dial
	}
	return c.dial
}

// dialHTTPProxy opens a CONNECT tunnel to addr through an HTTP proxy (RFC 9110, 9.3.6).
func dialHTTPProxy(ctx context.Context, direct *net.Dialer, u *url.URL, addr string) (net.Conn, error) {
	at := u.Host
	if u.Port() == "" {
		at = net.JoinHostPort(u.Hostname(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	conn, err := direct.DialContext(ctx, "tcp", at)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: u.Hostname(), MinVersion: tls.VersionTLS12})
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Host: addr}, Host: addr, Header: http.Header{}}
	if u.User != nil {
		password, _ := u.User.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	if err := req.Write(conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	read := bufio.NewReader(conn)
	resp, err := http.ReadResponse(read, req) //nolint:bodyclose // the body is the connection
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("proxy %s returned %s", u.Host, resp.Status)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return bufferedConn{conn, read}, nil
}

// bufferedConn is a connection that reads through a buffer, which may already hold data.
type bufferedConn struct {
	net.Conn
	read io.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.read.Read(p) }
