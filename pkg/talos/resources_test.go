package talos

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func newVolumeStatus(id string, spec block.VolumeStatusSpec) *block.VolumeStatus {
	r := block.NewVolumeStatus(block.NamespaceName, id)
	*r.TypedSpec() = spec
	return r
}

func TestReadDiagnosticsAndVolumes(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		csrs := "pending CSRs: " + strings.Repeat("csr-abcde, ", 1000)
		diagnostic := runtime.NewDiagnostic(runtime.NamespaceName, "kubelet-csr")
		*diagnostic.TypedSpec() = runtime.DiagnosticSpec{Message: "CSR is not approved", Details: []string{"kubelet API error:\ntls", csrs}}
		disk := block.NewDisk(block.NamespaceName, "sda")
		disk.TypedSpec().Size = 100 << 30
		w.StartNode("cp-1", "10.5.0.2").PutResources(diagnostic, disk,
			newVolumeStatus("EPHEMERAL", block.VolumeStatusSpec{Phase: block.VolumePhaseReady, ParentLocation: "/dev/sda", Size: 2 << 30}),
			newVolumeStatus("ETCD", block.VolumeStatusSpec{Phase: block.VolumePhaseReady, Type: block.VolumeTypeDirectory}),
			newVolumeStatus("u-data", block.VolumeStatusSpec{Phase: block.VolumePhaseFailed, ErrorMessage: "no disks matched"}),
		)

		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		diagnostics := cluster.Got([]cluster.Diagnostic{
			{ID: "kubelet-csr", Message: "CSR is not approved", Details: []string{"kubelet API error: tls", csrs[:400] + "..."}},
		})
		if !reflect.DeepEqual(got.Diagnostics, diagnostics) {
			t.Errorf("diagnostics = %+v; want %+v", got.Diagnostics, diagnostics)
		}
		volumes := []cluster.Volume{
			{ID: "EPHEMERAL", Phase: "ready", Size: 2 << 30, Disk: "/dev/sda", DiskSize: 100 << 30},
			{ID: "u-data", Phase: "failed", Error: "no disks matched"},
		}
		if !slices.Equal(got.Volumes.Value, volumes) {
			t.Errorf("volumes = %+v; want %+v", got.Volumes, volumes)
		}
	})
}

func TestReadDiskUsage(t *testing.T) {
	mount := func(device, path string, size uint64) *machineapi.MountStat {
		return &machineapi.MountStat{Filesystem: device, MountedOn: path, Size: size, Available: size / 2}
	}
	root, ephemeral := mount("/dev/loop0", "/", 70), mount("/dev/sda4", "/var", 1000)
	shared := cluster.DiskUsage{Ephemeral: cluster.Capacity{Total: 1000, Available: 500}}
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		for name, tt := range map[string]struct {
			mounts []*machineapi.MountStat
			want   cluster.Fact[cluster.DiskUsage]
		}{
			"default layout":  {[]*machineapi.MountStat{root, ephemeral, mount("tmpfs", "/var/run", 10)}, cluster.Got(shared)},
			"etcd bind mount": {[]*machineapi.MountStat{ephemeral, mount("/dev/sda4", "/var/lib/etcd", 1000)}, cluster.Got(shared)},
			"etcd partition": {
				[]*machineapi.MountStat{ephemeral, mount("/dev/sdb1", "/var/lib/etcd", 80)},
				cluster.Got(cluster.DiskUsage{Ephemeral: shared.Ephemeral, Etcd: cluster.Capacity{Total: 80, Available: 40}}),
			},
			"kubelet and CRI partitions": {
				[]*machineapi.MountStat{ephemeral, mount("/dev/sdb1", "/var/lib/kubelet", 80), mount("/dev/sdb2", "/var/lib/containerd", 60)},
				cluster.Got(cluster.DiskUsage{
					Ephemeral: shared.Ephemeral,
					Kubelet:   cluster.Capacity{Total: 80, Available: 40},
					CRI:       cluster.Capacity{Total: 60, Available: 30},
				}),
			},
			"kubelet bind mount": {[]*machineapi.MountStat{ephemeral, mount("/dev/sda4", "/var/lib/kubelet", 1000)}, cluster.Got(shared)},
			"not mounted":        {[]*machineapi.MountStat{root}, cluster.Fact[cluster.DiskUsage]{Reason: cluster.Absent, Detail: "EPHEMERAL is not mounted"}},
		} {
			n.SetMounts(tt.mounts...)
			if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything).DiskUsage; got != tt.want {
				t.Errorf("%s: disk usage = %+v; want %+v", name, got, tt.want)
			}
		}
	})
}

// Talos 1.7 has neither resource type.
func TestOlderTalosLacksDiagnosticsAndVolumes(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2").SetResponseHook(func(_ context.Context, request string) error {
			if request == runtime.DiagnosticType || request == block.VolumeStatusType {
				return status.Errorf(codes.PermissionDenied, "resource type %q is not supported", request)
			}
			return nil
		})
		n := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		if n.Diagnostics.Reason != cluster.Unsupported || n.Volumes.Reason != cluster.Unsupported || !n.DiskUsage.Known() {
			t.Errorf("diagnostics %+v, volumes %+v, disk usage %+v; want unsupported, unsupported and known", n.Diagnostics, n.Volumes, n.DiskUsage)
		}
	})
}

func TestOwnerFactsExcludeNodeHealth(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		var requests atomic.Int32
		w.StartNode("cp-1", "10.5.0.2").SetResponseHook(func(_ context.Context, request string) error {
			if slices.Contains([]string{"Mounts", "Memory", runtime.DiagnosticType, block.VolumeStatusType}, request) {
				requests.Add(1)
			}
			return nil
		})
		for facts, want := range map[Facts]int32{Ownership: 0, Elections: 0, Forecast: 0, OwnerHistory: 0, Everything: 4, Agents: 4, Past: 4} {
			readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), facts)
			if got := requests.Swap(0); got != want {
				t.Errorf("facts %d: %d requests; want %d", facts, got, want)
			}
		}
	})
}

func TestReadStaticPodsAndSchematic(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		extension := func(id, name, version string) *runtime.ExtensionStatus {
			r := runtime.NewExtensionStatus(runtime.NamespaceName, id)
			r.TypedSpec().Metadata.Name, r.TypedSpec().Metadata.Version = name, version
			return r
		}
		scheduler, userPod := k8s.NewStaticPod(k8s.NamespaceName, k8s.SchedulerID), k8s.NewStaticPod(k8s.NamespaceName, "kube-system-haproxy")
		scheduler.TypedSpec().Pod = map[string]any{
			"spec": map[string]any{"containers": []any{map[string]any{"command": []any{"kube-scheduler", "--leader-elect=false"}}}},
		}
		node := w.StartNode("cp-1", "10.5.0.2")
		node.PutResources(scheduler, userPod, extension("0", "iscsi-tools", "v0.2.0"), extension("1", "schematic", "3765"))
		if err := node.State.Update(t.Context(), scheduler); err != nil {
			t.Fatal(err)
		}

		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
		if got.Schematic != cluster.Got("3765") {
			t.Errorf("schematic = %+v; want 3765", got.Schematic)
		}
		pods := got.StaticPods.Value
		if len(pods) != 1 || pods[0].ChangedAt.IsZero() || pods[0].Status.Ready {
			t.Fatalf("static pods = %+v; want only a changed kube-scheduler without a status", got.StaticPods)
		}
		if !pods[0].NoLeaderElection {
			t.Error("the argument --leader-elect=false was not detected")
		}
	})
}

func TestReadEtcdMembership(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		spec := "{phase: learner, memberID: 00000000000000a1, error: not in sync}"
		w.StartNode("cp-1", "10.5.0.2").PutResources(newRawResource(t, "etcd", "EtcdMembershipStatuses.etcd.talos.dev", "etcd", spec))
		got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Elections).EtcdMembership
		if m := got.Value; m.Phase != "learner" || m.MemberID != "00000000000000a1" || m.Error != "not in sync" || m.ManagedSince.IsZero() {
			t.Errorf("membership = %+v; want %s and a time", got, spec)
		}
	})
}
