package snap

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Starting is a node whose etcd was started, and has not found a majority yet.
func Starting(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Etcd, n.Members, n.Alarms = Missing[cluster.EtcdStatus](cluster.Silent), Missing[[]cluster.Member](cluster.Silent), Missing[[]cluster.Alarm](cluster.Silent)
		n.Campaigns = cluster.Got([]string{})
		Service1("etcd", "Running", false)(n)
	})
}

// OnlyKnown leaves the snapshot those nodes, as where the talosconfig names no others, and discovery is off.
func OnlyKnown(which ...int) Change {
	return func(s *cluster.Snapshot) {
		s.Nodes = slices.DeleteFunc(s.Nodes, func(n cluster.Node) bool {
			return !slices.ContainsFunc(which, func(i int) bool { return n.Name == NodeName(i) })
		})
	}
}

// Takes has a node's etcd take so many seconds to answer.
func Takes(i int, seconds float64) Change {
	return Node(i, func(n *cluster.Node) { n.EtcdTook = cluster.Got(seconds) })
}

// ArgumentIs gives the etcds of all nodes an argument.
func ArgumentIs(name, value string) Change {
	return All(func(i int) Change {
		return Node(i, func(n *cluster.Node) { n.EtcdConfig.Value.ExtraArgs = map[string]string{name: value} })
	})
}

// EtcdSays has etcd's log say why it does not run.
func EtcdSays(i int, why string) Change {
	return Node(i, func(n *cluster.Node) { n.EtcdError = cluster.Got(why) })
}

// Renumbered gives nodes other addresses, as DHCP may, of which etcd knows nothing.
func Renumbered(which ...int) Change {
	return func(s *cluster.Snapshot) {
		for _, i := range which {
			n := &s.Nodes[i-1]
			n.Addr = netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})
			n.Addresses = cluster.Got([]cluster.Address{{Prefix: netip.PrefixFrom(n.Addr, 24), Link: "eth0"}})
			n.NodeIPs, n.Advertise = cluster.Got([]netip.Addr{n.Addr}), cluster.Got([]netip.Addr{n.Addr})
		}
	}
}

// PacketsUpTo is the MTU of a node's link.
func PacketsUpTo(i int, size uint32) Change {
	return Node(i, func(n *cluster.Node) {
		n.Links = cluster.Got(slices.Clone(n.Links.Value))
		n.Links.Value[0].MTU = size
	})
}

// InUse has so many MiB of a member's database hold data.
func InUse(i int, size int64) Change {
	return Etcd(i, func(e *cluster.EtcdStatus) { e.DBInUse = size << 20 })
}

// JoinsSince is a node that has waited that long to join etcd, because the members refuse its certificate.
func JoinsSince(i int, ago time.Duration) Change {
	return func(s *cluster.Snapshot) {
		Outsider(i, "Preparing")(s)
		s.Nodes[i-1].Services.Value[0].Since = TestTime.Add(-ago)
		EtcdSays(i, "remote error: tls: bad certificate")(s)
	}
}

// OfItsOwn makes a node's etcd a cluster of its own, in a later term and with a longer log.
func OfItsOwn(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Members = cluster.Got([]cluster.Member{{ID: "ff", Hostname: n.Name}})
		n.Etcd = cluster.Got(cluster.EtcdStatus{MemberID: "ff", Leader: "ff", Term: 7, Index: 5000, AppliedIndex: 5000})
	})
}

// SilentLater has the etcd of a node not answer the second time.
func SilentLater(i int) Change {
	return func(s *cluster.Snapshot) {
		s.EtcdLaterAfter = 1
		s.Nodes[i-1].EtcdLater = Missing[cluster.EtcdStatus](cluster.Silent)
	}
}

// Leaderless is a member without a leader, which therefore cannot list the others.
func Leaderless(i int) Change {
	return Node(i, func(n *cluster.Node) {
		n.Etcd.Value.Leader = ""
		n.Members = Missing[[]cluster.Member](cluster.Silent)
	})
}

// Database has a member's database take so many MiB.
func Database(i int, size int64) Change {
	return Etcd(i, func(e *cluster.EtcdStatus) { e.DBSize, e.DBInUse = size<<20, size<<20 })
}

// Quota sets how large the database of a node's etcd may grow.
func Quota(i int, bytes string) Change {
	return Node(i, func(n *cluster.Node) {
		n.EtcdConfig = cluster.Got(cluster.EtcdConfig{ExtraArgs: map[string]string{"quota-backend-bytes": bytes}})
	})
}

// Service1 sets one service of a node; Talos knows its health.
func Service1(id, state string, healthy bool) func(*cluster.Node) {
	return func(n *cluster.Node) {
		n.Services = cluster.Got(slices.Clone(n.Services.Value))
		for i := range n.Services.Value {
			if n.Services.Value[i].ID == id {
				n.Services.Value[i].State, n.Services.Value[i].Healthy = state, healthy
			}
		}
	}
}

// Outsider is a node without a member, whose service etcd is in that state.
func Outsider(i int, state string) Change {
	return func(s *cluster.Snapshot) {
		id := MemberID(i)
		AllList(func(l []cluster.Member) []cluster.Member {
			return slices.DeleteFunc(l, func(m cluster.Member) bool { return m.ID == id })
		})(s)
		EtcdStopped(i)(s)
		n := &s.Nodes[i-1]
		n.Services = cluster.Got([]cluster.Service{{ID: "etcd", State: state}, {ID: "kubelet", State: "Running", Healthy: true, HealthKnown: true}})
		n.Stage = cluster.Got(cluster.Stage{Stage: "running", Unmet: []string{"services: etcd not running"}})
		n.Campaigns, n.Peers = cluster.Got([]string{}), cluster.Got([]cluster.Connection{})
	}
}

// OldMember adds a member of cp-1 from before it got its present one.
func OldMember(addr string) Change {
	return AllList(func(l []cluster.Member) []cluster.Member {
		return append(l, cluster.Member{ID: "0ld", Hostname: "cp-3", PeerURLs: []string{"https://" + addr + ":2380"}})
	})
}

// Returns has one node's etcd list members that were removed long ago.
func Returns(i int) Change {
	return Lists(i, func(l []cluster.Member) []cluster.Member {
		return append(l, cluster.Member{ID: "0ld", Hostname: "cp-1", PeerURLs: []string{"https://192.0.2.11:2380"}}, cluster.Member{ID: "0lder", Hostname: "old"})
	})
}

// LearnerStuck makes a member a learner whose log does not advance.
func LearnerStuck(i int) Change {
	return func(s *cluster.Snapshot) {
		AllList(LastLearns)(s)
		Etcd(i, func(e *cluster.EtcdStatus) { e.Index, e.Learner = 0, true })(s)
		Later(i, Grows(0))(s)
		Lists(i, func([]cluster.Member) []cluster.Member { return nil })(s)
		s.Nodes[i-1].Members = Missing[[]cluster.Member](cluster.Failed)
	}
}

// Public gives a node a public address beside its private one, and etcd the public one.
func Public(i int) Change {
	return func(s *cluster.Snapshot) {
		n := &s.Nodes[i-1]
		addr := fmt.Sprintf("203.0.113.%d", i)
		n.Links.Value = []cluster.Link{{Name: "eth0", Type: "ether", State: "up"}, {Name: "eth1", Type: "ether", State: "up"}}
		Carries(i, addr+"/24", "eth0")(s)
		Carries(i, fmt.Sprintf("10.0.0.%d/24", i), "eth1")(s)
		AllList(func(l []cluster.Member) []cluster.Member {
			l[i-1].PeerURLs = []string{"https://" + addr + ":2380"}
			return l
		})(s)
	}
}

// OnParent has the VIP configured on eth0, and its subnet on eth0.100.
func OnParent(i int) Change {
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

// WasRemoved is what etcd logs when it ends because its member was removed.
const WasRemoved = "server error: the member has been permanently removed from the cluster"
