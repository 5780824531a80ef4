package analysis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/readyz"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// APIState is whether the Kubernetes API is up at a VIP.
type APIState int

// The states. APINotObservable must be reported neither as down nor as healthy.
const (
	APINotObservable APIState = iota
	APIServing
	APIFailing
)

// APICause is the observation that determines an APIState.
type APICause int

// The causes of APINotObservable.
const (
	APINotProbed     APICause = iota // no /readyz request was sent
	APITunneled                      // only the Talos API is reachable, through a proxy or tunnel
	APIPortBlocked                   // a firewall drops connections to the kube-apiserver port, but not to the Talos API
	APIOtherNetwork                  // the VIP is in a subnet that this machine does not reach
	APIOverloaded                    // the request timed out, but so did the requests to the Talos API of every node
	APIEtcdFailing                   // the response does not prove readiness, and the owner's etcd member is failing
	APIResponded                     // the only cause of APIServing. The causes of APIFailing follow.
	APILosesRequests                 // only some connections succeed
	APINoResponse                    // the request failed
	APIExpired                       // the serving certificate has expired
	APINotReady                      // /readyz returned an error status
	APIOwnerFailed                   // the probe is inconclusive, but the owner's kube-apiserver is known to have failed
	APIUnowned                       // the probe is inconclusive, but every node reports that it does not own the VIP
)

// API is the state of the Kubernetes API at a VIP. Commands and rules must use it instead of interpreting the probes.
type API struct {
	Cause APICause
	// Reason describes the cause as a clause. It is "" if the API is serving.
	Reason string
	// IsMeasurable is true if this machine reached a kube-apiserver at the VIP, ready or not, and can therefore
	// measure its downtime.
	IsMeasurable bool
}

// State returns the state that follows from the cause.
func (a API) State() APIState {
	switch {
	case a.Cause < APIResponded:
		return APINotObservable
	case a.Cause == APIResponded:
		return APIServing
	default:
		return APIFailing
	}
}

// LacksPath reports whether probes from this machine fail regardless of the state of the cluster.
func (a API) LacksPath() bool {
	return a.Cause == APITunneled || a.Cause == APIPortBlocked || a.Cause == APIOtherNetwork
}

// IsInconclusive reports whether a probe that normally works did not show the state.
func (a API) IsInconclusive() bool { return a.Cause == APIOverloaded || a.Cause == APIEtcdFailing }

// APIAt returns the state of the API at one VIP of a snapshot, for callers that need no other analysis.
func APIAt(s *cluster.Snapshot, addr netip.Addr) API {
	return NewVIP(newNodes(s), cmp.Or(s.VIP(addr), &cluster.VIP{Addr: addr})).API
}

// EvaluateResponse returns the state that a single /readyz request shows, given that a path to the VIP exists. now is
// the time in the cluster.
func EvaluateResponse(server cluster.APIServer, now time.Time) API {
	switch {
	case server.HandshakeOnly():
		return API{Cause: APINotProbed, Reason: "only its certificate was requested"}
	case !server.Answered:
		return API{Cause: APINoResponse, Reason: cmp.Or(server.Error, "no response")}
	case readyz.HasExpired(server.Certificate.NotAfter, now):
		return API{Cause: APIExpired, Reason: "the kube-apiserver certificate has expired"}
	case !IsServingStatus(server.Status):
		return API{Cause: APINotReady, Reason: fmt.Sprintf("kube-apiserver is not ready (HTTP %d)", server.Status)}
	default:
		return API{Cause: APIResponded}
	}
}

// evaluateAPI combines the probe of a VIP with the reports of the nodes. The reports can reveal a failure where the probe
// is inconclusive, but they never prove that the API is serving.
func (s *Nodes) evaluateAPI(v *VIP, facts *cluster.VIP) API {
	api, owner := s.evaluateProbe(v, facts), s.Node(v.SoleOwner())
	switch ownerState := s.APIServers.State(owner); {
	case api.State() == APIFailing, IsAPIServerReady(facts.APIServer):
	case v.Ownership == vip.Unowned && api.State() == APINotObservable:
		api = API{Cause: APIUnowned, Reason: "no node owns the VIP"}
	case ownerState.HasFailed() && ownerState != ServerPortFiltered: // the filter may cover only the node's own address
		api = API{Cause: APIOwnerFailed, Reason: "kube-apiserver on " + owner.Name + " is not serving"}
	case ownerState == ServerEtcdFailing && api.State() == APIServing:
		api = API{Cause: APIEtcdFailing, Reason: "readiness is unconfirmed, and etcd on " + owner.Name + " is failing"}
	}
	api.IsMeasurable = KubeAPILayerReached(facts.APIServer) >= CertificateReceived
	return api
}

// evaluateProbe returns the state that the requests from this machine to a VIP show.
func (s *Nodes) evaluateProbe(v *VIP, facts *cluster.VIP) API {
	server, wasProbed := facts.APIServer.Get()
	isOwnerFiltered := s.APIServers.State(s.Node(v.SoleOwner())) == ServerPortFiltered
	switch {
	case IsTunneled(s.Snapshot):
		return API{Cause: APITunneled, Reason: "the nodes are accessed through a proxy or tunnel"}
	case !wasProbed:
		return API{Cause: APINotProbed, Reason: "the VIP was not probed"}
	case hasTimedOut(server) && s.IsOverloaded():
		return API{Cause: APIOverloaded, Reason: "this machine or the nodes are overloaded"}
	case isPartiallyReachable(v, server):
		return API{Cause: APILosesRequests, Reason: fmt.Sprintf("%d of %d connections were lost", server.Lost, server.Tried)}
	case IsPortBlocked(facts.APIServer, facts.Apid.Known()) && !isOwnerFiltered:
		port := cluster.APIServerPort(s.Nodes, v.Addr)
		return API{Cause: APIPortBlocked, Reason: fmt.Sprintf("port %d is blocked from this machine", port)}
	case s.isOnOtherNetwork(facts):
		return API{Cause: APIOtherNetwork, Reason: fmt.Sprintf("this machine has no path to %s", s.subnetOf(v.Addr))}
	default:
		return EvaluateResponse(server, s.Clocks.Now())
	}
}

// isPartiallyReachable reports whether only some connections reach a VIP. In older snapshots, a connection that is not
// counted as lost may not have arrived either: it may have failed locally or with "no route to host".
func isPartiallyReachable(v *VIP, server cluster.APIServer) bool {
	if len(v.Owners) == 0 && server.Reason == cluster.NoConnection {
		return false
	}
	return server.Lost >= PacketLossThreshold && server.Lost < server.Tried
}

// HasVIPOnOtherNetwork reports whether the probe of any VIP has the cause APIOtherNetwork.
func HasVIPOnOtherNetwork(s *cluster.Snapshot) bool {
	nodes := newNodes(s)
	return slices.ContainsFunc(s.VIPs, func(v cluster.VIP) bool { return nodes.isOnOtherNetwork(&v) })
}

// isOnOtherNetwork reports whether a VIP is meant for clients on a network that this machine does not reach. From here,
// such a VIP is indistinguishable from a broken one. It is therefore assumed to be broken if the kubeconfig uses it, or
// if the cluster has no other VIP for this machine.
func (s *Nodes) isOnOtherNetwork(facts *cluster.VIP) bool {
	if KubeAPILayerReached(facts.APIServer) != NoResponse || !s.subnetOf(facts.Addr).IsValid() || s.reachesNetworkOf(facts) {
		return false
	}
	if s.Kubeconfig != nil && slices.Contains(s.Kubeconfig.Addresses, facts.Addr) {
		return false
	}
	return slices.ContainsFunc(s.VIPs, func(other cluster.VIP) bool { return s.reachesNetworkOf(&other) })
}

// reachesNetworkOf reports whether this machine is attached to the subnet of a VIP, or uses an address in that subnet.
func (s *Nodes) reachesNetworkOf(facts *cluster.VIP) bool {
	if facts.ARP.Known() || facts.Neighbour.Known() {
		return true
	}
	subnet := s.subnetOf(facts.Addr)
	isNodeInSubnet := func(n *cluster.Node) bool { return n.Via == "" && subnet.Contains(n.Addr) }
	respondsInSubnet := func(v cluster.VIP) bool {
		return (v.Addr == facts.Addr || subnet.Contains(v.Addr)) && PresentsCertificate(v.APIServer, v.Apid)
	}
	return s.Any(isNodeInSubnet) || slices.ContainsFunc(s.VIPs, respondsInSubnet)
}

// subnetOf returns the node subnet that contains the address, or the zero value if there is none.
func (s *Nodes) subnetOf(addr netip.Addr) netip.Prefix {
	for _, n := range s.nodes {
		if subnet, _ := SegmentOf(n, addr); subnet.IsValid() {
			return subnet
		}
	}
	return netip.Prefix{}
}
