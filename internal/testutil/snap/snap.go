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

// The VIP and the time of the test snapshots.
var (
	TestVIP  = netip.MustParseAddr("192.0.2.50")
	TestTime = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
)

// Missing returns a fact that is unknown for the given reason.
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

// Change modifies a snapshot of a healthy cluster.
type Change func(*cluster.Snapshot)

// Healthy returns a healthy cluster with the changes applied. Its n nodes are cp-1 at 192.0.2.1, cp-2 at 192.0.2.2,
// and so on. cp-1 owns the VIP and is the etcd leader.
func Healthy(n int, changes ...Change) *cluster.Snapshot {
	s := &cluster.Snapshot{
		APIVersion: cluster.APIVersion, Kind: cluster.Kind, TakenAt: TestTime, CredentialsExpire: TestTime.AddDate(1, 0, 0),
		VIPs:         []cluster.VIP{{Addr: TestVIP, APIServer: cluster.Got(APIServerResponse(1, 200))}},
		LeaderLeases: leaderLeases(0, ""),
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
	AddAddress(1, "192.0.2.50/32", "eth0")(s)
	for _, c := range changes {
		c(s)
	}
	if !slices.ContainsFunc(s.Each(), func(n *cluster.Node) bool { return n.APIServer.Value.Status == 200 }) {
		s.LeaderLeases = nil // vipctl reads them from a ready kube-apiserver
	}
	return s
}

// HealthyNode returns node i of a healthy cluster.
func HealthyNode(i int, members []cluster.Member) cluster.Node {
	return cluster.Node{
		Name: NodeName(i), Addr: NodeAddr(i), Reachable: cluster.Got(true),
		Hostname: cluster.Got(NodeName(i)), Type: cluster.Got("controlplane"),
		Version:   cluster.Got(cluster.Version{Tag: "v1.13.9", Platform: "metal"}),
		Stage:     cluster.Got(cluster.Stage{Stage: "running", Ready: true}),
		BootTime:  cluster.Got(TestTime.Add(-time.Hour)),
		Kernel:    cluster.Got(cluster.Kernel{BootedAt: TestTime.Add(-time.Hour), Uptime: 3600}),
		Addresses: cluster.Got([]cluster.Address{{Prefix: netip.PrefixFrom(NodeAddr(i), 24), Link: "eth0"}}),
		Links:     cluster.Got([]cluster.Link{{Name: "eth0", State: "up", HardwareAddr: MAC(i)}}),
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
		APIServer: cluster.Got(APIServerResponse(i, 200)),
		StaticPod: cluster.Got(cluster.APIServerPod{Phase: "Running", Ready: true}),
		Peers:     cluster.Got(Connections(i, members)), EtcdConfig: cluster.Got(cluster.EtcdConfig{}),
		Endpoint: cluster.Got("https://192.0.2.50:6443"), KubePrism: cluster.Got(true), KubernetesReady: cluster.Got(true),

		FailingControllers: cluster.Got([]cluster.ControllerFailure{}),
		Diagnostics:        cluster.Got([]cluster.Diagnostic{}),
		Volumes:            cluster.Got([]cluster.Volume{ephemeralVolume(100_000)}),
		DiskUsage:          cluster.Got(cluster.DiskUsage{Ephemeral: capacityMiB(100_000, 90_000)}),
		Memory:             cluster.Got(capacityMiB(4096, 2048)),
	}
}

// Connections returns the peer connections of node i's etcd: one in each direction with every other member.
func Connections(i int, members []cluster.Member) []cluster.Connection {
	list := []cluster.Connection{}
	for j := range members {
		if j+1 != i {
			inbound := Connection(j+1, i, "ESTABLISHED")
			inbound.Local, inbound.Remote = inbound.Remote, inbound.Local
			list = append(list, Connection(i, j+1, "ESTABLISHED"), inbound)
		}
	}
	return list
}

// Connection returns a connection from node i to node j's etcd.
func Connection(i, j int, state string) cluster.Connection {
	return cluster.Connection{Local: netip.AddrPortFrom(NodeAddr(i), 50000), Remote: netip.AddrPortFrom(NodeAddr(j), 2380), State: state}
}

// Partitioned makes members i and j unable to reach each other. Existing connections stay open, and new connections
// hang.
func Partitioned(i, j int) Change {
	return func(s *cluster.Snapshot) {
		PendingConnections(i, j, 6)(s)
		PendingConnections(j, i, 6)(s)
	}
}

// PendingConnections adds connection attempts from node i to node j's etcd, which get no response and which node j
// does not report.
func PendingConnections(i, j, times int) Change {
	return func(s *cluster.Snapshot) {
		for k := range times {
			c := Connection(i, j, "SYN_SENT")
			c.Local = netip.AddrPortFrom(c.Local.Addr(), c.Local.Port()+uint16(k))
			s.Nodes[i-1].Peers.Value = append(s.Nodes[i-1].Peers.Value, c)
		}
	}
}

// BlocksInboundPeers makes node i drop new peer connections from the other members, in both snapshots.
func BlocksInboundPeers(i int) Change {
	drops := func(s *cluster.Snapshot) {
		ForEachNode(PeerTrafficAcknowledged)(s)
		for j := range s.Nodes {
			n := &s.Nodes[j]
			isToHere := func(c cluster.Connection) bool { return c.Remote == netip.AddrPortFrom(NodeAddr(i), 2380) }
			if n.Peers.Value = slices.DeleteFunc(n.Peers.Value, isToHere); j+1 != i {
				PendingConnections(j+1, i, 2)(s)
			}
		}
	}
	return func(s *cluster.Snapshot) {
		drops(s)
		s.Earlier = Healthy(len(s.Nodes), drops)
	}
}

// PeerTrafficAcknowledged marks all data that node i sent to its etcd peers as acknowledged.
func PeerTrafficAcknowledged(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		for i := range n.Peers.Value {
			n.Peers.Value[i].Timer = "KEEPALIVE"
		}
	})
}

// Retransmitting sets the number of retransmissions on node i's open connection to node j's etcd.
func Retransmitting(i, j int, times uint64) Change {
	return func(s *cluster.Snapshot) {
		for k := range s.Nodes[i-1].Peers.Value {
			if c := &s.Nodes[i-1].Peers.Value[k]; *c == Connection(i, j, "ESTABLISHED") {
				c.Timer, c.Retransmits = "ON", times
			}
		}
	}
}

// UnacknowledgedClose adds a connection that node i has closed and node j still reports as established.
func UnacknowledgedClose(i, j int) Change {
	return func(s *cluster.Snapshot) {
		c := Connection(i, j, "FIN_WAIT1")
		c.Local = netip.AddrPortFrom(c.Local.Addr(), 60000)
		s.Nodes[i-1].Peers.Value = append(s.Nodes[i-1].Peers.Value, c)
		s.Nodes[j-1].Peers.Value = append(s.Nodes[j-1].Peers.Value, cluster.Connection{Local: c.Remote, Remote: c.Local, State: "ESTABLISHED"})
	}
}

// AddEstablishedConnection adds an established connection from node i to node j's etcd.
func AddEstablishedConnection(i, j int) Change {
	return func(s *cluster.Snapshot) {
		c := Connection(i, j, "ESTABLISHED")
		c.Local = netip.AddrPortFrom(c.Local.Addr(), 61000)
		s.Nodes[i-1].Peers.Value = append(s.Nodes[i-1].Peers.Value, c)
	}
}

// DropClosingConnections removes node i's end of the connections from UnacknowledgedClose, as a reboot would.
func DropClosingConnections(i int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Peers.Value = slices.DeleteFunc(s.Nodes[i-1].Peers.Value, func(c cluster.Connection) bool { return c.Remote.Port() == 60000 })
	}
}

// WrongPeerAddress sets the peer address of the given members to addr followed by the node number.
func WrongPeerAddress(addr string, which ...int) Change {
	return EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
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

// APIServerResponse returns a response from node i's kube-apiserver.
func APIServerResponse(i, status int) cluster.APIServer {
	return cluster.APIServer{Answered: true, Status: status, Certificate: cluster.Certificate{
		Fingerprint: fmt.Sprintf("f%d", i), Addresses: []netip.Addr{NodeAddr(i), TestVIP}, NotAfter: TestTime.AddDate(0, 10, 0),
	}}
}

// NodeName returns the name of node i.
func NodeName(i int) string { return fmt.Sprintf("cp-%d", i) }

// NodeAddr returns the address of node i.
func NodeAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, byte(2 + i>>8), byte(i)}) }

// MemberID returns the ID of node i's etcd member.
func MemberID(i int) string { return fmt.Sprintf("a%d", i) }

// MAC returns the MAC address of node i.
func MAC(i int) string { return fmt.Sprintf("02:00:00:00:%02x:%02x", i>>8, i&0xff) }

// EditNode changes one node.
func EditNode(i int, change func(*cluster.Node)) Change {
	return func(s *cluster.Snapshot) { change(&s.Nodes[i-1]) }
}

// ForEachNode applies a change to every node.
func ForEachNode(one func(i int) Change) Change {
	return func(s *cluster.Snapshot) {
		for i := range s.Nodes {
			one(i + 1)(s)
		}
	}
}

// Down makes node i unreachable for the given reason.
func Down(i int, reason cluster.Reason) Change {
	return EditNode(i, func(n *cluster.Node) {
		*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: Missing[bool](reason), APIServer: cluster.Got(cluster.APIServer{Reason: reason, Error: "no response"})}
	})
}

// PoweredOff makes node i unreachable, and the other members' connections to it hang.
func PoweredOff(i int) Change {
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

// TalosAPIDown makes node i refuse Talos API connections while its kube-apiserver keeps serving.
func TalosAPIDown(i int) Change {
	return func(s *cluster.Snapshot) {
		Down(i, cluster.Refused)(s)
		s.Nodes[i-1].APIServer = cluster.Got(APIServerResponse(i, 200))
	}
}

// SetKubeletState sets the state of node i's kubelet, and marks the kubelet unhealthy.
func SetKubeletState(i int, state string) Change {
	return EditNode(i, SetService("kubelet", state, false))
}

// BootedAfterCrash makes node i boot 20s ago after a crash. restarts is the restart count of its kube-apiserver, and ran is
// how long the previous container ran.
func BootedAfterCrash(i, restarts int, ran time.Duration) Change {
	return EditNode(i, func(n *cluster.Node) {
		boot := TestTime.Add(-20 * time.Second)
		found := boot.Add(5 * time.Second)
		n.BootTime, n.Kernel = cluster.Got(boot), cluster.Got(cluster.Kernel{BootedAt: boot, Uptime: 20})
		n.StaticPod.Value.Restarts, n.StaticPod.Value.StartedAt = restarts, found
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Unknown", ExitCode: 255, StartedAt: found.Add(-ran), At: found}
	})
}

// BootedAfterShutdown makes node i boot five minutes ago after a graceful shutdown.
func BootedAfterShutdown(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		boot := TestTime.Add(-5 * time.Minute)
		n.BootTime, n.Kernel = cluster.Got(boot), cluster.Got(cluster.Kernel{BootedAt: boot, Uptime: 300})
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Completed", At: boot.Add(-time.Minute)}
	})
}

// EtcdExits records unexpected exits of node i's etcd at the given times before the snapshot.
func EtcdExits(i int, ago ...time.Duration) Change {
	return EditNode(i, func(n *cluster.Node) {
		if len(n.Services.Value) == 0 { // another fault has removed the service list
			return
		}
		for _, d := range ago {
			n.Services.Value[0].EndedAt += cluster.TimesOf(TestTime.Add(-d))
		}
	})
}

// APIServerKilled records that SIGKILL terminated node i's previous kube-apiserver.
func APIServerKilled(i int) Change {
	return EditNode(i, func(n *cluster.Node) { n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Error", ExitCode: 137} })
}

// NoTimeServer returns a change that makes a node's time servers unreachable. Without servers, it disables time
// synchronization.
func NoTimeServer(servers ...string) func(i int) Change {
	return func(i int) Change {
		return EditNode(i, func(n *cluster.Node) {
			n.Clock = Missing[cluster.Clock](cluster.Silent)
			n.TimeSync = cluster.Got(cluster.TimeSync{Disabled: len(servers) == 0, Servers: servers})
		})
	}
}

// InOtherSubnet moves node i to a different subnet.
func InOtherSubnet(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Addresses = cluster.Got([]cluster.Address{{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 51, 100, byte(i)}), 24), Link: "eth0"}})
	})
}

// EditVIP changes the facts of the first VIP.
func EditVIP(change func(*cluster.VIP)) Change {
	return func(s *cluster.Snapshot) { change(&s.VIPs[0]) }
}

// SetVIPResponse sets the kube-apiserver response on the VIP.
func SetVIPResponse(answer cluster.APIServer) Change {
	return EditVIP(func(v *cluster.VIP) { v.APIServer = cluster.Got(answer) })
}

// SetNodeResponse sets the kube-apiserver response on node i's own address.
func SetNodeResponse(i int, answer cluster.APIServer) Change {
	return EditNode(i, func(n *cluster.Node) { n.APIServer = cluster.Got(answer) })
}

// AddAddress adds an address to an interface of node i.
func AddAddress(i int, prefix, link string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Addresses = cluster.Got(append([]cluster.Address{{Prefix: netip.MustParsePrefix(prefix), Link: link}}, n.Addresses.Value...))
	})
}

// SetOnlyAddress replaces all addresses of node i with one address.
func SetOnlyAddress(i int, prefix, link string) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes[i-1].Addresses.Value = nil
		AddAddress(i, prefix, link)(s)
	}
}

// ReleaseVIP removes the VIP from cp-1.
func ReleaseVIP() Change { return SetOnlyAddress(1, "192.0.2.1/24", "eth0") }

// MoveVIP moves the VIP from cp-1 to node i.
func MoveVIP(i int) Change {
	return func(s *cluster.Snapshot) {
		ReleaseVIP()(s)
		AddAddress(i, "192.0.2.50/32", "eth0")(s)
		SetVIPResponse(APIServerResponse(i, 200))(s)
	}
}

// AddAddressSpec adds an address spec with the given Talos configuration layer to node i. If layer is "", it only marks
// the specs as known.
func AddAddressSpec(i int, prefix, link, layer string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Layers = cluster.Got(n.Layers.Value)
		if layer != "" {
			n.Layers = cluster.Got(append(n.Layers.Value, cluster.Layered{Prefix: netip.MustParsePrefix(prefix), Link: link, Layer: layer}))
		}
	})
}

// SetARPReplies sets the MAC addresses that reply to ARP for the VIP.
func SetARPReplies(hardware ...string) Change {
	return EditVIP(func(v *cluster.VIP) {
		v.ARP = cluster.Got([]cluster.ARPReply{})
		for _, hw := range hardware {
			v.ARP.Value = append(v.ARP.Value, cluster.ARPReply{HardwareAddr: hw})
		}
	})
}

// AddElectionView adds the next node's view of the VIP election at the given revision. Each host is a candidate whose lease
// has 41s of 60s left.
func AddElectionView(revision int64, hosts ...string) Change {
	return EditVIP(func(v *cluster.VIP) {
		e := cluster.Election{Revision: revision, Candidates: []cluster.Candidate{}}
		for i, host := range hosts {
			e.Candidates = append(e.Candidates, cluster.Candidate{Key: fmt.Sprint("key-", i+1), Hostname: host, Lease: fmt.Sprint("64", i+1), TTL: cluster.Got(60.0), Remaining: cluster.Got(41.0)})
		}
		v.Elections = append(v.Elections, cluster.ElectionView{Node: NodeName(len(v.Elections) + 1), Election: cluster.Got(e)})
	})
}

// EditEtcdStatus changes the status that member i reports.
func EditEtcdStatus(i int, change func(*cluster.EtcdStatus)) Change {
	return EditNode(i, func(n *cluster.Node) { change(&n.Etcd.Value) })
}

// SetEtcdLeader sets the leader that member i follows.
func SetEtcdLeader(i int, leader string) Change {
	return EditEtcdStatus(i, func(e *cluster.EtcdStatus) { e.Leader = leader })
}

// AddSecondEtcdSample adds a second etcd status sample of node i, taken one second later.
func AddSecondEtcdSample(i int, change func(*cluster.EtcdStatus)) Change {
	return func(s *cluster.Snapshot) {
		s.EtcdLaterAfter = 1
		status := s.Nodes[i-1].Etcd.Value
		change(&status)
		s.Nodes[i-1].EtcdLater = cluster.Got(status)
	}
}

// AppendEntries returns a function that appends entries to a member's log.
func AppendEntries(by uint64) func(*cluster.EtcdStatus) {
	return func(e *cluster.EtcdStatus) { e.Index += by; e.AppliedIndex += by }
}

// EtcdStopped stops etcd on node i.
func EtcdStopped(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Etcd, n.Members, n.Alarms = Missing[cluster.EtcdStatus](cluster.Refused), Missing[[]cluster.Member](cluster.Refused), Missing[[]cluster.Alarm](cluster.Refused)
		SetService("etcd", "Waiting", false)(n)
	})
}

// EtcdStatusForbidden denies access to node i's etcd status and alarms, as for the role os:reader in Talos v1.9.5.
func EtcdStatusForbidden(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Etcd, n.Alarms = Missing[cluster.EtcdStatus](cluster.Unauthorized), Missing[[]cluster.Alarm](cluster.Unauthorized)
	})
}

// EditMemberList changes the member list that node i reports.
func EditMemberList(i int, change func([]cluster.Member) []cluster.Member) Change {
	return EditNode(i, func(n *cluster.Node) {
		if n.Members.Known() {
			n.Members.Value = change(n.Members.Value)
		}
	})
}

// EditAllMemberLists changes the member list that every node reports.
func EditAllMemberLists(edit func([]cluster.Member) []cluster.Member) Change {
	return ForEachNode(func(i int) Change { return EditMemberList(i, edit) })
}

// LastIsLearner makes the last member a learner.
func LastIsLearner(l []cluster.Member) []cluster.Member {
	l[len(l)-1].Learner = true
	return l
}

// WithoutLast removes the last member.
func WithoutLast(l []cluster.Member) []cluster.Member { return l[:len(l)-1] }

// SetDiscoveredNodeCount makes cp-1's discovery data list the given number of control plane nodes.
func SetDiscoveredNodeCount(nodes int) Change {
	return EditNode(1, func(n *cluster.Node) {
		n.Discovery = cluster.Got([]cluster.PeerAddress{{Hostname: "worker-1"}})
		for i := range nodes {
			n.Discovery.Value = append(n.Discovery.Value, cluster.PeerAddress{Hostname: NodeName(i + 1), ControlPlane: true})
		}
	})
}

// SetEtcdArgument sets an etcd argument on node i only.
func SetEtcdArgument(i int, name string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.EtcdConfig = cluster.Got(cluster.EtcdConfig{ExtraArgs: map[string]string{name: "1"}})
	})
}

// SetTalosRelease sets the Talos release of node i.
func SetTalosRelease(i int, tag string) Change {
	return EditNode(i, func(n *cluster.Node) { n.Version = cluster.Got(cluster.Version{Tag: tag}) })
}

// RaiseAlarm raises an etcd alarm for one member. Every member reports the alarm.
func RaiseAlarm(member, name string) Change {
	list := []cluster.Alarm{{MemberID: member, Alarm: name}}
	return ForEachNode(func(i int) Change {
		return EditNode(i, func(n *cluster.Node) {
			if n.Etcd.Known() {
				n.Alarms, n.Etcd.Value.Alarms = cluster.Got(list), list
			}
		})
	})
}

// UniqueClusterID returns a cluster ID for a test that acquires a host lock. All users of a machine share those locks,
// so a fixed ID would collide with a concurrent run of the same test.
func UniqueClusterID(t testing.TB) string {
	return fmt.Sprintf("%s-%d", t.Name(), os.Getpid())
}
