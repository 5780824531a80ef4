package rules_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// formatProblems formats each problem as "fail nodes-answer [cp-3]".
func formatProblems(problems []checks.Problem) string {
	var formatted []string
	for _, p := range problems {
		formatted = append(formatted, fmt.Sprint(p.Severity, " ", p.ID, " ", p.Nodes))
	}
	return strings.Join(formatted, "; ")
}

// Consequences are not reported as separate problems. Each row has a fault and the only problems that it may
// produce.
func TestOnlyRootCausesAreReported(t *testing.T) {
	secondOwner := snap.AddAddress(2, "192.0.2.50/32", "eth0")
	noStage := snap.EditNode(3, func(n *cluster.Node) { n.Stage = snap.Missing[cluster.Stage](cluster.Failed) })
	expectProblems(t, "doctor.txt", []doctorCase{
		{
			name: "no node address is in etcd's advertised subnets",
			snapshot: snap.Healthy(3, snap.EtcdStopped(3), snap.EditNode(3, func(n *cluster.Node) {
				n.Services.Value[0].Why = "Waiting for etcd spec"
				n.EtcdConfig.Value.AdvertisedSubnets = []string{"198.51.100.0/24"}
			})),
			problems: "fail etcd-voters-healthy [cp-3]",
		},
		{
			name: "a cloud that ignores ARP",
			snapshot: snap.Healthy(3, snap.VIPUnreachable, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Version.Value.Platform = "azure" })
			})),
			problems: "fail vip-answers [cp-1]",
		},
		{
			name: "a cloud with port security",
			snapshot: snap.Healthy(3, snap.VIPUnreachable, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Version.Value.Platform = "openstack" })
			})),
			problems: "fail vip-answers [cp-1]",
		},
		{
			name: "the kernel has disabled a node's disk",
			snapshot: snap.Healthy(3, snap.SetKubeletState(3, "Waiting"), snap.EditNode(3, func(n *cluster.Node) {
				n.Logs = []cluster.LogLine{{Of: cluster.KernelLog, Line: "nvme nvme0: Disabling device after reset failure: -19"}}
			})),
			problems: "fail kubelet-runs [cp-3]; warn nodes-up [cp-3]",
		},
		{name: "three healthy nodes", snapshot: snap.Healthy(3), problems: ""},
		{name: "five nodes", snapshot: snap.Healthy(5), problems: ""},
		{name: "a healthy single node", snapshot: snap.Healthy(1), problems: "note etcd-quorum []"},
		{name: "two nodes", snapshot: snap.Healthy(2), problems: "warn etcd-voters-odd []"},
		{
			name: "two nodes, and the status of one etcd member is unknown",
			snapshot: snap.Healthy(2,
				snap.EditNode(2, func(n *cluster.Node) { n.Etcd = snap.Missing[cluster.EtcdStatus](cluster.Silent) }),
			),
			problems: "warn etcd-one-leader [cp-2]; warn etcd-voters-odd []",
		},

		// Nodes.
		{name: "a node is powered off", snapshot: snap.Healthy(3, snap.PoweredOff(3)), problems: "fail nodes-answer [cp-3]"},
		{
			name:     "the owner is powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(1), snap.VIPUnreachable),
			problems: "fail nodes-answer [cp-1]",
		},
		{
			name:     "two nodes are powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.SetEtcdLeader(1, ""), snap.VIPUnreachable),
			problems: "fail nodes-answer [cp-2 cp-3]",
		},
		{
			name:     "two nodes are down for different reasons",
			snapshot: snap.Healthy(5, snap.PoweredOff(4), snap.Down(5, cluster.Maintenance)),
			problems: "fail nodes-answer [cp-4]; fail nodes-answer [cp-5]",
		},
		{
			name:     "a node is powered off, and two others own the VIP",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), secondOwner),
			problems: "fail nodes-answer [cp-3]; fail vip-one-owner [cp-1 cp-2]",
		},
		{
			name:     "a node is powered off, and an unknown host replies for the VIP",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.SetARPReplies(snap.MAC(1), snap.MAC(9))),
			problems: "fail nodes-answer [cp-3]; fail vip-witnesses-agree [cp-1]",
		},
		{
			name:     "a node is powered off, and another is rebooting",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.SetStage(2, cluster.Stage{Stage: "rebooting"})),
			problems: "fail nodes-answer [cp-3]; fail nodes-up [cp-2]",
		},
		{
			name:     "a node is powered off, and etcd has an alarm",
			snapshot: snap.Healthy(3, snap.PoweredOff(3), snap.RaiseAlarm("a1", "NOSPACE")),
			problems: "fail etcd-alarms []; fail nodes-answer [cp-3]",
		},
		{
			name:     "etcd has an alarm, and two nodes own the VIP",
			snapshot: snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE"), secondOwner),
			problems: "fail etcd-alarms []; fail vip-one-owner [cp-1 cp-2]",
		},
		{
			name:     "etcd has an alarm, and an unknown host replies for the VIP",
			snapshot: snap.Healthy(3, snap.RaiseAlarm("a1", "NOSPACE"), snap.SetARPReplies(snap.MAC(1), snap.MAC(9))),
			problems: "fail etcd-alarms []; fail vip-witnesses-agree [cp-1]",
		},
		{
			name:     "two nodes without etcd own the VIP, and two others are powered off",
			snapshot: snap.Healthy(5, secondOwner, snap.EtcdStopped(1), snap.EtcdStopped(2), snap.PoweredOff(4), snap.PoweredOff(5)),
			problems: "fail nodes-answer [cp-4 cp-5]; fail etcd-voters-healthy [cp-1 cp-2]; fail vip-one-owner [cp-1 cp-2]",
		},
		{
			name:     "two nodes with the same hostname own the VIP",
			snapshot: snap.Healthy(3, secondOwner, snap.SetHostname(2, "cp-1")),
			problems: "fail hostnames-differ [cp-2]",
		},
		{
			name:     "a node is queried through another node",
			snapshot: snap.Healthy(3, snap.QueriedThroughFirstNode(3)),
			problems: "note nodes-answer [cp-3]",
		},
		{
			name:     "an endpoint is not a node",
			snapshot: snap.Healthy(3, snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "old", Error: "nobody answers there"})),
			problems: "warn endpoint-not-vip []",
		},
		{
			name:     "an endpoint is the VIP",
			snapshot: snap.Healthy(3, snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "vip", Addresses: []netip.Addr{snap.TestVIP}})),
			problems: "fail endpoint-not-vip []",
		},
		{
			name: "a node waits for time sync",
			snapshot: snap.Healthy(3,
				snap.NonMember(3, "Waiting"),
				snap.SetStage(3,
					cluster.Stage{Stage: "booting", Unmet: []string{"time: time is not synced", "services: etcd not running"}},
				),
				snap.APIServerPodUnknown(3, cluster.Absent),
				snap.SetNodeResponse(3, cluster.APIServer{Error: "refused", Reason: cluster.Refused}),
			),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name: "a node waits for its network",
			snapshot: snap.Healthy(3,
				snap.SetStage(3, cluster.Stage{Stage: "booting", Unmet: []string{"network: waiting on: address, connectivity"}}),
			),
			problems: "fail nodes-up [cp-3]",
		},
		{
			name: "the network has no gateway",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.SetStage(i, cluster.Stage{Stage: "booting", Unmet: []string{"network: waiting on: connectivity"}})
			})),
			problems: "",
		},
		{
			name: "facts of a node cannot be read",
			snapshot: snap.Healthy(3,
				noStage,
				snap.EditNode(3, func(n *cluster.Node) { n.Version = snap.Missing[cluster.Version](cluster.Failed) }),
			),
			problems: "warn nodes-up [cp-3]",
		},
		{
			name: "Talos reports a node as not ready, but Kubernetes does not",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "running", Unmet: []string{"services: ext-qemu not healthy"}}),
				snap.EditNode(2, func(n *cluster.Node) {
					n.Services.Value = append(slices.Clone(n.Services.Value),
						cluster.Service{ID: "ext-qemu", State: "Running", HealthKnown: true},
					)
				}),
			),
			problems: "warn nodes-ready [cp-2]",
		},
		{
			name: "Talos and Kubernetes report a node as not ready",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "running", Unmet: []string{"nodeReady: cp-2 is not ready"}}),
				snap.EditNode(2, func(n *cluster.Node) { n.KubernetesReady = cluster.Got(false) }),
			),
			problems: "fail nodes-ready [cp-2]",
		},
		{
			name: "Talos has not checked the static pods yet",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "running", Unmet: []string{"staticPods: kube-system/kube-apiserver-cp-2 not ready"}}),
				snap.APIServerPodUnknown(2, cluster.Absent),
			),
			problems: "",
		},
		{
			name: "Talos has not checked the static pods since the kubelet started",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "running", Unmet: []string{"staticPods: kube-system/kube-scheduler-cp-2 not ready"}}),
				snap.EditNode(2, func(n *cluster.Node) {
					n.KubernetesReady.Value, n.Services.Value[1].Since = false, snap.TestTime.Add(-9*time.Second)
				}),
			),
			problems: "",
		},

		// etcd members.
		{
			name: "a cluster that was never bootstrapped",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.Leaderless),
				snap.ForEachNode(func(i int) snap.Change { return snap.NonMember(i, "Preparing") }),
				snap.SetDiscoveredNodeCount(3),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
			),
			problems: "fail etcd-bootstrapped []",
		},
		{
			name:     "one node was bootstrapped, and the others have not joined yet",
			snapshot: snap.Healthy(3, snap.NonMember(2, "Preparing"), snap.NonMember(3, "Preparing")),
			problems: "fail etcd-members-agree [cp-2 cp-3]",
		},
		{
			name:     "a removed member still has its data",
			snapshot: snap.Healthy(3, snap.NonMember(3, "Waiting"), snap.EtcdError(3, snap.WasRemoved)),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{
			name:     "a node is not a member for an unknown reason",
			snapshot: snap.Healthy(3, snap.NonMember(3, "Waiting")),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{name: "a node left etcd", snapshot: snap.Healthy(3, snap.NonMember(3, "Finished")), problems: "fail etcd-members-agree [cp-3]"},
		{
			name:     "a node was reinstalled at another address",
			snapshot: snap.Healthy(3, snap.AddStaleMember("192.0.2.33")),
			problems: "fail etcd-old-members []",
		},
		{
			name: "a node was reinstalled at its old address with another hostname",
			snapshot: snap.Healthy(3, snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
				return append(l, cluster.Member{ID: "0ld", Hostname: "talos-abc", PeerURLs: []string{"https://192.0.2.3:2380"}})
			})),
			problems: "fail etcd-old-members []",
		},
		{
			name: "a learner that never started",
			snapshot: snap.Healthy(3,
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					return append(l, cluster.Member{ID: "f9", Learner: true})
				}),
			),
			problems: "fail etcd-learners []",
		},
		{
			name: "a learner that catches up",
			snapshot: snap.Healthy(4,
				snap.EditAllMemberLists(snap.LastIsLearner),
				snap.AddSecondEtcdSample(4, snap.AppendEntries(5)),
				snap.EditNode(4, func(n *cluster.Node) { n.Members = snap.Missing[[]cluster.Member](cluster.Failed) }),
			),
			problems: "warn etcd-learners [cp-4]",
		},
		{
			name:     "a learner whose log is not advancing blocks another node from joining",
			snapshot: snap.Healthy(5, snap.NonMember(5, "Preparing"), snap.LearnerStuck(4)),
			problems: "fail etcd-learners [cp-4]",
		},
		{
			name: "a node forms a separate cluster",
			snapshot: snap.Healthy(3,
				snap.SeparateCluster(3),
				snap.AddAddress(3, "192.0.2.50/32", "eth0"),
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member { return l[:min(2, len(l))] }),
			),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{
			name: "a cloned disk",
			snapshot: snap.Healthy(3,
				snap.EditEtcdStatus(3, func(e *cluster.EtcdStatus) { e.MemberID = "a2" }),
				snap.EditAllMemberLists(snap.WithoutLast),
			),
			problems: "fail etcd-members-agree [cp-3]",
		},
		{
			name: "etcd crashes on a node",
			snapshot: snap.Healthy(3,
				snap.EtcdStopped(3),
				snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: etcd not running"}}),
			),
			problems: "fail etcd-voters-healthy [cp-3]",
		},

		// Connections between members.
		{
			name:     "two members have wrong peer addresses",
			snapshot: snap.Healthy(3, snap.WrongPeerAddress("198.51.100.", 2, 3)),
			problems: "fail etcd-peer-addresses [cp-2 cp-3]",
		},
		{
			name:     "one member has a wrong peer address",
			snapshot: snap.Healthy(3, snap.WrongPeerAddress("198.51.100.", 2)),
			problems: "fail etcd-peer-addresses [cp-2]",
		},
		{
			name:     "two members are partitioned from each other",
			snapshot: snap.Healthy(3, snap.Partitioned(2, 3)),
			problems: "fail etcd-peers-connected [cp-2 cp-3]",
		},
		{
			name: "peer connections were not collected",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Peers = cluster.Fact[[]cluster.Connection]{} })
			})),
			problems: "",
		},
		{
			name: "all nodes have new addresses",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.Leaderless),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.SetDiscoveredNodeCount(3),
				snap.ForEachNode(func(i int) snap.Change {
					return snap.EditNode(i, func(n *cluster.Node) {
						n.Peers.Value = []cluster.Connection{
							{
								Local:  netip.AddrPortFrom(snap.NodeAddr(i), 40000),
								Remote: netip.MustParseAddrPort("198.51.100.7:2380"),
								State:  "SYN_SENT",
							},
						}
					})
				}),
			),
			problems: "fail etcd-peers-connected []",
		},
		{
			name: "one member is in another network",
			snapshot: snap.Healthy(3,
				snap.AddAddress(3, "198.51.100.3/24", "eth1"),
				snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
					l[2].PeerURLs = []string{"https://198.51.100.3:2380"}
					return l
				}),
			),
			problems: "warn etcd-peer-addresses [cp-3]",
		},

		// The VIP.
		{
			name:     "the VIP has no owner for an unknown reason",
			snapshot: snap.Healthy(3, snap.ReleaseVIP(), snap.VIPUnreachable),
			problems: "fail vip-one-owner []",
		},
		{
			name: "an alarm has removed all nodes from the VIP election",
			snapshot: snap.Healthy(3,
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
				snap.RaiseAlarm("a2", "NOSPACE"),
				snap.ForEachNode(func(i int) snap.Change { return snap.SetCampaigningLinks(i) }),
			),
			problems: "fail etcd-alarms []",
		},
		{
			name:     "an alarm, and the VIP still has an owner",
			snapshot: snap.Healthy(3, snap.RaiseAlarm("a2", "CORRUPT")),
			problems: "fail etcd-alarms [cp-2]",
		},
		{name: "an alarm without a member", snapshot: snap.Healthy(3, snap.RaiseAlarm("", "CORRUPT")), problems: "fail etcd-alarms []"},
		{
			name:     "the corrupt member is needed for quorum",
			snapshot: snap.Healthy(3, snap.RaiseAlarm("a2", "CORRUPT"), snap.PoweredOff(3)),
			problems: "fail etcd-alarms [cp-2]; fail nodes-answer [cp-3]",
		},
		{
			name: "a Service uses the VIP",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.AddAddress(i, "192.0.2.50/32", "kube-ipvs0") }),
				snap.SetARPReplies(snap.MAC(1), snap.MAC(2), snap.MAC(9)),
			),
			problems: "fail vip-witnesses-agree [cp-1]",
		},
		{
			name: "the owner times out, and the kube-apiserver at the VIP is not ready",
			snapshot: snap.Healthy(3,
				snap.Down(1, cluster.Silent),
				snap.PeersConnectedTo(1),
				snap.SetVIPResponse(snap.APIServerResponse(1, 500)),
			),
			problems: "fail nodes-answer [cp-1]; fail vip-answers []",
		},
		{
			name: "the VIP interface has a different name on one node",
			snapshot: snap.Healthy(3, snap.SetCampaigningLinks(3), snap.EditNode(3, func(n *cluster.Node) {
				n.Links.Value[0].Name, n.Links.Value[0].Type, n.Addresses.Value[0].Link = "enp1s0", "ether", "enp1s0"
			})),
			problems: "fail vip-campaigns [cp-3]",
		},
		{
			name:     "the VIP interface is down on one node",
			snapshot: snap.Healthy(3, snap.SetCampaigningLinks(3), snap.SetLinkState(3, "down")),
			problems: "fail vip-link-up [cp-3]",
		},
		{
			name:     "one VIP interface is down, and the node is in the election for a VIP on another interface",
			snapshot: snap.Healthy(3, snap.VIPsOnTwoLinks, snap.SecondLinkDown(3)),
			problems: "fail vip-link-up [cp-3]",
		},
		{
			name:     "the VIP is on the parent interface of its VLAN",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.VIPOnVLANParent)),
			problems: "fail vip-segment [cp-1 cp-2 cp-3]",
		},
		{
			name:     "the VIP is on the parent interface of its VLAN and is unreachable",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.VIPOnVLANParent), snap.VIPUnreachable),
			problems: "fail vip-segment [cp-1 cp-2 cp-3]",
		},
		{
			name: "the VIP is in no node's subnet",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.SetOnlyAddress(i, fmt.Sprintf("10.9.0.%d/24", i), "eth0") }),
				snap.AddAddress(1, "192.0.2.50/32", "eth0"),
				func(s *cluster.Snapshot) {
					for i := range s.Nodes {
						s.Nodes[i].Addr = netip.AddrFrom4([4]byte{10, 9, 0, byte(i + 1)})
						for j := range s.Nodes[i].Members.Value {
							s.Nodes[i].Members.Value[j].PeerURLs = []string{fmt.Sprintf("https://10.9.0.%d:2380", j+1)}
						}
						s.Nodes[i].Peers, s.Nodes[i].NodeIPs = cluster.Fact[[]cluster.Connection]{}, cluster.Got([]netip.Addr{s.Nodes[i].Addr})
					}
				},
			),
			problems: "fail vip-segment [cp-1 cp-2 cp-3]",
		},
		{
			name: "the owner's kube-apiserver is not ready",
			snapshot: snap.Healthy(3,
				snap.SetNodeResponse(1, snap.APIServerResponse(1, 500)),
				snap.SetVIPResponse(snap.APIServerResponse(1, 500)),
				snap.SetStage(1, cluster.Stage{Stage: "running", Unmet: []string{"staticPods: x"}}),
			),
			problems: "fail apiserver-ready [cp-1]",
		},
		{
			name: "a kubelet is not running",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, snap.SetService("kubelet", "Finished", false)),
				snap.SetCampaigningLinks(2),
				snap.APIServerPodUnknown(2, cluster.Absent),
			),
			problems: "fail kubelet-runs [cp-2]",
		},
		{
			name: "the cluster endpoint does not use the VIP",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Endpoint.Value = "https://192.0.2.2:6443" })
			})),
			problems: "warn vip-used []",
		},
		{
			name: "a load balancer is used",
			snapshot: snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Endpoint.Value = "https://198.51.100.9:6443" })
			})),
			problems: "note vip-used []",
		},
		{
			name: "the kubeconfig points to a single node",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) {
				s.Kubeconfig = &cluster.Endpoint{Name: "https://192.0.2.2:6443", Addresses: []netip.Addr{snap.NodeAddr(2)}}
			}),
			problems: "warn vip-used []",
		},
		{
			name: "another cluster's kubeconfig",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) {
				s.Kubeconfig = &cluster.Endpoint{Name: "https://10.1.1.1:6443", Addresses: []netip.Addr{netip.MustParseAddr("10.1.1.1")}}
			}),
			problems: "note vip-used []",
		},

		// Two VIPs.
		{name: "two healthy VIPs", snapshot: snap.Healthy(3, snap.TwoVIPs), problems: ""},
		{
			name:     "two nodes own both VIPs",
			snapshot: snap.Healthy(3, snap.TwoVIPs, secondOwner, snap.AddAddress(2, "192.0.2.51/32", "eth0")),
			problems: "fail vip-one-owner [cp-1 cp-2]; fail vip-one-owner [cp-1 cp-2]",
		},
		{
			name:     "neither VIP has a ready kube-apiserver",
			snapshot: snap.Healthy(3, snap.SetVIPResponse(snap.APIServerResponse(1, 500)), snap.TwoVIPs),
			problems: "fail vip-answers [cp-1]; fail vip-answers [cp-1]",
		},
		{
			name: "no certificate includes either VIP",
			snapshot: snap.Healthy(3, snap.TwoVIPs, func(s *cluster.Snapshot) {
				for i := range s.VIPs {
					s.VIPs[i].APIServer.Value.Certificate.Addresses = nil
				}
			}),
			problems: "fail apiserver-certificate [cp-1]; fail apiserver-certificate [cp-1]",
		},
		{
			name:     "a node is in neither VIP election",
			snapshot: snap.Healthy(3, snap.TwoVIPs, snap.SetCampaigningLinks(3)),
			problems: "fail vip-campaigns [cp-3]; fail vip-campaigns [cp-3]",
		},
		{
			name:     "the interface of both VIPs is down on one node",
			snapshot: snap.Healthy(3, snap.TwoVIPs, snap.SetCampaigningLinks(3), snap.SetLinkState(3, "down")),
			problems: "fail vip-link-up [cp-3]",
		},
		{
			name: "etcd and the kubelets use the VIPs as node addresses",
			snapshot: snap.Healthy(3, snap.TwoVIPs, snap.ForEachNode(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) {
					n.NodeIPs.Value, n.Advertise.Value = []netip.Addr{snap.NodeAddr(49 + min(i, 2))}, []netip.Addr{snap.NodeAddr(49 + min(i, 2))}
				})
			})),
			problems: "fail etcd-not-on-vip [cp-1]; fail etcd-not-on-vip [cp-2 cp-3]; fail node-ip-not-vip [cp-1]; fail node-ip-not-vip [cp-2 cp-3]",
		},

		{
			name: "KubePrism is disabled",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.EditNode(i, func(n *cluster.Node) { n.KubePrism.Value = false }) }),
			),
			problems: "note vip-used [cp-1 cp-2 cp-3]",
		},
	})
}

// A fix that takes a node down is not shown while etcd needs that node.
func TestNoFixTakesDownRequiredNode(t *testing.T) {
	leftover, secondOwner := snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", ""), snap.AddAddress(2, "192.0.2.50/32", "eth0")
	hangs := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			snap.SetService("kubelet", "Stopping", false)(n)
			n.Services.Value[1].Since, n.Stage = snap.TestTime.Add(-time.Hour), cluster.Got(cluster.Stage{Stage: "rebooting"})
		})
	}
	for _, tt := range []struct {
		name, id string
		snapshot *cluster.Snapshot
		want     string // must be in the fix
		never    string // must not be in the fix
	}{
		{
			name:     "leftover VIP, and all members are healthy",
			id:       vips.SourcesID,
			snapshot: snap.Healthy(3, leftover),
			want:     "talosctl -n 192.0.2.1 reboot",
			never:    "can-i",
		},
		{
			name:     "leftover VIP on two nodes",
			id:       vips.OwnerID,
			snapshot: snap.Healthy(3, leftover, secondOwner, snap.AddAddressSpec(2, "192.0.2.50/32", "eth0", "")),
			want:     "kube-vip",
			never:    "talosctl",
		},
		{
			name:     "leftover VIP, and another node is powered off",
			id:       vips.SourcesID,
			snapshot: snap.Healthy(3, leftover, snap.PoweredOff(3)),
			want:     "vipctl can-i reboot cp-1",
			never:    "talosctl -n 192.0.2.1 reboot",
		},
		{
			name:     "leftover VIP in a two-node cluster",
			id:       vips.SourcesID,
			snapshot: snap.Healthy(2, leftover),
			want:     "Choose a time",
			never:    "talosctl -n 192.0.2.1 reboot",
		},
		{
			name:     "wrong peer address, and another node is powered off",
			id:       etcd.PeerAddressesID,
			snapshot: snap.Healthy(3, snap.WrongPeerAddress("198.51.100.", 1), snap.PoweredOff(3)),
			want:     "vipctl can-i reboot cp-1",
			never:    "talosctl -n 192.0.2.1 reboot",
		},
		{
			name:     "leftover VIP, and the other two members are partitioned",
			id:       vips.SourcesID,
			snapshot: snap.Healthy(3, leftover, snap.Partitioned(2, 3)),
			want:     "vipctl can-i reboot cp-1",
			never:    "talosctl -n 192.0.2.1 reboot",
		},
		{
			name:     "a reboot hangs",
			id:       nodes.UpID,
			snapshot: snap.Healthy(3, hangs(1)),
			want:     "talosctl -n 192.0.2.1 reboot --mode force",
			never:    "can-i",
		},
		{
			name:     "a reboot hangs, and another node is powered off",
			id:       nodes.UpID,
			snapshot: snap.Healthy(3, hangs(1), snap.PoweredOff(3)),
			want:     "vipctl can-i reboot cp-1",
			never:    "reboot --mode force",
		},
		{
			name:     "the Talos API is down, and etcd is stopped on another node",
			id:       nodes.ReachableID,
			snapshot: snap.Healthy(3, snap.TalosAPIDown(1), snap.EtcdStopped(3)),
			want:     "console of cp-1",
			never:    "cycle",
		},
	} {
		problems := problemsOf(tt.snapshot)
		i := slices.IndexFunc(problems, func(p checks.Problem) bool { return p.ID == tt.id && slices.Contains(p.Nodes, "cp-1") })
		if i < 0 {
			t.Errorf("%s: the problems are %+v; want one with the ID %s", tt.name, problems, tt.id)
		} else if do := strings.Join(problems[i].Do, "\n"); !strings.Contains(do, tt.want) || strings.Contains(do, tt.never) {
			t.Errorf("%s: the fix is\n%s\nwant %q, and never %q", tt.name, do, tt.want, tt.never)
		}
	}
}
