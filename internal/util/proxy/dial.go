// Package proxy opens TCP connections through HTTP and SOCKS5 proxies.
package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"

	"golang.org/x/net/proxy"
)

// Dial connects to addr through the proxy at u. It uses direct to connect to the proxy. An HTTPS proxy must have a certificate
// from one of the system's CAs, or from the PEM-encoded extraCAs.
func Dial(ctx context.Context, direct *net.Dialer, u *url.URL, addr string, extraCAs ...[]byte) (net.Conn, error) {
	if u.Scheme == "http" || u.Scheme == "https" {
		return dialHTTPProxy(ctx, direct, u, addr, extraCAs)
	}
	socks, err := proxy.FromURL(u, direct)
	through, ok := socks.(proxy.ContextDialer)
	if err != nil || !ok {
		return nil, errors.New("invalid proxy URL")
	}
	return through.DialContext(ctx, "tcp", addr)
}

// dialHTTPProxy opens a CONNECT tunnel to addr through an HTTP proxy (RFC 9110, 9.3.6).
func dialHTTPProxy(ctx context.Context, direct *net.Dialer, u *url.URL, addr string, extraCAs [][]byte) (net.Conn, error) {
	at := u.Host
	if u.Port() == "" {
		at = net.JoinHostPort(u.Hostname(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	conn, err := direct.DialContext(ctx, "tcp", at)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: u.Hostname(), RootCAs: systemRootsWith(extraCAs), MinVersion: tls.VersionTLS12})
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
		err = &statusError{resp.StatusCode}
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return bufferedConn{conn, read}, nil
}

func systemRootsWith(extraCAs [][]byte) *x509.CertPool {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	for _, ca := range extraCAs {
		roots.AppendCertsFromPEM(ca)
	}
	return roots
}

// bufferedConn is a connection that reads through a buffer, which may already hold data.
type bufferedConn struct {
	net.Conn
	read io.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.read.Read(p) }
