package power

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/userfile"
)

// webClient returns a client for switches with an HTTP API.
//
// It ignores proxies from the environment: a BMC is on a management network, a proxy would see its password, and the
// switch has to work when little else does. It only follows redirects of a GET to the same server, because PiKVM
// wants no slash at the end of a path but others want one. A redirected POST could become a GET, and switch nothing.
func webClient(s Settings) (*http.Client, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12, CipherSuites: cipherSuites(), InsecureSkipVerify: s.InsecureSkipVerify}
	if s.CAFile != "" {
		trusted, err := userfile.Read(s.CAFile, 1<<20)
		if err != nil {
			return nil, err
		}
		if conf.VerifyConnection, err = verifyBy(text.UTF8(trusted), s.URL); err != nil {
			return nil, &refusal{s.CAFile + " " + err.Error(), ""}
		}
		conf.InsecureSkipVerify = true // VerifyConnection does it
	}
	return &http.Client{
		Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true},
		CheckRedirect: func(to *http.Request, via []*http.Request) error {
			if from := via[0]; from.Method == http.MethodGet && from.URL.Scheme == to.URL.Scheme && from.URL.Host == to.URL.Host && len(via) < 3 {
				return nil
			}
			return &refusal{"the power controller redirects to " + to.URL.Redacted(), "set the power controller's url to the redirect target"}
		},
	}, nil
}

// cipherSuites returns Go's defaults, and those with RSA key exchange, because old BMCs support no others.
func cipherSuites() (ids []uint16) {
	for _, suite := range tls.CipherSuites() {
		ids = append(ids, suite.ID)
	}
	return append(ids,
		tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA)
}

// verifyBy verifies a server as crypto/tls does, with these certificates as authorities. It accepts a server's
// certificate that is one of them as it is, because a BMC's own often does not name its host, which crypto/tls would
// reject.
func verifyBy(trusted []byte, address string) (func(tls.ConnectionState) error, error) {
	at, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	pinned, roots := make(map[string]bool), x509.NewCertPool()
	for block, rest := pem.Decode(trusted); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			pinned[string(cert.Raw)] = true
			roots.AddCert(cert)
		}
	}
	if len(pinned) == 0 {
		return nil, errors.New("contains no PEM certificate")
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

// httpError returns a refusal for an HTTP status below 500. From 500 on, something may have been done. said is what
// the service wrote besides the status.
func httpError(code int, said, hint string) error {
	answer := strings.TrimSpace(fmt.Sprintf("HTTP %d %s", code, http.StatusText(code)))
	if said = text.OneLine(said); said != "" && said != http.StatusText(code) {
		answer += ": " + said
	}
	answer = text.Short(answer, 250)
	if code >= http.StatusInternalServerError {
		return errors.New(answer)
	}
	return &refusal{answer, hint}
}
