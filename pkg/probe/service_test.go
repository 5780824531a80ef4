package probe

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/deadline"
	"github.com/vipctl/vipctl/pkg/outage"
)

// probeWithTimeout sends one probe, with a timeout that is long enough for a busy host.
func probeWithTimeout(t *testing.T, p Prober, timeout time.Duration) (outage.Result, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return p.Probe(ctx)
}

func checkProbe(t *testing.T, p Prober, timeout time.Duration, result outage.Result, by string) {
	t.Helper()
	if got, gotBy := probeWithTimeout(t, p, timeout); got != result || gotBy != by {
		t.Errorf("%T.Probe = %v, %q; want %v, %q", p, got, gotBy, result, by)
	}
}

// listen returns a listener on loopback whose connections f serves.
func listen(t *testing.T, f func(net.Conn)) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			f(conn)
		}
	}()
	return netip.MustParseAddrPort(l.Addr().String())
}

// closedPort returns an address on which nothing listens.
func closedPort(t *testing.T) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	return netip.MustParseAddrPort(l.Addr().String())
}

func newCertificate(t testing.TB) tls.Certificate {
	t.Helper()
	return newCertificateUntil(t, time.Now().Add(time.Hour))
}

func newCertificateUntil(t testing.TB, notAfter time.Time) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "kube-apiserver"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: notAfter,
	}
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

// startAPIServer starts a fake kube-apiserver that presents cert.
func startAPIServer(t testing.TB, cert tls.Certificate, h http.HandlerFunc) netip.AddrPort {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequestClientCert}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return netip.MustParseAddrPort(s.Listener.Addr().String())
}

func status(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(code) }
}

func TestTCP(t *testing.T) {
	open := listen(t, func(c net.Conn) { _ = c.Close() })
	checkProbe(t, TCP{open}, 5*time.Second, outage.OK, "")
	checkProbe(t, TCP{closedPort(t)}, 5*time.Second, outage.Refused, "")
}

// Probes must not leave the server with connections in TIME_WAIT.
func TestTCPResetsTheConnection(t *testing.T) {
	ended := make(chan error, 1)
	addr := listen(t, func(c net.Conn) {
		_, err := c.Read(make([]byte, 1))
		ended <- err
		_ = c.Close()
	})
	checkProbe(t, TCP{addr}, 5*time.Second, outage.OK, "")
	if err := <-ended; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server saw the connection end with %v; want a reset", err)
	}
}

// hostsWith returns Hosts that attribute the certificate to cp-1.
func hostsWith(cert tls.Certificate) *Hosts {
	hosts := &Hosts{}
	hosts.Store(sha256.Sum256(cert.Leaf.Raw), "cp-1")
	return hosts
}

// A 401 or 403 response to an anonymous request is a success, because it proves that a kube-apiserver is running.
func TestHTTPSClassifiesStatus(t *testing.T) {
	cert := newCertificate(t)
	client := &tls.Config{Certificates: []tls.Certificate{newCertificate(t)}}
	hosts := hostsWith(cert)
	for _, tt := range []struct {
		name   string
		status int
		client *tls.Config
		want   outage.Result
	}{
		{name: "ready", status: 200, want: outage.OK},
		{name: "ready, to a client with credentials", status: 200, client: client, want: outage.OK},
		{name: "anonymous authentication disabled", status: 401, want: outage.OK},
		{name: "anonymous request forbidden", status: 403, want: outage.OK},
		{name: "credentials rejected", status: 401, client: client, want: outage.BadStatus},
		{name: "credentials lack permission", status: 403, client: client, want: outage.BadStatus},
		{name: "not ready", status: 500, want: outage.BadStatus},
		{name: "unavailable", status: 503, want: outage.BadStatus},
		{name: "rate limited", status: 429, want: outage.BadStatus},
		{name: "redirect", status: 302, want: outage.BadStatus},
	} {
		t.Run(tt.name, func(t *testing.T) {
			addr := startAPIServer(t, cert, status(tt.status))
			checkProbe(t, HTTPS{Addr: addr, Hosts: hosts, TLS: tt.client, Authenticated: tt.client != nil}, 5*time.Second, tt.want, "cp-1")
		})
	}
}

func TestHTTPSFailsForExpiredCertificate(t *testing.T) {
	addr := startAPIServer(t, newCertificateUntil(t, time.Now().Add(-time.Minute)), status(http.StatusOK))
	checkProbe(t, HTTPS{Addr: addr}, time.Minute, outage.BadStatus, "")
}

func TestHTTPSFailsForACertificateThatClientsNoLongerAccept(t *testing.T) {
	accepted, rejected := newCertificate(t), newCertificate(t)
	verifier := &Verifier{Verify: func(server tls.ConnectionState) error {
		if !bytes.Equal(server.PeerCertificates[0].Raw, accepted.Certificate[0]) {
			return errors.New("wrong name")
		}
		return nil
	}}
	serving := func(cert tls.Certificate) Prober {
		return HTTPS{Addr: startAPIServer(t, cert, status(http.StatusOK)), Hosts: hostsWith(cert), Verifier: verifier}
	}
	checkProbe(t, serving(rejected), time.Minute, outage.OK, "cp-1") // the client has never worked
	checkProbe(t, serving(accepted), time.Minute, outage.OK, "cp-1")
	checkProbe(t, serving(rejected), time.Minute, outage.BadCertificate, "cp-1")

	reissued := HTTPS{Addr: startAPIServer(t, accepted, status(http.StatusOK)), Hosts: &Hosts{}, Verifier: verifier}
	checkProbe(t, reissued, time.Minute, outage.OK, "")
}

func TestHTTPSReportsACertificateOutsideItsValidity(t *testing.T) {
	verifier := &Verifier{Verify: func(tls.ConnectionState) error { return x509.CertificateInvalidError{Reason: x509.Expired} }}
	verifier.hasAccepted.Store(true)
	for _, cert := range []tls.Certificate{newCertificate(t), newCertificateUntil(t, time.Now().Add(-time.Minute))} {
		checkProbe(t, HTTPS{Addr: startAPIServer(t, cert, status(http.StatusOK)), Verifier: verifier}, time.Minute, outage.UntimelyCertificate, "")
	}
}

func TestHTTPSRequestsReadyzOnNewConnection(t *testing.T) {
	type seen struct{ path, from, version string }
	requests := make(chan seen, 2)
	cert := newCertificate(t)
	addr := startAPIServer(t, cert, func(w http.ResponseWriter, r *http.Request) {
		if r.TLS.DidResume || r.TLS.Version != tls.VersionTLS13 {
			w.WriteHeader(http.StatusInternalServerError)
		}
		requests <- seen{r.Method + " " + r.URL.Path, r.RemoteAddr, r.Proto}
	})
	p := HTTPS{Addr: addr, Hosts: hostsWith(cert)}
	for range 2 {
		checkProbe(t, p, 5*time.Second, outage.OK, "cp-1")
	}
	a, b := <-requests, <-requests
	if a.path != "GET /readyz" || a.version != "HTTP/1.1" {
		t.Errorf("request %v; want GET /readyz over HTTP/1.1", a)
	}
	if a.from == b.from {
		t.Errorf("two probes came over one connection, from %s", a.from)
	}
}

func TestHTTPSFailures(t *testing.T) {
	unresponsive := listen(t, func(c net.Conn) { t.Cleanup(func() { _ = c.Close() }) })
	closes := listen(t, func(c net.Conn) { _ = c.Close() })
	resets := listen(t, func(c net.Conn) {
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
	})
	plain := listen(t, func(c net.Conn) {
		_, _ = c.Read(make([]byte, 1024))
		_, _ = c.Write([]byte("220 mail.example.org ESMTP\r\n"))
		t.Cleanup(func() { _ = c.Close() })
	})

	for _, tt := range []struct {
		name    string
		addr    netip.AddrPort
		timeout time.Duration
		want    outage.Result
	}{
		{name: "closed port", addr: closedPort(t), timeout: 5 * time.Second, want: outage.Refused},
		{name: "no response to the handshake", addr: unresponsive, timeout: 100 * ms, want: outage.Timeout},
		{name: "connection closed", addr: closes, timeout: 5 * time.Second, want: outage.Reset},
		{name: "connection reset", addr: resets, timeout: 5 * time.Second, want: outage.Reset},
		{name: "not a TLS server", addr: plain, timeout: 5 * time.Second, want: outage.Failed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			checkProbe(t, HTTPS{Addr: tt.addr, Hosts: &Hosts{}}, tt.timeout, tt.want, "")
		})
	}
}

func TestClassifyProbeError(t *testing.T) {
	connect := func(errno syscall.Errno) error {
		return &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", errno)}
	}
	for _, tt := range []struct {
		err  error
		want outage.Result
	}{
		{nil, outage.OK},
		{context.DeadlineExceeded, outage.Timeout},
		{&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, outage.Timeout},
		{connect(syscall.ETIMEDOUT), outage.Timeout},
		{connect(syscall.ECONNREFUSED), outage.Refused},
		{connect(syscall.EHOSTUNREACH), outage.Unreachable},
		{connect(syscall.ENETUNREACH), outage.Unreachable},
		{connect(syscall.ECONNRESET), outage.Reset},
		{io.ErrUnexpectedEOF, outage.Reset},
		{connect(syscall.EACCES), outage.Failed},
		{connect(syscall.EMFILE), ""},
		{connect(syscall.EADDRNOTAVAIL), ""},
	} {
		if got := classifyProbeError(tt.err); got != tt.want {
			t.Errorf("classifyProbeError(%v) = %v; want %v", tt.err, got, tt.want)
		}
	}
}

// This end-to-end test probes a real service that goes down and comes back.
func TestRunMeasuresARealOutage(t *testing.T) {
	cert := newCertificate(t)
	hosts := hostsWith(cert)
	server := &http.Server{Handler: status(200), ErrorLog: log.New(io.Discard, "", 0)}
	t.Cleanup(func() { _ = server.Close() })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	serve := func(l net.Listener) {
		go func() {
			_ = server.Serve(tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{cert}}))
		}()
	}
	serve(l)

	var recorder Recorder
	clock := NewClock()
	ctx, cancel := context.WithCancel(t.Context())
	finished := make(chan struct{})
	// The long timeout allows for a busy host. A closed port refuses connections immediately.
	pacer := Pacer{Interval: 10 * ms, Timeout: 2 * time.Second}
	go func() {
		defer close(finished)
		Run(ctx, clock, pacer, HTTPS{Addr: netip.MustParseAddrPort(addr), Hosts: hosts}, recorder.Add)
	}()
	wait := func(want outage.Result, count int, since time.Duration) {
		for end := time.Now().Add(20 * time.Second); ; time.Sleep(5 * ms) {
			seen := slices.DeleteFunc(recorder.Samples(0), func(s outage.Sample) bool {
				return s.Sent < since || s.Suspect || s.Result != want
			})
			if len(seen) >= count {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("timed out waiting for %d samples with the result %q", count, want)
			}
		}
	}
	wait(outage.OK, 10, 0)
	fault := clock.Now()
	_ = l.Close()
	downBy := clock.Now()
	wait(outage.Refused, 30, downBy)
	upFrom := clock.Now()
	if l, err = net.Listen("tcp", addr); err != nil {
		t.Skipf("another process took the port: %v", err)
	}
	upBy := clock.Now()
	serve(l)
	wait(outage.OK, 20, upBy)
	cancel()
	<-finished

	m := outage.Measure(recorder.Samples(0), outage.Config{Fault: fault, Interval: pacer.Interval, Timeout: pacer.Timeout})
	// A connection in the closed listener's queue is reset, so the true outage
	// may have begun a little before the listener closed.
	shortest, longest := upFrom-downBy, upBy-fault
	if m.State != outage.Closed || m.Outage.Lower > longest || m.Outage.Upper < shortest {
		t.Errorf("measured %+v; the outage was between %v and %v", m, shortest, longest)
	}
	for _, s := range recorder.Samples(0) {
		if s.Result == outage.OK && s.By != "cp-1" {
			t.Errorf("%+v was answered by %q; want cp-1", s, s.By)
		}
	}
}

// An open port alone does not count as a response.
func TestAPIRequiresHTTPResponse(t *testing.T) {
	cert, client := newCertificate(t), &tls.Config{Certificates: []tls.Certificate{newCertificate(t)}}
	sum := fmt.Sprintf("%x", sha256.Sum256(cert.Leaf.Raw))
	for _, tt := range []struct {
		name string
		API
		timeout time.Duration
		want    outage.Result
		by      string
	}{
		{
			name:    "ready",
			API:     API{Addr: startAPIServer(t, cert, status(200))},
			timeout: 5 * time.Second,
			want:    outage.OK,
			by:      sum,
		},
		{
			name:    "credentials required",
			API:     API{Addr: startAPIServer(t, cert, status(401))},
			timeout: 5 * time.Second,
			want:    outage.OK,
			by:      sum,
		},
		{
			name:    "credentials lack permission",
			API:     API{Addr: startAPIServer(t, cert, status(403)), TLS: client, Authenticated: true},
			timeout: 5 * time.Second,
			want:    outage.BadStatus,
			by:      sum,
		},
		{
			name:    "not ready",
			API:     API{Addr: startAPIServer(t, cert, status(500))},
			timeout: 5 * time.Second,
			want:    outage.BadStatus,
			by:      sum,
		},
		{
			name:    "connection closed",
			API:     API{Addr: listen(t, func(c net.Conn) { _ = c.Close() })},
			timeout: 5 * time.Second,
			want:    outage.Reset,
		},
		{name: "closed port", API: API{Addr: closedPort(t)}, timeout: 5 * time.Second, want: outage.Refused},
	} {
		t.Run(tt.name, func(t *testing.T) { checkProbe(t, tt.API, tt.timeout, tt.want, tt.by) })
	}
}

func TestAPITimesOutDuringHandshake(t *testing.T) {
	ctx, expire := deadline.Manual(t)
	addr := listen(t, func(c net.Conn) {
		defer func() { _ = c.Close() }()
		_, _ = c.Read(make([]byte, 1))
		expire()
		_, _ = io.Copy(io.Discard, c)
	})
	if got, by := (API{Addr: addr}).Probe(ctx); got != outage.Silent || by != "" {
		t.Errorf("Probe = %v, %q; want %v and no certificate", got, by, outage.Silent)
	}
}

func TestServerIsIdentifiedIfRequestTimesOut(t *testing.T) {
	cert := newCertificate(t)
	startHungServer := func() (context.Context, netip.AddrPort) {
		ctx, expire := deadline.Manual(t)
		return ctx, startAPIServer(t, cert, func(_ http.ResponseWriter, r *http.Request) {
			expire()
			<-r.Context().Done()
		})
	}
	ctx, addr := startHungServer()
	if got, by := (HTTPS{Addr: addr, Hosts: hostsWith(cert)}).Probe(ctx); got != outage.Timeout || by != "cp-1" {
		t.Errorf("HTTPS.Probe = %v, %q; want %v, cp-1", got, by, outage.Timeout)
	}
	ctx, addr = startHungServer()
	fingerprint := fmt.Sprintf("%x", sha256.Sum256(cert.Leaf.Raw))
	if got, by := (API{Addr: addr}).Probe(ctx); got != outage.Silent || by != fingerprint {
		t.Errorf("API.Probe = %v, %q; want %v, %q", got, by, outage.Silent, fingerprint)
	}
}
