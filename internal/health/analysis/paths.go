package analysis

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// NetworkPaths analyzes the network path from this machine to each node.
type NetworkPaths struct {
	cluster *Nodes
}

// HasMACAddress reports whether an interface of the node has the MAC address.
func HasMACAddress(n *cluster.Node, hw string) bool {
	return slices.ContainsFunc(n.Links.Value, func(l cluster.Link) bool { return strings.EqualFold(l.HardwareAddr, hw) })
}

// matchesDiscoveryEntry reports whether a discovery entry refers to the node. Either hostname may include the domain.
func matchesDiscoveryEntry(n *cluster.Node, p cluster.PeerAddress) bool {
	if p.Hostname == n.Name || strings.HasPrefix(p.Hostname, n.Name+".") {
		return true
	}
	return p.Hostname != "" && strings.HasPrefix(n.Name, p.Hostname+".")
}

// retransmitDelay is the minimum delay, in seconds, that a lost packet adds to a request. The kernel
// retransmits after 0.2s at the earliest.
const retransmitDelay = 0.2

// IsSlow reports whether a node responds much later than the other nodes, or its kube-apiserver accepts connections
// without responding.
func (p *NetworkPaths) IsSlow(n *cluster.Node) bool {
	isServerHanging := n.Via == "" && KubeAPILayerReached(n.APIServer) == PortOpen
	return isServerHanging || (n.Clock.Value.Error >= retransmitDelay && p.IsLatencyOutlier(n))
}

// IsLatencyOutlier reports whether a node took more than four times as long as every other node to report its time, which
// suggests a bad path.
func (p *NetworkPaths) IsLatencyOutlier(n *cluster.Node) bool {
	took := n.Clock.Value.Error
	isQuick := func(other *cluster.Node) bool { return other.Clock.Known() && other.Clock.Value.Error < took/4 }
	return took >= retransmitDelay/8 && p.cluster.Count(isQuick) == len(p.cluster.nodes)-1
}

// PacketLossThreshold is the number of failed connections that indicates packet loss. An occasional lost
// packet does not fail a connection, because the kernel retransmits the SYN.
const PacketLossThreshold = 2

// CountFailedConnections returns how many of the repeated connections from this machine to a node failed, and how many were attempted.
func CountFailedConnections(n *cluster.Node) (lost, tried int) {
	all := connectionAttempts(n)
	return all.Lost + all.Stalled, all.Tried
}

// LosesPackets reports whether the path to a node loses packets: only some connections failed, or they failed at different
// stages.
func LosesPackets(n *cluster.Node) bool {
	lost, tried := CountFailedConnections(n)
	failedAtBothStages := connectionAttempts(n).Lost > 0 && connectionAttempts(n).Stalled > 0
	return lost >= PacketLossThreshold && (lost < tried || failedAtBothStages)
}

// connectionAttempts sums the connection attempts to a node's ports. If all attempts fail on one port and
// succeed on another, the failures are excluded, because they indicate a hung process or a firewall rather
// than packet loss.
func connectionAttempts(n *cluster.Node) (all cluster.Tries) {
	isGood := func(t cluster.Tries) bool { return t.Lost+t.Stalled == 0 }
	for _, t := range n.Tries {
		if t.Lost+t.Stalled < t.Tried || !slices.ContainsFunc(n.Tries, isGood) {
			all.Lost, all.Stalled, all.Tried = all.Lost+t.Lost, all.Stalled+t.Stalled, all.Tried+t.Tried
		}
	}
	return all
}

// DropsNewConnections reports whether most failed connections to a node failed in the TCP handshake, rather
// than later when large packets are sent.
func DropsNewConnections(n *cluster.Node) bool {
	return LosesPackets(n) && connectionAttempts(n).Lost > connectionAttempts(n).Stalled
}

// highLatencySeconds is the minimum duration of a connection, including the TLS handshake, that counts as high latency.
const highLatencySeconds = 0.1

// HasHighLatency reports whether even the fastest connection to a node took much longer than to all other nodes.
// The slowest connection is no evidence of latency, because one retransmission is enough to delay a connection.
func (p *NetworkPaths) HasHighLatency(n *cluster.Node) bool {
	return !LosesPackets(n) && p.isMuchSlower(n, minConnectSeconds, highLatencySeconds)
}

// mayCauseTimeouts reports whether the path to a node loses or delays connections. A failed probe is then no evidence
// that the server has failed.
func (p *NetworkPaths) mayCauseTimeouts(n *cluster.Node) bool {
	return LosesPackets(n) || p.HasHighLatency(n) || p.isMuchSlower(n, MaxConnectSeconds, retransmitDelay)
}

// isMuchSlower reports whether a node's duration reaches the threshold and is more than four times every other node's.
func (p *NetworkPaths) isMuchSlower(n *cluster.Node, seconds func(*cluster.Node) float64, threshold float64) bool {
	others := len(p.cluster.nodes) - 1
	if others == 0 || seconds(n) < threshold {
		return false
	}
	isFaster := func(other *cluster.Node) bool { return seconds(other) < seconds(n)/4 }
	return p.cluster.Count(isFaster) == others
}

// minConnectSeconds returns the duration of the fastest repeated connection to a node in seconds, or 0 if there was none.
func minConnectSeconds(n *cluster.Node) (took float64) {
	for _, t := range n.Tries {
		if took == 0 || t.Quickest < took {
			took = t.Quickest
		}
	}
	return took
}

// MaxConnectSeconds returns the duration of the slowest repeated connection to a node in seconds, or 0 if there was none.
// It uses the fastest port, because a slow path delays every port, and a busy server only its own.
func MaxConnectSeconds(n *cluster.Node) (took float64) {
	for _, t := range n.Tries {
		if t.Slowest > 0 && (took == 0 || t.Slowest < took) {
			took = t.Slowest
		}
	}
	return took
}

// AlternateAddress returns another address of an unreachable node, and the source that lists it. The source is "" if none does.
func (p *NetworkPaths) AlternateAddress(n *cluster.Node) (_ netip.Addr, source string) {
	isAlternate := func(addr netip.Addr) bool {
		return addr.Is4() == n.Addr.Is4() && !p.cluster.ClientEndpoints.IsClusterAddress(addr)
	}
	for _, observer := range p.cluster.nodes {
		for _, peer := range observer.Discovery.Value {
			if i := slices.IndexFunc(peer.Addresses, isAlternate); i >= 0 && matchesDiscoveryEntry(n, peer) {
				return peer.Addresses[i], "Discovery"
			}
		}
	}
	if i := slices.IndexFunc(n.KubernetesAddresses, isAlternate); i >= 0 {
		return n.KubernetesAddresses[i], "Kubernetes"
	}
	return netip.Addr{}, ""
}

// RejectsClientCertificate reports whether a node that was queried through another node rejects the talosconfig's client certificate.
// The cause alone is not enough, because it is also set if the node's own certificate is from another CA.
func RejectsClientCertificate(n *cluster.Node) bool {
	const inOlderSnapshots = "refuses our certificate"
	isRejected := strings.Contains(n.ViaReason, cluster.DetailCertificateRejected) || strings.Contains(n.ViaReason, inOlderSnapshots)
	return n.ViaCause == cluster.WrongCertificate && isRejected
}

// HasPacketLoss reports whether packets between this machine and the node are lost. It uses the results of
// repeated connection attempts if there are any.
//
// Otherwise it infers packet loss if, in either snapshot, the node's Talos API timed out from this machine
// while other nodes reached that API and this machine reached the node's kube-apiserver. If that is true of
// several nodes, the result is false, because a firewall may restrict the Talos API.
func (p *NetworkPaths) HasPacketLoss(n *cluster.Node) bool {
	if n.Tries != nil { // direct evidence
		return LosesPackets(n) && p.cluster.Count(LosesPackets) < len(p.cluster.nodes)
	}
	return slices.ContainsFunc([]*index{p.cluster.earlier, p.cluster.index}, func(sample *index) bool {
		if sample == nil || sample.snapshot.Forwarded {
			return false
		}
		then := sample.byName[n.Name]
		alsoTimedOut := func(other *cluster.Node) bool { return other != then && directTalosAPITimedOut(other) }
		return then != nil && directTalosAPITimedOut(then) && !slices.ContainsFunc(sample.nodes, alsoTimedOut)
	})
}
