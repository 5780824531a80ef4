package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	talosx509 "github.com/siderolabs/crypto/x509"
)

// year is the lifetime of node certificates, which is the default in both Kubernetes and Talos.
const year = 365 * 24 * time.Hour

// leaf describes a leaf certificate to issue.
type leaf struct {
	commonName    string
	organizations []string
	hosts         []string
	ips           []netip.Addr
	usage         []x509.ExtKeyUsage
	ttl           time.Duration
}

// The usages of certificates for servers, for clients, and for both.
var (
	serverAuth = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	clientAuth = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	bothAuth   = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
)

// issue generates a key and a certificate signed by the CA. A negative ttl yields a certificate that was
// valid for an hour and expired that long ago.
func issue(authority *talosx509.PEMEncodedCertificateAndKey, l leaf) (*talosx509.KeyPair, error) {
	ca, err := talosx509.NewCertificateAuthorityFromCertificateAndKey(authority)
	if err != nil {
		return nil, fmt.Errorf("certificate authority: %w", err)
	}
	now := time.Now()
	from, until := now, now.Add(l.ttl)
	if !until.After(from) {
		from = until.Add(-time.Hour)
	}
	pair, err := talosx509.NewKeyPair(ca,
		talosx509.CommonName(l.commonName),
		talosx509.Organization(l.organizations...),
		talosx509.DNSNames(l.hosts),
		talosx509.IPAddresses(netIPs(l.ips)),
		talosx509.ExtKeyUsage(l.usage),
		talosx509.NotBefore(from),
		talosx509.NotAfter(until),
	)
	if err != nil {
		return nil, fmt.Errorf("failed to issue a certificate for %q: %w", l.commonName, err)
	}
	return pair, nil
}

func netIPs(addrs []netip.Addr) []net.IP {
	ips := make([]net.IP, 0, len(addrs))
	for _, addr := range addrs {
		ips = append(ips, net.IP(addr.AsSlice()))
	}
	return ips
}

// nodeSANs returns a node's subject alternative names: the hostname and ips, plus localhost and the loopback
// addresses.
func nodeSANs(hostname string, ips []netip.Addr) ([]string, []netip.Addr) {
	hosts := []string{hostname, "localhost"}
	addrs := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	return hosts, append(addrs, ips...)
}

func newCertPool(pem []byte) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, errors.New("the CA PEM data contains no certificate")
	}
	return roots, nil
}
