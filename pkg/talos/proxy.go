package talos

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/client/dialer"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"golang.org/x/net/http/httpproxy"

	"github.com/vipctl/vipctl/internal/util/proxy"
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
	u, err := url.Parse(text)
	switch {
	case text == "":
		return dialer.DynamicProxyDialer, nil
	case text == "direct":
		return func(ctx context.Context, addr string) (net.Conn, error) { return direct.DialContext(ctx, "tcp", addr) }, nil
	case err != nil || u.Host == "" || !slices.Contains(proxySchemes, u.Scheme):
		return nil, errors.New("proxy-url must be socks5://HOST:PORT, http://HOST:PORT, https://HOST:PORT or direct")
	default:
		return func(ctx context.Context, addr string) (net.Conn, error) { return proxy.Dial(ctx, direct, u, addr) }, nil
	}
}

// HasProxyURL reports whether the context names a proxy, which applies only to the Talos API.
func (c *Config) HasProxyURL() bool { return c.proxy != "" && c.proxy != "direct" }

// IsRelayed reports whether a proxy or another node, rather than this machine, connects to the target of a route.
func (c *Config) IsRelayed(route Route) bool {
	if route.Node != "" {
		return true
	}
	if c.proxy != "" {
		return c.HasProxyURL()
	}
	host, _ := EndpointHost(route.Addr)
	target := &url.URL{Scheme: "https", Host: net.JoinHostPort(host, strconv.Itoa(constants.ApidPort))}
	fromEnvironment, _ := httpproxy.FromEnvironment().ProxyFunc()(target) // the dial reports an invalid variable
	return fromEnvironment != nil
}

// dialer returns the function that connects to nodes.
func (c *Config) dialer() dialFunc {
	if c.Dial != nil {
		return c.Dial
	}
	return c.dial
}
