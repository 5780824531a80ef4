package kube

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"net/url"

	"golang.org/x/net/http/httpproxy"
)

// DialContext connects to a TCP address of the cluster. If the address is not directly reachable, it uses the same proxy
// as kubectl: the kubeconfig's proxy-url, or else HTTPS_PROXY and NO_PROXY. All requests of the Client connect this way.
func (c *Client) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.router.dial(ctx, addr)
}

// IsProxied reports whether the connections so far show that an address is reached through a proxy.
func (c *Client) IsProxied(at netip.AddrPort) bool { return c.router.isProxied(at.String()) }

// selectProxy returns the proxy for an address, or nil if there is none.
func (c *Client) selectProxy(addr string) *url.URL {
	target, cfg := &url.URL{Scheme: "https", Host: addr}, c.config()
	// The current context of the default kubeconfig may be for another cluster that has the same addresses. Its proxy
	// must not replace a node that is down.
	if !cfg.hasProxyURL() && c.cfg.current != nil && !c.router.hasDirectPath() {
		cfg = c.cfg.current
	}
	var u *url.URL
	if cfg.hasProxyURL() {
		u, _ = cfg.full.Proxy(&http.Request{URL: target}) // a fixed URL, which client-go has validated
	} else if !c.expectsDirectPath(addr) { // the variable is not specific to this cluster
		u, _ = httpproxy.FromEnvironment().ProxyFunc()(target) // an invalid variable leaves the direct path
	}
	return u
}

// proxyCAs returns the CAs of the kubeconfig contexts that can select a proxy. kubectl verifies a proxy with the cluster's CA.
func (c *Client) proxyCAs() (list [][]byte) {
	for _, cfg := range []*Config{c.config(), c.cfg.current} {
		if cfg != nil && cfg.full != nil {
			list = append(list, cfg.full.CAData)
		}
	}
	return list
}

// expectsDirectPath reports whether other IP addresses have shown that addr needs no proxy. The nodes and their VIP share a
// network, so a failure at addr is then an outage, and a proxy that inspects TLS would respond in place of the node.
func (c *Client) expectsDirectPath(addr string) bool {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return false
	}
	if at.Port() == c.talosPort { // apid is queried only after a kube-apiserver has failed, so no other node may have been tried
		return c.router.hasDirectPath()
	}
	return c.router.hasDirectPort(at.Port())
}

func (c *Config) hasProxyURL() bool { return c.full != nil && c.full.Proxy != nil }

// dialTLS connects and completes a TLS handshake.
func (c *Client) dialTLS(ctx context.Context, at netip.AddrPort, config *tls.Config) (*tls.Conn, error) {
	raw, err := c.DialContext(ctx, "tcp", at.String())
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}
