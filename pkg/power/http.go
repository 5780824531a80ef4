package power

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/userfile"
)

// newHTTPClient returns a client for power controllers that have an HTTP API.
//
// The client ignores proxy environment variables: a BMC is on a management network, a proxy could see the
// password, and power control must work when little else does.
//
// The client follows only redirects of GET requests to the same server. These redirects are needed because
// PiKVM rejects a trailing slash that other services require. A redirected POST could turn into a GET and
// have no effect.
func newHTTPClient(s Settings) (*http.Client, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12, CipherSuites: cipherSuites(), InsecureSkipVerify: s.InsecureSkipVerify}
	if s.CAFile != "" {
		trusted, err := userfile.Read(s.CAFile, 1<<20)
		if err != nil {
			return nil, err
		}
		if conf.VerifyConnection, err = newCertificateVerifier(text.ToUTF8(trusted), s.URL); err != nil {
			return nil, &rejectedError{s.CAFile + " " + err.Error(), ""}
		}
		conf.InsecureSkipVerify = true // VerifyConnection verifies the certificate instead
	}
	return &http.Client{
		Transport: limitTransport{&http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}},
		CheckRedirect: func(to *http.Request, via []*http.Request) error {
			if from := via[0]; from.Method == http.MethodGet && from.URL.Scheme == to.URL.Scheme && from.URL.Host == to.URL.Host && len(via) < 3 {
				return nil
			}
			return &rejectedError{"the power controller redirects to " + to.URL.Redacted(), "set the power controller's url to the redirect target"}
		},
	}, nil
}

// maxResponseSize limits the body of a response, in bytes. The largest real response is the list of virtual
// machines of a Proxmox VE cluster, with about 500 bytes per machine.
const maxResponseSize = 8 << 20

// limitTransport fails a request whose response exceeds maxResponseSize.
type limitTransport struct{ http.RoundTripper }

func (t limitTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err == nil {
		response.Body = &limitedBody{ReadCloser: response.Body}
	}
	return response, err
}

type limitedBody struct {
	io.ReadCloser
	size int // bytes read so far
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.size += n
	if b.size > maxResponseSize {
		return 0, &rejectedError{
			fmt.Sprintf("the response of the power controller is larger than %d MiB", maxResponseSize>>20),
			"check that the url is the address of the power controller",
		}
	}
	return n, err
}

// cipherSuites returns Go's default cipher suites plus the suites with RSA key exchange, because old BMCs
// support only RSA key exchange.
func cipherSuites() (ids []uint16) {
	for _, suite := range tls.CipherSuites() {
		ids = append(ids, suite.ID)
	}
	return append(ids,
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA)
}

// newCertificateVerifier returns a function that verifies a server like crypto/tls does, with the trusted PEM
// certificates as roots. A server certificate that is itself in trusted is accepted without further checks,
// because a BMC's self-signed certificate often lacks the hostname that crypto/tls requires.
func newCertificateVerifier(trusted []byte, address string) (func(tls.ConnectionState) error, error) {
	at, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	pinned, roots := make(map[string]bool), x509.NewCertPool()
	unusable := errors.New("contains no PEM certificate")
	for block, rest := pem.Decode(trusted); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			unusable = fmt.Errorf("contains an invalid certificate: %w", err)
			continue
		}
		pinned[string(cert.Raw)] = true
		roots.AddCert(cert)
	}
	if len(pinned) == 0 {
		return nil, unusable
	}
	return func(c tls.ConnectionState) error {
		leaf := c.PeerCertificates[0]
		if pinned[string(leaf.Raw)] {
			return nil
		}
		chain := x509.VerifyOptions{DNSName: at.Hostname(), Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range c.PeerCertificates[1:] {
			chain.Intermediates.AddCert(cert)
		}
		if _, err := leaf.Verify(chain); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: c.PeerCertificates, Err: err}
		}
		return nil
	}, nil
}

// httpError returns the error for an unsuccessful HTTP response. A status below 500 yields a *rejectedError.
// With any other status, the request may have taken effect. detail is the message that the service sent with
// the status.
func httpError(code int, detail, hint string) error {
	answer := strings.TrimSpace(fmt.Sprintf("HTTP %d %s", code, http.StatusText(code)))
	if detail = text.OneLine(detail); detail != "" && detail != http.StatusText(code) {
		answer += ": " + detail
	}
	answer = text.Truncate(answer, 250)
	if code >= http.StatusInternalServerError {
		return errors.New(answer)
	}
	return &rejectedError{answer, hint}
}
