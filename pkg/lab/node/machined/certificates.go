//go:build linux

package machined

import (
	"crypto/tls"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

// As on Talos, a node's server certificates include every address that the node has had since it booted. They
// therefore include a VIP only if the node has owned that VIP. The kube-apiserver certificate also includes
// the host of the cluster endpoint.

// apidTTL is the lifetime of the Talos API certificate. The certificate is renewed after half of its
// lifetime.
const apidTTL = 24 * time.Hour

// apidCertificate is the certificate of the node's Talos API.
type apidCertificate struct {
	cluster  *pki.Cluster
	hostname string

	mu    sync.Mutex // guards the following fields
	addrs []netip.Addr
	cert  *tls.Certificate // nil if the certificate must be reissued
}

func (c *apidCertificate) setAddrs(addrs []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addrs, c.cert = addrs, nil
}

// getCertificate implements tls.Config.GetCertificate. It reissues the certificate when needed.
func (c *apidCertificate) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cert == nil || time.Until(c.cert.Leaf.NotAfter) < apidTTL/2 {
		cert, err := c.cluster.TalosServerCertificate(c.hostname, c.addrs, apidTTL)
		if err != nil {
			return nil, err
		}
		c.cert = &cert
	}
	return c.cert, nil
}

// writeAPIServerFiles issues the kube-apiserver certificates for addrs and writes them to the node's disk. A
// real kube-apiserver reloads the files when they change. The emulated kube-apiserver reads them only at
// startup, so its certificate includes every VIP.
func (m *machine) writeAPIServerFiles(cluster *pki.Cluster, addrs []netip.Addr) (pki.APIServerFiles, error) {
	if m.Config.KubeAPIServer == "" {
		addrs = append(slices.Clone(addrs), m.Config.AllVIPs...)
	}
	if endpoint, err := netip.ParseAddr(m.Config.EndpointHost()); err == nil && !slices.Contains(addrs, endpoint) {
		addrs = append(slices.Clone(addrs), endpoint)
	}
	return cluster.WriteAPIServerFiles(m.Config.Path("pki", "apiserver"), m.Config.Name, addrs)
}

// renewCertificates reissues the node's server certificates. addrs lists every address that the node has had
// since it booted.
func (m *machine) renewCertificates(addrs []netip.Addr) {
	if m.secrets == nil {
		return // in maintenance mode
	}
	m.secrets.apid.setAddrs(addrs)
	if m.Config.KubeAPIServer == "" || m.Config.Worker {
		return
	}
	if _, err := m.writeAPIServerFiles(m.secrets.Cluster, addrs); err != nil {
		m.Log.Printf("failed to renew the kube-apiserver certificate: %v", err)
	}
}

// issueInvalidCertificate issues a certificate that Talos API clients must reject. A negative ttl yields an
// expired certificate. If foreign is true, another cluster's CA signs the certificate. An empty hostname
// yields a certificate without the node's name and addresses.
func (m *machine) issueInvalidCertificate(ttl time.Duration, foreign bool, hostname string) (tls.Certificate, error) {
	cluster, addrs := m.secrets.Cluster, append([]netip.Addr{m.Config.Addr.Addr()}, m.Config.AllVIPs...)
	if foreign {
		var err error
		if cluster, err = pki.New(m.Config.TalosVersion, time.Now()); err != nil {
			return tls.Certificate{}, err
		}
	}
	if hostname == "" {
		addrs = nil
	}
	return cluster.TalosServerCertificate(hostname, addrs, ttl)
}
