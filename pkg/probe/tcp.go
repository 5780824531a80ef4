package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/vipctl/vipctl/internal/util/neterror"
	"github.com/vipctl/vipctl/internal/util/proxy"
	"github.com/vipctl/vipctl/pkg/outage"
)

// TCP probes whether a port accepts connections, and closes each connection immediately. It cannot identify
// the node that responded.
type TCP struct {
	Addr netip.AddrPort
}

// Probe connects once. The returned name is always "".
func (p TCP) Probe(ctx context.Context) (outage.Result, string) {
	conn, err := dial(ctx, p.Addr)
	if err != nil {
		return classifyProbeError(err), ""
	}
	_ = conn.Close() // no data was sent, so none can be lost
	return outage.OK, ""
}

// dial opens a connection that Close terminates with a reset. At fifty connections per second, a normal close
// would accumulate ports in TIME_WAIT.
func dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	dialer := net.Dialer{KeepAlive: -1}
	conn, err := dialer.DialContext(ctx, "tcp", addr.String())
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // if this fails, Close closes the connection normally
	}
	return conn, nil
}

// localResourceErrors indicate that this host ran out of a resource and did not send the probe.
var localResourceErrors = []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL, syscall.ENOBUFS, syscall.ENOMEM}

// classifyProbeError maps a connection error to a probe result.
func classifyProbeError(err error) outage.Result {
	var timeout net.Error
	_, isFromProxy := errors.AsType[*proxy.Error](err)
	switch {
	case err == nil:
		return outage.OK
	case neterror.Is(err, localResourceErrors...):
		return ""
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled),
		errors.Is(err, os.ErrDeadlineExceeded), neterror.Is(err, syscall.ETIMEDOUT):
		return outage.Timeout
	case neterror.Is(err, syscall.ECONNREFUSED):
		return outage.Refused
	case isFromProxy, neterror.Is(err, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.ENETDOWN):
		return outage.Unreachable
	case neterror.Is(err, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EPIPE),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return outage.Reset
	case errors.As(err, &timeout) && timeout.Timeout():
		return outage.Timeout
	default:
		return outage.Failed
	}
}
