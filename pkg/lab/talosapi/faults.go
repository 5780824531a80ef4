package talosapi

import (
	"crypto/tls"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// Stage is the point in a connection's lifetime at which a fault takes effect.
type Stage int

// These are the possible values of [Stage].
const (
	FromAccept    Stage = iota // before the TLS handshake, so that no handshake succeeds
	FromHandshake              // after the TLS handshake
	stages
)

// Faults injects connection faults into a node's Talos API. The zero value has no active faults. It is safe
// for concurrent use.
type Faults struct {
	hang, slow, garbage [stages]atomic.Bool
	reset, oversize     atomic.Bool
	certificate         atomic.Pointer[tls.Certificate]
}

// SetHanging sets whether new and open connections hang, starting at the given stage.
func (f *Faults) SetHanging(from Stage, on bool) { f.hang[from].Store(on) }

// SetThrottled sets whether new and open connections are throttled to four bytes per second, starting at the
// given stage.
func (f *Faults) SetThrottled(from Stage, on bool) { f.slow[from].Store(on) }

// SetGarbageResponses sets whether the API responds with invalid bytes instead of TLS records or, after the
// handshake, HTTP/2 frames. Connections that were opened before the change are closed on their next use.
func (f *Faults) SetGarbageResponses(from Stage, on bool) { f.garbage[from].Store(on) }

// SetConnectionReset sets whether the API closes connections with a TCP reset.
func (f *Faults) SetConnectionReset(on bool) { f.reset.Store(on) }

// SetOversizeResponses sets whether every response is padded by 40 MiB, which exceeds the 32 MiB limit of
// Talos clients (constants.GRPCMaxMessageSize).
func (f *Faults) SetOversizeResponses(on bool) { f.oversize.Store(on) }

// OverrideCertificate makes the API present cert on new connections. Passing nil restores the regular
// certificate.
func (f *Faults) OverrideCertificate(cert *tls.Certificate) { f.certificate.Store(cert) }

// HasCertificateOverride reports whether OverrideCertificate has replaced the regular certificate.
func (f *Faults) HasCertificateOverride() bool { return f.certificate.Load() != nil }

// WrapListener wraps ln so that the faults apply to its connections.
func (f *Faults) WrapListener(ln net.Listener) net.Listener { return &faultyListener{ln, f} }

type faultyListener struct {
	net.Listener
	faults *Faults
}

// Accept returns the next connection. While the garbage fault is active, it handles connections itself
// instead of returning them.
func (l *faultyListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		conn := l.faults.wrapConn(raw, FromAccept)
		if !conn.garbage {
			return conn, nil
		}
		go sendGarbage(raw)
	}
}

// faultyConn applies the faults of one stage to a connection.
type faultyConn struct {
	net.Conn
	faults  *Faults
	stage   Stage
	garbage bool          // true if the garbage fault was active when the connection was opened
	closed  chan struct{} // unblocks pending reads and writes
	once    sync.Once
}

func (f *Faults) wrapConn(c net.Conn, stage Stage) *faultyConn {
	return &faultyConn{Conn: c, faults: f, stage: stage, garbage: f.garbage[stage].Load(), closed: make(chan struct{})}
}

// hangPollInterval is how often a hanging connection checks whether the fault has been undone.
const hangPollInterval = 10 * time.Millisecond

// waitWhileHanging blocks while the hang fault is active. It returns an error if the connection must be
// closed.
func (c *faultyConn) waitWhileHanging() error {
	for c.faults.hang[c.stage].Load() {
		if err := c.sleep(hangPollInterval); err != nil {
			return err
		}
	}
	if c.faults.garbage[c.stage].Load() != c.garbage {
		return net.ErrClosed
	}
	return nil
}

func (c *faultyConn) sleep(d time.Duration) error {
	select {
	case <-c.closed:
		return net.ErrClosed
	case <-time.After(d):
		return nil
	}
}

// Read reads from the connection and withholds the data while the hang fault is active.
func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if fault := c.waitWhileHanging(); fault != nil {
		return 0, fault
	}
	return n, err
}

// byteInterval is the delay between bytes while the API is throttled. At this rate, a handshake of about 1000
// bytes takes minutes.
const byteInterval = 250 * time.Millisecond

// Write writes to the connection, one byte at a time while the API is throttled.
func (c *faultyConn) Write(p []byte) (int, error) {
	if err := c.waitWhileHanging(); err != nil {
		return 0, err
	}
	sent := 0
	for c.faults.slow[c.stage].Load() && sent < len(p) {
		if err := c.sleep(byteInterval); err != nil {
			return sent, err
		}
		if _, err := c.Conn.Write(p[sent : sent+1]); err != nil {
			return sent, err
		}
		sent++
	}
	n, err := c.Conn.Write(p[sent:])
	return sent + n, err
}

// Close closes the connection.
func (c *faultyConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	if tcp, ok := c.Conn.(*net.TCPConn); ok && c.faults.reset.Load() {
		_ = tcp.SetLinger(0) // makes the kernel send RST instead of FIN
	}
	return c.Conn.Close()
}

// garbage is neither a TLS record (no record has type 0xde) nor an HTTP/2 frame with an acceptable length.
var garbage = []byte(strings.Repeat("\xde\xad\xbe\xef", 64))

// sendGarbage responds to all input with garbage until the client closes the connection.
func sendGarbage(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	for buf := make([]byte, 4096); ; {
		if _, err := conn.Read(buf); err != nil {
			return
		}
		if _, err := conn.Write(garbage); err != nil {
			return
		}
	}
}

// serverCredentials returns the server's TLS credentials with the faults applied.
func (f *Faults) serverCredentials(cfg *tls.Config) credentials.TransportCredentials {
	own := cfg.Clone()
	cfg = cfg.Clone()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		cert := f.certificate.Load()
		if cert == nil {
			return nil, nil // a nil config makes the TLS server use cfg
		}
		other := own.Clone()
		other.Certificates, other.GetCertificate = []tls.Certificate{*cert}, nil
		return other, nil
	}
	return &faultyTLS{TransportCredentials: credentials.NewTLS(cfg), faults: f}
}

type faultyTLS struct {
	credentials.TransportCredentials
	faults *Faults
}

// ServerHandshake performs the TLS handshake and then applies the FromHandshake faults.
func (c *faultyTLS) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	faulty := c.faults.wrapConn(conn, FromHandshake)
	if faulty.garbage {
		go sendGarbage(conn)
		return nil, nil, credentials.ErrConnDispatched // this error keeps gRPC from closing the connection
	}
	return faulty, info, nil
}

// Clone returns a copy with the same faults.
func (c *faultyTLS) Clone() credentials.TransportCredentials {
	return &faultyTLS{TransportCredentials: c.TransportCredentials.Clone(), faults: c.faults}
}

// An oversize response is padded with extraBytes in a field that no Talos or COSI message uses. The padding
// repeats a single page of zeros to save memory.
const (
	extraBytes                  = 40 << 20
	extraPage                   = 64 << 10
	extraField protowire.Number = 1 << 20
)

// oversizeCodec pads each encoded message with extraBytes while the oversize fault is active.
type oversizeCodec struct {
	encoding.CodecV2
	on   *atomic.Bool
	page []byte
}

func (f *Faults) wrapCodec(c encoding.CodecV2) encoding.CodecV2 {
	return &oversizeCodec{CodecV2: c, on: &f.oversize, page: make([]byte, extraPage)}
}

// Marshal encodes the message and appends the padding if the oversize fault is active.
func (c *oversizeCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := c.CodecV2.Marshal(v)
	if err != nil || !c.on.Load() {
		return data, err
	}
	head := protowire.AppendTag(nil, extraField, protowire.BytesType)
	data = append(data, mem.SliceBuffer(protowire.AppendVarint(head, extraBytes)))
	for range extraBytes / extraPage {
		data = append(data, mem.SliceBuffer(c.page))
	}
	return data, nil
}
