package rules_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// withService replaces the status of one service on node i.
func withService(i int, status cluster.Service) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		for k := range n.Services.Value {
			if n.Services.Value[k].ID == status.ID {
				n.Services.Value[k] = status
			}
		}
	})
}

func TestAdviceFollowsTheEvidence(t *testing.T) {
	const exit = `task "etcd" failed: exit code 1`
	etcdExits := func(i int) snap.Change {
		return func(s *cluster.Snapshot) {
			snap.EtcdStopped(i)(s)
			snap.EtcdError(i, exit)(s)
			withService(i,
				cluster.Service{ID: "etcd", State: "Waiting", Why: "Error running Containerd(etcd), going to restart forever: " + exit},
			)(s)
		}
	}
	etcdPreparing := func(i int) snap.Change {
		return withService(i, cluster.Service{ID: "etcd", State: "Preparing", Since: snap.TestTime.Add(-time.Hour)})
	}
	pullError := snap.NewLogGroup(
		cluster.LogWarning,
		`[talos] retrying error: failed to pull image "registry.example/etcd:v3.6.0": 403 Forbidden`,
		1,
		time.Minute,
	)
	crashLoop := snapshot(t, "../reported/kube-apiservers-restart-for-an-upgrade")
	for _, n := range crashLoop.Each() {
		n.StaticPod.Value.Restarts = 8
		at := crashLoop.TakenAt.Add(-2 * time.Minute)
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Error", ExitCode: 1, StartedAt: at.Add(-time.Second), At: at}
	}
	waitsForMount := cluster.Service{
		ID:    "kubelet",
		State: "Waiting",
		Why:   `Waiting for volume "/var/mnt" to be mounted`,
		Since: snap.TestTime.Add(-time.Hour),
	}
	storageError := func(i int) snap.Change {
		return withService(i, cluster.Service{ID: "kubelet", State: "Failed", Why: "failed rootfs umount: input/output error"})
	}
	renamedByUpgrade := snap.Healthy(3,
		snap.SetTalosReleaseOnMetal(1, "v1.13.8"),
		snap.SetHostname(2, "talos-0a1-b2c"),
		snap.SetHostname(3, "talos-u4e-prh"),
	)
	for _, tt := range []struct {
		name         string
		snapshot     *cluster.Snapshot
		want, reject string // want is a regular expression
	}{
		{
			name:     "live data fills the quota",
			snapshot: snap.Healthy(3, snap.SetDatabaseSize(1, 2048), snap.RaiseAlarm("a1", "NOSPACE")),
			want:     `quota-backend-bytes.*alarm disarm`,
			reject:   "soon return",
		},
		{
			name: "the etcd image pull fails",
			snapshot: snap.Healthy(3,
				snap.ForEachNode(snap.EtcdStopped),
				snap.ForEachNode(etcdPreparing),
				snap.AddLogGroups(1, cluster.KernelLog, pullError),
			),
			want:   `403 Forbidden.*Do not bootstrap yet`,
			reject: "waiting to be bootstrapped",
		},
		{
			name:     "the etcd error is a service event",
			snapshot: snap.Healthy(3, etcdExits(3)),
			want:     `"exit code 1".*logs etcd`,
			reject:   "etcd logged",
		},
		{
			name:     "a single node",
			snapshot: snap.Healthy(1, snap.ReleaseVIP(), etcdExits(1)),
			want:     `192.0.2.1 logs etcd`,
			reject:   "fault tolerance",
		},
		{name: "all kube-apiservers crash", snapshot: crashLoop, want: `restarted 8 times`, reject: "in 30s"},
		{
			name:     "a mount is blocked while etcd runs",
			snapshot: snap.Healthy(3, withService(3, waitsForMount)),
			want:     `/var/mnt.*get volumestatus`,
			reject:   " reset ",
		},
		{
			name:     "one member is corrupt",
			snapshot: snap.Healthy(3, snap.RaiseAlarm("a1", "CORRUPT")),
			want:     `member/snap/db.*reset`,
			reject:   "all nodes from one",
		},
		{
			name: "the corrupt member is unknown", snapshot: snap.Healthy(3, snap.RaiseAlarm("", "CORRUPT")),
			want: `Do not wipe.*member/snap/db.*Only if a quorum.*restore all nodes.*alarm disarm`, reject: "Replace the corrupt data",
		},
		{
			name:     "an upgrade has renamed most nodes",
			snapshot: renamedByUpgrade,
			want:     `Before upgrading another node, set`,
			reject:   "Finish the upgrade",
		},
		{
			name:     "one of three disks fails",
			snapshot: snap.Healthy(3, storageError(3)),
			want:     `The node then rejoins etcd`,
			reject:   "Keep the old disk",
		},
		{
			name:     "the only node's disk fails",
			snapshot: snap.Healthy(1, storageError(1)),
			want:     `Keep the old disk.*member/snap/db`,
			reject:   "then rejoins etcd",
		},
		{
			name:     "a disk fails without quorum",
			snapshot: snap.Healthy(3, etcdExits(2), etcdExits(3), storageError(3)),
			want:     `Keep the old disk`,
			reject:   "then rejoins etcd",
		},
	} {
		output, _ := doctorOutput(tt.snapshot)
		if !regexp.MustCompile("(?s)"+tt.want).MatchString(output) || strings.Contains(output, tt.reject) {
			t.Errorf("%s: want %q and no %q:\n%s", tt.name, tt.want, tt.reject, output)
		}
	}
}
