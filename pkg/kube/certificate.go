package kube

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TalosPort is the port of apid (constants.ApidPort, Talos v1.13.9).
const TalosPort = 50000

// Certificate does one TLS handshake to see which certificate the server presents, and accepts any. It
// shows no certificate of ours and sends no data, so it needs no rights, and also works with a server that
// demands a client certificate, such as apid.
//
// The server has proved that it has the certificate's key: in TLS 1.2 with its signature, in TLS 1.3 with the
// complete handshake.
func (c *Client) Certificate(ctx context.Context, at netip.AddrPort) (cluster.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	begun := time.Now()
	var (
		certificate *x509.Certificate
		wanted      bool
	)
	conn, err := (&tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // looked at, not trusted: see Certificate
		MinVersion:         tls.VersionTLS12,
		VerifyConnection: func(state tls.ConnectionState) error {
			certificate = state.PeerCertificates[0]
			return nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			wanted = true
			return &tls.Certificate{}, nil
		},
	}}).DialContext(ctx, "tcp", at.String())
	switch {
	case err == nil:
		_ = conn.Close()
	case !wanted || certificate == nil: // else the server only ended the handshake because we showed no certificate
		return cluster.Certificate{}, explain(ctx, at, begun, err)
	}
	return describe(certificate), nil
}

// explain says in plain words why a server did not answer, as a *cluster.MissingError.
func explain(ctx context.Context, at netip.AddrPort, begun time.Time, err error) *cluster.MissingError {
	bare, connected := err, true // without the text that net puts around the reason
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Err != nil {
		bare, connected = op.Err, op.Op != "dial"
	}
	missing := &cluster.MissingError{Reason: cluster.Failed, Detail: strings.TrimPrefix(text.OneLine(neterror.Plain(bare.Error())), "connect: ")}
	timeout, isNet := errors.AsType[net.Error](err)
	late := ctx.Err() != nil || isNet && timeout.Timeout() || neterror.Is(err, syscall.ETIMEDOUT)
	switch {
	case late && connected:
		missing.Reason, missing.Detail = cluster.Silent, fmt.Sprintf("no response from %s within %s", at, text.Waited(time.Since(begun)))
	case late: // a firewall may drop the packets, so this says nothing about the server
		missing.Reason, missing.Detail = cluster.NoConnection, fmt.Sprintf("connection to %s timed out after %s", at, text.Waited(time.Since(begun)))
	case neterror.Is(err, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED):
		missing.Reason = cluster.Refused
	case neterror.Is(err, syscall.EHOSTUNREACH, syscall.ENETUNREACH):
		missing.Reason = cluster.NoConnection
	}
	return missing
}

// Fingerprint returns the SHA-256 of a certificate's DER form, in lower-case
// hexadecimal, as in cluster.Certificate.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:])
}

func describe(cert *x509.Certificate) cluster.Certificate {
	d := cluster.Certificate{Fingerprint: Fingerprint(cert), DNSNames: cert.DNSNames, NotAfter: cert.NotAfter}
	for _, ip := range cert.IPAddresses {
		if addr, ok := netip.AddrFromSlice(ip); ok {
			d.Addresses = append(d.Addresses, addr.Unmap())
		}
	}
	return d
}
