package probe

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

// HTTPS probes the /readyz endpoint of a kube-apiserver and identifies the node that responds.
//
// Each probe opens a new connection, performs a full TLS 1.3 handshake and sends one GET request. Sessions
// are not resumed, because only a full handshake proves that the responding server holds the certificate's
// key. The certificate is compared with the known certificates of the nodes. Its chain and names are not
// verified.
type HTTPS struct {
	Addr netip.AddrPort
	// Hosts identifies the node that responded. An unknown certificate yields outage.WrongHost.
	Hosts *Hosts
	// Node is the name of the node that Addr belongs to, or "" if Addr is a VIP. If Node is set, the server's
	// certificate is recorded in Hosts under this name.
	Node string
	// TLS holds the client certificate, if any; nil means none. Settings that affect the measurement
	// (version, key exchange, resumption, verification) are overridden.
	TLS *tls.Config
	// Authenticated indicates that /readyz accepts the credentials in TLS, so status 401 and 403 are
	// failures. Otherwise both count as success: Talos disables anonymous requests, and either status proves
	// that a kube-apiserver responded.
	Authenticated bool
}

// Probe performs one handshake and one request. It returns the name of the node that presented the
// certificate, even if the request failed. The name is "" if the handshake failed or the certificate is
// unknown.
func (p HTTPS) Probe(ctx context.Context) (outage.Result, string) {
	conn, err := dialTLS(ctx, p.Addr, p.TLS)
	if err != nil {
		return classifyProbeError(err), ""
	}
	defer conn.close()
	if p.Node != "" {
		p.Hosts.Store(conn.certificate, p.Node)
	}
	name, known := p.Hosts.Load(conn.certificate)
	if !known {
		return outage.WrongHost, ""
	}
	return conn.checkReadyz(p.Authenticated), name.(string)
}

// API probes a kube-apiserver like HTTPS, but leaves identifying the node to the caller. Instead of a node
// name, Probe returns the SHA-256 fingerprint of the certificate in lowercase hexadecimal, or "" if the
// handshake failed.
type API struct {
	Addr netip.AddrPort
	// TLS and Authenticated have the same meaning as in HTTPS.
	TLS           *tls.Config
	Authenticated bool
}

// Probe performs one handshake and one request. The result is outage.Silent if the server accepts the
// connection but does not respond in time.
func (p API) Probe(ctx context.Context) (result outage.Result, certificate string) {
	conn, err := dialTLS(ctx, p.Addr, p.TLS)
	if err == nil {
		defer conn.close()
		result, certificate = conn.checkReadyz(p.Authenticated), hex.EncodeToString(conn.certificate[:])
	} else {
		result = classifyProbeError(err)
	}
	if result == outage.Timeout && conn != nil {
		result = outage.Silent
	}
	return result, certificate
}

// tlsConn is a TLS connection and the fingerprint of the server's certificate.
type tlsConn struct {
	*tls.Conn
	certificate [sha256.Size]byte // SHA-256 of the certificate; zero if the handshake failed
	close       func()
}

// dialTLS connects and performs a full TLS handshake. If the TCP connection succeeds but the handshake fails,
// dialTLS returns the closed connection along with the error.
func dialTLS(ctx context.Context, at netip.AddrPort, config *tls.Config) (*tlsConn, error) {
	raw, err := dial(ctx, at)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	c := &tlsConn{Conn: tls.Client(raw, probeTLSConfig(config)), close: func() {
		stop()
		_ = raw.Close() // close the TCP connection without sending a TLS close_notify
	}}
	if err := c.Handshake(); err != nil {
		c.close()
		return c, err
	}
	c.certificate = sha256.Sum256(c.ConnectionState().PeerCertificates[0].Raw) // a server always presents a certificate
	return c, nil
}

// checkReadyz requests /readyz and classifies the response.
func (c *tlsConn) checkReadyz(authenticated bool) outage.Result {
	if _, err := fmt.Fprintf(c, "GET /readyz HTTP/1.1\r\nHost: %s\r\nUser-Agent: vipctl\r\nConnection: close\r\n\r\n", c.RemoteAddr()); err != nil {
		return classifyProbeError(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return classifyProbeError(err)
	}
	_ = resp.Body.Close()
	denied := resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden
	if resp.StatusCode == http.StatusOK || (denied && !authenticated) {
		return outage.OK
	}
	return outage.BadStatus
}

// probeTLSConfig returns a copy of config with the settings that probing requires. config may be nil.
func probeTLSConfig(config *tls.Config) *tls.Config {
	config = cmp.Or(config, &tls.Config{}).Clone()
	config.MinVersion, config.MaxVersion = tls.VersionTLS13, 0
	// The certificate is checked by fingerprint instead, which is stricter. The handshake still proves
	// possession of the key.
	config.InsecureSkipVerify = true
	// Use a cheap key exchange. The default, which includes ML-KEM, costs both sides several times as much,
	// and probes carry no long-term secrets.
	config.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256}
	config.SessionTicketsDisabled, config.ClientSessionCache = true, nil
	config.NextProtos = nil // the request is written in HTTP/1.1
	return config
}

// Hosts maps the SHA-256 fingerprints of serving certificates to node names. Talos issues a new certificate
// when a node boots and when the node first acquires the VIP, so each node must be probed regularly at its
// own address. A node's earlier certificates remain in the map.
type Hosts struct{ sync.Map }
