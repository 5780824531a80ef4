package snap

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// HeldBoot is a node that booted 52 minutes ago, and has not ended its boot, because a service waits for a device.
func HeldBoot(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Stage.Value = cluster.Stage{Stage: "booting", Ready: true}
		n.BootTime.Value = TestTime.Add(-52 * time.Minute)
		n.Services.Value = append(slices.Clone(n.Services.Value), cluster.Service{ID: "ext-qemu-guest-agent", State: "Waiting", Why: `Waiting for file "/dev/virtio-ports/org.qemu.guest_agent.0" to exist`})
	})
}

// NoMounts has a node's kubelet not start because the kernel refuses another mount.
func NoMounts(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Services.Value = []cluster.Service{n.Services.Value[0], {ID: "kubelet", State: "Waiting",
			Why: `Error running Containerd(kubelet), going to restart forever: failed to create task: "kubelet": failed to create shim task: error mounting "/var/mnt/a" to rootfs at "/var/mnt/a": mount src=/var/mnt/a, dst=/var/mnt/a, flags=MS_BIND: no space left on device`}}
	})
}

// NotGiven is a node for whose kubelet Talos has no kube-apiserver.
func NotGiven(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
		n.APIServerPort, n.StaticPod, n.KubernetesReady = Missing[uint16](cluster.Absent), Missing[cluster.APIServerPod](cluster.Absent), Missing[bool](cluster.Absent)
	})
}

// WithDHCP has etcd use an address that a node has from DHCP, beside its fixed one.
func WithDHCP(i int) Change {
	return func(s *cluster.Snapshot) {
		addr := fmt.Sprintf("192.0.2.%d", 60+i)
		Carries(i, addr+"/24", "eth0")(s)
		Wanted(i, addr+"/24", "eth0", "operator")(s)
		Wanted(i, NodeAddr(i).String()+"/24", "eth0", "platform")(s)
		MovedTo("192.0.2.6", i)(s)
	}
}

// OnVPN has etcd and the kubelet of a node use the address that a VPN has given it.
func OnVPN(i int) Change {
	return func(s *cluster.Snapshot) {
		addr := fmt.Sprintf("100.64.0.%d", i)
		Carries(i, addr+"/32", "tailscale0")(s)
		s.Nodes[i-1].NodeIPs.Value = []netip.Addr{netip.MustParseAddr(addr)}
		AllList(func(l []cluster.Member) []cluster.Member {
			l[i-1].PeerURLs = []string{"https://" + addr + ":2380"}
			return l
		})(s)
	}
}

// HangsTo has the etcd of a node open a connection to which nothing responds.
func HangsTo(i int, to string) Change {
	return Node(i, func(n *cluster.Node) {
		n.Peers.Value = append(n.Peers.Value, cluster.Connection{Local: netip.AddrPortFrom(NodeAddr(i), 50001), Remote: netip.MustParseAddrPort(to), State: "SYN_SENT"})
	})
}

// TwoLinks gives a node a second link in the network of the first.
func TwoLinks(i int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Links.Value = append(s.Nodes[i-1].Links.Value, cluster.Link{Name: "eth1", State: "up", HardwareAddr: Hardware(i + 10)})
		Carries(i, fmt.Sprintf("192.0.2.%d/24", i+100), "eth1")(s)
	}
}

// EndpointServer has the cluster's endpoint lead to a server that is neither a VIP nor a node's address.
func EndpointServer(status int, name string) Change {
	return func(s *cluster.Snapshot) {
		EndpointIs("198.51.100.9")(s)
		s.Kubeconfig, s.EndpointServer = s.ClusterEndpoint, cluster.Got(EndpointAnswer(status, name))
	}
}

// Kubeconfig leads by that URL to the VIP, unless it has other addresses; the certificates of the kube-apiservers have the names that Talos gives them.
func Kubeconfig(url string, at cluster.Endpoint) Change {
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

// RefusesUs has a node that runs not take the talosconfig.
func RefusesUs(i int) Change {
	return Node(i, func(n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, APIServer: n.APIServer, Reachable: Missing[bool](cluster.WrongCertificate)}
	})
}

// Lasts has the talosconfig expire in so many days.
func Lasts(days int) Change {
	return func(s *cluster.Snapshot) { s.CredentialsExpire = TestTime.AddDate(0, 0, days) }
}

// WantsLogin makes a kube-apiserver refuse requests without credentials.
func WantsLogin(i int) Change { return ServerOf(i, APIServer(i, 401)) }

// EndpointAnswer is an answer of a server whose certificate has that name.
func EndpointAnswer(status int, name string) cluster.APIServer {
	return cluster.APIServer{Answered: true, Status: status, Certificate: cluster.Certificate{Fingerprint: "other", DNSNames: []string{name}}}
}

// EndpointIs has the cluster's endpoint be a name with these addresses, which does not resolve if there are none.
func EndpointIs(addrs ...string) Change {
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

// KubeletSays has the last event of a node's kubelet say why it does not run.
func KubeletSays(i int, why string) Change {
	return Node(i, func(n *cluster.Node) {
		n.Services.Value[1] = cluster.Service{ID: "kubelet", State: "Waiting", Why: why}
	})
}

// AsOwner leaves of a snapshot what "vipctl owner" would have asked for: see talos.Elections.
func AsOwner(s *cluster.Snapshot) *cluster.Snapshot {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		n.Alarms, n.Clock = cluster.Fact[[]cluster.Alarm]{}, cluster.Fact[cluster.Clock]{}
		n.Endpoint, n.Advertise = cluster.Fact[string]{}, cluster.Fact[[]netip.Addr]{}
		n.KubePrism, n.NDISCNotify = cluster.Fact[bool]{}, cluster.Fact[bool]{}
	}
	s.Kubeconfig = nil
	if s.Earlier != nil {
		AsOwner(s.Earlier)
	}
	return s
}

// AsEtcd leaves what "vipctl etcd" would have asked for: the Talos API alone.
func AsEtcd(s *cluster.Snapshot) *cluster.Snapshot {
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

// EndsOften has a node's kube-apiserver run now, and be killed for lack of memory every few minutes.
func EndsOften(i int) Change {
	return Node(i, func(n *cluster.Node) {
		ended := cluster.ContainerEnd{Reason: "OOMKilled", ExitCode: 137, StartedAt: TestTime.Add(-3 * time.Minute), At: TestTime.Add(-2 * time.Minute)}
		n.StaticPod.Value.Restarts, n.StaticPod.Value.Ended = 25, ended
	})
}

// StallsHere is a node whose Talos API responds only through cp-1, although its kube-apiserver responds from here.
func StallsHere(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Via, n.ViaReason, n.ViaCause = "192.0.2.1", "request timed out", cluster.Silent
	})
}

// Troubles are changes of one node, for clusters made by chance.
var Troubles = map[string]func(i int) Change{
	"off": Off, "does not speak": func(i int) Change { return Down(i, cluster.Silent) }, "etcd stopped": EtcdStopped, "leaderless": Leaderless,
	"rebooting":               func(i int) Change { return Stage(i, cluster.Stage{Stage: "rebooting"}) },
	"alarm":                   func(i int) Change { return Alarm(MemberID(i), "NOSPACE") },
	"dead kube-apiserver":     func(i int) Change { return ServerOf(i, APIServer(i, 500)) },
	"does not campaign":       func(i int) Change { return Campaigns(i) },
	"waits to join":           func(i int) Change { return Outsider(i, "Preparing") },
	"was removed":             func(i int) Change { return Outsider(i, "Waiting") },
	"has the VIP":             func(i int) Change { return Carries(i, "192.0.2.50/32", "eth0") },
	"is looked for elsewhere": func(i int) Change { return MovedTo("198.51.100.", i) },
	"is read through another": Via,
	"does not reach the next": func(i int) Change {
		return func(s *cluster.Snapshot) {
			if i < len(s.Nodes) {
				Parted(i, i+1)(s)
			}
		}
	},
	"its kubelet does not run":    func(i int) Change { return KubeletIs(i, "Failed") },
	"crashes again and again":     func(i int) Change { return Crashed(i, 2, time.Minute) },
	"its etcd ends all the time":  func(i int) Change { return EtcdEnds(i, 2*time.Minute, time.Minute) },
	"an argument of etcd is gone": func(i int) Change { return Argument(i, "enable-v2") },
	"only its Talos API is dead":  Mute,
	"follows itself":              func(i int) Change { return Follows(i, MemberID(i)) },
	"stalls": func(i int) Change {
		return func(s *cluster.Snapshot) {
			for j := range s.Nodes {
				Takes(j+1, max(0.01, s.Nodes[j].EtcdTook.Value))(s)
			}
			Takes(i, 2)(s)
		}
	},
	"does not report whether it campaigns": func(i int) Change {
		return Node(i, func(n *cluster.Node) { n.Campaigns = Missing[[]string](cluster.Silent) })
	},
	"its configuration has the VIP": func(i int) Change { return Wanted(i, "192.0.2.50/32", "eth0", "configuration") },
	"peers not asked": func(i int) Change {
		return Node(i, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} })
	},
}

// Jumbo lets one node send larger packets than the others.
func Jumbo(s *cluster.Snapshot) {
	for i, size := range []uint32{1500, 1500, 9000} {
		PacketsUpTo(i+1, size)(s)
	}
}

// OwnersOnly leaves what vipctl owner asks for.
func OwnersOnly(s *cluster.Snapshot) {
	s.VIPs[0].APIServer = cluster.Got(cluster.APIServer{Certificate: APIServer(1, 0).Certificate})
	for i := range s.Nodes {
		n := s.Nodes[i]
		s.Nodes[i] = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: n.Reachable, Hostname: n.Hostname, Type: n.Type, Addresses: n.Addresses, VIPs: n.VIPs, NodeIPs: n.NodeIPs,
			Layers: n.Layers, Links: n.Links, Version: n.Version, Stage: n.Stage, Campaigns: n.Campaigns, Members: n.Members,
			APIServer: cluster.Got(cluster.APIServer{Certificate: n.APIServer.Value.Certificate})}
	}
}

// Forwarded has the nodes be reached through a proxy.
func Forwarded(s *cluster.Snapshot) { s.Forwarded = true }

// MacOf is the hardware address of a node's link.
func MacOf(n *cluster.Node) string {
	i := slices.IndexFunc(n.Links.Value, func(l cluster.Link) bool { return l.Name == "eth0" })
	return n.Links.Value[i].HardwareAddr
}

// Settle has the rest of the cluster do what it does after a fault: a VIP goes to a node that campaigns for it, and without
// a majority no etcd has a leader and no kube-apiserver is ready.
func Settle(s *cluster.Snapshot) {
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
			v.APIServer, v.ARP = n.APIServer, cluster.Got([]cluster.ARPReply{{HardwareAddr: MacOf(n)}})
		}
	}
}
