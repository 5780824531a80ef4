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

// As on Talos, the certificates of a node's servers name all addresses that the node has had since it booted.
// So they name the VIP only if the node has been its owner. The kube-apiserver's certificate also names the
// host of the cluster's endpoint.

// apidTTL is how long the certificate of the Talos API is valid. It is renewed halfway through.
const apidTTL = 24 * time.Hour

// apidCertificate is the certificate of the node's Talos API.
type apidCertificate struct {
	cluster  *pki.Cluster
	hostname string

	mu    sync.Mutex // guards what follows
	addrs []netip.Addr
	cert  *tls.Certificate // nil if it must be issued again
}

func (c *apidCertificate) setAddrs(addrs []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addrs, c.cert = addrs, nil
}

// get is a tls.Config's GetCertificate.
func (c *apidCertificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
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

// writeAPIServerFiles issues the kube-apiserver's certificates for the addresses and writes them to the node's
// disk. A real kube-apiserver reloads them. The stand-in reads them only when it starts, so its certificate
// names every VIP.
func (m *machine) writeAPIServerFiles(cluster *pki.Cluster, addrs []netip.Addr) (pki.APIServerFiles, error) {
	if m.Config.KubeAPIServer == "" {
		addrs = append(slices.Clone(addrs), m.Config.AllVIPs...)
	}
	if endpoint, err := netip.ParseAddr(m.Config.EndpointHost()); err == nil && !slices.Contains(addrs, endpoint) {
		addrs = append(slices.Clone(addrs), endpoint)
	}
	return cluster.APIServerFiles(m.Config.Path("pki", "apiserver"), m.Config.Name, addrs)
}

// renewCertificates issues the certificates of the node's servers for the addresses that it has had since it booted.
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

// wrongCertificate issues a certificate that clients of the Talos API must refuse. With a negative ttl it
// expired that long ago. Without a host name it does not name the node.
func (m *machine) wrongCertificate(ttl time.Duration, foreign bool, hostname string) (tls.Certificate, error) {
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
