package analysis

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Endpoint is that of the cluster, "" if no node tells it.
func (s *Nodes) Endpoint() string {
	for _, n := range s.nodes {
		if n.Endpoint.Value != "" {
			return n.Endpoint.Value
		}
	}
	return ""
}

// IsOurs reports whether an address is a VIP or that of a node.
func (s *Nodes) IsOurs(addr netip.Addr) bool {
	return s.VIP(addr) != nil || s.Count(func(n *cluster.Node) bool { return Has(n, addr) }) > 0
}

// IsOnAll reports whether every node has the address, as if BGP routes it there.
func (s *Nodes) IsOnAll(addr netip.Addr) bool {
	all := len(s.nodes)
	return all > 1 && addr.IsValid() && s.Count(func(n *cluster.Node) bool { return Has(n, addr) }) == all
}

// OnlyNodeAt is the node that has the address if there is only one, and no other node can have it; "" if there is none.
func (s *Nodes) OnlyNodeAt(addrs []netip.Addr) (name string) {
	for _, n := range s.nodes {
		switch {
		case len(addrs) != 1 || !Has(n, addrs[0]):
		case name != "" || s.VIP(addrs[0]) != nil: // as if BGP routes it there
			return ""
		default:
			name = n.Name
		}
	}
	return name
}

// LackName are the nodes at the end of a path whose kube-apiserver has a certificate without that name.
func (s *Nodes) LackName(host string, at cluster.Endpoint) []string {
	only := s.OnlyNodeAt(at.Addresses)
	return s.NamesOf(func(n *cluster.Node) bool {
		server := n.APIServer.Value
		isKnown := len(server.Certificate.DNSNames) > 0 && !IsStranger(server)
		return (only == "" || only == n.Name) && isKnown && !Covers(server.Certificate, host)
	})
}

// Covers reports whether a certificate is for that host. A wildcard stands for one label.
func Covers(certificate cluster.Certificate, host string) bool {
	_, domain, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(CertificateNames(certificate), func(name string) bool {
		return strings.EqualFold(name, host) || strings.EqualFold(name, "*."+domain)
	})
}

// CertificateNames are all that a certificate is for.
func CertificateNames(certificate cluster.Certificate) []string {
	list := slices.Clone(certificate.DNSNames)
	for _, addr := range certificate.Addresses {
		list = append(list, addr.String())
	}
	return list
}
