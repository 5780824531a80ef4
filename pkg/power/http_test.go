package power

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// certified is a certificate with its key.
type certified struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// certify makes a certificate for an address, or for none if that is "". It is signed by another one, or self-signed.
func certify(t *testing.T, address string, by *certified) *certified {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "127.0.0.1"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: by == nil, BasicConstraintsValid: true,
	}
	if address != "" {
		c.IPAddresses = []net.IP{net.ParseIP(address)}
	}
	if by == nil {
		by = &certified{c, key}
	}
	raw, err := x509.CreateCertificate(rand.Reader, c, by.Certificate, key.Public(), by.key)
	if err != nil {
		t.Fatal(err)
	}
	if c, err = x509.ParseCertificate(raw); err != nil {
		t.Fatal(err)
	}
	return &certified{c, key}
}

func TestCertificates(t *testing.T) {
	authority, own := certify(t, "", nil), certify(t, "", nil)
	for _, tt := range []struct {
		name          string
		server, named *certified
		want          string // in the error
	}{
		{"by the authority", certify(t, "127.0.0.1", authority), authority, ""},
		{"its own, for no address, and named", own, own, ""},
		{"its own, and another is named", own, authority, "x509: "},
		{"by the authority, for another address", certify(t, "127.0.0.2", authority), authority, "127.0.0.2, not 127.0.0.1"},
		{"by the authority, for no address", certify(t, "", authority), authority, "x509: "},
	} {
		srv := httptest.NewUnstartedServer(http.NotFoundHandler())
		srv.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{tt.server.Raw}, PrivateKey: tt.server.key}}}
		srv.Config.ErrorLog = log.New(io.Discard, "", 0)
		srv.StartTLS()
		s := Settings{URL: srv.URL, CAFile: filepath.Join(t.TempDir(), "ca.pem")}
		if err := os.WriteFile(s.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: tt.named.Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		client, err := newHTTPClient(s)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Get(srv.URL)
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v; want %q", tt.name, err, tt.want)
		}
		srv.Close()
	}
}
