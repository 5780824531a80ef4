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
	"github.com/vipctl/vipctl/internal/util/proxy"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TalosPort is the port of apid (constants.ApidPort, Talos v1.13.9).
const TalosPort = 50000

// Certificate performs a TLS handshake and returns the server's certificate without verifying it. It sends no
// client certificate and no data, so it needs no credentials. It also works with servers that require a
// client certificate, such as apid.
//
// The server has proved possession of the certificate's private key: in TLS 1.2 by its signature, and in TLS
// 1.3 by completing the handshake.
func (c *Client) Certificate(ctx context.Context, at netip.AddrPort) (cluster.Certificate, error) {
	ctx, cancel := stall.WithTimeout(ctx, c.timeout)
	defer cancel()
	started := time.Now()
	var (
		certificate   *x509.Certificate
		certRequested bool
	)
	conn, err := c.dialTLS(ctx, at, &tls.Config{
		InsecureSkipVerify: true, // the certificate is inspected, not trusted
		MinVersion:         tls.VersionTLS12,
		VerifyConnection: func(state tls.ConnectionState) error {
			certificate = state.PeerCertificates[0]
			return nil
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			certRequested = true
			return &tls.Certificate{}, nil
		},
	})
	switch {
	case err == nil:
		_ = conn.Close()
	case !certRequested || certificate == nil: // a handshake that failed only for lack of a client certificate is not an error
		return cluster.Certificate{}, classifyError(ctx, at, started, err)
	}
	return describeCertificate(certificate), nil
}

// classifyError converts a connection error to a *cluster.MissingError with a reason and a readable message.
func classifyError(ctx context.Context, at netip.AddrPort, started time.Time, err error) *cluster.MissingError {
	if failed, ok := errors.AsType[*proxy.Error](err); ok {
		return &cluster.MissingError{Reason: cluster.NoConnection, Detail: failed.Error()}
	}
	cause, connected := err, true // the cause, without the prefix that package net adds
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Err != nil {
		cause, connected = op.Err, op.Op != "dial"
	}
	missing := &cluster.MissingError{Reason: cluster.Failed, Detail: strings.TrimPrefix(text.OneLine(neterror.NormalizeMessage(cause.Error())), "connect: ")}
	timeout, isNet := errors.AsType[net.Error](err)
	timedOut := ctx.Err() != nil || (isNet && timeout.Timeout()) || neterror.Is(err, syscall.ETIMEDOUT)
	switch {
	case neterror.Is(err, syscall.ECONNREFUSED): // a proxy may have used up the time after the refusal
		missing.Reason = cluster.Refused
	case timedOut && connected:
		missing.Reason, missing.Detail = cluster.Silent, fmt.Sprintf("no response from %s within %s", at, text.TimeoutDuration(time.Since(started)))
	case timedOut: // a firewall may have dropped the packets, so the server's state is unknown
		missing.Reason, missing.Detail = cluster.NoConnection, fmt.Sprintf("connection to %s timed out after %s", at, text.TimeoutDuration(time.Since(started)))
	case neterror.Is(err, syscall.ECONNRESET, syscall.ECONNABORTED):
		missing.Reason = cluster.Refused
	case neterror.Is(err, syscall.EHOSTUNREACH, syscall.ENETUNREACH):
		missing.Reason = cluster.NoConnection
	}
	return missing
}

// Fingerprint returns the SHA-256 hash of a certificate's DER encoding in lowercase hexadecimal, as stored in
// cluster.Certificate.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:])
}

func describeCertificate(cert *x509.Certificate) cluster.Certificate {
	d := cluster.Certificate{Fingerprint: Fingerprint(cert), DNSNames: cert.DNSNames, NotAfter: cert.NotAfter}
	for _, ip := range cert.IPAddresses {
		if addr, ok := netip.AddrFromSlice(ip); ok {
			d.Addresses = append(d.Addresses, addr.Unmap())
		}
	}
	return d
}
