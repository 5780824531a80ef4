package talos

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// An error from an endpoint that cannot reach the node is not a response from the node.
func TestIsUnreachable(t *testing.T) {
	c := &connection{}
	for _, tt := range []struct {
		code codes.Code
		text string
		want bool
	}{
		{codes.Unavailable, "tls: first record does not look like a TLS handshake", true},
		{codes.Unavailable, "x509: certificate is valid for 10.5.0.9, not 10.5.0.3", true},
		{codes.Unavailable, "x509: certificate signed by unknown authority", true},
		{codes.Unavailable, "connect: no route to host", true},
		{codes.PermissionDenied, "not authorized", false},
		{codes.Internal, "no such file", false},
	} {
		if err := c.classifyError(status.Error(tt.code, tt.text)); isUnreachable(err) != tt.want {
			t.Errorf("isUnreachable(%v) = %t; want %t", err, !tt.want, tt.want)
		}
	}
}

// Omni responds on behalf of a powered-off machine, so a connection to Omni does not show that the machine is
// up.
func TestPoweredOffNodeBehindProxy(t *testing.T) {
	c := &connection{}
	c.accepted.Store(true)
	const message = `last connection error: connection error: ` +
		`desc = "transport: Error while dialing: dial tcp 10.5.0.3:50000: i/o timeout"`
	err := c.classifyError(status.Error(codes.Unavailable, message))
	missing, ok := errors.AsType[*cluster.MissingError](err)
	if !ok || missing.Reason != cluster.NoConnection {
		t.Errorf("classifyError = %v; want NoConnection", err)
	}
}
