package kube

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"time"
	"unicode"

	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// serviceName is in the certificate of every kube-apiserver. The cluster's CA also signs the certificates of other
// servers, such as kubelets, which must not receive credentials.
const serviceName = "kubernetes.default.svc"

// config returns the context in use: the adopted context of the default kubeconfig, or else the initial Config.
func (c *Client) config() *Config {
	return cmp.Or(c.adopted.Load(), c.cfg)
}

// adopt records the kube-apiserver of a node, and adopts the candidate that it accepted, if any. Another cluster can respond on
// a VIP or on the address of a missing node, so the node must have responded to the Talos API directly.
func (c *Client) adopt(server probeResult, n *cluster.Node) {
	if n.Reachable.Known() && n.Via == "" && server.handshake != nil {
		c.adopted.CompareAndSwap(nil, server.accepted)
		c.nodeServer.Store(server.handshake)
	}
}

// credentialsFor returns the contexts whose credentials a server may receive, in order of preference. If there is no
// such context, the result is one anonymous Config.
func (c *Config) credentialsFor(server tls.ConnectionState) []*Config {
	var matching []*Config
	for _, candidate := range c.candidates {
		if candidate.verifyServer(server) == nil {
			matching = append(matching, candidate)
		}
	}
	if len(matching) > 0 {
		return matching
	}
	if c.requiresVerifiedServer() && c.verifyServer(server) != nil {
		return []*Config{{}}
	}
	return []*Config{c}
}

// HasCredentials reports whether probes authenticate, with a client certificate or a token.
func (c *Client) HasCredentials() bool {
	return len(c.config().certificates) > 0 || c.Token() != ""
}

// HasKubeconfig reports whether a kubeconfig was specified, or a context of the default kubeconfig was adopted.
func (c *Client) HasKubeconfig() bool {
	cfg := c.config()
	return cfg.full != nil || cfg.Unused != ""
}

// ProbeTLS returns the TLS configuration for probing a kube-apiserver. If its VerifyConnection function is set, only
// a server that passes that function may receive the client certificate or the Token. Otherwise the configuration
// accepts any server.
//
// The authenticated result reports whether there is a client certificate. Without credentials, /readyz may return
// 401.
func (c *Client) ProbeTLS() (config *tls.Config, authenticated bool) {
	cfg := c.config()
	config = &tls.Config{
		InsecureSkipVerify: true, // probes inspect the certificate of any server
		Certificates:       cfg.certificates,
		MinVersion:         tls.VersionTLS12,
	}
	if cfg.requiresVerifiedServer() {
		config.VerifyConnection = cfg.verifyServer
	}
	return config, len(cfg.certificates) > 0
}

// Token returns the bearer token for probes, or "" if there is none. See ProbeTLS for the servers that may receive it.
func (c *Client) Token() string { return c.config().token() }

// usesToken reports whether probes authenticate with a token. Any host that claims the VIP could steal a token, so
// it requires a CA.
func (c *Config) usesToken() bool {
	return c.roots != nil && len(c.certificates) == 0 && c.full.BearerToken != ""
}

func (c *Config) token() string {
	if !c.usesToken() {
		return ""
	}
	token := c.full.BearerToken
	if c.full.BearerTokenFile != "" { // the kubelet rotates the token of a pod
		if data, err := userfile.Read(c.full.BearerTokenFile, maxCredentialSize); err == nil {
			token = string(data)
		}
	}
	token = strings.TrimSpace(token)
	if strings.ContainsFunc(token, unicode.IsControl) {
		return ""
	}
	return token
}

// requiresVerifiedServer reports whether only a server that the CA verifies may receive the credentials. The client
// certificate of a specified kubeconfig is exempt, because a server cannot reuse it.
func (c *Config) requiresVerifiedServer() bool { return c.isDiscovered || c.usesToken() }

// verifyServer returns an error unless the context's CA verifies the server as a kube-apiserver. It accepts a certificate
// that is not valid yet, because Talos issues one during a failover, by the node's clock.
func (c *Config) verifyServer(server tls.ConnectionState) error {
	at := time.Now()
	if len(server.PeerCertificates) > 0 && at.Before(server.PeerCertificates[0].NotBefore) {
		at = server.PeerCertificates[0].NotBefore
	}
	return c.verifyName(server, serviceName, at)
}

// verifyName returns an error unless the context's CA verifies the server for a DNS name or an IP address at a given time.
func (c *Config) verifyName(server tls.ConnectionState, name string, at time.Time) error {
	if c.roots == nil || len(server.PeerCertificates) == 0 {
		return errors.New("cannot verify the server")
	}
	leaf := server.PeerCertificates[0]
	options := x509.VerifyOptions{Roots: c.roots, Intermediates: x509.NewCertPool(), DNSName: name, CurrentTime: at}
	for _, intermediate := range server.PeerCertificates[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	_, err := leaf.Verify(options)
	return err
}
