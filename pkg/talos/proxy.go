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
	"go.yaml.in/yaml/v4"
	"golang.org/x/net/proxy"
)

// proxySchemes are the schemes that a context's proxy-url can have; "direct" means no proxy.
var proxySchemes = []string{"socks5", "http", "https"}

// proxiesOf returns the proxy-url of each context, "" if it has none. talosctl 1.14 writes them; the
// machinery of 1.13 does not know them.
func proxiesOf(talosconfig []byte) map[string]string {
	var file struct {
		Contexts map[string]struct {
			ProxyURL string `yaml:"proxy-url"`
		}
	}
	_ = yaml.Unmarshal(talosconfig, &file) // it has been parsed before without an error
	proxies := map[string]string{}
	for name, c := range file.Contexts {
		proxies[name] = c.ProxyURL
	}
	return proxies
}

// dialVia connects through the context's proxy or, if it has none, through that of the environment.
func dialVia(text string) (func(ctx context.Context, addr string) (net.Conn, error), error) {
	straight := dialer.NetDialerWithTCPKeepalive()
	dial := straight.DialContext
	u, err := url.Parse(text)
	switch {
	case text == "":
		return dialer.DynamicProxyDialer, nil
	case text == "direct":
	case err != nil || u.Host == "" || !slices.Contains(proxySchemes, u.Scheme):
		return nil, errors.New("proxy-url must be socks5://HOST:PORT, http://HOST:PORT, https://HOST:PORT or direct")
	case u.Scheme == "socks5":
		socks, err := proxy.FromURL(u, straight)
		through, ok := socks.(proxy.ContextDialer)
		if err != nil || !ok {
			return nil, errors.New("invalid proxy-url")
		}
		dial = through.DialContext
	default:
		return func(ctx context.Context, addr string) (net.Conn, error) { return connectVia(ctx, straight, u, addr) }, nil
	}
	return func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }, nil
}

// dialer returns the function that connects to nodes.
func (c *Config) dialer() func(ctx context.Context, addr string) (net.Conn, error) {
	if c.Dial != nil {
		return c.Dial
	}
	return c.dial
}

// connectVia opens a tunnel to the address through an HTTP proxy (RFC 9110, 9.3.6).
func connectVia(ctx context.Context, straight *net.Dialer, u *url.URL, addr string) (net.Conn, error) {
	at := u.Host
	if u.Port() == "" {
		at = net.JoinHostPort(u.Hostname(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	conn, err := straight.DialContext(ctx, "tcp", at)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: u.Hostname(), MinVersion: tls.VersionTLS12})
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	ask := &http.Request{Method: http.MethodConnect, URL: &url.URL{Host: addr}, Host: addr, Header: http.Header{}}
	if u.User != nil {
		password, _ := u.User.Password()
		ask.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	if err := ask.Write(conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	read := bufio.NewReader(conn)
	answer, err := http.ReadResponse(read, ask) //nolint:bodyclose // the body is the connection
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("proxy %s returned %s", u.Host, answer.Status)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return bufferedConn{conn, read}, nil
}

// bufferedConn is a connection from which some data was already read.
type bufferedConn struct {
	net.Conn
	read io.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.read.Read(p) }
