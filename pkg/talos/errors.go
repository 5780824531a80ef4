package talos

import (
	"context"
	"crypto/tls"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/state"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// connectionErrors maps substrings of an error message to the reason for a failed connection. gRPC returns
// that reason only as text. Only this file parses the text.
var connectionErrors = []struct {
	substring string
	reason    cluster.Reason
	detail    string
}{
	{"connection refused", cluster.Refused, "connection refused"},
	{"i/o timeout", cluster.NoConnection, "connection timed out"}, // reported by a proxy such as Omni
	{"no route to host", cluster.NoConnection, cluster.DetailNoRoute},
	{"network is unreachable", cluster.NoConnection, "network is unreachable"},
	{"no such host", cluster.NoConnection, "hostname not found in DNS"},
	{
		"signed by unknown authority",
		cluster.WrongCertificate,
		"server certificate is signed by an unknown authority (the node is in maintenance mode or belongs to another cluster)",
	},
	{
		"certificate has expired or is not yet valid",
		cluster.Expired,
		"server certificate has expired or is not yet valid (check the clocks of the node and this host)",
	},
	{"cannot validate certificate for", cluster.WrongName, "server certificate is not valid for this address"},
	{"remote error: tls", cluster.WrongCertificate, cluster.DetailCertificateRejected},
	{"first record does not look like a TLS handshake", cluster.Failed, "not a Talos API (the server does not use TLS)"},
	{"server preface", cluster.Failed, "not a Talos API (the server uses TLS but not gRPC)"},
	{"connection reset", cluster.Refused, "connection reset"},
}

// failedLookup matches the error of a failed DNS lookup, and captures the DNS server and the cause.
var failedLookup = regexp.MustCompile(`lookup \S+?(?: on (\S+))?: (.+)`)

// describeDNSFailure describes the failure of a DNS server. It returns "" for any other error text.
func describeDNSFailure(text string) string {
	m := failedLookup.FindStringSubmatch(text)
	if m == nil || strings.Contains(text, "no such host") { // the DNS server responded normally
		return ""
	}
	failure := "returned an error"
	switch {
	case strings.Contains(m[2], "connection refused"):
		failure = "refused the connection"
	case strings.Contains(m[2], "timeout"):
		failure = "timed out"
	}
	return "cannot resolve the hostname: DNS server " + strings.TrimLeft(m[1]+" "+failure, " ")
}

func newMissingError(reason cluster.Reason, detail string) error {
	return &cluster.MissingError{Reason: reason, Detail: detail}
}

// classifyError converts a Talos API error to an error that matches *cluster.MissingError, with a reason and
// a readable message.
func (c *connection) classifyError(err error) error {
	if _, ok := errors.AsType[*cluster.MissingError](err); ok || err == nil {
		return err
	}
	message := err.Error()
	if s, ok := status.FromError(err); ok {
		message = s.Message()
	}
	switch code := status.Code(err); {
	case state.IsNotFoundError(err) && !strings.Contains(message, "doesn't exist"): // this error comes from a proxy that does not have the cluster
		return newMissingError(cluster.Absent, redact.Text(message))
	case state.IsNotFoundError(err):
		return newMissingError(cluster.Absent, "the Talos resource does not exist on the node yet")
	case errors.Is(err, context.Canceled) || code == codes.Canceled:
		return newMissingError(cluster.Silent, "interrupted")
	case code == codes.Unimplemented && !strings.Contains(message, "unknown "): // a worker rejects calls that only control plane nodes serve
		return newMissingError(cluster.Unsupported, redact.Text(message))
	case code == codes.PermissionDenied && strings.Contains(message, "is not supported"), code == codes.Unimplemented:
		return newMissingError(cluster.Unsupported, "not supported by this Talos version")
	case code == codes.PermissionDenied:
		return newMissingError(cluster.Unauthorized, "not authorized")
	case code == codes.Unauthenticated:
		return newMissingError(cluster.Unauthorized, "the proxy rejected the credentials")
	case code != codes.Unavailable && !isTimeout(err):
		return newMissingError(cluster.Failed, redact.Text(message))
	}
	return &connectError{c.classifyConnectError(text.OneLine(message))}
}

// connectError marks a failure to connect to the endpoint, or from the endpoint to the node.
type connectError struct{ error }

func (e *connectError) Unwrap() error { return e.error }

// classifyConnectError derives the reason for a failed connection from the error text and the state of the
// dial.
func (c *connection) classifyConnectError(text string) error {
	text = neterror.NormalizeMessage(text)
	if _, names, ok := strings.Cut(text, "certificate is valid for "); ok {
		names, _, _ = strings.Cut(strings.Trim(names, "\""), ", not ")
		return newMissingError(cluster.WrongName, "server certificate is valid for "+names+", not for this address")
	}
	if why := describeDNSFailure(text); why != "" {
		return newMissingError(cluster.NoConnection, why)
	}
	for _, w := range connectionErrors {
		if strings.Contains(text, w.substring) {
			return newMissingError(w.reason, w.detail)
		}
	}
	if c.accepted.Load() {
		return newMissingError(cluster.Silent, "connected, but the request timed out")
	}
	if c.resolving.Load() {
		return newMissingError(cluster.NoConnection, "cannot resolve the hostname: DNS server timed out")
	}
	return newMissingError(cluster.NoConnection, "connection timed out")
}

// hasReason reports whether err is a *cluster.MissingError with one of the given reasons.
func hasReason(err error, reasons ...cluster.Reason) bool {
	why, ok := errors.AsType[*cluster.MissingError](err)
	return ok && slices.Contains(reasons, why.Reason)
}

// isTimeout reports whether a request exceeded its deadline. The server can detect the deadline before the client does.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}

// isNoResponse reports whether err is a timeout, or a failed or refused connection. An error that the server
// returned counts as a response.
func isNoResponse(err error) bool {
	return hasReason(err, cluster.Silent, cluster.NoConnection, cluster.Refused)
}

// isUnreachable reports whether err means that the request got no response from the node itself. Unlike
// isNoResponse, it includes TLS failures.
func isUnreachable(err error) bool {
	_, ok := errors.AsType[*connectError](err)
	return ok || isNoResponse(err)
}

var errMaintenance = newMissingError(cluster.Maintenance, "the node is in maintenance mode and has no machine configuration")

// isInMaintenanceMode reports whether the node at addr is in maintenance mode. Such a node has a self-signed
// certificate and does not request a client certificate (Talos v1.13.9). The check makes a separate,
// unverified TLS handshake and sends no data.
func (c *Client) isInMaintenanceMode(ctx context.Context, addr string) bool {
	raw, err := c.cfg.dialer()(ctx, addr)
	if err != nil {
		return false
	}
	defer raw.Close()
	certRequested := false
	handshake := tls.Client(raw, &tls.Config{
		InsecureSkipVerify: true, // only checks for a certificate request, and sends no data
		MinVersion:         tls.VersionTLS12,
		NextProtos:         []string{"h2"},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			certRequested = true
			return &tls.Certificate{}, nil
		},
	})
	return handshake.HandshakeContext(ctx) == nil && !certRequested
}
