package rules_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// withoutServices stops etcd and the kubelet on node i. etcd waits with the given message.
func withoutServices(i int, why string) snap.Change {
	return func(s *cluster.Snapshot) {
		snap.EtcdStopped(i)(s)
		snap.SetStage(i, cluster.Stage{Stage: "booting", Unmet: []string{"services: etcd not running, kubelet not running"}})(s)
		snap.SetNodeResponse(i, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})(s)
		n := &s.Nodes[i-1]
		n.Services.Value = []cluster.Service{{ID: "etcd", State: "Waiting", Why: why}, {ID: "kubelet", State: "Initialized"}}
		n.Campaigns.Value, n.StaticPod = nil, snap.Missing[cluster.APIServerPod](cluster.Absent)
	}
}

func TestNodeResourceProblems(t *testing.T) {
	noAddress := func(i int) snap.Change { return withoutServices(i, "Waiting for etcd spec") }
	smallPartition := func(i int) snap.Change { return snap.SetEphemeralSpace(i, 2048, uint64(150+i)) }
	etcdFailed := snap.EtcdError(2, "failed to commit tx: no space left on device")
	output := ""
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string // the severity and check of each root cause
	}{
		{
			name: "overlap on all nodes",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(noAddress),
				snap.ForEachNode(snap.AddressOverlap),
				snap.ReleaseVIP(),
				snap.VIPUnreachable,
			),
			want: "fail talos-diagnostics",
		},
		{name: "overlap on a running node", snapshot: snap.Healthy(3, snap.AddressOverlap(2)), want: "warn talos-diagnostics"},
		{
			name:     "a diagnostic does not hide a stopped etcd",
			snapshot: snap.Healthy(3, snap.AddDiagnostic(2, "future", "a new problem"), snap.EtcdStopped(2)),
			want:     "fail etcd-voters-healthy, warn talos-diagnostics",
		},
		{
			name:     "pending CSR",
			snapshot: snap.Healthy(3, snap.AddDiagnostic(2, "kubelet-csr", "CSR is not approved", "pending CSRs: csr-1")),
			want:     "warn talos-diagnostics",
		},
		{name: "EPHEMERAL did not grow", snapshot: snap.Healthy(3, snap.ForEachNode(smallPartition)), want: "fail disk-space"},
		{
			name: "a user volume fills the rest of the disk",
			snapshot: snap.Healthy(3, smallPartition(2), snap.EditNode(2, func(n *cluster.Node) {
				n.Volumes.Value = append(n.Volumes.Value, cluster.Volume{ID: "u-data", Phase: "ready", Disk: "/dev/sda", Size: 97 << 30})
			})),
			want: "fail disk-space",
		},
		{
			name:     "a full disk explains a stopped etcd",
			snapshot: snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 1), snap.EtcdStopped(2), etcdFailed),
			want:     "fail disk-space",
		},
		{
			name:     "a nearly full disk does not explain a stopped etcd",
			snapshot: snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 5000), snap.EtcdStopped(2)),
			want:     "fail disk-space, fail etcd-voters-healthy",
		},
		{
			name:     "a full EPHEMERAL does not explain a stopped etcd that has its own partition",
			snapshot: snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 1), snap.AddEtcdPartition(2, 8000, 7000), snap.EtcdStopped(2)),
			want:     "fail disk-space, fail etcd-voters-healthy",
		},
		{
			name:     "EPHEMERAL is locked",
			snapshot: snap.Healthy(3, noAddress(2), snap.FailedVolume(2, "EPHEMERAL", "no handlers available to get encryption keys from")),
			want:     "fail talos-volumes",
		},
		{
			name:     "a user volume does not hide a stopped etcd",
			snapshot: snap.Healthy(3, snap.FailedVolume(2, "u-data", "no disks matched"), snap.EtcdStopped(2)),
			want:     "fail etcd-voters-healthy, warn talos-volumes",
		},
	} {
		verifyStatements(t, tt.name, tt.snapshot)
		text, problems := doctorOutput(tt.snapshot)
		if strings.Contains(text, "restore") {
			t.Errorf("%s: the fix offers a restore, although the etcd data is intact:\n%s", tt.name, text)
		}
		output += tt.name + "\n" + text
		var got []string
		for _, p := range problems {
			if p.Severity != string(checks.Note) {
				got = append(got, p.Severity+" "+p.ID)
			}
		}
		if strings.Join(got, ", ") != tt.want {
			t.Errorf("%s: problems are %q; want %s", tt.name, got, tt.want)
		}
	}
	golden.Compare(t, "testdata/resources.txt", output)
}

func TestUnavailableResourceFactsAreSkipped(t *testing.T) {
	for _, reason := range []cluster.Reason{
		cluster.NotAsked,
		cluster.Unsupported,
		cluster.Unauthorized,
		cluster.Silent,
		cluster.Absent,
		cluster.Failed,
	} {
		a := checks.Assess(snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
			n.Diagnostics, n.Volumes = snap.Missing[[]cluster.Diagnostic](reason), snap.Missing[[]cluster.Volume](reason)
			n.DiskUsage, n.Memory = snap.Missing[cluster.DiskUsage](reason), snap.Missing[cluster.Capacity](reason)
		})))
		results := a.Run(checks.All())
		for _, r := range results {
			usesFact := r.ID == nodes.DiagnosticsID || r.ID == nodes.VolumesID || r.ID == nodes.DiskSpaceID || r.ID == nodes.MemoryID
			if usesFact && r.Status != checks.Skip {
				t.Errorf("%q: %s is %s; want skip", reason, r.ID, r.Status)
			}
		}
		if got := checks.Verdict(results, a.Problems(results)); got != checks.Pass {
			t.Errorf("%q: the verdict is %s; want pass", reason, got)
		}
	}
}

func TestNearlyFullDiskBlocksReboot(t *testing.T) {
	a := checks.Assess(snap.Healthy(3, snap.SetEphemeralSpace(2, 100_000, 5000), snap.SetEphemeralSpace(3, 100_000, 12_000)))
	for node, want := range map[string]bool{"cp-1": true, "cp-2": false, "cp-3": true} {
		permission, err := a.CanI(checks.Reboot, node)
		if err != nil || (permission.Answer == checks.Yes) != want {
			t.Errorf("reboot %s: %+v, %v; want allowed: %v", node, permission, err, want)
		}
	}
}

func TestDiskSpaceLimitsApplyToEachPartition(t *testing.T) {
	// The partitions have 100 GiB each, so the available GiB are also a percentage.
	partition := func(availableGiB uint64) cluster.Capacity {
		return cluster.Capacity{Total: 100 << 30, Available: availableGiB << 30}
	}
	for _, tt := range []struct {
		name   string
		usage  cluster.DiskUsage
		want   checks.Status
		volume string
	}{
		{
			name:  "all have space",
			usage: cluster.DiskUsage{Ephemeral: partition(50), Kubelet: partition(50), CRI: partition(50)},
			want:  checks.Pass,
		},
		{
			name:   "KUBELET is below the nodefs limit",
			usage:  cluster.DiskUsage{Ephemeral: partition(50), Kubelet: partition(9)},
			want:   checks.Fail,
			volume: "KUBELET",
		},
		{
			name:  "KUBELET has no imagefs limit",
			usage: cluster.DiskUsage{Ephemeral: partition(50), Kubelet: partition(12)},
			want:  checks.Pass,
		},
		{
			name:   "CRI is below the imagefs limit",
			usage:  cluster.DiskUsage{Ephemeral: partition(50), CRI: partition(12)},
			want:   checks.Warn,
			volume: "CRI",
		},
		{
			name:   "CRI is nearly full",
			usage:  cluster.DiskUsage{Ephemeral: partition(50), CRI: partition(2)},
			want:   checks.Fail,
			volume: "CRI",
		},
		{
			name:   "EPHEMERAL holds the images",
			usage:  cluster.DiskUsage{Ephemeral: partition(12), Kubelet: partition(50)},
			want:   checks.Warn,
			volume: "EPHEMERAL",
		},
		{name: "EPHEMERAL holds no images", usage: cluster.DiskUsage{Ephemeral: partition(12), CRI: partition(50)}, want: checks.Pass},
		{
			name:  "EPHEMERAL holds only etcd",
			usage: cluster.DiskUsage{Ephemeral: partition(5), Kubelet: partition(50), CRI: partition(50)},
			want:  checks.Pass,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := runDoctor(snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.DiskUsage = cluster.Got(tt.usage) })))
			if status := got.statuses[nodes.DiskSpaceID]; status != tt.want {
				t.Fatalf("status = %s; want %s", status, tt.want)
			}
			if tt.want == checks.Pass {
				return
			}
			p := got.problem(t, nodes.DiskSpaceID)
			if !strings.Contains(p.What, tt.volume) {
				t.Errorf("summary = %q; want it to name %s", p.What, tt.volume)
			}
			if hasEtcd := tt.volume == cluster.EphemeralVolume; strings.Contains(p.So, "etcd") != hasEtcd {
				t.Errorf("impact = %q; want it to mention etcd: %t", p.So, hasEtcd)
			}
		})
	}
}

// The kubelet evicts pods based on the working set, so MemAvailable does not predict an eviction.
func TestLowMemoryPredictsNoEviction(t *testing.T) {
	for availableMiB, want := range map[uint64]checks.Status{200: checks.Pass, 199: checks.Warn, 100: checks.Warn, 99: checks.Fail} {
		s := snap.Healthy(3, snap.SetAvailableMemory(2, availableMiB))
		if got := runDoctor(s).statuses[nodes.MemoryID]; got != want {
			t.Errorf("%d MiB: status = %s; want %s", availableMiB, got, want)
		}
		if output, _ := doctorOutput(s); strings.Contains(output, "evict") || strings.Contains(output, "kubelet") {
			t.Errorf("%d MiB: want no statement about the kubelet:\n%s", availableMiB, output)
		}
	}
}

func TestFailingDiskIsOneProblem(t *testing.T) {
	const kernelError = "nvme nvme1: controller is down; will reset: CSTS=0xffffffff, PCI_STATUS=0xffff"
	servicesFail := snap.EditNode(3, func(n *cluster.Node) {
		n.Services.Value = []cluster.Service{
			{ID: "cri", State: "Running", HealthKnown: true},
			{
				ID:    "etcd",
				State: "Waiting",
				Why:   `Error running Containerd(etcd), going to restart forever: task "etcd" failed: exit code 2`,
			},
			{ID: "kubelet", State: "Running", HealthKnown: true},
		}
		n.Stage.Value = cluster.Stage{Stage: "running", Unmet: []string{"services: cri not healthy, etcd not running, kubelet not healthy"}}
		n.APIServer = cluster.Got(cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"})
		n.Campaigns.Value = nil
	})
	for name, logged := range map[string]snap.Change{
		"log digest": snap.AddLogGroups(3, cluster.KernelLog, snap.NewLogGroup(cluster.LogWarning, kernelError, 1, time.Hour)),
		"log line of an older snapshot": snap.EditNode(3, func(n *cluster.Node) {
			n.Logs = []cluster.LogLine{{Of: cluster.KernelLog, Line: kernelError}}
		}),
	} {
		t.Run(name, func(t *testing.T) {
			s := snap.Healthy(3, snap.EtcdStopped(3), servicesFail, logged)
			output, problems := doctorOutput(s)
			if formatProblems(problems) != "fail "+nodes.UpID+" [cp-3]" || !strings.Contains(problems[0].What, "disk") {
				t.Fatalf("want only the disk of cp-3:\n%s", output)
			}
			if !strings.Contains(problems[0].Log, kernelError) {
				t.Errorf("the quoted line is %q; want %q", problems[0].Log, kernelError)
			}
			if slices.ContainsFunc(problems[0].Commands, rebootPattern.MatchString) {
				t.Errorf("want no reboot:\n%s", output)
			}
			if permission, err := checks.Assess(s).CanI(checks.Reboot, "cp-3"); err != nil || permission.Answer != checks.CannotSay {
				t.Errorf("can-i reboot cp-3 = %+v, %v; want unknown", permission, err)
			}
		})
	}
}
