// Package snap builds snapshots of clusters, for tests only.
package snap

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// The VIP, and when the snapshots were taken.
var (
	TestVIP  = netip.MustParseAddr("192.0.2.50")
	TestTime = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
)

// Missing is a fact that could not be learned.
func Missing[T any](reason cluster.Reason) cluster.Fact[T] {
	return cluster.Fact[T]{Reason: reason, Detail: "because of " + string(reason)}
}

// Load reads a saved snapshot.
func Load(t testing.TB, file string) *cluster.Snapshot {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s, err := cluster.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Change is one thing that differs from a healthy cluster.
type Change func(*cluster.Snapshot)

// Healthy is a cluster of n nodes, cp-1 and so on, at 192.0.2.1 and so on, with the VIP on
// cp-1, which also leads etcd.
func Healthy(n int, changes ...Change) *cluster.Snapshot {
	s := &cluster.Snapshot{
		APIVersion: cluster.APIVersion, Kind: cluster.Kind, TakenAt: TestTime, CredentialsExpire: TestTime.AddDate(1, 0, 0),
		VIPs: []cluster.VIP{{Addr: TestVIP, APIServer: cluster.Got(APIServer(1, 200))}},
	}
	var members []cluster.Member
	for i := 1; i <= n; i++ {
		members = append(members, cluster.Member{
			ID: MemberID(i), Hostname: NodeName(i), PeerURLs: []string{fmt.Sprintf("https://%s:2380", NodeAddr(i))},
		})
		s.Endpoints = append(s.Endpoints, cluster.Endpoint{Name: NodeAddr(i).String(), Addresses: []netip.Addr{NodeAddr(i)}})
	}
	for i := 1; i <= n; i++ {
		s.Nodes = append(s.Nodes, HealthyNode(i, members))
	}
	Carries(1, "192.0.2.50/32", "eth0")(s)
	for _, c := range changes {
		c(s)
	}
	return s
}

// HealthyNode is node i of a healthy cluster.
func HealthyNode(i int, members []cluster.Member) cluster.Node {
	return cluster.Node{
		Name: NodeName(i), Addr: NodeAddr(i), Reachable: cluster.Got(true),
		Hostname: cluster.Got(NodeName(i)), Type: cluster.Got("controlplane"),
		Version:   cluster.Got(cluster.Version{Tag: "v1.13.9", Platform: "metal"}),
		Stage:     cluster.Got(cluster.Stage{Stage: "running", Ready: true}),
		BootTime:  cluster.Got(TestTime.Add(-time.Hour)),
		Kernel:    cluster.Got(cluster.Kernel{BootedAt: TestTime.Add(-time.Hour), Uptime: 3600}),
		Addresses: cluster.Got([]cluster.Address{{Prefix: netip.PrefixFrom(NodeAddr(i), 24), Link: "eth0"}}),
		Links:     cluster.Got([]cluster.Link{{Name: "eth0", State: "up", HardwareAddr: Hardware(i)}}),
		VIPs:      cluster.Got([]netip.Addr{TestVIP}),
		NodeIPs:   cluster.Got([]netip.Addr{NodeAddr(i)}),
		Services: cluster.Got([]cluster.Service{
			{ID: "etcd", State: "Running", Healthy: true, HealthKnown: true},
			{ID: "kubelet", State: "Running", Healthy: true, HealthKnown: true},
		}),
		Campaigns: cluster.Got([]string{"eth0"}),
		Clock:     cluster.Got(cluster.Clock{Ahead: 0.01 * float64(i), Error: 0.02}),
		Members:   cluster.Got(append([]cluster.Member{}, members...)),
		Etcd:      cluster.Got(cluster.EtcdStatus{MemberID: MemberID(i), Leader: MemberID(1), Term: 3, Index: 900, AppliedIndex: 900}),
		Alarms:    cluster.Got([]cluster.Alarm{}),
		Advertise: cluster.Got([]netip.Addr{NodeAddr(i)}),
		APIServer: cluster.Got(APIServer(i, 200)),
		StaticPod: cluster.Got(cluster.APIServerPod{Phase: "Running", Ready: true}),
		Peers:     cluster.Got(Connections(i, members)), EtcdConfig: cluster.Got(cluster.EtcdConfig{}),
		Endpoint: cluster.Got("https://192.0.2.50:6443"), KubePrism: cluster.Got(true), KubernetesReady: cluster.Got(true),
	}
}

// Connections are those of a node's etcd with all others, one each way.
func Connections(i int, members []cluster.Member) []cluster.Connection {
	list := []cluster.Connection{}
	for j := range members {
		if j+1 != i {
			list = append(list, Connection(i, j+1, "ESTABLISHED"),
				cluster.Connection{Local: netip.AddrPortFrom(NodeAddr(i), 2380), Remote: netip.AddrPortFrom(NodeAddr(j+1), 40000), State: "ESTABLISHED"})
		}
	}
	return list
}

// Connection is one that node i opened to the etcd of node j.
func Connection(i, j int, state string) cluster.Connection {
	return cluster.Connection{Local: netip.AddrPortFrom(NodeAddr(i), 50000), Remote: netip.AddrPortFrom(NodeAddr(j), 2380), State: state}
}

// Parted has two members not reach each other: what was open stays open for a while, and new connections
// hang.
func Parted(i, j int) Change {
	return func(s *cluster.Snapshot) {
		Hangs(i, j, 6)(s)
		Hangs(j, i, 6)(s)
	}
}

// Hangs makes node i open that many connections to the etcd of node j, which are not answered and which j does not show.
func Hangs(i, j, times int) Change {
	return func(s *cluster.Snapshot) {
		for k := range times {
			c := Connection(i, j, "SYN_SENT")
			c.Local = netip.AddrPortFrom(c.Local.Addr(), c.Local.Port()+uint16(k))
			s.Nodes[i-1].Peers.Value = append(s.Nodes[i-1].Peers.Value, c)
		}
	}
}

// ShutsOut has a node drop what the etcds of the others send to open a connection, in both looks.
func ShutsOut(i int) Change {
	drops := func(s *cluster.Snapshot) {
		All(ConfirmedTo)(s)
		for j := range s.Nodes {
			n := &s.Nodes[j]
			isToHere := func(c cluster.Connection) bool { return c.Remote == netip.AddrPortFrom(NodeAddr(i), 2380) }
			if n.Peers.Value = slices.DeleteFunc(n.Peers.Value, isToHere); j+1 != i {
				Hangs(j+1, i, 2)(s)
			}
		}
	}
	return func(s *cluster.Snapshot) {
		drops(s)
		s.Earlier = Healthy(len(s.Nodes), drops)
	}
}

// ConfirmedTo has all that a node has sent to other etcds be confirmed.
func ConfirmedTo(i int) Change {
	return Node(i, func(n *cluster.Node) {
		for i := range n.Peers.Value {
			n.Peers.Value[i].Timer = "KEEPALIVE"
		}
	})
}

// Unconfirmed has node i send data to the etcd of node j so many times again, on a connection that stays open.
func Unconfirmed(i, j int, times uint64) Change {
	return func(s *cluster.Snapshot) {
		for k := range s.Nodes[i-1].Peers.Value {
			if c := &s.Nodes[i-1].Peers.Value[k]; *c == Connection(i, j, "ESTABLISHED") {
				c.Timer, c.Retransmits = "ON", times
				s.Nodes[j-1].Peers.Value = append(s.Nodes[j-1].Peers.Value, cluster.Connection{Local: c.Remote, Remote: c.Local, State: "ESTABLISHED"})
			}
		}
	}
}

// Closes has node i wait for node j to confirm the end of a connection, of which that has not heard.
func Closes(i, j int) Change {
	return func(s *cluster.Snapshot) {
		c := Connection(i, j, "FIN_WAIT1")
		c.Local = netip.AddrPortFrom(c.Local.Addr(), 60000)
		s.Nodes[i-1].Peers.Value = append(s.Nodes[i-1].Peers.Value, c)
		s.Nodes[j-1].Peers.Value = append(s.Nodes[j-1].Peers.Value, cluster.Connection{Local: c.Remote, Remote: c.Local, State: "ESTABLISHED"})
	}
}

// Connects has node i open a connection to the etcd of node j.
func Connects(i, j int) Change {
	return func(s *cluster.Snapshot) {
		c := Connection(i, j, "ESTABLISHED")
		c.Local = netip.AddrPortFrom(c.Local.Addr(), 61000)
		s.Nodes[i-1].Peers.Value = append(s.Nodes[i-1].Peers.Value, c)
	}
}

// Forgets has node i know nothing of the connections that are open on the other side, as after a reboot.
func Forgets(i int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Peers.Value = slices.DeleteFunc(s.Nodes[i-1].Peers.Value, func(c cluster.Connection) bool { return c.Remote.Port() == 60000 })
	}
}

// MovedTo has etcd look for members at other addresses than their nodes'.
func MovedTo(addr string, which ...int) Change {
	return AllList(func(l []cluster.Member) []cluster.Member {
		for j := range l {
			for _, i := range which {
				if l[j].ID == MemberID(i) {
					l[j].PeerURLs = []string{fmt.Sprintf("https://%s%d:2380", addr, i)}
				}
			}
		}
		return l
	})
}

// APIServer is the answer of the kube-apiserver of node i.
func APIServer(i, status int) cluster.APIServer {
	return cluster.APIServer{Answered: true, Status: status, Certificate: cluster.Certificate{
		Fingerprint: fmt.Sprintf("f%d", i), Addresses: []netip.Addr{NodeAddr(i), TestVIP}, NotAfter: TestTime.AddDate(0, 10, 0),
	}}
}

// NodeName is that of node i.
func NodeName(i int) string { return fmt.Sprintf("cp-%d", i) }

// NodeAddr is that of node i.
func NodeAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }

// MemberID is that of the member of etcd on node i.
func MemberID(i int) string { return fmt.Sprintf("a%d", i) }

// Hardware is the hardware address of node i's link.
func Hardware(i int) string { return fmt.Sprintf("02:00:00:00:00:%02x", i) }

// Node changes one node.
func Node(i int, change func(*cluster.Node)) Change {
	return func(s *cluster.Snapshot) { change(&s.Nodes[i-1]) }
}

// All makes a change on each node.
func All(one func(i int) Change) Change {
	return func(s *cluster.Snapshot) {
		for i := range s.Nodes {
			one(i + 1)(s)
		}
	}
}

// Down is a node that is gone for that reason.
func Down(i int, reason cluster.Reason) Change {
	return Node(i, func(n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: Missing[bool](reason), APIServer: cluster.Got(cluster.APIServer{Reason: reason, Error: "no response"})}
	})
}

// Off is a node without power: the others' etcds try to reach its own in vain.
func Off(i int) Change {
	return func(s *cluster.Snapshot) {
		Down(i, cluster.NoConnection)(s)
		for j := range s.Nodes {
			for k := range s.Nodes[j].Peers.Value {
				if c := &s.Nodes[j].Peers.Value[k]; c.Remote.Addr() == NodeAddr(i) && c.Remote.Port() == 2380 {
					c.State = "SYN_SENT"
				}
			}
		}
	}
}

// Mute is a node whose Talos API alone is dead.
func Mute(i int) Change {
	return func(s *cluster.Snapshot) {
		Down(i, cluster.Refused)(s)
		s.Nodes[i-1].APIServer = cluster.Got(APIServer(i, 200))
	}
}

// KubeletIs puts a node's kubelet into that state.
func KubeletIs(i int, state string) Change { return Node(i, Service1("kubelet", state, false)) }

// Crashed is a node that booted 20 s ago after a crash. Its kube-apiserver has been started again so many times, and had
// run for so long before.
func Crashed(i, restarts int, ran time.Duration) Change {
	return Node(i, func(n *cluster.Node) {
		boot := TestTime.Add(-20 * time.Second)
		found := boot.Add(5 * time.Second)
		n.BootTime, n.Kernel = cluster.Got(boot), cluster.Got(cluster.Kernel{BootedAt: boot, Uptime: 20})
		n.StaticPod.Value.Restarts, n.StaticPod.Value.StartedAt = restarts, found
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Unknown", ExitCode: 255, StartedAt: found.Add(-ran), At: found}
	})
}

// ShutDown has a node boot after it was shut down in good order.
func ShutDown(i int) Change {
	return Node(i, func(n *cluster.Node) {
		boot := TestTime.Add(-5 * time.Minute)
		n.BootTime, n.Kernel = cluster.Got(boot), cluster.Got(cluster.Kernel{BootedAt: boot, Uptime: 300})
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Completed", At: boot.Add(-time.Minute)}
	})
}

// EtcdEnds has a node's etcd end by itself so long ago.
func EtcdEnds(i int, ago ...time.Duration) Change {
	return Node(i, func(n *cluster.Node) {
		if len(n.Services.Value) == 0 { // another trouble keeps the node from telling them
			return
		}
		for _, d := range ago {
			n.Services.Value[0].EndedAt += cluster.TimesOf(TestTime.Add(-d))
		}
	})
}

// Killed is a node whose kube-apiserver was ended by SIGKILL.
func Killed(i int) Change {
	return Node(i, func(n *cluster.Node) { n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Error", ExitCode: 137} })
}

// NoTimeServer returns a node whose time servers do not answer, or that is configured without any.
func NoTimeServer(servers ...string) func(i int) Change {
	return func(i int) Change {
		return Node(i, func(n *cluster.Node) {
			n.Clock = Missing[cluster.Clock](cluster.Silent)
			n.TimeSync = cluster.Got(cluster.TimeSync{Disabled: len(servers) == 0, Servers: servers})
		})
	}
}

// Elsewhere is a node behind a router.
func Elsewhere(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Addresses = cluster.Got([]cluster.Address{{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 51, 100, byte(i)}), 24), Link: "eth0"}})
	})
}

// OnVIP changes what was seen of the VIP.
func OnVIP(change func(*cluster.VIP)) Change { return func(s *cluster.Snapshot) { change(&s.VIPs[0]) } }

// Server is what answers on the VIP.
func Server(answer cluster.APIServer) Change {
	return OnVIP(func(v *cluster.VIP) { v.APIServer = cluster.Got(answer) })
}

// ServerOf is what answers on a node's own address.
func ServerOf(i int, answer cluster.APIServer) Change {
	return Node(i, func(n *cluster.Node) { n.APIServer = cluster.Got(answer) })
}

// Carries puts an address on a node's link.
func Carries(i int, prefix, link string) Change {
	return Node(i, func(n *cluster.Node) {
		n.Addresses = cluster.Got(append([]cluster.Address{{Prefix: netip.MustParsePrefix(prefix), Link: link}}, n.Addresses.Value...))
	})
}

// OnlyCarries leaves a node that address alone.
func OnlyCarries(i int, prefix, link string) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Addresses.Value = nil
		Carries(i, prefix, link)(s)
	}
}

// Lets takes the VIP from cp-1.
func Lets() Change { return OnlyCarries(1, "192.0.2.1/24", "eth0") }

// Moved gives the VIP of cp-1 to another node.
func Moved(i int) Change {
	return func(s *cluster.Snapshot) {
		Lets()(s)
		Carries(i, "192.0.2.50/32", "eth0")(s)
		Server(APIServer(i, 200))(s)
	}
}

// Wanted adds the layer of Talos that assigns the prefix on the node's link, none if layer is "".
func Wanted(i int, prefix, link, layer string) Change {
	return Node(i, func(n *cluster.Node) {
		n.Layers = cluster.Got(n.Layers.Value)
		if layer != "" {
			n.Layers = cluster.Got(append(n.Layers.Value, cluster.Layered{Prefix: netip.MustParsePrefix(prefix), Link: link, Layer: layer}))
		}
	})
}

// Answering are the hardware addresses that answer for the VIP on the segment.
func Answering(hardware ...string) Change {
	return OnVIP(func(v *cluster.VIP) {
		v.ARP = cluster.Got([]cluster.ARPReply{})
		for _, hw := range hardware {
			v.ARP.Value = append(v.ARP.Value, cluster.ARPReply{HardwareAddr: hw})
		}
	})
}

// Elects adds the queue as the next node's etcd tells it, at that revision. A candidate is
// a host name; its lease has 41 of 60 s left.
func Elects(revision int64, hosts ...string) Change {
	return OnVIP(func(v *cluster.VIP) {
		e := cluster.Election{Revision: revision, Candidates: []cluster.Candidate{}}
		for i, host := range hosts {
			e.Candidates = append(e.Candidates, cluster.Candidate{Key: fmt.Sprint("key-", i+1), Hostname: host, Lease: fmt.Sprint("64", i+1), TTL: cluster.Got(60.0), Remaining: cluster.Got(41.0)})
		}
		v.Elections = append(v.Elections, cluster.ElectionView{Node: NodeName(len(v.Elections) + 1), Election: cluster.Got(e)})
	})
}

// Etcd changes what one member says of itself.
func Etcd(i int, change func(*cluster.EtcdStatus)) Change {
	return Node(i, func(n *cluster.Node) { change(&n.Etcd.Value) })
}

// Follows has a member follow that leader.
func Follows(i int, leader string) Change {
	return Etcd(i, func(e *cluster.EtcdStatus) { e.Leader = leader })
}

// Later gives a node its second sample, a second later.
func Later(i int, change func(*cluster.EtcdStatus)) Change {
	return func(s *cluster.Snapshot) {
		s.EtcdLaterAfter = 1
		said := s.Nodes[i-1].Etcd.Value
		change(&said)
		s.Nodes[i-1].EtcdLater = cluster.Got(said)
	}
}

// Grows adds entries to the log of a member.
func Grows(by uint64) func(*cluster.EtcdStatus) {
	return func(e *cluster.EtcdStatus) { e.Index += by; e.AppliedIndex += by }
}

// EtcdStopped has Talos not run etcd on the node.
func EtcdStopped(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Etcd, n.Members, n.Alarms = Missing[cluster.EtcdStatus](cluster.Refused), Missing[[]cluster.Member](cluster.Refused), Missing[[]cluster.Alarm](cluster.Refused)
		Service1("etcd", "Waiting", false)(n)
	})
}

// Hidden has our role not read the status of a node's etcd, nor its alarms, as os:reader in Talos v1.9.5.
func Hidden(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Etcd, n.Alarms = Missing[cluster.EtcdStatus](cluster.Unauthorized), Missing[[]cluster.Alarm](cluster.Unauthorized)
	})
}

// Lists changes the members as one node lists them.
func Lists(i int, change func([]cluster.Member) []cluster.Member) Change {
	return Node(i, func(n *cluster.Node) {
		if n.Members.Known() {
			n.Members.Value = change(n.Members.Value)
		}
	})
}

// AllList changes the members as every node lists them.
func AllList(edit func([]cluster.Member) []cluster.Member) Change {
	return All(func(i int) Change { return Lists(i, edit) })
}

// LastLearns makes the last member a learner.
func LastLearns(l []cluster.Member) []cluster.Member {
	l[len(l)-1].Learner = true
	return l
}

// WithoutLast leaves the last member out.
func WithoutLast(l []cluster.Member) []cluster.Member { return l[:len(l)-1] }

// Discovers has cp-1 know so many control-plane nodes by discovery.
func Discovers(nodes int) Change {
	return Node(1, func(n *cluster.Node) {
		n.Discovery = cluster.Got([]cluster.PeerAddress{{Hostname: "worker-1"}})
		for i := range nodes {
			n.Discovery.Value = append(n.Discovery.Value, cluster.PeerAddress{Hostname: NodeName(i + 1), ControlPlane: true})
		}
	})
}

// Argument gives a node's etcd an argument of its own.
func Argument(i int, name string) Change {
	return Node(i, func(n *cluster.Node) {
		n.EtcdConfig = cluster.Got(cluster.EtcdConfig{ExtraArgs: map[string]string{name: "1"}})
	})
}

// Release has node i run a release of Talos.
func Release(i int, tag string) Change {
	return Node(i, func(n *cluster.Node) { n.Version = cluster.Got(cluster.Version{Tag: tag}) })
}

// Alarm has etcd report an alarm of a member, which every member knows of.
func Alarm(member, name string) Change {
	list := []cluster.Alarm{{MemberID: member, Alarm: name}}
	return All(func(i int) Change {
		return Node(i, func(n *cluster.Node) {
			if n.Etcd.Known() {
				n.Alarms, n.Etcd.Value.Alarms = cluster.Got(list), list
			}
		})
	})
}
