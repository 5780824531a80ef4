package analysis

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// ClientEndpoints analyzes the names and addresses at which clients reach the Kubernetes API.
type ClientEndpoints struct {
	cluster *Nodes
}

// ClusterEndpoint returns the cluster endpoint from the machine configuration, or "" if no node reports one.
// While the nodes move their endpoint from a node to a VIP, it returns the former.
func (e *ClientEndpoints) ClusterEndpoint() (endpoint string) {
	for _, n := range e.cluster.nodes {
		addr := AddrFromURL(n.Endpoint.Value)
		if e.IsClusterAddress(addr) && e.cluster.VIP(addr) == nil {
			return n.Endpoint.Value
		}
		endpoint = cmp.Or(endpoint, n.Endpoint.Value)
	}
	return endpoint
}

// IsClusterAddress reports whether the address is a VIP or belongs to a node.
func (e *ClientEndpoints) IsClusterAddress(addr netip.Addr) bool {
	return e.cluster.VIP(addr) != nil || len(e.cluster.index.byAddress[addr]) > 0
}

// IsAnycast reports whether every node has the address, as is the case for an address that BGP routes.
func (e *ClientEndpoints) IsAnycast(addr netip.Addr) bool {
	all := len(e.cluster.nodes)
	return all > 1 && addr.IsValid() && len(e.cluster.index.byAddress[addr]) == all
}

// SoleNodeWithAddress returns the node to which the addresses are tied: there is a single address, it is not a VIP, and only
// that node has it. Otherwise SoleNodeWithAddress returns "".
func (e *ClientEndpoints) SoleNodeWithAddress(addrs []netip.Addr) (name string) {
	for _, n := range e.cluster.nodes {
		switch {
		case len(addrs) != 1 || !HasAddress(n, addrs[0]):
		case name != "" || e.cluster.VIP(addrs[0]) != nil: // several nodes can share an address that BGP routes
			return ""
		default:
			name = n.Name
		}
	}
	return name
}

// NodesWithoutSAN returns the nodes behind the endpoint whose kube-apiserver certificate is not valid for the host.
func (e *ClientEndpoints) NodesWithoutSAN(host string, at cluster.Endpoint) []string {
	only := e.SoleNodeWithAddress(at.Addresses)
	return e.cluster.NamesMatching(func(n *cluster.Node) bool {
		server := e.cluster.APIServers.Probe(n)
		isKnown := len(server.Certificate.DNSNames) > 0 && !IsForeignServer(server)
		return (only == "" || only == n.Name) && isKnown && !IsValidForHost(server.Certificate, host)
	})
}

// IsValidForHost reports whether a certificate is valid for the host. A wildcard matches one label.
func IsValidForHost(certificate cluster.Certificate, host string) bool {
	_, domain, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(CertificateNames(certificate), func(name string) bool {
		return strings.EqualFold(name, host) || strings.EqualFold(name, "*."+domain)
	})
}

// CertificateNames returns the DNS names and IP addresses for which a certificate is valid.
func CertificateNames(certificate cluster.Certificate) []string {
	list := slices.Clone(certificate.DNSNames)
	for _, addr := range certificate.Addresses {
		list = append(list, addr.String())
	}
	return list
}
