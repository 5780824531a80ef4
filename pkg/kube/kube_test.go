package kube

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// newClient returns a client whose timeout does not expire on a busy machine. A test that waits for the timeout shortens it.
func newClient(t *testing.T, cfg *Config) *Client {
	t.Helper()
	c, err := New(cfg, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func serve(t *testing.T, handler http.HandlerFunc) (*httptest.Server, netip.AddrPort) {
	t.Helper()
	s := httptest.NewUnstartedServer(handler)
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s, netip.MustParseAddrPort(s.Listener.Addr().String())
}

func TestLookReturnsStatusAndCertificate(t *testing.T) {
	for _, status := range []int{200, 401, 403, 500} {
		var path string
		s, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
			path = r.URL.Path
			w.Header().Set("Date", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
			w.WriteHeader(status)
		})
		got := newClient(t, &Config{}).Look(t.Context(), at)
		if !got.Answered || got.Status != status || got.Error != "" {
			t.Errorf("Look of a server that returns %d = %+v", status, got)
		}
		if off := math.Abs(got.Clock.Ahead - 3600); off > got.Clock.Error || got.Clock.Error < 0.5 {
			t.Errorf("the clock of a server whose date is an hour ahead = %+v", got.Clock)
		}
		if path != "/readyz" {
			t.Errorf("Look requested %s; want /readyz", path)
		}
		if want := Fingerprint(s.Certificate()); got.Certificate.Fingerprint != want {
			t.Errorf("fingerprint = %s; want %s", got.Certificate.Fingerprint, want)
		}
		if want := netip.MustParseAddr("127.0.0.1"); len(got.Certificate.Addresses) == 0 || got.Certificate.Addresses[0] != want {
			t.Errorf("addresses of the certificate = %v; want %s first", got.Certificate.Addresses, want)
		}
	}
}

func TestLookFollowsNoRedirect(t *testing.T) {
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) })
	if got := newClient(t, &Config{}).Look(t.Context(), at); got.Status != http.StatusFound {
		t.Errorf("Look of a server that redirects = %+v; want status 302", got)
	}
}

func TestLookIgnoresEndlessBody(t *testing.T) {
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			if _, err := w.Write(make([]byte, 1<<16)); err != nil {
				return
			}
		}
	})
	if got := newClient(t, &Config{}).Look(t.Context(), at); !got.Answered || got.Error != "" {
		t.Errorf("Look of a server with an endless response body = %+v; want a response", got)
	}
}

// Headers that never end would fill the memory.
func TestLookLimitsHeaderSize(t *testing.T) {
	_, at := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Large", strings.Repeat("x", 1<<20))
	})
	if got := newClient(t, &Config{}).Look(t.Context(), at); got.Answered || got.Error == "" {
		t.Errorf("Look of a server with a MiB of headers = %+v; want an error and no response", got)
	}
}

// The client certificate is sent with a /readyz request, but not when only the server's certificate is read.
func TestClientCertificateIsSentOnlyForReadyz(t *testing.T) {
	clientCertCounts := make(chan int, 1)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert, VerifyConnection: func(state tls.ConnectionState) error {
		clientCertCounts <- len(state.PeerCertificates)
		return nil
	}}
	s.StartTLS()
	t.Cleanup(s.Close)
	at := netip.MustParseAddrPort(s.Listener.Addr().String())
	c := newClient(t, &Config{certificates: []tls.Certificate{newCertificate(t)}})
	if got := c.Look(t.Context(), at); !got.Answered || <-clientCertCounts != 1 || !isAuthenticated(c) {
		t.Errorf("Look with a certificate = %+v; want a response to an authenticated request", got)
	}
	if _, err := c.Certificate(t.Context(), at); err != nil || <-clientCertCounts != 0 {
		t.Errorf("Certificate with a client certificate configured = %v; want no client certificate to be presented", err)
	}
}

// listen serves raw connections with handle.
func listen(t *testing.T, handle func(net.Conn)) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveOn(t, l, handle)
	return netip.MustParseAddrPort(l.Addr().String())
}

func serveOn(t *testing.T, l net.Listener, handle func(net.Conn)) {
	t.Helper()
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go handle(conn)
		}
	}()
}

// The probe returns after the status line, without waiting for the body.
func TestLookDoesNotWaitForBody(t *testing.T) {
	_, at := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	if got := newClient(t, &Config{}).Look(t.Context(), at); got.Status != 200 || got.Reason != "" || got.Error != "" {
		t.Errorf("Look = %+v; want status 200 without an error", got)
	}
}

// closedPort returns an address with no listener. An open connection reserves the port, so that no other test gets it.
func closedPort(t *testing.T) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return netip.MustParseAddrPort(conn.LocalAddr().String())
}

func TestNewRejectsZeroTimeout(t *testing.T) {
	for _, timeout := range []time.Duration{0, -time.Second} {
		if c, err := New(&Config{}, timeout); err == nil {
			t.Errorf("New(%s) = %v; want an error", timeout, c)
		}
	}
}

func TestLoad(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	token := write("token", kubeconfigWithUser(`{"token":"secret"}`))
	for _, tt := range []struct {
		name, flag, env string
		wantErr         string
	}{
		{name: "anonymous without the flag or KUBECONFIG"},
		{name: "a token is not used", flag: token},
		{name: "KUBECONFIG names the file", env: token},
		{
			name: "one of two KUBECONFIG files is missing",
			env:  filepath.Join(dir, "none") + string(os.PathListSeparator) + token,
		},
		{name: "a missing file", flag: filepath.Join(dir, "none"), wantErr: "none: file does not exist"},
		{
			name:    "KUBECONFIG names a missing file",
			env:     filepath.Join(dir, "none"),
			wantErr: "none: file does not exist",
		},
		{name: "a directory", env: dir, wantErr: dir + ": is a directory"},
		{
			name:    "a file that contains a single word",
			env:     write("word", "cp-1"),
			wantErr: "word: " + invalidKubeconfig,
		},
		{
			name:    "the second KUBECONFIG path is a directory",
			env:     token + string(os.PathListSeparator) + dir,
			wantErr: ": " + dir + ": is a directory",
		},
		{name: "an unknown current context", flag: write("context", `{"current-context":"b"}`), wantErr: "context"},
		{
			name:    "a certificate whose file is missing",
			flag:    write("missing", kubeconfigWithUser(`{"client-certificate":"gone.crt","client-key":"gone.key"}`)),
			wantErr: "gone.crt",
		},
		{name: "a binary file", flag: write("garbage", "\x00"), wantErr: "garbage"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("KUBECONFIG", tt.env)
			cfg, err := Load(tt.flag)
			if tt.wantErr == "" {
				if err != nil || isAuthenticated(newClient(t, cfg)) {
					t.Errorf("Load(%q) = %+v, %v; want an anonymous config", tt.flag, cfg, err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.wantErr) || strings.Contains(err.Error(), "Go value") {
				t.Errorf("Load(%q) = %v; want an error with %q, and no Go type names", tt.flag, err, tt.wantErr)
			}
		})
	}
}

// The reason recorded for an invalid kubeconfig contains nothing from the file.
func TestWithoutOmitsKubeconfigContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(path, []byte("token: {hunter2"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Load(path)
	if got, want := Without(err).Unused, "kubeconfig "+path+": "+invalidKubeconfig; got != want {
		t.Errorf("Without(%v) = %q; want %q", err, got, want)
	}
	_, err = Load(path + "x")
	if got, want := Without(err).Unused, "kubeconfig "+path+"x: file does not exist"; got != want {
		t.Errorf("Without(%v) = %q; want %q", err, got, want)
	}
}

// Load reads the client certificate, and rejects a key that does not match.
func TestLoadReadsClientCertificate(t *testing.T) {
	cert, other := newCertificate(t), newCertificate(t)
	file := func(key any) string {
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			t.Fatal(err)
		}
		encode := func(kind string, data []byte) string {
			return base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}))
		}
		path := filepath.Join(t.TempDir(), "kubeconfig")
		text := kubeconfigWithUser(fmt.Sprintf(`{"client-certificate-data":%q,"client-key-data":%q}`,
			encode("CERTIFICATE", cert.Certificate[0]), encode("PRIVATE KEY", der)))
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	path := file(cert.PrivateKey)
	cfg, err := Load(path)
	if err != nil || cfg.Path != path || !isAuthenticated(newClient(t, cfg)) {
		t.Fatalf("Load = %+v, %v; want the certificate of %s", cfg, err, path)
	}
	leaf, err := x509.ParseCertificate(cert.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	if got := newClient(t, cfg).Server(t.Context()); got == nil || !got.ClientExpires.Equal(leaf.NotAfter) || got.ServerName != "127.0.0.1" {
		t.Errorf("the server is %+v; want 127.0.0.1 and a client certificate that expires at %s", got, leaf.NotAfter)
	}
	if _, err := Load(file(other.PrivateKey)); err == nil || !strings.Contains(err.Error(), "client certificate: ") {
		t.Errorf("Load with a mismatched key = %v; want a client certificate error", err)
	}
}

func isAuthenticated(c *Client) bool {
	_, ok := c.ProbeTLS()
	return ok
}

// kubeconfigWithUser returns a kubeconfig whose only user has the credentials, which are a JSON object.
func kubeconfigWithUser(credentials string) string {
	return `{"current-context":"a","contexts":[{"name":"a","context":{"cluster":"a","user":"a"}}],` +
		`"clusters":[{"name":"a","cluster":{"server":"https://127.0.0.1:6443"}}],` +
		`"users":[{"name":"a","user":` + credentials + `}]}`
}
