package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
)

// TargetUnreachable is the message of an Error if the proxy tried to connect, and failed before any timeout. A proxy does
// not reliably distinguish a refused connection from an unreachable host.
const TargetUnreachable = "the proxy cannot connect to this address"

// Error is a failure to connect through a proxy. It never contains a part of the proxy URL, because a password with an
// unescaped slash is parsed as the host and port. It does not match the system's errors, which concern the proxy and not
// the target.
type Error struct {
	message string
	ctxErr  error
}

func (e *Error) Error() string { return e.message }

// Unwrap returns the error of the context that ended the attempt, or nil.
func (e *Error) Unwrap() error { return e.ctxErr }

// statusError is an HTTP proxy's refusal to open a tunnel.
type statusError struct{ code int }

func (e *statusError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("the proxy returned %d %s", e.code, http.StatusText(e.code)))
}

// Sanitize converts an error of Dial to an Error.
func Sanitize(ctx context.Context, err error) *Error {
	if status, ok := errors.AsType[*statusError](err); ok {
		if status.code == http.StatusBadGateway || status.code == http.StatusServiceUnavailable {
			return &Error{message: TargetUnreachable}
		}
		return &Error{message: status.Error()}
	}
	if ctx.Err() != nil {
		return &Error{message: "connection through the proxy timed out", ctxErr: ctx.Err()}
	}
	if socks, ok := errors.AsType[*net.OpError](err); ok && strings.HasPrefix(socks.Op, "socks") {
		return sanitizeSOCKS(socks.Err)
	}
	return &Error{message: proxyUnreachable}
}

const proxyUnreachable = "cannot connect to the proxy"

// sanitizeSOCKS matches the messages of golang.org/x/net/internal/socks, which has no error types.
func sanitizeSOCKS(err error) *Error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return &Error{message: proxyUnreachable}
	}
	if message := err.Error(); strings.Contains(message, "authentication") || strings.Contains(message, "not allowed") {
		return &Error{message: "the proxy denied the connection"}
	}
	return &Error{message: TargetUnreachable}
}
