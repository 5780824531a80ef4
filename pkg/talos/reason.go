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

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// connectionWords find out why a connection failed, which gRPC returns only as text. No other code reads
// that text.
var connectionWords = []struct {
	has    string
	reason cluster.Reason
	words  string
}{
	{"connection refused", cluster.Refused, "connection refused"},
	{"i/o timeout", cluster.NoConnection, "connection timed out"}, // reported by a proxy such as Omni
	{"no route to host", cluster.NoConnection, cluster.DetailNoRoute},
	{"network is unreachable", cluster.NoConnection, "network is unreachable"},
	{"no such host", cluster.NoConnection, "hostname not found in DNS"},
	{"signed by unknown authority", cluster.WrongCertificate, "server certificate is signed by an unknown authority (the node is in maintenance mode or belongs to another cluster)"},
	{"certificate has expired or is not yet valid", cluster.Expired, "server certificate has expired or is not yet valid (check the clocks of the node and this host)"},
	{"cannot validate certificate for", cluster.WrongName, "server certificate is not valid for this address"},
	{"remote error: tls", cluster.WrongCertificate, cluster.DetailCertificateRejected},
	{"first record does not look like a TLS handshake", cluster.Failed, "not a Talos API (the server does not use TLS)"},
	{"server preface", cluster.Failed, "not a Talos API (the server uses TLS but not gRPC)"},
	{"connection reset", cluster.Refused, "connection reset"},
}

// failedLookup matches the error of a failed lookup, which can be the name server's fault.
var failedLookup = regexp.MustCompile(`lookup \S+?(?: on (\S+))?: (.+)`)

// unresolved says why a name could not be looked up; "" if the text is about something else.
func unresolved(text string) string {
	m := failedLookup.FindStringSubmatch(text)
	if m == nil || strings.Contains(text, "no such host") { // the name server has answered
		return ""
	}
	does := "returned an error"
	switch {
	case strings.Contains(m[2], "connection refused"):
		does = "refused the connection"
	case strings.Contains(m[2], "timeout"):
		does = "timed out"
	}
	return "cannot resolve the hostname: DNS server " + strings.TrimLeft(m[1]+" "+does, " ")
}

func missing(reason cluster.Reason, words string) error {
	return &cluster.MissingError{Reason: reason, Detail: words}
}

// explain turns an error of the connection into a reason, in plain words.
func (c *connection) explain(err error) error {
	if _, ok := errors.AsType[*cluster.MissingError](err); ok || err == nil {
		return err
	}
	said := err.Error()
	if s, ok := status.FromError(err); ok {
		said = text.OneLine(s.Message())
	}
	switch code := status.Code(err); {
	case state.IsNotFoundError(err) && !strings.Contains(said, "doesn't exist"): // from a proxy that does not know the cluster
		return missing(cluster.Absent, said)
	case state.IsNotFoundError(err):
		return missing(cluster.Absent, "the Talos resource does not exist on the node yet")
	case errors.Is(err, context.Canceled) || code == codes.Canceled:
		return missing(cluster.Silent, "interrupted")
	case code == codes.Unimplemented && !strings.Contains(said, "unknown "): // a worker says that only control-plane nodes have it
		return missing(cluster.Unsupported, said)
	case code == codes.PermissionDenied && strings.Contains(said, "is not supported"), code == codes.Unimplemented:
		return missing(cluster.Unsupported, "not supported by this Talos version")
	case code == codes.PermissionDenied:
		return missing(cluster.Unauthorized, "not authorized")
	case code == codes.Unauthenticated:
		return missing(cluster.Unauthorized, "the proxy rejected the credentials")
	case code != codes.Unavailable && code != codes.DeadlineExceeded && !errors.Is(err, context.DeadlineExceeded):
		return missing(cluster.Failed, said)
	}
	return &connectError{c.unconnected(said)}
}

// connectError says that there is no connection to the endpoint, or from there to the node.
type connectError struct{ error }

func (e *connectError) Unwrap() error { return e.error }

// unconnected says why a connection failed.
func (c *connection) unconnected(text string) error {
	text = neterror.Plain(text)
	if _, names, ok := strings.Cut(text, "certificate is valid for "); ok {
		names, _, _ = strings.Cut(strings.Trim(names, "\""), ", not ")
		return missing(cluster.WrongName, "server certificate is valid for "+names+", not for this address")
	}
	if why := unresolved(text); why != "" {
		return missing(cluster.NoConnection, why)
	}
	for _, w := range connectionWords {
		if strings.Contains(text, w.has) {
			return missing(w.reason, w.words)
		}
	}
	if c.accepted.Load() {
		return missing(cluster.Silent, "connected, but the request timed out")
	}
	if c.lookingUp.Load() {
		return missing(cluster.NoConnection, "cannot resolve the hostname: DNS server timed out")
	}
	return missing(cluster.NoConnection, "connection timed out")
}

// hasReason says whether an error has one of these reasons.
func hasReason(err error, reasons ...cluster.Reason) bool {
	why, ok := errors.AsType[*cluster.MissingError](err)
	return ok && slices.Contains(reasons, why.Reason)
}

// silent says that there was no answer; a refusal is an answer.
func silent(err error) bool {
	return hasReason(err, cluster.Silent, cluster.NoConnection, cluster.Refused)
}

// unreached says that the node itself has not answered.
func unreached(err error) bool {
	_, ok := errors.AsType[*connectError](err)
	return ok || silent(err)
}

var errMaintenance = missing(cluster.Maintenance, "the node is in maintenance mode and has no machine configuration")

// inMaintenance says whether the node at the address is in maintenance mode. Such a node has a self-signed
// certificate and, unlike all others, does not request ours (Talos v1.13.9). This takes another handshake, in
// which nothing is sent and nothing else is trusted.
func (c *Client) inMaintenance(ctx context.Context, addr string) bool {
	raw, err := c.cfg.dialer()(ctx, addr)
	if err != nil {
		return false
	}
	defer func() { _ = raw.Close() }()
	asked := false
	look := tls.Client(raw, &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // nothing is sent, and nothing believed but this
		MinVersion:         tls.VersionTLS12,
		NextProtos:         []string{"h2"},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			asked = true
			return &tls.Certificate{}, nil
		},
	})
	return look.HandshakeContext(ctx) == nil && !asked
}
