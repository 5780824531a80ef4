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

// Talosconfig returns a talosconfig file with one context, which is also the current one. The role is one of
// Talos's ("os:admin", "os:operator", "os:reader", ...); its certificate is valid for ttl from now. With a
// negative ttl it expired that long ago. nodes can be empty.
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

// forPods are the names under which pods reach the Talos API. Talos adds them if the machine configuration
// allows pods to use the API.
var forPods = []string{
	constants.KubernetesTalosAPIServiceName,
	constants.KubernetesTalosAPIServiceName + "." + constants.KubernetesTalosAPIServiceNamespace,
}

// TalosServerTLS returns the TLS configuration of a node's Talos API: TLS 1.3, with a new
// certificate for the host name, localhost, the names for pods, and ips. Clients need a certificate of the Talos
// authority that is for client authentication only. Its Organization has their roles.
func (c *Cluster) TalosServerTLS(hostname string, ips []netip.Addr) (*tls.Config, error) {
	cert, err := c.TalosServerCertificate(hostname, ips, year)
	if err != nil {
		return nil, err
	}
	clients, err := pool(c.bundle.Certs.OS.Crt)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:       tls.VersionTLS13,
		Certificates:     []tls.Certificate{cert},
		ClientAuth:       tls.RequireAndVerifyClientCert,
		ClientCAs:        clients,
		VerifyConnection: onlyClientAuth,
	}, nil
}

// errNotOnlyClientAuth is the error with which Talos v1.12 and later refuses a client certificate that is also
// for servers.
var errNotOnlyClientAuth = errors.New("client certificate must have the extended key usage clientAuth and no other")

func onlyClientAuth(state tls.ConnectionState) error {
	cert := state.PeerCertificates[0] // ClientAuth requires one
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
	roots, err := pool(c.bundle.Certs.OS.Crt)
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*pair.Certificate}, RootCAs: roots}, nil
}

// TalosServerCertificate returns a certificate of the Talos CA for a node's Talos API, valid for ttl from now.
// With a negative ttl it expired that long ago. Without a host name it does not name any node.
func (c *Cluster) TalosServerCertificate(hostname string, ips []netip.Addr, ttl time.Duration) (tls.Certificate, error) {
	l := leaf{commonName: hostname, usage: serverAuth, ttl: ttl}
	if hostname != "" {
		l.hosts, l.ips = local(hostname, ips)
		l.hosts = append(l.hosts, forPods...)
	} else {
		l.hosts = []string{"nobody.invalid"}
	}
	pair, err := issue(c.bundle.Certs.OS, l)
	if err != nil {
		return tls.Certificate{}, err
	}
	return *pair.Certificate, nil
}

// MaintenanceTLS returns the TLS configuration of the Talos API of a node without a configuration: its
// certificate is signed by a new CA, and clients do not need one (Talos v1.13.9
// internal/app/machined/pkg/controllers/secrets/{maintenance_root,api}.go).
func MaintenanceTLS(hostname string, ips []netip.Addr) (*tls.Config, error) {
	ca, err := talosx509.NewSelfSignedCertificateAuthority()
	if err != nil {
		return nil, err
	}
	hosts, addrs := local(hostname, ips)
	pair, err := issue(talosx509.NewCertificateAndKeyFromCertificateAuthority(ca),
		leaf{commonName: constants.MaintenanceServiceCommonName, hosts: hosts, ips: addrs, usage: serverAuth, ttl: year})
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*pair.Certificate}}, nil
}
