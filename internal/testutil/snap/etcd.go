package snap

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdStarting makes node i's etcd run without having reached quorum yet.
func EtcdStarting(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Etcd, n.Members, n.Alarms = Missing[cluster.EtcdStatus](cluster.Silent), Missing[[]cluster.Member](cluster.Silent), Missing[[]cluster.Alarm](cluster.Silent)
		n.Campaigns = cluster.Got([]string{})
		SetService("etcd", "Running", false)(n)
	})
}

// OnlyNodes keeps only the given nodes, as if the talosconfig named no others and discovery were disabled.
func OnlyNodes(which ...int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes = slices.DeleteFunc(s.Nodes, func(n cluster.Node) bool {
			return !slices.ContainsFunc(which, func(i int) bool { return n.Name == NodeName(i) })
		})
	}
}

// SetEtcdResponseTime sets the response time of node i's etcd.
func SetEtcdResponseTime(i int, seconds float64) Change {
	return EditNode(i, func(n *cluster.Node) { n.EtcdTook = cluster.Got(seconds) })
}

// SetEtcdArgumentOnAll sets an etcd argument on every node.
func SetEtcdArgumentOnAll(name, value string) Change {
	return ForEachNode(func(i int) Change {
		return EditNode(i, func(n *cluster.Node) { n.EtcdConfig.Value.ExtraArgs = map[string]string{name: value} })
	})
}

// EtcdError sets the error in node i's etcd log.
func EtcdError(i int, why string) Change {
	return EditNode(i, func(n *cluster.Node) { n.EtcdError = cluster.Got(why) })
}

// ChangeNodeAddresses gives nodes new addresses, as DHCP may, without updating etcd's member list.
func ChangeNodeAddresses(which ...int) Change {
	return func(s *cluster.Snapshot) {
		for _, i := range which {
			n := &s.Nodes[i-1]
			n.Addr = netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})
			n.Addresses = cluster.Got([]cluster.Address{{Prefix: netip.PrefixFrom(n.Addr, 24), Link: "eth0"}})
			n.NodeIPs, n.Advertise = cluster.Got([]netip.Addr{n.Addr}), cluster.Got([]netip.Addr{n.Addr})
		}
	}
}

// Reconnected adds a connection from node i's current address to node j's etcd, which both nodes report.
func Reconnected(i, j int) Change {
	return func(s *cluster.Snapshot) {
		from, to := &s.Nodes[i-1], &s.Nodes[j-1]
		client, server := netip.AddrPortFrom(from.Addr, 62000), netip.AddrPortFrom(to.Addr, 2380)
		from.Peers.Value = append(from.Peers.Value, cluster.Connection{Local: client, Remote: server, State: "ESTABLISHED"})
		to.Peers.Value = append(to.Peers.Value, cluster.Connection{Local: server, Remote: client, State: "ESTABLISHED"})
	}
}

// SetMTU sets the MTU of node i's first interface.
func SetMTU(i int, size uint32) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Links = cluster.Got(slices.Clone(n.Links.Value))
		n.Links.Value[0].MTU = size
	})
}

// SetDatabaseSizeInUse sets how many MiB of member i's database hold data.
func SetDatabaseSizeInUse(i int, size int64) Change {
	return EditEtcdStatus(i, func(e *cluster.EtcdStatus) { e.DBInUse = size << 20 })
}

// WaitingToJoin makes node i wait to join etcd for the given time, because the members reject its certificate.
func WaitingToJoin(i int, ago time.Duration) Change {
	return func(s *cluster.Snapshot) {
		NonMember(i, "Preparing")(s)
		s.Nodes[i-1].Services.Value[0].Since = TestTime.Add(-ago)
		EtcdError(i, "remote error: tls: bad certificate")(s)
	}
}

// SeparateCluster makes node i's etcd a separate cluster, with a later term and a longer log.
func SeparateCluster(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Members = cluster.Got([]cluster.Member{{ID: "ff", Hostname: n.Name}})
		n.Etcd = cluster.Got(cluster.EtcdStatus{MemberID: "ff", Leader: "ff", Term: 7, Index: 5000, AppliedIndex: 5000})
	})
}

// SecondSampleTimesOut makes the second status request to node i's etcd time out.
func SecondSampleTimesOut(i int) Change {
	return func(s *cluster.Snapshot) {
		s.EtcdLaterAfter = 1
		s.Nodes[i-1].EtcdLater = Missing[cluster.EtcdStatus](cluster.Silent)
	}
}

// Leaderless leaves member i without a leader, so that it cannot list the members.
func Leaderless(i int) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Etcd.Value.Leader = ""
		n.Members = Missing[[]cluster.Member](cluster.Silent)
	})
}

// SetDatabaseSize sets the size of member i's database in MiB.
func SetDatabaseSize(i int, size int64) Change {
	return EditEtcdStatus(i, func(e *cluster.EtcdStatus) { e.DBSize, e.DBInUse = size<<20, size<<20 })
}

// SetEtcdQuota sets the database quota of node i's etcd.
func SetEtcdQuota(i int, bytes string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.EtcdConfig = cluster.Got(cluster.EtcdConfig{ExtraArgs: map[string]string{"quota-backend-bytes": bytes}})
	})
}

// SetService returns a function that sets the state and health of a node's service.
func SetService(id, state string, healthy bool) func(*cluster.Node) {
	return func(n *cluster.Node) {
		n.Services = cluster.Got(slices.Clone(n.Services.Value))
		for i := range n.Services.Value {
			if n.Services.Value[i].ID == id {
				n.Services.Value[i].State, n.Services.Value[i].Healthy = state, healthy
			}
		}
	}
}

// NonMember removes node i from the etcd member list, and sets the state of its etcd service.
func NonMember(i int, state string) Change {
	return func(s *cluster.Snapshot) {
		id := MemberID(i)
		EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
			return slices.DeleteFunc(l, func(m cluster.Member) bool { return m.ID == id })
		})(s)
		EtcdStopped(i)(s)
		n := &s.Nodes[i-1]
		n.Services = cluster.Got([]cluster.Service{{ID: "etcd", State: state}, {ID: "kubelet", State: "Running", Healthy: true, HealthKnown: true}})
		n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"services: etcd not running"}})
		n.Campaigns, n.Peers = cluster.Got([]string{}), cluster.Got([]cluster.Connection{})
	}
}

// AddStaleMember adds a stale member with the hostname cp-3 and the given peer address.
func AddStaleMember(addr string) Change {
	return EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
		return append(l, cluster.Member{ID: "0ld", Hostname: "cp-3", PeerURLs: []string{"https://" + addr + ":2380"}})
	})
}

// ResurrectedMembers makes node i's etcd list members that were removed long ago.
func ResurrectedMembers(i int) Change {
	return EditMemberList(i, func(l []cluster.Member) []cluster.Member {
		return append(l, cluster.Member{ID: "0ld", Hostname: "cp-1", PeerURLs: []string{"https://192.0.2.11:2380"}}, cluster.Member{ID: "0lder", Hostname: "old"})
	})
}

// LearnerStuck makes a member a learner whose log does not advance.
func LearnerStuck(i int) Change {
	return func(s *cluster.Snapshot) {
		EditAllMemberLists(LastIsLearner)(s)
		EditEtcdStatus(i, func(e *cluster.EtcdStatus) { e.Index, e.Learner = 0, true })(s)
		AddSecondEtcdSample(i, AppendEntries(0))(s)
		EditMemberList(i, func([]cluster.Member) []cluster.Member { return nil })(s)
		s.Nodes[i-1].Members = Missing[[]cluster.Member](cluster.Failed)
	}
}

// PublicAddress gives node i a public and a private address, and makes etcd use the public address.
func PublicAddress(i int) Change {
	return func(s *cluster.Snapshot) {
		n := &s.Nodes[i-1]
		addr := fmt.Sprintf("203.0.113.%d", i)
		n.Links.Value = []cluster.Link{{Name: "eth0", Type: "ether", State: "up", HardwareAddr: MAC(i)}, {Name: "eth1", Type: "ether", State: "up"}}
		AddAddress(i, addr+"/24", "eth0")(s)
		AddAddress(i, fmt.Sprintf("10.0.0.%d/24", i), "eth1")(s)
		EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
			l[i-1].PeerURLs = []string{"https://" + addr + ":2380"}
			return l
		})(s)
	}
}

// VIPOnVLANParent moves node i's subnet to eth0.100, while the VIP stays configured on eth0.
func VIPOnVLANParent(i int) Change {
	return func(s *cluster.Snapshot) {
		n := &s.Nodes[i-1]
		for j := range n.Addresses.Value {
			if !n.Addresses.Value[j].Prefix.IsSingleIP() {
				n.Addresses.Value[j].Link = "eth0.100"
			}
		}
		n.Links.Value = append(n.Links.Value, cluster.Link{Name: "eth0.100", State: "up", Kind: "vlan"})
	}
}

// WasRemoved is the error that etcd logs when it exits because its member was removed.
const WasRemoved = "server error: the member has been permanently removed from the cluster"
