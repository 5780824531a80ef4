package checks

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// row is a cluster and the expected result of a check.
type row struct {
	name      string
	snapshot  *cluster.Snapshot
	want      Status
	wantNodes []string
}

var talosRows = map[string][]row{
	"nodes-answer": {
		{
			name:     "a node is reachable only through an endpoint",
			snapshot: snap.Healthy(3, snap.QueriedThroughFirstNode(3)),
			want:     Pass,
		},
		{
			name:     "all nodes are reachable through a configured proxy",
			snapshot: snap.Healthy(3, snap.ForEachNode(snap.QueriedThroughFirstNode), snap.AccessedThroughProxy),
			want:     Pass,
		},
		{
			name:      "a node was not queried",
			snapshot:  snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) { n.Reachable = cluster.Fact[bool]{} })),
			want:      Unknown,
			wantNodes: []string{"cp-3"},
		},
	},
	"nodes-ready": {
		{
			name: "a node is booting",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{
					Stage: "booting",
					Unmet: []string{"services: etcd not running", "nodeReady: no"},
				}),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "a node is not ready",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "running"}),
				snap.EditNode(2, func(n *cluster.Node) { n.KubernetesReady = snap.Missing[bool](cluster.Absent) }),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "only Kubernetes reports the node as ready",
			snapshot:  snap.Healthy(3, snap.SetStage(2, cluster.Stage{Stage: "running"})),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
	},
	"nodes-up": {
		{
			name:     "a node crashes repeatedly",
			snapshot: snap.Healthy(3, snap.BootedAfterCrash(3, 2, time.Minute)),
			want:     Pass,
		},
		{
			name:      "a node is rebooting",
			snapshot:  snap.Healthy(3, snap.SetStage(2, cluster.Stage{Stage: "rebooting", Ready: true})),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "two nodes are upgrading",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "upgrading"}),
				snap.SetStage(3, cluster.Stage{Stage: "upgrading"}),
			),
			want:      Fail,
			wantNodes: []string{"cp-2", "cp-3"},
		},
		{
			name: "a booting node waits for time sync",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{
					Stage: "booting",
					Unmet: []string{"time: time is not synced", "services: etcd"},
				}),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "a running node has lost time sync",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "running", Unmet: []string{"time: time is not synced"}}),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "a booting node waits only for its services",
			snapshot: snap.Healthy(3,
				snap.SetStage(2, cluster.Stage{Stage: "booting", Unmet: []string{"services: etcd"}}),
			),
			want: Pass,
		},
	},
	"talos-diagnostics": {
		{
			name:      "an unknown diagnostic",
			snapshot:  snap.Healthy(3, snap.AddDiagnostic(2, "future", "a new problem", "a detail")),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "an address overlap stops etcd",
			snapshot:  snap.Healthy(3, snap.AddressOverlap(2), snap.EtcdStopped(2)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
	},
	"talos-volumes": {
		{
			name:      "a user volume failed",
			snapshot:  snap.Healthy(3, snap.FailedVolume(2, "u-data", "no disks matched")),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "the etcd volume failed",
			snapshot:  snap.Healthy(3, snap.FailedVolume(2, "ETCD", "no disks matched")),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
	},
	"disk-space": {
		{name: "15% available", snapshot: snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 15_000)), want: Pass},
		{
			name:      "below 15%",
			snapshot:  snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 14_999)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "10% available",
			snapshot:  snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 10_000)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "below 10%",
			snapshot:  snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 9_999)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:     "room to defragment",
			snapshot: snap.Healthy(3, snap.SetEphemeralSpace(2, 4000, 1128), snap.SetDatabaseSize(2, 1000)),
			want:     Pass,
		},
		{
			name:      "no room to defragment",
			snapshot:  snap.Healthy(3, snap.SetEphemeralSpace(2, 4000, 1127), snap.SetDatabaseSize(2, 1000)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:     "eviction thresholds do not apply to an etcd partition",
			snapshot: snap.Healthy(3, snap.AddEtcdPartition(2, 8000, 400)),
			want:     Pass,
		},
		{
			name:      "a full etcd partition",
			snapshot:  snap.Healthy(3, snap.AddEtcdPartition(2, 8000, 10)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
	},
	"controllers-run": {
		{
			name: "a controller keeps failing",
			snapshot: snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
				n.FailingControllers.Value = []cluster.ControllerFailure{
					{Controller: "etcd.SpecController", Error: "no suitable address", Count: 3, First: snap.TestTime, Last: snap.TestTime},
				}
			})),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
	},
	"leases-renewed": {
		{name: "an election", snapshot: snap.Healthy(3, snap.StopLeaseRenewal(20*time.Second, "")), want: Skip},
		{name: "no renewal for a minute", snapshot: snap.Healthy(3, snap.StopLeaseRenewal(time.Minute, "")), want: Fail},
	},
	"memory-available": {
		{name: "200 MiB", snapshot: snap.Healthy(3, snap.SetAvailableMemory(2, 200)), want: Pass},
		{
			name:      "100 MiB",
			snapshot:  snap.Healthy(3, snap.SetAvailableMemory(2, 100)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "below 100 MiB on two nodes",
			snapshot:  snap.Healthy(3, snap.SetAvailableMemory(2, 99), snap.SetAvailableMemory(3, 20)),
			want:      Fail,
			wantNodes: []string{"cp-2", "cp-3"},
		},
	},
	"versions-alike": {
		{
			name:     "in the middle of an upgrade",
			snapshot: snap.Healthy(3, snap.SetTalosReleaseOnMetal(3, "v1.13.8")),
			want:     Warn,
		},
	},
	"hostnames-differ": {
		{
			name:      "two nodes have the same hostname",
			snapshot:  snap.Healthy(3, snap.SetHostname(3, "cp-1")),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
	},
	"clocks-agree": {
		{
			name:      "a clock is 5s ahead",
			snapshot:  snap.Healthy(3, snap.SetClockOffset(2, 5, 0.02)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a clock is 5s behind",
			snapshot:  snap.Healthy(3, snap.SetClockOffset(2, -5, 0.02)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a clock is two minutes ahead",
			snapshot:  snap.Healthy(3, snap.SetClockOffset(3, 120, 0.02)),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name:      "a clock is exactly one minute ahead",
			snapshot:  snap.Healthy(3, snap.SetClockOffset(2, 0, 0), snap.SetClockOffset(3, 60, 0)),
			want:      Warn,
			wantNodes: []string{"cp-3"},
		},
		{
			name: "an offset of 1s is allowed",
			snapshot: snap.Healthy(3,
				snap.SetClockOffset(1, 0, 0),
				snap.SetClockOffset(2, 0, 0),
				snap.SetClockOffset(3, 1, 0),
			),
			want: Pass,
		},
		{
			name:     "the measurement error is as large as the offset",
			snapshot: snap.Healthy(3, snap.SetClockOffset(3, 60, 60)),
			want:     Pass,
		},
		{
			name: "the median clock has a large measurement error",
			snapshot: snap.Healthy(3,
				snap.SetClockOffset(1, 0, 0),
				snap.SetClockOffset(2, 0, 4),
				snap.SetClockOffset(3, 5, 0),
			),
			want: Pass,
		},
		{
			name: "all clocks have the same offset from the local clock",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(func(i int) snap.Change { return snap.SetClockOffset(i, -90, 0.02) }),
			),
			want: Pass,
		},
		{
			name: "a node cannot reach a time server",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) { n.Clock = snap.Missing[cluster.Clock](cluster.Silent) }),
			),
			want: Skip,
		},
		{
			name: "not collected",
			snapshot: snap.Healthy(1,
				snap.EditNode(1, func(n *cluster.Node) { n.Clock = cluster.Fact[cluster.Clock]{} }),
			),
			want: Skip,
		},
	},
	"time-server-answers": {
		{
			name:      "no time server is reachable",
			snapshot:  snap.Healthy(3, snap.ForEachNode(snap.NoTimeServer("192.0.2.9"))),
			want:      Warn,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		{name: "time sync is disabled on a node", snapshot: snap.Healthy(3, snap.NoTimeServer()(2)), want: Skip},
		{name: "a node uses a PTP device", snapshot: snap.Healthy(3, snap.NoTimeServer("/dev/ptp0")(2)), want: Pass},
		{
			name: "a snapshot from an older vipctl release",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) { n.Clock = snap.Missing[cluster.Clock](cluster.Silent) }),
			),
			want:      Unknown,
			wantNodes: []string{"cp-2"},
		},
	},
	"endpoint-not-vip": {
		{
			name: "an endpoint name resolves to the VIP",
			snapshot: snap.Healthy(3,
				snap.SetTalosconfigEndpoint(cluster.Endpoint{
					Name:      "k8s.example",
					Addresses: []netip.Addr{snap.NodeAddr(1), snap.TestVIP},
				}),
			),
			want: Fail,
		},
		{
			name: "an endpoint address belongs to no node",
			snapshot: snap.Healthy(3,
				snap.SetTalosconfigEndpoint(cluster.Endpoint{Name: "192.0.2.9", Error: "nobody answers there"}),
			),
			want: Warn,
		},
		{
			name:     "no endpoints",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) { s.Endpoints = nil }),
			want:     Unknown,
		},
		{name: "through a proxy", snapshot: snap.Healthy(3, snap.AccessedThroughProxy), want: Skip},
	},
	"talosconfig-lasts": {
		{
			name: "the certificate expires in a week",
			snapshot: snap.Healthy(3,
				func(s *cluster.Snapshot) { s.CredentialsExpire = snap.TestTime.AddDate(0, 0, 7) },
			),
			want: Warn,
		},
		{
			name: "the certificate has expired",
			snapshot: snap.Healthy(3,
				func(s *cluster.Snapshot) { s.CredentialsExpire = snap.TestTime.AddDate(0, 0, -1) },
			),
			want: Fail,
		},
		{
			name:     "the credentials have no expiry date",
			snapshot: snap.Healthy(3, func(s *cluster.Snapshot) { s.CredentialsExpire = time.Time{} }),
			want:     Skip,
		},
	},
}

var kubernetesRows = map[string][]row{
	"kubelet-runs": {
		{
			name:      "a kubelet has failed",
			snapshot:  snap.Healthy(3, snap.EditNode(2, snap.SetService("kubelet", "Failed", false))),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a kubelet is unhealthy",
			snapshot:  snap.Healthy(3, snap.EditNode(2, snap.SetService("kubelet", "Running", false))),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "Talos reports no kubelet service",
			snapshot:  snap.Healthy(1, snap.EditNode(1, func(n *cluster.Node) { n.Services.Value = nil })),
			want:      Unknown,
			wantNodes: []string{"cp-1"},
		},
	},
	"apiserver-ready": {
		{
			name:     "200, but only the pod status could show restarts",
			snapshot: snap.Healthy(1, snap.APIServerPodUnknown(1, cluster.Failed)),
			want:     Skip,
		},
		{name: "401, and the pod is ready", snapshot: snap.Healthy(1, apiServerReturns(1, 401)), want: Pass},
		{
			name:      "401, and the pod is not ready",
			snapshot:  snap.Healthy(3, apiServerReturns(2, 401), snap.SetAPIServerPodPhase(2, "Running")),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a pod without a phase",
			snapshot:  snap.Healthy(3, apiServerReturns(2, 403), snap.SetAPIServerPodPhase(2, "")),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:     "401, and Talos has no pod status yet",
			snapshot: snap.Healthy(1, apiServerReturns(1, 401), snap.APIServerPodUnknown(1, cluster.Absent)),
			want:     Skip,
		},
		{
			name:      "401, and the pod status query fails",
			snapshot:  snap.Healthy(1, apiServerReturns(1, 401), snap.APIServerPodUnknown(1, cluster.Failed)),
			want:      Unknown,
			wantNodes: []string{"cp-1"},
		},
		{
			name: "a kube-apiserver refuses connections",
			snapshot: snap.Healthy(3,
				snap.SetNodeResponse(2, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}),
				snap.SetAPIServerPodPhase(2, "Running"),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "a pod has failed, and its port is unreachable from here",
			snapshot: snap.Healthy(3,
				snap.QueriedThroughFirstNode(2),
				snap.SetNodeResponse(2, cluster.APIServer{Error: "no route"}),
				snap.SetAPIServerPodPhase(2, "Failed"),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a kube-apiserver is not ready",
			snapshot:  snap.Healthy(3, apiServerReturns(2, 500)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "only the certificate was collected",
			snapshot: snap.Healthy(3,
				snap.SetNodeResponse(2, cluster.APIServer{Certificate: cluster.Certificate{Fingerprint: "f2"}}),
			),
			want: Pass,
		},
		{
			name:      "all requests to a node time out",
			snapshot:  snap.Healthy(3, snap.Down(3, cluster.Silent)),
			want:      Unknown,
			wantNodes: []string{"cp-3"},
		},
		{
			name:      "the Talos API and the kube-apiserver refuse connections",
			snapshot:  snap.Healthy(3, snap.Down(3, cluster.Refused)),
			want:      Fail,
			wantNodes: []string{"cp-3"},
		},
		{
			name: "the Talos API is down, and the kube-apiserver was not queried",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(3),
				snap.EditNode(3, func(n *cluster.Node) { n.APIServer = cluster.Fact[cluster.APIServer]{} }),
			),
			want:      Unknown,
			wantNodes: []string{"cp-3"},
		},
	},
	"vip-answers": {
		{
			name: "the API port is blocked on the VIP but reachable on the owner",
			snapshot: snap.Healthy(3,
				snap.SetVIPResponse(cluster.APIServer{Reason: cluster.NoConnection}),
				snap.EditVIP(func(v *cluster.VIP) { v.Apid = cluster.Got(cluster.Certificate{Fingerprint: "t1"}) }),
			),
			want: Skip,
		},
	},
	"apiserver-certificate": {
		{
			name: "the certificate does not include the VIP",
			snapshot: snap.Healthy(3,
				snap.SetVIPResponse(cluster.APIServer{
					Answered:    true,
					Certificate: cluster.Certificate{Fingerprint: "f1"},
				}),
			),
			want:      Fail,
			wantNodes: []string{"cp-1"},
		},
		{
			name:     "no certificate was presented",
			snapshot: snap.Healthy(3, snap.SetVIPResponse(cluster.APIServer{Error: "refused"})),
			want:     Unknown,
		},
		{name: "not collected", snapshot: snap.Healthy(3, vipNotProbed), want: Skip},
		{name: "through a proxy", snapshot: snap.Healthy(3, snap.AccessedThroughProxy), want: Skip},
	},
	"apiserver-certificate-lasts": {
		{
			name:     "a certificate expires in a week",
			snapshot: snap.Healthy(1, snap.CertificateExpiresIn(1, 7*24*time.Hour)),
			want:     Pass,
		},
		{
			name:      "a certificate expires in three days",
			snapshot:  snap.Healthy(3, snap.CertificateExpiresIn(2, 72*time.Hour)),
			want:      Warn,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "a certificate expires now",
			snapshot:  snap.Healthy(3, snap.CertificateExpiresIn(2, 0)),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
		{
			name:      "no certificate was presented",
			snapshot:  snap.Healthy(3, snap.SetNodeResponse(2, cluster.APIServer{Error: "refused"})),
			want:      Unknown,
			wantNodes: []string{"cp-2"},
		},
		{
			name: "not collected",
			snapshot: snap.Healthy(1,
				snap.EditNode(1, func(n *cluster.Node) { n.APIServer = cluster.Fact[cluster.APIServer]{} }),
			),
			want: Skip,
		},
		{
			name:     "the Talos API is down, but the kube-apiserver responds",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.Silent), apiServerReturns(3, 200)),
			want:     Pass,
		},
		{name: "through a proxy", snapshot: snap.Healthy(1, snap.AccessedThroughProxy), want: Skip},
	},
	"node-ip-not-vip": {
		{
			name: "a node IP is the VIP",
			snapshot: snap.Healthy(3,
				snap.EditNode(2, func(n *cluster.Node) { n.NodeIPs = cluster.Got([]netip.Addr{snap.TestVIP}) }),
			),
			want:      Fail,
			wantNodes: []string{"cp-2"},
		},
	},
}

// whileOff holds the check results while a node is powered off. The other checks cannot be evaluated.
var whileOff = map[string]Status{
	nodes.ReachableID:             Fail,
	vips.OwnerID:                  Warn,
	nodes.EndpointsID:             Pass,
	nodes.TalosconfigID:           Pass,
	vips.SourcesID:                Pass,
	vips.ResponseID:               Pass,
	vips.ResponderID:              Pass,
	vips.UsedID:                   Pass,
	kubernetes.CertificateNamesID: Pass,
	kubernetes.LeasesID:           Pass,
	etcd.StaleMembersID:           Pass,
	etcd.LearnersID:               Pass,
	etcd.AlarmsID:                 Pass,
	etcd.OddVotersID:              Pass,
}

// Each check must report the expected status and nodes. The messages are in testdata/messages.txt.
func TestChecks(t *testing.T) {
	messages := ""
	for _, c := range All() {
		agents := snap.SetAgentsRunning(true, true, true)
		healthy := row{name: "a healthy cluster", snapshot: snap.Healthy(3, agents), want: Pass}
		off := row{
			name:     "a node is powered off",
			snapshot: snap.Healthy(3, agents, snap.PoweredOff(3)),
			want:     cmp.Or(whileOff[c.ID], Unknown),
		}
		if off.want != Pass {
			off.wantNodes = []string{"cp-3"}
		}
		rows := slices.Concat([]row{healthy, off}, talosRows[c.ID], vipRows[c.ID], kubernetesRows[c.ID], etcdRows[c.ID])
		found := map[Status]bool{}
		for _, r := range rows {
			got := Assess(r.snapshot).Run([]Check{c})[0]
			found[got.Status] = true
			if got.Status != Pass {
				messages += fmt.Sprintf("%s, %s\n  %s %s\n", c.ID, r.name, got.Status, got.Message)
			} else if got.Message != c.Title {
				t.Errorf("%s, %s: %q; want the title", c.ID, r.name, got.Message)
			}
			if got.Status != r.want {
				t.Errorf("%s, %s: %v %q; want %v", c.ID, r.name, got.Status, got.Message, r.want)
			}
			if !slices.Equal(got.Nodes, r.wantNodes) {
				t.Errorf("%s, %s: nodes = %q; want %q", c.ID, r.name, got.Nodes, r.wantNodes)
			}
			if (got.Status == Fail || got.Status == Warn) && got.Hint == "" {
				t.Errorf("%s, %s: %v has no hint", c.ID, r.name, got.Status)
			}
			if (got.Status == Pass || got.Status == Skip) && got.Hint != "" {
				t.Errorf("%s, %s: %v has the hint %q; want none", c.ID, r.name, got.Status, got.Hint)
			}
		}
		if !found[Pass] || (!found[Fail] && !found[Warn]) || (!found[Unknown] && !found[Skip]) {
			t.Errorf("the rows of %s cover %v; want a pass, a failure or warning, and an unknown or skip", c.ID, found)
		}
	}
	golden.Compare(t, "testdata/messages.txt", messages)
}

// A missing fact never counts as a pass.
func TestMissingFactsNeverPass(t *testing.T) {
	for name, s := range map[string]*cluster.Snapshot{
		"an empty snapshot": {},
		"only a VIP":        {VIPs: []cluster.VIP{{Addr: snap.TestVIP}}},
		"nodes not queried": {Nodes: []cluster.Node{{Name: "cp-1"}, {Name: "cp-2"}}, VIPs: []cluster.VIP{{Addr: snap.TestVIP}}},
		"all nodes off": snap.Healthy(3,
			snap.ForEachNode(snap.PoweredOff),
			snap.SetVIPResponse(cluster.APIServer{Error: "no route to host"}),
			func(s *cluster.Snapshot) { s.Endpoints, s.CredentialsExpire = nil, time.Time{} },
		),
	} {
		for _, r := range Assess(s).Run(All()) {
			if r.Status == Pass || r.Message == "" {
				t.Errorf("%s: %s = %v %q; want no pass, and a message", name, r.ID, r.Status, r.Message)
			}
		}
	}
}

func TestVIPChecksAreSkippedWithoutVIP(t *testing.T) {
	alsoNeedVIP := []string{"apiserver-certificate", "node-ip-not-vip", "etcd-not-on-vip"}
	for _, r := range Assess(snap.Healthy(3, snap.NoVIPs)).Run(All()) {
		needsVIP := (r.Category == VIPs && r.ID != "vip-configured-alike") || slices.Contains(alsoNeedVIP, r.ID)
		if needsVIP != (r.Status == Skip) {
			t.Errorf("%s = %v %q; want only the VIP checks skipped", r.ID, r.Status, r.Message)
		}
	}
}

func TestVerdict(t *testing.T) {
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     Status
	}{
		{name: "a healthy cluster", snapshot: snap.Healthy(3), want: Pass},
		{name: "a note", snapshot: snap.Healthy(1), want: Pass},
		{name: "a warning", snapshot: snap.Healthy(2), want: Warn},
		{name: "a failure among warnings", snapshot: snap.Healthy(4, snap.PoweredOff(4)), want: Fail},
		{name: "an empty snapshot", snapshot: &cluster.Snapshot{}, want: Warn},
	} {
		a := Assess(tt.snapshot)
		results := a.Run(All())
		if got := Verdict(results, a.Problems(results)); got != tt.want {
			t.Errorf("%s: %s; want %s", tt.name, got, tt.want)
		}
	}
}

func snapshot(t *testing.T, name string) *cluster.Snapshot {
	t.Helper()
	return snap.Load(t, "testdata/snapshots/"+name+".json")
}
