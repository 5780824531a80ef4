package rules_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// example is a cluster in which a check fails.
type example struct {
	check    string
	snapshot *cluster.Snapshot
}

// examples returns the most common problems of each check. Examples are optional.
func examples() []example {
	unreachable := func(i int, reason cluster.Reason, why string) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			*n = cluster.Node{Name: n.Name, Addr: n.Addr, Reachable: cluster.Fact[bool]{Reason: reason, Detail: why}}
		})
	}
	stage := func(i int, stage string, unmet ...string) snap.Change {
		return snap.SetStage(i, cluster.Stage{Stage: stage, Unmet: unmet})
	}
	refuses := snap.SetNodeResponse(2, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
	kubeletStops := snap.EditNode(3, func(n *cluster.Node) {
		snap.SetService("kubelet", "Stopping", false)(n)
		n.Services.Value[1].Since = snap.TestTime.Add(-47 * time.Minute)
	})
	return []example{
		{nodes.ReachableID, snap.Healthy(3, snap.PoweredOff(3), unreachable(3, cluster.NoConnection, "no connection within 5s"))},
		{nodes.ReachableID, snap.Healthy(3, snap.PoweredOff(3), unreachable(3, cluster.Refused, "connection refused"))},
		{nodes.ReachableID, snap.Healthy(3, snap.PoweredOff(3), unreachable(3, cluster.Maintenance, "the node is in maintenance mode"))},
		{nodes.ReachableID, snap.Healthy(3, snap.TalosAPIDown(3))},
		{nodes.ReachableID, snap.Healthy(3, snap.TalosAPITimesOutDirectly(3))},
		{
			nodes.ReachableID,
			snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return unreachable(i, cluster.NoConnection, "no connection within 5s") }),
				snap.VIPUnreachable,
			),
		},
		{nodes.UpID, snap.Healthy(3, stage(3, "booting", "time: time is not synced"))},
		{nodes.UpID, snap.Healthy(3, stage(3, "rebooting"), kubeletStops)},
		{
			nodes.ReadyID,
			snap.Healthy(3,
				stage(2, "running", "nodeReady: cp-2 is not ready"),
				snap.EditNode(2, func(n *cluster.Node) { n.KubernetesReady = cluster.Got(false) }),
			),
		},
		{nodes.ReadyID, snap.Healthy(3, snap.BlockedBoot(3))},
		{nodes.DiagnosticsID, snap.Healthy(3, snap.AddressOverlap(2))},
		{nodes.VolumesID, snap.Healthy(3, snap.FailedVolume(2, "u-data", "no disks matched for volume"))},
		{nodes.DiskSpaceID, snap.Healthy(3, snap.SetEphemeralSpace(2, 2048, 150))},
		{nodes.MemoryID, snap.Healthy(3, snap.SetAvailableMemory(2, 80))},
		{nodes.VersionsID, snap.Healthy(3, snap.SetTalosReleaseOnMetal(3, "v1.13.8"))},
		{nodes.HostnamesID, snap.Healthy(3, snap.SetHostname(3, "cp-1"))},
		{nodes.ClocksID, snap.Healthy(3, snap.SetClockOffset(2, 90, 0))},
		{nodes.TimeServersID, snap.Healthy(3, snap.ForEachNode(snap.NoTimeServer("192.0.2.9")))},
		{
			nodes.EndpointsID,
			snap.Healthy(3, snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "k8s.example", Addresses: []netip.Addr{snap.TestVIP}})),
		},
		{nodes.TalosconfigID, snap.Healthy(3, snap.TalosconfigExpiresIn(20))},

		{vips.ConfiguredID, snap.Healthy(3, snap.SetConfiguredVIPs(3))},
		{vips.SegmentID, snap.Healthy(3, snap.ForEachNode(snap.VIPOnVLANParent))},
		{vips.SegmentID, snap.Healthy(3, snap.AddSecondLink(1), snap.SetARPReplies(snap.MAC(1), snap.MAC(11)))},
		{vips.LinkID, snap.Healthy(3, snap.SetCampaigningLinks(2), snap.SetLinkState(2, "down"))},
		{vips.ElectionID, snap.Healthy(3, snap.SetCampaigningLinks(3), snap.EditNode(3, func(n *cluster.Node) {
			n.Links.Value[0].Name, n.Links.Value[0].Type, n.Addresses.Value[0].Link = "enp1s0", "ether", "enp1s0"
		}))},
		{nodes.VIPReleaseID, snap.Healthy(1, snap.SetTalosReleaseOnMetal(1, "v1.12.1"))},
		{vips.OwnerID, snap.Healthy(3, snap.AddAddress(2, "192.0.2.50/32", "eth0"))},
		{vips.SourcesID, snap.Healthy(3, snap.SetARPReplies(snap.MAC(1), snap.MAC(9)))},
		{vips.SourcesID, snap.Healthy(3, snap.SetARPReplies(snap.MAC(2)))},
		{
			vips.ResponseID,
			snap.Healthy(3, snap.SetVIPResponse(cluster.APIServer{Reason: cluster.NoConnection, Error: "no connection within 5s"})),
		},
		{vips.ResponderID, snap.Healthy(3, snap.SetVIPResponse(snap.APIServerResponse(2, 200)))},
		{vips.UsedID, snap.Healthy(3, snap.EndpointResolvesTo("192.0.2.2"))},
		{vips.UsedID, snap.Healthy(3, snap.NoVIPs, snap.ExternalClusterEndpoint(404, "proxy.example"))},
		{
			vips.UsedID,
			snap.Healthy(3,
				snap.ForEachNode(snap.RequiresAuthentication),
				snap.AddKubeconfig(
					"https://192.0.2.50:6443",
					cluster.Endpoint{ServerName: "192.0.2.50", ClientExpires: snap.TestTime.AddDate(0, 0, -1)},
				),
			),
		},
		{vips.AgentsID, snap.Healthy(3, snap.SetAgentsRunning(true, true, false))},

		{kubernetes.KubeletID, snap.Healthy(3, snap.KubeletWaiting(2, "Failed to pull image: not found"))},
		{kubernetes.APIServerID, snap.Healthy(3, snap.SetNodeResponse(2, snap.APIServerResponse(2, 500)))},
		{kubernetes.APIServerID, snap.Healthy(3, refuses, snap.SetAPIServerPodPhase(2, "Pending"))},
		{
			kubernetes.CertificateNamesID,
			snap.Healthy(3, snap.EditVIP(func(v *cluster.VIP) { v.APIServer.Value.Certificate.Addresses = nil })),
		},
		{kubernetes.CertificateExpiryID, snap.Healthy(3, snap.CertificateExpiresIn(2, 3*24*time.Hour))},
		{kubernetes.NodeIPID, snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.NodeIPs.Value = []netip.Addr{snap.TestVIP} }))},

		{
			etcd.BootstrappedID,
			snap.Healthy(3,
				snap.ForEachNode(snap.Leaderless),
				snap.ForEachNode(func(i int) snap.Change { return snap.NonMember(i, "Preparing") }),
				snap.SetDiscoveredNodeCount(3),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
			),
		},
		{
			etcd.ArgumentsID,
			snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.SetEtcdArgument(i, "enable-v2") }),
				snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosReleaseOnMetal(i, "v1.10.9") }),
			),
		},
		{etcd.ArgumentsID, snap.Healthy(3, snap.SetEtcdArgumentOnAll("quota-backend-bytes", "8G"))},
		{etcd.StaleMembersID, snap.Healthy(3, snap.AddStaleMember("192.0.2.33"))},
		{etcd.LearnersID, snap.Healthy(4, snap.LearnerStuck(4))},
		{etcd.LearnersID, snap.Healthy(3, snap.EditAllMemberLists(func(l []cluster.Member) []cluster.Member {
			return append(l, cluster.Member{ID: "91049bd8137166f5", Learner: true})
		}))},
		{
			etcd.AlarmsID,
			snap.Healthy(3, snap.SetDatabaseSize(2, 2048), snap.SetDatabaseSizeInUse(2, 900), snap.RaiseAlarm("a2", "NOSPACE")),
		},
		{etcd.AlarmsID, snap.Healthy(3, snap.SetDatabaseSize(2, 1800), snap.SetDatabaseSizeInUse(2, 900))},
		{etcd.MemberListsID, snap.Healthy(3, snap.NonMember(3, "Waiting"), snap.EtcdError(3, snap.WasRemoved))},
		{etcd.MemberListsID, snap.Healthy(3, snap.WaitingToJoin(3, 25*time.Minute))},
		{etcd.PeerAddressesID, snap.Healthy(3, snap.WrongPeerAddress("198.51.100.", 2))},
		{etcd.PeersID, snap.Healthy(3, snap.Partitioned(2, 3))},
		{etcd.VotersID, snap.Healthy(3, snap.EtcdStopped(2), snap.EtcdError(2, "failed to commit tx: no space left on device"))},
		{
			etcd.VotersID,
			snap.Healthy(3, snap.SetEtcdResponseTime(1, 0.01), snap.SetEtcdResponseTime(2, 2.3), snap.SetEtcdResponseTime(3, 0.01)),
		},
		{etcd.OddVotersID, snap.Healthy(4)},
		{etcd.QuorumID, snap.Healthy(3, snap.EtcdStopped(3))},
		{etcd.LeaderID, snap.Healthy(3, snap.Leaderless(3))},
		{etcd.NotOnVIPID, snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.Advertise.Value = []netip.Addr{snap.TestVIP} }))},
	}
}

// TestCommonProblems compares the symptom of each example with a golden file, even if doctor reports another root cause.
func TestCommonProblems(t *testing.T) {
	var output string
	for n, e := range examples() {
		symptoms := rules.Diagnose(e.snapshot).Symptoms()
		i := slices.IndexFunc(symptoms, func(s *diagnosis.AnalyzedSymptom) bool { return s.Check == e.check && s.Severity != diagnosis.Note })
		if i < 0 {
			t.Errorf("example %d: %s does not fail", n, e.check)
			continue
		}
		output += fmt.Sprintf("%s: %s\n  impact %s\n", e.check, symptoms[i].Describe(), symptoms[i].AsProblem().ImpactText())
		for _, step := range symptoms[i].AsProblem().FixSteps() {
			output += "  fix " + step.Text() + "\n"
		}
	}
	golden.Compare(t, "testdata/common-problems.txt", output)
}
