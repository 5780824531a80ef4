package kube

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"sync"
	"syscall"
	"time"

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/proxy"
	"github.com/vipctl/vipctl/internal/util/timeout"
)

// router connects to each address directly if it can, and otherwise through a proxy. It remembers the first path that
// works for an address, so that an outage is not mistaken for a reason to change the path. It is safe for concurrent use.
//
// The direct path is preferred because only that path shows refused and lost connections.
type router struct {
	// selectProxy returns the proxy for an address, or nil if there is none.
	selectProxy func(addr string) *url.URL
	// proxyCAs returns the CAs that can certify an HTTPS proxy, in addition to those of the system.
	proxyCAs func() [][]byte

	dialer net.Dialer

	mu    sync.Mutex
	paths map[string]pathKind // by address; guarded by mu
}

type pathKind int

const (
	pathUnknown pathKind = iota
	pathDirect
	pathProxied
)

// dial connects to addr. If the proxy is responsible for a failure, the error is a *proxy.Error.
func (r *router) dial(ctx context.Context, addr string) (net.Conn, error) {
	known, u := r.pathTo(addr), r.selectProxy(addr)
	switch {
	case known == pathDirect || u == nil:
		return r.dialDirect(ctx, addr)
	case known == pathProxied:
		return r.dialProxy(ctx, u, addr)
	default:
		return r.race(ctx, addr)
	}
}

// isProxied reports whether connections to addr use the proxy. An address that has never been reached is assumed to be
// behind the proxy if all reached addresses are.
func (r *router) isProxied(addr string) bool {
	if known := r.pathTo(addr); known != pathUnknown {
		return known == pathProxied
	}
	return r.isProxyOnly() && r.selectProxy(addr) != nil
}

// isProxyOnly reports whether an address has been reached through the proxy, and none directly.
func (r *router) isProxyOnly() bool { return r.hasUsed(pathProxied) && !r.hasUsed(pathDirect) }

// hasDirectPath reports whether any address has been reached directly.
func (r *router) hasDirectPath() bool { return r.hasUsed(pathDirect) }

// hasDirectPort reports whether the port has been reached directly at any IP address.
func (r *router) hasDirectPort(port uint16) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for reached, path := range r.paths {
		if at, _ := netip.ParseAddrPort(reached); path == pathDirect && at.Port() == port {
			return true
		}
	}
	return false
}

type dialResult struct {
	conn net.Conn
	err  error
}

// startDial dials in the background. It closes a connection that nobody has received when finished is closed.
func startDial(finished <-chan struct{}, dial func() (net.Conn, error)) <-chan dialResult {
	result := make(chan dialResult)
	go func() {
		conn, err := dial()
		select {
		case result <- dialResult{conn, err}:
		case <-finished:
			if err == nil {
				_ = conn.Close()
			}
		}
	}()
	return result
}

// race connects to an address whose path is unknown. The direct attempt has a head start.
func (r *router) race(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	finished := make(chan struct{})
	defer close(finished)
	headStart := time.NewTimer(timeout.DirectHeadStart)
	defer headStart.Stop()
	defer context.AfterFunc(ctx, func() { headStart.Reset(0) })()
	if r.isProxyOnly() {
		headStart.Reset(0)
	}
	var directErr, proxyErr error
	var viaProxy <-chan dialResult
	viaDirect, proxyDue := startDial(finished, func() (net.Conn, error) { return r.dialDirect(ctx, addr) }), headStart.C
	for viaDirect != nil || viaProxy != nil || proxyDue != nil {
		select {
		case result := <-viaDirect:
			if result.err == nil {
				return result.conn, nil
			}
			viaDirect, directErr = nil, result.err
			if !isRefused(directErr) { // after a refusal, other addresses need the time to prove the direct path
				headStart.Reset(0)
			}
		case <-proxyDue:
			proxyDue = nil
			isServerDown := isRefused(directErr) && r.hasDirectPath()
			if u := r.selectProxy(addr); u != nil && !isServerDown && ctx.Err() == nil {
				viaProxy = startDial(finished, func() (net.Conn, error) { return r.dialProxy(ctx, u, addr) })
			}
		case result := <-viaProxy:
			if result.err == nil {
				return result.conn, nil
			}
			viaProxy, proxyErr = nil, result.err
		}
	}
	return nil, r.selectError(directErr, proxyErr)
}

// selectError returns the error of the path that the other addresses use. proxyErr is nil if the proxy was not tried.
func (r *router) selectError(directErr, proxyErr error) error {
	if proxyErr == nil || isRefused(directErr) || r.hasDirectPath() {
		return directErr
	}
	return proxyErr
}

func isRefused(err error) bool { return neterror.Is(err, syscall.ECONNREFUSED) }

func (r *router) dialDirect(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := r.dialer.DialContext(ctx, "tcp", addr)
	if err == nil {
		r.remember(addr, pathDirect)
	}
	return conn, err
}

// dialProxy remembers the path only when the target sends data, because some proxies confirm a tunnel before they connect.
func (r *router) dialProxy(ctx context.Context, u *url.URL, addr string) (net.Conn, error) {
	conn, err := proxy.Dial(ctx, &r.dialer, u, addr, r.proxyCAs()...)
	if err != nil {
		return nil, proxy.Sanitize(ctx, err)
	}
	return tunnel{conn, sync.OnceFunc(func() { r.remember(addr, pathProxied) })}, nil
}

// tunnel is a connection through the proxy.
type tunnel struct {
	net.Conn
	onData func()
}

func (t tunnel) Read(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	if n > 0 {
		t.onData()
	}
	return n, err
}

func (r *router) remember(addr string, p pathKind) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paths == nil {
		r.paths = map[string]pathKind{}
	}
	if r.paths[addr] != pathDirect {
		r.paths[addr] = p
	}
}

func (r *router) pathTo(addr string) pathKind {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paths[addr]
}

func (r *router) hasUsed(p pathKind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, used := range r.paths {
		if used == p {
			return true
		}
	}
	return false
}
