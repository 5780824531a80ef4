package kube

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// newCertificate creates a self-signed certificate for a test server.
func newCertificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"localhost"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// serveTLS serves TLS on the address, and returns the listener's address.
func serveTLS(t *testing.T, address string, cfg *tls.Config) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Skipf("cannot listen on %s: %v", address, err)
	}
	serveOn(t, l, func(c net.Conn) {
		server := tls.Server(c, cfg)
		defer func() { _ = server.Close() }()
		if server.Handshake() != nil {
			return
		}
		if n, _ := server.Read(make([]byte, 1)); n > 0 {
			t.Error("the client sent application data; want a handshake only")
		}
	})
	return netip.MustParseAddrPort(l.Addr().String())
}

func TestCertificateReturnsServerCertificate(t *testing.T) {
	for _, tt := range []struct {
		name   string
		listen string
		cfg    *tls.Config
	}{
		{name: "no client certificate is requested", listen: "127.0.0.1:0", cfg: &tls.Config{}},
		{name: "the server listens on IPv6", listen: "[::1]:0", cfg: &tls.Config{}},
		{
			name:   "a client certificate is required, as by apid",
			listen: "127.0.0.1:0",
			cfg:    &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13},
		},
		{
			name:   "a client certificate is required in TLS 1.2",
			listen: "127.0.0.1:0",
			cfg:    &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, MaxVersion: tls.VersionTLS12},
		},
		{
			name:   "a client certificate is optional, as in kube-apiserver",
			listen: "127.0.0.1:0",
			cfg:    &tls.Config{ClientAuth: tls.RequestClientCert, NextProtos: []string{"h2"}},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			clientCertCounts := make(chan int, 9)
			tt.cfg.VerifyConnection = func(s tls.ConnectionState) error {
				clientCertCounts <- len(s.PeerCertificates)
				return nil
			}
			cert := newCertificate(t)
			tt.cfg.Certificates = []tls.Certificate{cert}
			at, want := serveTLS(t, tt.listen, tt.cfg), Fingerprint(cert.Leaf)
			got, err := newClient(t, &Config{}).Certificate(t.Context(), at)
			if err != nil || got.Fingerprint != want || got.NotAfter.IsZero() {
				t.Errorf("Certificate(%s) = %+v, %v; want the fingerprint %s", at, got, err, want)
			}
			select {
			case n := <-clientCertCounts:
				if n != 0 {
					t.Errorf("the client presented %d certificates; want none", n)
				}
			default: // a TLS 1.2 handshake ends earlier
			}
		})
	}
}

// Certificate and Look report a failure with the same message.
func TestConnectionErrorReasons(t *testing.T) {
	for _, tt := range []struct {
		name       string
		at         netip.AddrPort
		timeout    time.Duration
		wantReason cluster.Reason
		wantDetail string // the expected prefix
	}{
		{
			name:       "the port is closed",
			at:         closedPort(t),
			wantReason: cluster.Refused,
			wantDetail: "connection refused",
		},
		{
			name:       "the server never responds",
			at:         listen(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }),
			timeout:    100 * time.Millisecond,
			wantReason: cluster.Silent,
			wantDetail: "no response from 127.0.0.1:",
		},
		{
			name: "SSH",
			at: listen(t, func(c net.Conn) {
				_, _ = io.WriteString(c, "SSH-2.0-OpenSSH_9.9\r\n")
				_, _ = io.Copy(io.Discard, c)
			}),
			wantReason: cluster.Failed,
			wantDetail: "tls: first record does not look like a TLS handshake",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newClient(t, &Config{})
			c.timeout = cmp.Or(tt.timeout, c.timeout)
			_, err := c.Certificate(t.Context(), tt.at)
			missing, ok := errors.AsType[*cluster.MissingError](err)
			if !ok || missing.Reason != tt.wantReason || !strings.HasPrefix(missing.Detail, tt.wantDetail) {
				t.Errorf("Certificate = %#v; want %s: %s", err, tt.wantReason, tt.wantDetail)
			}
			got := c.Look(t.Context(), tt.at)
			if got.Answered || got.Reason != tt.wantReason || !strings.HasPrefix(got.Error, tt.wantDetail) {
				t.Errorf("Look = %+v; want %s: %s", got, tt.wantReason, tt.wantDetail)
			}
		})
	}
}

func TestClassifyError(t *testing.T) {
	dialError := func(errno syscall.Errno) error {
		return &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", errno)}
	}
	expiredCtx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	at := netip.MustParseAddrPort("10.5.0.2:6443")
	for _, tt := range []struct {
		ctx    context.Context // each test case has its own context
		err    error
		reason cluster.Reason
		detail string
	}{
		{
			ctx:    t.Context(),
			err:    dialError(syscall.ECONNRESET),
			reason: cluster.Refused,
			detail: "connection reset by peer",
		},
		{
			ctx:    t.Context(),
			err:    dialError(syscall.EHOSTUNREACH),
			reason: cluster.NoConnection,
			detail: "no route to host",
		},
		{
			ctx:    t.Context(),
			err:    dialError(syscall.ENETUNREACH),
			reason: cluster.NoConnection,
			detail: "network is unreachable",
		},
		{
			ctx:    t.Context(),
			err:    dialError(syscall.ETIMEDOUT),
			reason: cluster.NoConnection,
			detail: "connection to 10.5.0.2:6443 timed out after 2s",
		},
		{
			ctx:    expiredCtx,
			err:    &net.OpError{Op: "dial", Net: "tcp", Err: context.DeadlineExceeded},
			reason: cluster.NoConnection,
			detail: "connection to 10.5.0.2:6443 timed out after 2s",
		},
		{
			ctx:    expiredCtx,
			err:    &net.OpError{Op: "read", Net: "tcp", Err: context.DeadlineExceeded},
			reason: cluster.Silent,
			detail: "no response from 10.5.0.2:6443 within 2s",
		},
		{ctx: expiredCtx, err: io.EOF, reason: cluster.Silent, detail: "no response from 10.5.0.2:6443 within 2s"},
		{ctx: t.Context(), err: errors.New("a\n b"), reason: cluster.Failed, detail: "a b"},
	} {
		got, _ := errors.AsType[*cluster.MissingError](classifyError(tt.ctx, at, time.Now().Add(-2*time.Second), tt.err))
		if got.Reason != tt.reason || got.Detail != tt.detail {
			t.Errorf("classifyError(%v) = %+v; want %s: %s", tt.err, got, tt.reason, tt.detail)
		}
	}
}

// A server that presents a copied certificate without its private key is rejected.
func TestCertificateRequiresPrivateKey(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		stolen := newCertificate(t)
		stolen.PrivateKey = newCertificate(t).PrivateKey
		at := serveTLS(t, "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{stolen}, MaxVersion: version, ClientAuth: tls.RequireAnyClientCert})
		if got, err := newClient(t, &Config{}).Certificate(t.Context(), at); err == nil {
			t.Errorf("Certificate of a server without the key, in TLS %#x = %+v; want an error", version, got)
		}
	}
}
