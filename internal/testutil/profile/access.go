package profile

import (
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// noKubeconfig makes every /readyz request anonymous. Talos 1.13 then returns 401 whether or not the server is ready.
func noKubeconfig(s *cluster.Snapshot) {
	s.Kubeconfig, s.LeaderLeases = nil, nil
	for _, response := range apiResponses(s) {
		response.Status = 401
	}
	for i := range s.VIPs {
		s.VIPs[i].Service = cluster.Fact[string]{}
	}
}

// leastRole is os:reader, or os:operator for a command that disrupts a node. Only os:admin queries the election.
func leastRole(s *cluster.Snapshot) {
	for i := range s.VIPs {
		s.VIPs[i].Elections = nil
	}
}

// apiOnlyAtVIP is a firewall that drops connections to port 6443 of the nodes' own addresses. The collector then reads
// the certificate of apid, and retries both ports.
func apiOnlyAtVIP(s *cluster.Snapshot) {
	const attempts = 8
	s.LeaderLeases = nil
	for _, n := range s.Each() {
		n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "connection timed out"})
		talosPort := cluster.Tries{Port: 50000, Tried: attempts}
		switch {
		case n.ViaCause == cluster.Silent:
			talosPort.Lost = attempts / 2
		case n.Via != "" || n.Reachable.Reason == cluster.NoConnection:
			talosPort.Lost = attempts
		case n.Reachable.Reason == cluster.Silent:
			talosPort.Stalled = attempts
		case n.Reachable.Known():
			n.Apid = apidCertificate(n)
		}
		n.Tries = []cluster.Tries{talosPort, {Port: cluster.DefaultAPIServerPort, Tried: attempts, Lost: attempts}}
	}
}

// etcdPortClosed is a firewall that drops connections from this machine to port 2379.
func etcdPortClosed(s *cluster.Snapshot) {
	for _, v := range s.VIPs {
		for i := range v.Elections {
			v.Elections[i].Election = snap.Missing[cluster.Election](cluster.NoConnection)
		}
	}
}

// routed puts a router between this machine and the nodes, so that ARP and the neighbor table are unavailable.
func routed(s *cluster.Snapshot) {
	replies, entry := snap.Missing[[]cluster.ARPReply](cluster.Unsupported), snap.Missing[cluster.Neighbour](cluster.Unsupported)
	for i := range s.VIPs {
		s.VIPs[i].ARP, s.VIPs[i].Neighbour = replies, entry
	}
	for _, n := range s.Each() {
		n.ARP, n.Neighbour = replies, entry
	}
}

// proxy makes HTTPS_PROXY the only path to the cluster. A proxy hides the connections that it loses.
func proxy(s *cluster.Snapshot) {
	routed(s)
	for i := range s.VIPs {
		server := &s.VIPs[i].APIServer.Value
		server.Tried, server.Lost = 0, 0
	}
	for _, n := range s.Each() {
		n.Tries = nil
	}
}

// latency adds 250ms to each round trip from this machine. The response time of etcd excludes that delay.
func latency(s *cluster.Snapshot) {
	const roundTripSeconds = 0.25
	for _, n := range s.Each() {
		if n.Clock.Known() {
			n.Clock.Value.Error += roundTripSeconds / 2
		}
		if server := &n.APIServer.Value; server.Answered { // the Date header has a resolution of one second
			server.Clock = cluster.Clock{Ahead: n.Clock.Value.Ahead, Error: (1 + roundTripSeconds) / 2}
		}
	}
	for _, v := range s.VIPs {
		for i := range v.ARP.Value {
			v.ARP.Value[i].AfterSeconds += roundTripSeconds
		}
	}
}
