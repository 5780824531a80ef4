package analysis

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestIsValidForHost checks the hosts for which clients accept a certificate.
func TestIsValidForHost(t *testing.T) {
	certificate := cluster.Certificate{DNSNames: []string{"k8s.example.com", "*.lab.example.com"}, Addresses: []netip.Addr{snap.TestVIP}}
	for host, want := range map[string]bool{
		"k8s.example.com": true, "K8S.Example.com": true, "192.0.2.50": true, "a.lab.example.com": true, "A.Lab.Example.com": true,
		"example.com": false, "192.0.2.5": false, "lab.example.com": false, "a.b.lab.example.com": false,
	} {
		if got := IsValidForHost(certificate, host); got != want {
			t.Errorf("IsValidForHost(%s) = %t; want %t", host, got, want)
		}
	}
}

// TestSoleNodeWithAddress checks whether an address is tied to a single node.
func TestSoleNodeWithAddress(t *testing.T) {
	const shared = "203.0.113.7"
	everywhere := snap.ForEachNode(func(i int) snap.Change { return snap.AddAddress(i, shared+"/32", "lo") })
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		addrs    []string
		want     string
	}{
		{name: "a node address", snapshot: snap.Healthy(3), addrs: []string{"192.0.2.2"}, want: "cp-2"},
		{
			name:     "a name with the addresses of two nodes",
			snapshot: snap.Healthy(3),
			addrs:    []string{"192.0.2.1", "192.0.2.2"},
			want:     "",
		},
		{name: "the VIP, which can move", snapshot: snap.Healthy(3), addrs: []string{"192.0.2.50"}, want: ""},
		{
			name:     "an address on every node, as with BGP",
			snapshot: snap.Healthy(3, everywhere),
			addrs:    []string{shared},
			want:     "",
		},
		{name: "a load balancer address", snapshot: snap.Healthy(3), addrs: []string{"198.51.100.9"}, want: ""},
		{name: "a name without an address", snapshot: snap.Healthy(3), want: ""},
	} {
		var addrs []netip.Addr
		for _, addr := range tt.addrs {
			addrs = append(addrs, netip.MustParseAddr(addr))
		}
		if got := Analyze(tt.snapshot).ClientEndpoints.SoleNodeWithAddress(addrs); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

// Clients reject a kube-apiserver whose certificate is not valid for the host in their kubeconfig.
func TestNodesWithoutSAN(t *testing.T) {
	const name = "k8s.example.com"
	toVIP, toCP2 := []netip.Addr{snap.TestVIP}, []netip.Addr{snap.NodeAddr(2)}
	withSANs := func(names ...string) func(i int) snap.Change {
		return func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) { n.APIServer.Value.Certificate.DNSNames = names })
		}
	}
	without, with := withSANs("kubernetes"), withSANs("kubernetes", name)
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		addrs    []netip.Addr
		want     []string
	}{
		{
			name:     "no certificate has the name, which resolves to the VIP",
			snapshot: snap.Healthy(3, snap.ForEachNode(without)),
			addrs:    toVIP,
			want:     []string{"cp-1", "cp-2", "cp-3"},
		},
		{
			name:     "no certificate has the name, which resolves to one node",
			snapshot: snap.Healthy(3, snap.ForEachNode(without)),
			addrs:    toCP2,
			want:     []string{"cp-2"},
		},
		{
			name:     "one certificate was issued before the name was added",
			snapshot: snap.Healthy(3, snap.ForEachNode(with), without(3)),
			addrs:    toVIP,
			want:     []string{"cp-3"},
		},
		{name: "every certificate has the name", snapshot: snap.Healthy(3, snap.ForEachNode(with)), addrs: toVIP},
		{
			name:     "another program responds on one node",
			snapshot: snap.Healthy(3, snap.ForEachNode(with), withSANs("proxy.example.com")(3)),
			addrs:    toVIP,
		},
	} {
		got := Analyze(tt.snapshot).ClientEndpoints.NodesWithoutSAN(name, cluster.Endpoint{Addresses: tt.addrs})
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: NodesWithoutSAN() = %q; want %q", tt.name, got, tt.want)
		}
	}
}

// The response determines which layer a request reached.
func TestKubeAPILayerReached(t *testing.T) {
	certificate := cluster.Certificate{Fingerprint: "f1"}
	for _, tt := range []struct {
		name     string
		response cluster.APIServer
		want     Layer
	}{
		{name: "no response", response: cluster.APIServer{Reason: cluster.NoConnection}, want: NoResponse},
		{
			name:     "connection refused, so the host is up",
			response: cluster.APIServer{Reason: cluster.Refused},
			want:     HostReached,
		},
		{
			name:     "timeout after connecting, as when large packets are dropped",
			response: cluster.APIServer{Reason: cluster.Silent},
			want:     PortOpen,
		},
		{
			name:     "timeout after receiving the certificate",
			response: cluster.APIServer{Reason: cluster.Silent, Certificate: certificate},
			want:     CertificateReceived,
		},
		{
			name:     "server error",
			response: cluster.APIServer{Answered: true, Status: 500, Certificate: certificate},
			want:     Responded,
		},
	} {
		if got := KubeAPILayerReached(cluster.Got(tt.response)); got != tt.want {
			t.Errorf("%s: layer %d; want %d", tt.name, got, tt.want)
		}
	}
}

// If no node responds, the likely cause is this machine's connection.
func TestIsClusterUnreachable(t *testing.T) {
	unreachable := snap.ForEachNode(func(i int) snap.Change { return snap.Down(i, cluster.NoConnection) })
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     bool
	}{
		{
			name:     "one of three nodes responds",
			snapshot: snap.Healthy(3, snap.PoweredOff(1), snap.PoweredOff(2)),
			want:     false,
		},
		{name: "every node is unreachable", snapshot: snap.Healthy(3, unreachable), want: true},
		{
			name: "connections open, but large packets are dropped",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.Down(i, cluster.Silent) }),
			),
			want: true,
		},
		{
			name:     "one node refuses connections",
			snapshot: snap.Healthy(3, unreachable, snap.Down(2, cluster.Refused)),
			want:     false,
		},
		{
			name:     "one kube-apiserver responds",
			snapshot: snap.Healthy(3, unreachable, snap.SetNodeResponse(2, snap.APIServerResponse(2, 200))),
			want:     false,
		},
		{
			name:     "the only node is unreachable and may be powered off",
			snapshot: snap.Healthy(1, unreachable),
			want:     false,
		},
	} {
		if got := Analyze(tt.snapshot).Liveness.IsClusterUnreachable(); got != tt.want {
			t.Errorf("%s: %t; want %t", tt.name, got, tt.want)
		}
	}
}

func TestPacketLossFromFailedConnections(t *testing.T) {
	tries := func(port uint16, lost, stalled int) cluster.Tries {
		return cluster.Tries{Port: port, Tried: 8, Lost: lost, Stalled: stalled}
	}
	for _, tt := range []struct {
		name                           string
		tries                          []cluster.Tries
		wantLost, wantTried            int
		wantLosesPackets, wantDropsNew bool
	}{
		{
			name:             "no failures",
			tries:            []cluster.Tries{tries(50000, 0, 0), tries(6443, 0, 0)},
			wantLost:         0,
			wantTried:        16,
			wantLosesPackets: false,
			wantDropsNew:     false,
		},
		{
			name:             "one random failure",
			tries:            []cluster.Tries{tries(50000, 0, 0), tries(6443, 1, 0)},
			wantLost:         1,
			wantTried:        16,
			wantLosesPackets: false,
			wantDropsNew:     false,
		},
		{
			name:             "one port is closed",
			tries:            []cluster.Tries{tries(50000, 8, 0), tries(6443, 0, 0)},
			wantLost:         0,
			wantTried:        8,
			wantLosesPackets: false,
			wantDropsNew:     false,
		},
		{
			name:             "a server accepts connections and then hangs",
			tries:            []cluster.Tries{tries(50000, 0, 0), tries(6443, 0, 8)},
			wantLost:         0,
			wantTried:        8,
			wantLosesPackets: false,
			wantDropsNew:     false,
		},
		{
			name:             "all connections to one port fail, and most to the other",
			tries:            []cluster.Tries{tries(50000, 8, 0), tries(6443, 5, 0)},
			wantLost:         13,
			wantTried:        16,
			wantLosesPackets: true,
			wantDropsNew:     true,
		},
		{
			name:             "large packets are lost",
			tries:            []cluster.Tries{tries(50000, 0, 4), tries(6443, 1, 3)},
			wantLost:         8,
			wantTried:        16,
			wantLosesPackets: true,
			wantDropsNew:     false,
		},
		{
			name:             "every connection fails or stalls",
			tries:            []cluster.Tries{tries(50000, 3, 5), tries(6443, 4, 4)},
			wantLost:         16,
			wantTried:        16,
			wantLosesPackets: true,
			wantDropsNew:     false,
		},
		{
			name:             "all connections fail, as if the node were powered off",
			tries:            []cluster.Tries{tries(50000, 8, 0), tries(6443, 8, 0)},
			wantLost:         16,
			wantTried:        16,
			wantLosesPackets: false,
			wantDropsNew:     false,
		},
	} {
		n := &cluster.Node{Tries: tt.tries}
		if lost, tried := CountFailedConnections(n); lost != tt.wantLost || tried != tt.wantTried {
			t.Errorf("%s: %d of %d connections failed; want %d of %d", tt.name, lost, tried, tt.wantLost, tt.wantTried)
		}
		if LosesPackets(n) != tt.wantLosesPackets {
			t.Errorf("%s: LosesPackets() = %t; want %t", tt.name, LosesPackets(n), tt.wantLosesPackets)
		}
		if DropsNewConnections(n) != tt.wantDropsNew {
			t.Errorf("%s: DropsNewConnections() = %t; want %t", tt.name, DropsNewConnections(n), tt.wantDropsNew)
		}
	}
}

// A retransmission delays only some connections. It is not latency, but it can explain a probe that timed out.
func TestDelayedConnections(t *testing.T) {
	for _, tt := range []struct {
		name             string
		fastest, slowest float64 // connections to cp-2, in seconds
		wantHighLatency  bool
		wantServer       ServerState
	}{
		{name: "no connection is delayed", fastest: 0.01, slowest: 0.02, wantServer: ServerDown},
		{name: "a segment is retransmitted", fastest: 0.01, slowest: 0.22, wantServer: ServerUnverified},
		{name: "a SYN is retransmitted", fastest: 0.01, slowest: 1.02, wantServer: ServerUnverified},
		{name: "every connection is delayed", fastest: 0.12, slowest: 0.15, wantHighLatency: true, wantServer: ServerUnverified},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := snap.Healthy(3, snap.SetNodeResponse(2, cluster.APIServer{Reason: cluster.Silent}))
			for _, n := range s.Each() {
				n.Tries = []cluster.Tries{{Port: 50000, Tried: 8, Quickest: 0.01, Slowest: 0.02}}
			}
			delayed := &s.Nodes[1]
			delayed.Tries[0].Quickest, delayed.Tries[0].Slowest = tt.fastest, tt.slowest

			nodes := Analyze(s).Nodes
			if got := nodes.Paths.HasHighLatency(delayed); got != tt.wantHighLatency {
				t.Errorf("HasHighLatency() = %t; want %t", got, tt.wantHighLatency)
			}
			if got := nodes.APIServers.State(delayed); got != tt.wantServer {
				t.Errorf("kube-apiserver state = %d; want %d", got, tt.wantServer)
			}
		})
	}
}
