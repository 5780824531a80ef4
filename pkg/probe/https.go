package probe

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/internal/readyz"
	"github.com/vipctl/vipctl/internal/util/clientcert"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/outage"
)

// TokenSource supplies a bearer token. A prober sends the token only to a server that the VerifyConnection function
// of its TLS configuration has accepted.
type TokenSource interface {
	// Token returns the current token, or "" if there is none.
	Token() string
}

// HTTPS probes the /readyz endpoint of a kube-apiserver and identifies the node that responds.
//
// Each probe opens a new connection, performs a full TLS 1.3 handshake and sends one GET request. Sessions
// are not resumed, because only a full handshake proves that the responding server holds the certificate's
// key. The certificate is compared with the known certificates of the nodes. Only Verifier checks its chain
// and names.
type HTTPS struct {
	Addr netip.AddrPort
	// Hosts identifies the node that responded. An unknown certificate yields outage.WrongHost, unless TLS or
	// Verifier accepts it. If Hosts is nil, only a certificate that TLS rejects yields outage.WrongHost.
	Hosts *Hosts
	// Node is the name of the node that Addr belongs to, or "" if Addr is a VIP. If Node is set, the server's
	// certificate is recorded in Hosts under this name.
	Node string
	// TLS holds the client certificate, if any; nil means none. Settings that affect the measurement
	// (version, key exchange, resumption, verification) are overridden. A server that its VerifyConnection
	// function rejects is still probed, but without credentials.
	TLS *tls.Config
	// Token supplies a bearer token. It may be nil.
	Token TokenSource
	// Authenticated indicates that /readyz accepts the credentials, so status 401 and 403 are
	// failures. Otherwise both count as success: Talos disables anonymous requests, and either status proves
	// that a kube-apiserver responded.
	Authenticated bool
	// Proxy opens the connections; nil means that they are direct.
	Proxy Dialer
	// Verifier turns the response of a node into a failure if clients would reject its certificate. It may be nil.
	Verifier *Verifier
}

// Verifier checks certificates as the user's client does. It rejects none until it has accepted one, because a client that
// has never been able to use an address cannot lose it. It is safe for concurrent use.
type Verifier struct {
	// Verify returns an error if the client would reject the server.
	Verify func(tls.ConnectionState) error

	hasAccepted atomic.Bool
}

// check reports whether the client accepts the server. If a rejection is a loss for the client, check also returns its result.
func (v *Verifier) check(server tls.ConnectionState) (isAccepted bool, rejection outage.Result) {
	if v == nil {
		return false, ""
	}
	err := v.Verify(server)
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case err == nil:
		v.hasAccepted.Store(true)
		return true, ""
	case !v.hasAccepted.Load():
		return false, ""
	case isInvalid && invalid.Reason == x509.Expired: // includes a certificate that is not valid yet
		return false, outage.UntimelyCertificate
	default:
		return false, outage.BadCertificate
	}
}

// Probe performs one handshake and one request. It returns the name of the node that presented the
// certificate, even if the request failed. The name is "" if the handshake failed or the certificate is
// unknown.
func (p HTTPS) Probe(ctx context.Context) (outage.Result, string) {
	conn, err := dialTLS(ctx, p.Proxy, p.Addr, p.TLS)
	if err != nil {
		return classifyProbeError(err), ""
	}
	defer conn.close()
	if p.Node != "" {
		p.Hosts.Store(conn.certificate, p.Node)
	}
	result := conn.checkReadyz(p.Token, p.Authenticated)
	isAccepted, rejection := p.Verifier.check(conn.ConnectionState())
	if result == outage.OK || rejection == outage.UntimelyCertificate { // checkReadyz reports an expiry only as a bad status
		result = cmp.Or(rejection, result)
	}
	if p.Hosts == nil {
		if p.TLS != nil && p.TLS.VerifyConnection != nil && !conn.isVerified {
			return outage.WrongHost, ""
		}
		return result, ""
	}
	if name, known := p.Hosts.Load(conn.certificate); known {
		return result, name.(string)
	}
	if conn.isVerified || isAccepted { // a node has a new certificate, and waiting for its name would prolong the outage
		return result, ""
	}
	if name, known := p.Hosts.await(ctx, conn.certificate); known {
		return result, name
	}
	return outage.WrongHost, ""
}

// API probes a kube-apiserver like HTTPS, but leaves identifying the node to the caller. Instead of a node
// name, Probe returns the SHA-256 fingerprint of the certificate in lowercase hexadecimal, or "" if the
// handshake failed.
type API struct {
	Addr netip.AddrPort
	// TLS, Token, Authenticated and Proxy have the same meaning as in HTTPS.
	TLS           *tls.Config
	Token         TokenSource
	Authenticated bool
	Proxy         Dialer
}

// Probe performs one handshake and one request. The result is outage.Silent if the server accepts the
// connection but does not respond in time.
func (p API) Probe(ctx context.Context) (result outage.Result, certificate string) {
	conn, err := dialTLS(ctx, p.Proxy, p.Addr, p.TLS)
	if err == nil {
		defer conn.close()
		result, certificate = conn.checkReadyz(p.Token, p.Authenticated), hex.EncodeToString(conn.certificate[:])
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
	server      netip.AddrPort
	certificate [sha256.Size]byte // SHA-256 of the certificate; zero if the handshake failed
	isVerified  bool              // the VerifyConnection function accepted the server
	close       func()
}

// dialTLS connects and performs a full TLS handshake. If the TCP connection succeeds but the handshake fails,
// dialTLS returns the closed connection along with the error.
func dialTLS(ctx context.Context, proxy Dialer, at netip.AddrPort, config *tls.Config) (*tlsConn, error) {
	raw, err := dialThrough(ctx, proxy, at)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	c := &tlsConn{server: at, close: func() {
		stop()
		_ = raw.Close() // close the TCP connection without sending a TLS close_notify
	}}
	c.Conn = tls.Client(raw, c.withholdCredentialsUnlessVerified(probeTLSConfig(config)))
	if err := c.Handshake(); err != nil {
		c.close()
		return c, err
	}
	c.certificate = sha256.Sum256(c.ConnectionState().PeerCertificates[0].Raw) // a server always presents a certificate
	return c, nil
}

// withholdCredentialsUnlessVerified changes config so that the handshake with a rejected server continues without a
// client certificate. The probe can then identify that server.
func (c *tlsConn) withholdCredentialsUnlessVerified(config *tls.Config) *tls.Config {
	verify := config.VerifyConnection
	if verify == nil {
		return config
	}
	config.VerifyConnection = func(server tls.ConnectionState) error {
		c.isVerified = verify(server) == nil
		return nil
	}
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if !c.isVerified {
			return &tls.Certificate{}, nil
		}
		return clientcert.Select(request, config.Certificates), nil
	}
	return config
}

// checkReadyz requests /readyz and classifies the response.
func (c *tlsConn) checkReadyz(tokens TokenSource, authenticated bool) outage.Result {
	request := &http.Request{
		Method: http.MethodGet,
		URL:    &url.URL{Host: c.server.String(), Path: "/readyz"},
		Header: http.Header{"User-Agent": {"vipctl"}},
		Close:  true,
	}
	if c.isVerified {
		authorize(request, tokens)
	}
	if err := request.Write(c); err != nil {
		return classifyProbeError(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return classifyProbeError(err)
	}
	_ = resp.Body.Close()
	serverTime, _ := http.ParseTime(resp.Header.Get("Date")) // zero without the header
	if !readyz.IsServingStatus(resp.StatusCode) || readyz.HasExpired(c.ConnectionState().PeerCertificates[0].NotAfter, serverTime) {
		return outage.BadStatus
	}
	mayHaveExpired := resp.StatusCode == http.StatusUnauthorized && request.Header.Get("Authorization") != "" // a token can expire at any time
	if authenticated && resp.StatusCode != http.StatusOK && !mayHaveExpired {
		return outage.BadStatus
	}
	return outage.OK
}

// authorize adds the bearer token to a request, if there is one.
func authorize(request *http.Request, tokens TokenSource) {
	if tokens == nil {
		return
	}
	if token := tokens.Token(); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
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

// await returns the name of the node that has a certificate. A new certificate can appear on the VIP before its node is
// probed, so await waits for up to 2s, or until ctx is done.
func (h *Hosts) await(ctx context.Context, certificate [sha256.Size]byte) (node string, known bool) {
	const limit, interval = 2 * time.Second, 20 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		if name, ok := h.Load(certificate); ok {
			return name.(string), true
		}
		if pause.For(ctx, interval) != nil {
			return "", false
		}
	}
}
