package pki

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/role"
)

// Talosconfig returns a talosconfig with a single context for a Talos role such as "os:admin" or "os:reader".
// The client certificate is valid for ttl. A negative ttl yields a certificate that expired that long ago.
// nodes can be empty.
func (c *Cluster) Talosconfig(context string, endpoints, nodes []string, roleName string, ttl time.Duration) ([]byte, error) {
	roles, unknown := role.Parse([]string{roleName})
	if len(unknown) > 0 || roleName == "" {
		return nil, fmt.Errorf("unknown Talos role %q", roleName)
	}
	pair, err := issue(c.bundle.Certs.OS, leaf{organizations: roles.Strings(), usage: clientAuth, ttl: ttl})
	if err != nil {
		return nil, err
	}
	cfg := clientconfig.NewConfig(context, endpoints, c.bundle.Certs.OS.Crt, talosx509.NewCertificateAndKeyFromKeyPair(pair))
	cfg.Contexts[context].Nodes = nodes
	return cfg.Bytes()
}

// inClusterNames are the DNS names that pods use to reach the Talos API. Talos adds them to its certificate
// if the machine configuration allows API access from pods.
var inClusterNames = []string{
	constants.KubernetesTalosAPIServiceName,
	constants.KubernetesTalosAPIServiceName + "." + constants.KubernetesTalosAPIServiceNamespace,
}

// TalosServerTLS returns the TLS 1.3 configuration for a node's Talos API. The new certificate is valid for
// the hostname, localhost, the in-cluster DNS names and ips. Clients must present a certificate from the
// Talos CA that allows only client authentication. The certificate's Organization field lists the client's
// roles.
func (c *Cluster) TalosServerTLS(hostname string, ips []netip.Addr) (*tls.Config, error) {
	cert, err := c.TalosServerCertificate(hostname, ips, year)
	if err != nil {
		return nil, err
	}
	clients, err := newCertPool(c.bundle.Certs.OS.Crt)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:       tls.VersionTLS13,
		Certificates:     []tls.Certificate{cert},
		ClientAuth:       tls.RequireAndVerifyClientCert,
		ClientCAs:        clients,
		VerifyConnection: verifyClientAuthOnly,
	}, nil
}

// errNotOnlyClientAuth is the error that Talos v1.12 and later returns for a client certificate that also
// allows server authentication.
var errNotOnlyClientAuth = errors.New("client certificate must have the extended key usage clientAuth and no other")

func verifyClientAuthOnly(state tls.ConnectionState) error {
	cert := state.PeerCertificates[0] // the ClientAuth setting guarantees a client certificate
	if !slices.Equal(cert.ExtKeyUsage, clientAuth) || len(cert.UnknownExtKeyUsage) > 0 {
		return errNotOnlyClientAuth
	}
	return nil
}

// TalosProxyTLS returns the TLS configuration with which one node's Talos API forwards a client's request to
// another node. It has the role os:impersonator. The dialer sets ServerName.
func (c *Cluster) TalosProxyTLS() (*tls.Config, error) {
	pair, err := issue(c.bundle.Certs.OS, leaf{
		organizations: []string{string(role.Impersonator)}, usage: clientAuth, ttl: year,
	})
	if err != nil {
		return nil, err
	}
	roots, err := newCertPool(c.bundle.Certs.OS.Crt)
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*pair.Certificate}, RootCAs: roots}, nil
}

// TalosServerCertificate issues a Talos API serving certificate that is valid for ttl. A negative ttl yields
// a certificate that expired that long ago. An empty hostname yields a certificate that matches no node.
func (c *Cluster) TalosServerCertificate(hostname string, ips []netip.Addr, ttl time.Duration) (tls.Certificate, error) {
	l := leaf{commonName: hostname, usage: serverAuth, ttl: ttl}
	if hostname != "" {
		l.hosts, l.ips = nodeSANs(hostname, ips)
		l.hosts = append(l.hosts, inClusterNames...)
	} else {
		l.hosts = []string{"nobody.invalid"}
	}
	pair, err := issue(c.bundle.Certs.OS, l)
	if err != nil {
		return tls.Certificate{}, err
	}
	return *pair.Certificate, nil
}

// MaintenanceTLS returns the TLS configuration for the Talos API in maintenance mode. A throwaway CA signs
// the certificate, and clients do not need a certificate (Talos v1.13.9
// internal/app/machined/pkg/controllers/secrets/{maintenance_root,api}.go).
func MaintenanceTLS(hostname string, ips []netip.Addr) (*tls.Config, error) {
	ca, err := talosx509.NewSelfSignedCertificateAuthority()
	if err != nil {
		return nil, err
	}
	hosts, addrs := nodeSANs(hostname, ips)
	pair, err := issue(talosx509.NewCertificateAndKeyFromCertificateAuthority(ca),
		leaf{commonName: constants.MaintenanceServiceCommonName, hosts: hosts, ips: addrs, usage: serverAuth, ttl: year})
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*pair.Certificate}}, nil
}
