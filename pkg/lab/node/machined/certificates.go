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

// reissueDelay is how long the kube-apiserver keeps its old certificate after the node has gained an address. It was 0.2-1.5s
// with Talos's own code (main branch, ad8823176) and Kubernetes v1.34.
const reissueDelay = 800 * time.Millisecond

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

// servingNames holds the hosts in the kube-apiserver's certificate.
type servingNames struct {
	mu         sync.Mutex   // guards the following fields, and the certificate's files
	addrs      []netip.Addr // the node's own addresses
	configured []string
}

// hosts returns the distinct hosts in ascending order. The caller must hold mu.
func (n *servingNames) hosts() []string {
	hosts := slices.Clone(n.configured)
	for _, addr := range n.addrs {
		hosts = append(hosts, addr.String())
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// reissueAPIServerCertificate changes the names. If the hosts differ, it writes a new certificate, which the kube-apiserver reloads.
func (m *machine) reissueAPIServerCertificate(change func(*servingNames)) error {
	names := &m.servingNames
	names.mu.Lock()
	defer names.mu.Unlock()
	before := names.hosts()
	if change(names); slices.Equal(before, names.hosts()) {
		return nil
	}
	_, err := m.secrets.Cluster.WriteAPIServerFiles(m.Config.Path("pki", "apiserver"), m.Config.Name, names.addrs, names.configured...)
	return err
}

// renewCertificates reissues the node's server certificates. addrs lists every address that the node has had
// since it booted.
func (m *machine) renewCertificates(addrs []netip.Addr) {
	if m.secrets == nil {
		return // in maintenance mode
	}
	m.secrets.apid.setAddrs(addrs)
	if m.Config.Worker {
		return
	}
	time.AfterFunc(reissueDelay, func() {
		err := m.reissueAPIServerCertificate(func(n *servingNames) {
			if len(addrs) >= len(n.addrs) { // the list only grows, but timers can fire in any order
				n.addrs = addrs
			}
		})
		if err != nil {
			m.Log.Printf("failed to renew the kube-apiserver certificate: %v", err)
		}
	})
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
