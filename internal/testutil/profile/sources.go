package profile

import (
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const vipURL = "https://192.0.2.50:6443"

// addOptionalSources adds the facts that snap.Healthy omits and that a profile can remove: the kubeconfig, cluster
// discovery, apid at the VIP, ARP and the election. They agree with the nodes, unless a fault has already set them.
func addOptionalSources(s *cluster.Snapshot) {
	if s.Kubeconfig == nil {
		s.Kubeconfig = &cluster.Endpoint{Name: vipURL, Addresses: []netip.Addr{snap.TestVIP}}
	}
	for _, n := range respondingNodes(s) {
		if n.Discovery.Reason == cluster.NotAsked {
			addDiscovery(s, n)
		}
	}
	for i := range s.VIPs {
		v := &s.VIPs[i]
		if v.ARP.Reason == cluster.NotAsked {
			addARPReplies(s, v)
		}
		addApidOfOwner(s, v)
		if v.Elections == nil {
			addElection(s, v)
		}
	}
}

func addDiscovery(s *cluster.Snapshot, n *cluster.Node) {
	var peers []cluster.PeerAddress
	servers := []string{snap.TestVIP.String(), "localhost"}
	for _, peer := range s.Each() {
		peers = append(peers, cluster.PeerAddress{Hostname: peer.Name, ControlPlane: true, Addresses: []netip.Addr{peer.Addr}})
		servers = append(servers, peer.Addr.String())
	}
	n.Discovery, n.PrismServers = cluster.Got(peers), cluster.Got(servers)
}

// addApidOfOwner adds the certificate that the collector reads if the owner refuses connections to port 6443.
func addApidOfOwner(s *cluster.Snapshot, v *cluster.VIP) {
	for _, n := range respondingNodes(s) {
		if hasVIP(n, v) && n.APIServer.Value.Reason == cluster.Refused {
			n.Apid, v.Apid = apidCertificate(n), apidCertificate(n)
		}
	}
}

func apidCertificate(n *cluster.Node) cluster.Fact[cluster.Certificate] {
	return cluster.Got(cluster.Certificate{Fingerprint: "apid-" + n.Name, Addresses: []netip.Addr{n.Addr}, DNSNames: []string{n.Name}})
}

func addARPReplies(s *cluster.Snapshot, v *cluster.VIP) {
	v.ARP = cluster.Got([]cluster.ARPReply{})
	for i, n := range s.Each() {
		if !hasVIP(n, v) {
			continue
		}
		reply := cluster.ARPReply{HardwareAddr: snap.MAC(i + 1)}
		name, _ := n.Holds(v.Addr)
		for _, link := range n.Links.Value {
			if link.Name == name && link.HardwareAddr != "" {
				reply.HardwareAddr = link.HardwareAddr
			}
		}
		v.ARP.Value = append(v.ARP.Value, reply)
	}
}

func addElection(s *cluster.Snapshot, v *cluster.VIP) {
	var owners, waiting []cluster.Candidate
	for _, n := range s.Each() {
		campaignsUnseen := !n.Campaigns.Known() && n.APIServer.Value.Answered
		if len(n.Campaigns.Value) == 0 && !campaignsUnseen {
			continue
		}
		key := cluster.Candidate{Key: "key-" + n.Name, Hostname: n.Name, Lease: n.Name, TTL: cluster.Got(60.0), Remaining: cluster.Got(50.0)}
		if n.Hostname.Known() {
			key.Hostname = n.Hostname.Value
		}
		if hasVIP(n, v) {
			owners = append(owners, key)
		} else {
			waiting = append(waiting, key)
		}
	}
	for _, n := range s.Each() {
		view := cluster.Got(cluster.Election{Revision: 900, Candidates: slices.Concat(owners, waiting)})
		if !n.Etcd.Known() {
			view = snap.Missing[cluster.Election](n.Etcd.Reason)
		}
		v.Elections = append(v.Elections, cluster.ElectionView{Node: n.Name, Election: view})
	}
}

// hasVIP reports whether a node has the address, even if its Talos API does not respond.
func hasVIP(n *cluster.Node, v *cluster.VIP) bool {
	if !n.Addresses.Known() {
		return slices.Contains(v.APIServer.Value.Certificate.Addresses, n.Addr)
	}
	_, has := n.Holds(v.Addr)
	return has
}

// apiResponses returns the responses of the kube-apiservers at all addresses.
func apiResponses(s *cluster.Snapshot) []*cluster.APIServer {
	var responses []*cluster.APIServer
	for _, n := range s.Each() {
		responses = append(responses, &n.APIServer.Value)
	}
	for i := range s.VIPs {
		responses = append(responses, &s.VIPs[i].APIServer.Value)
	}
	return slices.DeleteFunc(responses, func(r *cluster.APIServer) bool { return !r.Answered })
}
