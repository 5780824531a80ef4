package analysis

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// HasHardware reports whether a link of the node has the hardware address.
func HasHardware(n *cluster.Node, hw string) bool {
	return slices.ContainsFunc(n.Links.Value, func(l cluster.Link) bool { return strings.EqualFold(l.HardwareAddr, hw) })
}

// isCalled reports whether an entry of discovery is that node: discovery has the host name with its domain, and Talos
// may have it without.
func isCalled(n *cluster.Node, p cluster.PeerAddress) bool {
	return p.Hostname == n.Name || strings.HasPrefix(p.Hostname, n.Name+".") || strings.HasPrefix(n.Name, p.Hostname+".") && p.Hostname != ""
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

// RefusesUs reports whether a node that was read through another one refuses the talosconfig's certificate. The same reason stands for
// a node whose own certificate is of another authority, which says nothing about ours.
func RefusesUs(n *cluster.Node) bool {
	const inOlderSnapshots = "refuses our certificate"
	isRejected := strings.Contains(n.ViaReason, cluster.DetailCertificateRejected) || strings.Contains(n.ViaReason, inOlderSnapshots)
	return n.ViaCause == cluster.WrongCertificate && isRejected
}

// StallsHere reports whether this machine got no answer from the Talos API of a node, although other nodes did, and although its
// kube-apiserver answered from here: packets from or to that node get lost. Of two looks one is enough. If several nodes are like
// that, a firewall may allow the Talos API of the others only. If the connections were repeated, those count.
func (s *Nodes) StallsHere(n *cluster.Node) bool {
	if n.Tries != nil { // that is certain
		return Loses(n) && s.Count(Loses) < len(s.nodes)
	}
	return slices.ContainsFunc([]*cluster.Snapshot{s.Earlier, s.Snapshot}, func(look *cluster.Snapshot) bool {
		if look == nil || look.Forwarded || look.Node(n.Name) == nil {
			return false
		}
		others := slices.DeleteFunc(look.Each(), func(other *cluster.Node) bool { return other.Name == n.Name })
		return stalls(look.Node(n.Name)) && !slices.ContainsFunc(others, stalls)
	})
}
