package rules_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// injectedFault is a fault to inject into one node of a healthy cluster, or into its VIP.
type injectedFault struct {
	name      string
	check     string // ID of the check that reports the fault
	component string // the affected component
	inject    func(s *cluster.Snapshot, n *cluster.Node)
}

// dependencies lists the components that each component needs on its node, other than the node itself.
var dependencies = map[string][]string{"disk": {"etcd"}, "quota": {"etcd"}, "apiserver": {"etcd", "kubelet"}}

// hides reports whether this fault makes the other fault undetectable on the same node.
func (f injectedFault) hides(other injectedFault) bool {
	return f.component == "node" || f.component == other.component || slices.Contains(dependencies[other.component], f.component)
}

var injectedFaults = []injectedFault{
	{
		name:      "power outage",
		check:     nodes.ReachableID,
		component: "node",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			for i := range s.Nodes {
				for j := range s.Nodes[i].Peers.Value {
					if c := &s.Nodes[i].Peers.Value[j]; c.Remote.Addr() == n.Addr {
						c.State = "SYN_SENT"
					}
				}
			}
			*n = cluster.Node{
				Name:      n.Name,
				Addr:      n.Addr,
				Reachable: snap.Missing[bool](cluster.NoConnection),
				APIServer: cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no route to host"}),
			}
		},
	},
	{
		name:      "no network",
		check:     nodes.ReachableID,
		component: "node",
		inject: func(s *cluster.Snapshot, n *cluster.Node) { // the other members still have their connections
			for i := range s.Nodes {
				for j := range s.Nodes[i].Peers.Value {
					if c := &s.Nodes[i].Peers.Value[j]; c.Remote.Addr() == n.Addr {
						c.Timer, c.Retransmits = "ON", 6
					}
				}
			}
			*n = cluster.Node{
				Name:      n.Name,
				Addr:      n.Addr,
				Reachable: snap.Missing[bool](cluster.NoConnection),
				APIServer: cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no route to host"}),
			}
		},
	},
	{
		name:      "no Talos API",
		check:     nodes.ReachableID,
		component: "node",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			*n = cluster.Node{
				Name:      n.Name,
				Addr:      n.Addr,
				Reachable: snap.Missing[bool](cluster.Refused),
				APIServer: n.APIServer,
				Neighbour: n.Neighbour,
			}
		},
	},
	{
		name:      "reboot",
		check:     nodes.UpID,
		component: "node",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			stopEtcd(n)
			stopAPIServer(n)
			n.Stage = cluster.Got(cluster.Stage{Stage: "rebooting"})
		},
	},
	{
		name:      "no etcd",
		check:     etcd.VotersID,
		component: "etcd",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			stopEtcd(n)
			n.Stage.Value = cluster.Stage{Stage: "running", Unmet: append(n.Stage.Value.Unmet, "services: etcd not running")}
		},
	},
	{
		name:      "slow disk",
		check:     etcd.VotersID,
		component: "disk",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			for i := range s.Nodes {
				if s.Nodes[i].EtcdTook.Value < 1 {
					s.Nodes[i].EtcdTook = cluster.Got(0.01)
				}
			}
			n.EtcdTook = cluster.Got(1.9)
		},
	},
	{
		name:      "no kubelet",
		check:     kubernetes.KubeletID,
		component: "kubelet",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			snap.SetService("kubelet", "Finished", false)(n)
			n.Stage.Value = cluster.Stage{Stage: "running", Unmet: append(n.Stage.Value.Unmet, "services: kubelet not running")}
			n.StaticPod, n.Campaigns = snap.Missing[cluster.APIServerPod](cluster.Absent), cluster.Got([]string{})
		},
	},
	{
		name:      "no kube-apiserver",
		check:     kubernetes.APIServerID,
		component: "apiserver",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			stopAPIServer(n)
			n.Stage.Value = cluster.Stage{
				Stage: "running",
				Unmet: append(n.Stage.Value.Unmet, "staticPods: kube-system/kube-apiserver-"+n.Name+" not ready"),
			}
		},
	},
	{
		name:      "a kube-apiserver that hangs",
		check:     kubernetes.APIServerID,
		component: "apiserver",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			n.APIServer = cluster.Got(cluster.APIServer{
				Reason: cluster.Silent,
				Error:  "no answer within 5s",
			})
			n.StaticPod.Value.Ready = false
		},
	},
	{
		name:      "a firewall in front of the kube-apiserver",
		check:     kubernetes.APIServerID,
		component: "apiserver",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection within 5s"})
		},
	},
	{
		name:      "an expired certificate",
		check:     "apiserver-certificate-lasts",
		component: "apiserver",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			n.APIServer.Value.Certificate.NotAfter = s.TakenAt.Add(-time.Hour)
		},
	},
	{
		name:      "a learner that never started",
		check:     etcd.LearnersID,
		component: "learner",
		inject: func(s *cluster.Snapshot, _ *cluster.Node) {
			for i := range s.Nodes {
				if s.Nodes[i].Members.Known() {
					s.Nodes[i].Members.Value = append(slices.Clone(s.Nodes[i].Members.Value), cluster.Member{ID: "f9", Learner: true})
				}
			}
		},
	},
	{
		name:      "a full disk",
		check:     etcd.VotersID,
		component: "etcd",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			stopEtcd(n)
			n.EtcdError = cluster.Got("write 0.wal: no space left on device")
		},
	},
	{
		name:      "an extension that does not start",
		check:     nodes.ReadyID,
		component: "extension",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			n.Stage.Value = cluster.Stage{Stage: "running", Unmet: append(n.Stage.Value.Unmet, "services: ext-qemu not healthy")}
		},
	},
	{
		name:      "a wrong clock",
		check:     nodes.ClocksID,
		component: "clock",
		inject:    func(_ *cluster.Snapshot, n *cluster.Node) { n.Clock.Value.Ahead += 90 },
	},
	{
		name:      "no time server",
		check:     nodes.TimeServersID,
		component: "clock",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			n.Clock, n.TimeSync = snap.Missing[cluster.Clock](cluster.Silent), cluster.Got(cluster.TimeSync{Servers: []string{"time.example.com"}})
		},
	},
	{
		name:      "a wrong etcd peer address",
		check:     etcd.PeerAddressesID,
		component: "address",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			for i := range s.Nodes {
				for j := range s.Nodes[i].Members.Value {
					if m := &s.Nodes[i].Members.Value[j]; m.Hostname == n.Name {
						m.PeerURLs = []string{"https://203.0.113.9:2380"}
					}
				}
			}
		},
	},
	{
		name:      "no VIP in the machine configuration",
		check:     "vip-configured-alike",
		component: "configuration",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			n.VIPs, n.Campaigns = cluster.Got([]netip.Addr{}), cluster.Got([]string{})
		},
	},
	{
		name:      "a certificate that expires soon",
		check:     "apiserver-certificate-lasts",
		component: "apiserver",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			n.APIServer.Value.Certificate.NotAfter = s.TakenAt.Add(48 * time.Hour)
		},
	},
	{
		name:      "another subnet",
		check:     vips.SegmentID,
		component: "subnet",
		inject: func(_ *cluster.Snapshot, n *cluster.Node) {
			n.Addresses = cluster.Got([]cluster.Address{
				{Prefix: netip.PrefixFrom(n.Addr, 28), Link: "eth0"},
				{Prefix: netip.MustParsePrefix("198.51.100.7/24"), Link: "eth1"},
			})
		},
	},
	{
		name:      "a stale entry in the local neighbor table",
		check:     vips.SourcesID,
		component: "vip",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			s.VIPs[0].APIServer = cluster.Got(cluster.APIServer{Reason: cluster.NoConnection, Error: "no route to host"})
			s.VIPs[0].Neighbour = cluster.Got(cluster.Neighbour{HardwareAddr: snap.MACOf(n), State: "reachable", Link: "eth0"})
		},
	},
	{
		name:      "a static VIP",
		check:     vips.OwnerID,
		component: "vip",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			own := netip.PrefixFrom(s.VIPs[0].Addr, 32)
			n.Addresses.Value = append(slices.Clone(n.Addresses.Value), cluster.Address{Prefix: own, Link: "eth0"})
			n.Layers.Value = append(slices.Clone(n.Layers.Value), cluster.Layered{Prefix: own, Link: "eth0", Layer: "configuration"})
		},
	},
	{
		name:      "a full quota",
		check:     etcd.AlarmsID,
		component: "quota",
		inject: func(s *cluster.Snapshot, n *cluster.Node) {
			list := []cluster.Alarm{{MemberID: n.LatestEtcd().Value.MemberID, Alarm: "NOSPACE"}}
			for i := range s.Nodes {
				if s.Nodes[i].Alarms.Known() {
					s.Nodes[i].Alarms = cluster.Got(list)
				}
			}
		},
	},
}

func stopEtcd(n *cluster.Node) {
	n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Refused)
	n.Members = snap.Missing[[]cluster.Member](cluster.Refused)
	n.Alarms = snap.Missing[[]cluster.Alarm](cluster.Refused)
	snap.SetService("etcd", "Waiting", false)(n)
	n.APIServer.Value.Status, n.StaticPod.Value.Ready, n.Campaigns = 500, false, cluster.Got([]string{})
}

func stopAPIServer(n *cluster.Node) {
	n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
	n.StaticPod.Value.Ready = false
}

// healthyClusters names the saved snapshots that have no problems.
var healthyClusters = []string{"healthy", "talos-healthy", "talos-1.14-healthy", "talos-main-healthy"}

// ownsVIP reports whether the node at index i owns the VIP.
func ownsVIP(s *cluster.Snapshot, i int) bool {
	_, owns := s.Nodes[i].Holds(s.VIPs[0].Addr)
	return owns
}

// isReported reports whether a problem corresponds to the fault on the node.
func (f injectedFault) isReported(problems []checks.Problem, node string) bool {
	return slices.ContainsFunc(problems, func(p checks.Problem) bool {
		return p.ID == f.check && (len(p.Nodes) == 0 || slices.Contains(p.Nodes, node))
	})
}

// The consequences of a single fault must not be reported as separate problems.
func TestSingleFaultIsOneProblem(t *testing.T) {
	for _, base := range healthyClusters {
		for _, fault := range injectedFaults {
			for i := range 3 {
				s := snapshot(t, base)
				if fault.component == "vip" && ownsVIP(s, i) {
					continue
				}
				if fault.component != "vip" {
					fault.inject(s, &s.Nodes[i])
				}
				snap.SimulateReactionToFault(s)
				if fault.component == "vip" {
					fault.inject(s, &s.Nodes[i])
				}
				if output, problems := doctorOutput(s); len(problems) != 1 || !fault.isReported(problems, s.Nodes[i].Name) {
					t.Errorf("%s with %s on %s: doctor reports\n%swant only that fault", base, fault.name, s.Nodes[i].Name, output)
				}
			}
		}
	}
}

func expectBothReported(t *testing.T, rng *rand.Rand, one, other injectedFault) {
	t.Helper()
	base := healthyClusters[rng.IntN(len(healthyClusters))]
	s := snapshot(t, base)
	i, j := rng.IntN(3), rng.IntN(3)
	if i == j && (one.hides(other) || other.hides(one)) {
		j = (i + 1) % 3
	}
	one.inject(s, &s.Nodes[i])
	if other.component != "vip" {
		other.inject(s, &s.Nodes[j])
	}
	snap.SimulateReactionToFault(s)
	if other.component == "vip" {
		for ownsVIP(s, j) || i == j {
			j = (j + 1) % 3
		}
		other.inject(s, &s.Nodes[j])
	}
	output, problems := doctorOutput(s)
	scenario := fmt.Sprintf("%s with %s on %s, and %s on %s", base, one.name, s.Nodes[i].Name, other.name, s.Nodes[j].Name)
	if !one.isReported(problems, s.Nodes[i].Name) || !other.isReported(problems, s.Nodes[j].Name) {
		t.Errorf("%s: doctor reports\n%swant both", scenario, output)
	}
	if strings.Contains(output, otherNodeMarker) || strings.Contains(output, twoNodesDownMarker) {
		t.Errorf("%s: harmful advice:\n%s", scenario, output)
	}
}
