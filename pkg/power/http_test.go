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

// keyPair is a certificate with its key.
type keyPair struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// newCertificate creates a certificate with address as its IP SAN, or without a SAN if address is empty. The
// certificate is self-signed if issuer is nil.
func newCertificate(t *testing.T, address string, issuer *keyPair) *keyPair {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "127.0.0.1"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: issuer == nil, BasicConstraintsValid: true,
	}
	if address != "" {
		c.IPAddresses = []net.IP{net.ParseIP(address)}
	}
	if issuer == nil {
		issuer = &keyPair{c, key}
	}
	raw, err := x509.CreateCertificate(rand.Reader, c, issuer.Certificate, key.Public(), issuer.key)
	if err != nil {
		t.Fatal(err)
	}
	if c, err = x509.ParseCertificate(raw); err != nil {
		t.Fatal(err)
	}
	return &keyPair{c, key}
}

func TestServerCertificateVerification(t *testing.T) {
	authority, selfSigned := newCertificate(t, "", nil), newCertificate(t, "", nil)
	for _, tt := range []struct {
		name            string
		server, trusted *keyPair
		want            string // in the error
	}{
		{name: "signed by the CA", server: newCertificate(t, "127.0.0.1", authority), trusted: authority, want: ""},
		{name: "self-signed without a SAN, pinned in caFile", server: selfSigned, trusted: selfSigned, want: ""},
		{name: "self-signed, not in caFile", server: selfSigned, trusted: authority, want: "x509: "},
		{
			name:    "signed by the CA for another address",
			server:  newCertificate(t, "127.0.0.2", authority),
			trusted: authority,
			want:    "127.0.0.2, not 127.0.0.1",
		},
		{
			name:    "signed by the CA without a SAN",
			server:  newCertificate(t, "", authority),
			trusted: authority,
			want:    "x509: ",
		},
	} {
		srv := httptest.NewUnstartedServer(http.NotFoundHandler())
		srv.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{tt.server.Raw}, PrivateKey: tt.server.key}}}
		srv.Config.ErrorLog = log.New(io.Discard, "", 0)
		srv.StartTLS()
		s := Settings{URL: srv.URL, CAFile: filepath.Join(t.TempDir(), "ca.pem")}
		if err := os.WriteFile(s.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: tt.trusted.Raw}), 0o600); err != nil {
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

func TestCAFileErrors(t *testing.T) {
	for _, tt := range []struct {
		content []byte
		want    string
	}{
		{pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("key")}), "contains no PEM certificate"},
		{pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("garbage")}), "contains an invalid certificate: x509: "},
	} {
		if _, err := newCertificateVerifier(tt.content, "https://127.0.0.1"); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("error for %q = %v; want %q", tt.content, err, tt.want)
		}
	}
}
