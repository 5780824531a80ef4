package snap

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// BlockedBoot makes node i still be booting after 52 minutes, because a service is waiting for a device.
func BlockedBoot(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Stage.Value = cluster.Stage{Stage: "booting", Ready: true}
		n.BootTime.Value = TestTime.Add(-52 * time.Minute)
		n.Services.Value = append(slices.Clone(n.Services.Value), cluster.Service{ID: "ext-qemu-guest-agent", State: "Waiting", Why: `Waiting for file "/dev/virtio-ports/org.qemu.guest_agent.0" to exist`})
	})
}

// MountLimitReached makes node i's kubelet fail to start, because the kernel refuses another mount.
func MountLimitReached(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Services.Value = []cluster.Service{n.Services.Value[0], {ID: "kubelet", State: "Waiting",
			Why: `Error running Containerd(kubelet), going to restart forever: failed to create task: "kubelet": failed to create shim task: error mounting "/var/mnt/a" to rootfs at "/var/mnt/a": mount src=/var/mnt/a, dst=/var/mnt/a, flags=MS_BIND: no space left on device`}}
	})
}

// NoAPIServerDefinition removes the kube-apiserver pod definition from node i.
func NoAPIServerDefinition(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
		n.APIServerPort, n.StaticPod, n.KubernetesReady = Missing[uint16](cluster.Absent), Missing[cluster.APIServerPod](cluster.Absent), Missing[bool](cluster.Absent)
	})
}

// WithDHCP gives node i a DHCP address in addition to its static address, and makes etcd use the DHCP address.
func WithDHCP(i int) Change {
	return func(s *cluster.Snapshot) {
		addr := fmt.Sprintf("192.0.2.%d", 60+i)
		AddAddress(i, addr+"/24", "eth0")(s)
		AddAddressSpec(i, addr+"/24", "eth0", "operator")(s)
		AddAddressSpec(i, NodeAddr(i).String()+"/24", "eth0", "platform")(s)
		WrongPeerAddress("192.0.2.6", i)(s)
	}
}

// OnVPN makes etcd and the kubelet on node i use a VPN address.
func OnVPN(i int) Change {
	return func(s *cluster.Snapshot) {
		addr := fmt.Sprintf("100.64.0.%d", i)
		AddAddress(i, addr+"/32", "tailscale0")(s)
		s.Nodes[i-1].NodeIPs.Value = []netip.Addr{netip.MustParseAddr(addr)}
		EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
			l[i-1].PeerURLs = []string{"https://" + addr + ":2380"}
			return l
		})(s)
	}
}

// PendingConnectionTo adds a connection attempt without a response from node i's etcd to the address.
func PendingConnectionTo(i int, to string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Peers.Value = append(n.Peers.Value, cluster.Connection{Local: netip.AddrPortFrom(NodeAddr(i), 50001), Remote: netip.MustParseAddrPort(to), State: "SYN_SENT"})
	})
}

// AddSecondLink gives node i a second interface in the same subnet.
func AddSecondLink(i int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Links.Value = append(s.Nodes[i-1].Links.Value, cluster.Link{Name: "eth1", State: "up", HardwareAddr: MAC(i + 10)})
		AddAddress(i, fmt.Sprintf("192.0.2.%d/24", i+100), "eth1")(s)
	}
}

// ExternalClusterEndpoint points the cluster endpoint at a server that is neither a VIP nor a node.
func ExternalClusterEndpoint(status int, name string) Change {
	return func(s *cluster.Snapshot) {
		EndpointResolvesTo("198.51.100.9")(s)
		s.Kubeconfig, s.EndpointServer = s.ClusterEndpoint, cluster.Got(EndpointResponse(status, name))
	}
}

// AddKubeconfig adds a kubeconfig with the given URL, which resolves to the VIP unless at has addresses. It also gives
// the kube-apiserver certificates the DNS names that Talos uses.
func AddKubeconfig(url string, at cluster.Endpoint) Change {
	return func(s *cluster.Snapshot) {
		if at.Name = url; at.Addresses == nil {
			at.Addresses = []netip.Addr{TestVIP}
		}
		s.Kubeconfig = &at
		for _, n := range s.Each() {
			n.APIServer.Value.Certificate.DNSNames = []string{n.Name, "kubernetes"}
		}
	}
}

// RejectsTalosconfig makes the running node i reject the talosconfig.
func RejectsTalosconfig(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, APIServer: n.APIServer, Reachable: Missing[bool](cluster.WrongCertificate)}
	})
}

// TalosconfigExpiresIn makes the talosconfig expire in the given number of days.
func TalosconfigExpiresIn(days int) Change {
	return func(s *cluster.Snapshot) { s.CredentialsExpire = TestTime.AddDate(0, 0, days) }
}

// RequiresAuthentication makes node i's kube-apiserver reject anonymous requests.
func RequiresAuthentication(i int) Change { return SetNodeResponse(i, APIServerResponse(i, 401)) }

// EndpointResponse returns the response of a server whose certificate has the given DNS name.
func EndpointResponse(status int, name string) cluster.APIServer {
	return cluster.APIServer{Answered: true, Status: status, Certificate: cluster.Certificate{Fingerprint: "other", DNSNames: []string{name}}}
}

// EndpointResolvesTo makes the cluster endpoint a DNS name with the given addresses. Without addresses, the name does
// not resolve.
func EndpointResolvesTo(addrs ...string) Change {
	const name = "https://k8s.example:6443"
	return func(s *cluster.Snapshot) {
		s.ClusterEndpoint = &cluster.Endpoint{Name: name}
		for _, addr := range addrs {
			s.ClusterEndpoint.Addresses = append(s.ClusterEndpoint.Addresses, netip.MustParseAddr(addr))
		}
		if len(addrs) == 0 {
			s.ClusterEndpoint.Error = "cannot resolve k8s.example"
		}
		for _, n := range s.Each() {
			n.Endpoint = cluster.Got(name)
		}
	}
}

// KubeletWaiting makes node i's kubelet wait, with the given reason.
func KubeletWaiting(i int, why string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Services.Value[1] = cluster.Service{ID: "kubelet", State: "Waiting", Why: why}
	})
}

// ReduceToOwnerCommandFacts reduces a snapshot to the facts that "vipctl owner" collects (see talos.Elections).
func ReduceToOwnerCommandFacts(s *cluster.Snapshot) *cluster.Snapshot {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Alarms, n.Clock = cluster.Fact[[]cluster.Alarm]{}, cluster.Fact[cluster.Clock]{}
		n.Endpoint, n.Advertise = cluster.Fact[string]{}, cluster.Fact[[]netip.Addr]{}
		n.KubePrism, n.NDISCNotify = cluster.Fact[bool]{}, cluster.Fact[bool]{}
	}
	if s.VIP(PrivateVIP) == nil { // owner reads the kubeconfig only to classify a VIP on another network
		s.Kubeconfig = nil
	}
	if s.Earlier != nil {
		ReduceToOwnerCommandFacts(s.Earlier)
	}
	return s
}

// ReduceToEtcdCommandFacts reduces a snapshot to the facts that "vipctl etcd" collects, which all come from the Talos API.
func ReduceToEtcdCommandFacts(s *cluster.Snapshot) *cluster.Snapshot {
	for i := range s.VIPs {
		s.VIPs[i] = cluster.VIP{Addr: s.VIPs[i].Addr}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.APIServer, n.Apid, n.Neighbour = cluster.Fact[cluster.APIServer]{}, cluster.Fact[cluster.Certificate]{}, cluster.Fact[cluster.Neighbour]{}
	}
	s.Kubeconfig, s.Earlier = nil, nil
	return s
}

// RepeatedOOMKills makes node i's kube-apiserver run now, but be OOM-killed every few minutes.
func RepeatedOOMKills(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		ended := cluster.ContainerEnd{Reason: "OOMKilled", ExitCode: 137, StartedAt: TestTime.Add(-3 * time.Minute), At: TestTime.Add(-2 * time.Minute)}
		n.StaticPod.Value.Restarts, n.StaticPod.Value.Ended = 25, ended
	})
}

// TalosAPITimesOutDirectly makes node i's Talos API respond only through cp-1, while its kube-apiserver responds
// directly.
func TalosAPITimesOutDirectly(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Via, n.ViaReason, n.ViaCause = "192.0.2.1", "request timed out", cluster.Silent
	})
}

// Faults maps descriptions to single-node faults, for tests that combine faults.
var Faults = map[string]func(i int) Change{
	"off": PoweredOff, "does not speak": func(i int) Change { return Down(i, cluster.Silent) }, "etcd stopped": EtcdStopped, "leaderless": Leaderless,
	"rebooting":               func(i int) Change { return SetStage(i, cluster.Stage{Stage: "rebooting"}) },
	"alarm":                   func(i int) Change { return RaiseAlarm(MemberID(i), "NOSPACE") },
	"dead kube-apiserver":     func(i int) Change { return SetNodeResponse(i, APIServerResponse(i, 500)) },
	"does not campaign":       func(i int) Change { return SetCampaigningLinks(i) },
	"waits to join":           func(i int) Change { return NonMember(i, "Preparing") },
	"was removed":             func(i int) Change { return NonMember(i, "Waiting") },
	"has the VIP":             func(i int) Change { return AddAddress(i, "192.0.2.50/32", "eth0") },
	"is looked for elsewhere": func(i int) Change { return WrongPeerAddress("198.51.100.", i) },
	"is read through another": QueriedThroughFirstNode,
	"does not reach the next": func(i int) Change {
		return func(s *cluster.Snapshot) {
			if i < len(s.Nodes) {
				Partitioned(i, i+1)(s)
			}
		}
	},
	"its kubelet does not run":    func(i int) Change { return SetKubeletState(i, "Failed") },
	"crashes again and again":     func(i int) Change { return BootedAfterCrash(i, 2, time.Minute) },
	"its etcd ends all the time":  func(i int) Change { return EtcdExits(i, 2*time.Minute, time.Minute) },
	"an argument of etcd is gone": func(i int) Change { return SetEtcdArgument(i, "enable-v2") },
	"only its Talos API is dead":  TalosAPIDown,
	"follows itself":              func(i int) Change { return SetEtcdLeader(i, MemberID(i)) },
	"stalls": func(i int) Change {
		return func(s *cluster.Snapshot) {
			for j := range s.Nodes {
				SetEtcdResponseTime(j+1, max(0.01, s.Nodes[j].EtcdTook.Value))(s)
			}
			SetEtcdResponseTime(i, 2)(s)
		}
	},
	"does not report whether it campaigns": func(i int) Change {
		return EditNode(i, func(n *cluster.Node) { n.Campaigns = Missing[[]string](cluster.Silent) })
	},
	"its configuration has the VIP": func(i int) Change { return AddAddressSpec(i, "192.0.2.50/32", "eth0", "configuration") },
	"peers not asked": func(i int) Change {
		return EditNode(i, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} })
	},
}

// JumboFramesOnOneNode gives cp-3 a larger MTU than the other nodes.
func JumboFramesOnOneNode(s *cluster.Snapshot) {
	for i, size := range []uint32{1500, 1500, 9000} {
		SetMTU(i+1, size)(s)
	}
}

// OwnershipFactsOnly keeps only the facts that are needed to determine the VIP owner.
func OwnershipFactsOnly(s *cluster.Snapshot) {
	s.VIPs[0].APIServer = cluster.Got(cluster.APIServer{Certificate: APIServerResponse(1, 0).Certificate})
	for i := range s.Nodes {
		n := s.Nodes[i]
		s.Nodes[i] = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: n.Reachable, Hostname: n.Hostname, Type: n.Type, Addresses: n.Addresses, VIPs: n.VIPs, NodeIPs: n.NodeIPs,
			Layers: n.Layers, Links: n.Links, Version: n.Version, Stage: n.Stage, Campaigns: n.Campaigns, Members: n.Members,
			APIServer: cluster.Got(cluster.APIServer{Certificate: n.APIServer.Value.Certificate})}
	}
}

// AccessedThroughProxy marks the nodes as accessed through a proxy.
func AccessedThroughProxy(s *cluster.Snapshot) { s.Forwarded = true }

// MACOf returns the MAC address of the node's eth0.
func MACOf(n *cluster.Node) string {
	i := slices.IndexFunc(n.Links.Value, func(l cluster.Link) bool { return l.Name == "eth0" })
	return n.Links.Value[i].HardwareAddr
}

// SimulateReactionToFault applies the cluster's reaction to a fault. The VIP moves to a node in the election.
// Without quorum, no member has a leader and no kube-apiserver is ready.
func SimulateReactionToFault(s *cluster.Snapshot) {
	runs := func(n cluster.Node) bool { return n.Etcd.Known() || n.APIServer.Value.Status == 200 }
	lost := len(slices.DeleteFunc(slices.Clone(s.Nodes), runs)) > len(s.Nodes)/2
	var owner *cluster.Node
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if lost && n.Etcd.Known() {
			n.Etcd.Value.Leader, n.Members, n.Campaigns = "", Missing[[]cluster.Member](cluster.Failed), cluster.Got([]string{})
			n.APIServer.Value.Status, n.StaticPod.Value.Ready = 500, false
		}
		if _, holds := n.Holds(s.VIPs[0].Addr); len(n.Campaigns.Value) > 0 && (owner == nil || holds) {
			owner = n
		}
	}
	v := &s.VIPs[0]
	*v = cluster.VIP{Addr: v.Addr, APIServer: cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no route to host"})}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Addresses.Value = slices.DeleteFunc(slices.Clone(n.Addresses.Value), func(a cluster.Address) bool { return a.Prefix.Addr() == v.Addr })
		if n == owner {
			n.Addresses.Value = append(n.Addresses.Value, cluster.Address{Prefix: netip.PrefixFrom(v.Addr, 32), Link: "eth0"})
			n.Layers.Value = append(slices.Clone(n.Layers.Value), cluster.Layered{Prefix: netip.PrefixFrom(v.Addr, 32), Link: "eth0", Layer: "operator"})
			v.APIServer, v.ARP = n.APIServer, cluster.Got([]cluster.ARPReply{{HardwareAddr: MACOf(n)}})
		}
	}
}
