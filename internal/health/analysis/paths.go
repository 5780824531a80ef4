package analysis

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// IsOurs reports whether an address is a VIP or that of a node.
func (s *Nodes) IsOurs(addr netip.Addr) bool {
	return s.VIP(addr) != nil || s.Count(func(n *cluster.Node) bool { return Has(n, addr) }) > 0
}

// Covers reports whether a certificate is for that host. A wildcard stands for one label.
func Covers(certificate cluster.Certificate, host string) bool {
	_, domain, _ := strings.Cut(host, ".")
	return slices.ContainsFunc(CertificateNames(certificate), func(name string) bool {
		return strings.EqualFold(name, host) || strings.EqualFold(name, "*."+domain)
	})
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

// HasHardware reports whether a link of the node has the hardware address.
func HasHardware(n *cluster.Node, hw string) bool {
	return slices.ContainsFunc(n.Links.Value, func(l cluster.Link) bool { return strings.EqualFold(l.HardwareAddr, hw) })
}

// isCalled reports whether an entry of discovery is that node: discovery has the host name with its domain, and Talos
// may have it without.
func isCalled(n *cluster.Node, p cluster.PeerAddress) bool {
	return p.Hostname == n.Name || strings.HasPrefix(p.Hostname, n.Name+".") || strings.HasPrefix(n.Name, p.Hostname+".") && p.Hostname != ""
}

// Endpoint is that of the cluster, "" if no node tells it.
func (s *Nodes) Endpoint() string {
	for _, n := range s.nodes {
		if n.Endpoint.Value != "" {
			return n.Endpoint.Value
		}
	}
	return ""
}

// IsOnAll reports whether every node has the address, as if BGP routes it there.
func (s *Nodes) IsOnAll(addr netip.Addr) bool {
	all := len(s.nodes)
	return all > 1 && addr.IsValid() && s.Count(func(n *cluster.Node) bool { return Has(n, addr) }) == all
}

// CertificateNames are all that a certificate is for.
func CertificateNames(certificate cluster.Certificate) []string {
	list := slices.Clone(certificate.DNSNames)
	for _, addr := range certificate.Addresses {
		list = append(list, addr.String())
	}
	return list
}

// lateTime is how long, in seconds, a node takes to report its time if packets get lost on the way: the kernel
// retransmits after 0.2 s at the earliest.
const lateTime = 0.2

// IsSlowFromHere reports whether a node responds much later than the others, or only in part.
func (s *Nodes) IsSlowFromHere(n *cluster.Node) bool {
	isServerSilent := n.Via == "" && KubeAPI(n.APIServer) == Port
	return isServerSilent || n.Clock.Value.Error >= lateTime && s.IsLastToAnswer(n)
}

// IsLastToAnswer reports whether a node took more than four times as long as any other to report its time, so that its path may be bad.
func (s *Nodes) IsLastToAnswer(n *cluster.Node) bool {
	took := n.Clock.Value.Error
	isQuick := func(other *cluster.Node) bool { return other.Clock.Known() && other.Clock.Value.Error < took/4 }
	return took >= lateTime/8 && s.Count(isQuick) == len(s.nodes)-1
}

// ManyLost is how many lost connections show more than an occasional lost packet: the kernel sends each first packet again.
const ManyLost = 2

// LostTo is how many of the repeated connections from here to a node came to nothing, and how many were tried.
func LostTo(n *cluster.Node) (lost, tried int) {
	all := triesTo(n)
	return all.Lost + all.Stalled, all.Tried
}

// Loses reports whether a node gets only some of the connections from here, or some of them further than others.
func Loses(n *cluster.Node) bool {
	lost, tried := LostTo(n)
	return lost >= ManyLost && (lost < tried || triesTo(n).Lost > 0 && triesTo(n).Stalled > 0)
}

// triesTo sums up the connections that show how the path to a node is. If a port gets none of them and another port all, the path is
// good: a program hangs, or a firewall closes that port.
func triesTo(n *cluster.Node) (all cluster.Tries) {
	isGood := func(t cluster.Tries) bool { return t.Lost+t.Stalled == 0 }
	for _, t := range n.Tries {
		if t.Lost+t.Stalled < t.Tried || !slices.ContainsFunc(n.Tries, isGood) {
			all.Lost, all.Stalled, all.Tried = all.Lost+t.Lost, all.Stalled+t.Stalled, all.Tried+t.Tried
		}
	}
	return all
}

// DropsNew reports whether what a node loses are mostly the first packets, which are small: it does not take new connections.
func DropsNew(n *cluster.Node) bool {
	return Loses(n) && triesTo(n).Lost > triesTo(n).Stalled
}

// IsFarFromHere reports whether connections from here to a node take much longer than those to all others: each of them if it is far
// away, or some if packets get lost on the way.
func (s *Nodes) IsFarFromHere(n *cluster.Node) bool {
	isLate := func(took func(*cluster.Node) float64, limit float64) bool {
		isQuicker := func(other *cluster.Node) bool { return other != n && took(other) < took(n)/4 }
		return took(n) >= limit && len(s.nodes) > 1 && s.Count(isQuicker) == len(s.nodes)-1
	}
	return !Loses(n) && (isLate(quickest, 0.1) || isLate(Slowest, 0.2))
}

// quickest is how many seconds the quickest of the repeated connections to a node took; 0 if there was none.
func quickest(n *cluster.Node) (took float64) {
	for _, t := range n.Tries {
		if took == 0 || t.Quickest < took {
			took = t.Quickest
		}
	}
	return took
}

// Slowest is how many seconds the slowest of the repeated connections to a node took; 0 if there was none.
func Slowest(n *cluster.Node) (took float64) {
	for _, t := range n.Tries {
		took = max(took, t.Slowest)
	}
	return took
}

// OtherAddresses are further addresses at which discovery knows a node that does not respond.
func (s *Nodes) OtherAddresses(n *cluster.Node) (addrs []string) {
	for _, observer := range s.nodes {
		for _, peer := range observer.Discovery.Value {
			for _, addr := range peer.Addresses {
				if isCalled(n, peer) && addr.Is4() == n.Addr.Is4() && !s.IsOurs(addr) {
					addrs = text.Add(addrs, addr.String())
				}
			}
		}
	}
	return addrs
}

// IsCutOff reports whether there was no answer at all from any node. They hardly ever fail together, so it is more
// likely the connection from here.
func (s *Etcd) IsCutOff() bool {
	isReached := func(n *cluster.Node) bool {
		return TalosAPI(n) != Nothing && TalosAPI(n) != Port || s.Runs(n)
	}
	return len(s.nodes) > 1 && !slices.ContainsFunc(s.nodes, isReached)
}

// RefusesUs reports whether a node that was read through another one refuses the talosconfig's certificate. The same reason stands for
// a node whose own certificate is of another authority, which says nothing about ours.
func RefusesUs(n *cluster.Node) bool {
	const inOlderSnapshots = "refuses our certificate"
	isRejected := strings.Contains(n.ViaReason, cluster.DetailCertificateRejected) || strings.Contains(n.ViaReason, inOlderSnapshots)
	return n.ViaCause == cluster.WrongCertificate && isRejected
}
