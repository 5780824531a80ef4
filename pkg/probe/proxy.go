package probe

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"

	"github.com/vipctl/vipctl/pkg/outage"
)

// Dialer opens connections through a proxy.
type Dialer interface {
	DialContext(ctx context.Context, network, addr string) (net.Conn, error)
}

// Port returns a prober for a port that serves TLS. If proxy is nil, the prober is TCP. A proxy can accept a connection
// on behalf of a host that is down, so a probe through a proxy succeeds only when the server's certificate arrives.
func Port(addr netip.AddrPort, proxy Dialer) Prober {
	if proxy == nil {
		return TCP{Addr: addr}
	}
	return handshake{addr: addr, proxy: proxy}
}

type handshake struct {
	addr  netip.AddrPort
	proxy Dialer
}

func (p handshake) Probe(ctx context.Context) (outage.Result, string) {
	conn, err := dialThrough(ctx, p.proxy, p.addr)
	if err != nil {
		return classifyProbeError(err), ""
	}
	defer conn.Close()
	config, hasCertificate := probeTLSConfig(nil), false
	config.VerifyConnection = func(tls.ConnectionState) error {
		hasCertificate = true
		return nil
	}
	if err := tls.Client(conn, config).HandshakeContext(ctx); !hasCertificate { // the server may then require a client certificate
		return classifyProbeError(err), ""
	}
	return outage.OK, ""
}

// dialThrough opens a connection, which is direct if proxy is nil.
func dialThrough(ctx context.Context, proxy Dialer, addr netip.AddrPort) (net.Conn, error) {
	if proxy == nil {
		return dial(ctx, addr)
	}
	return proxy.DialContext(ctx, "tcp", addr.String())
}
