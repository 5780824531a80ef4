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
	lowMemory := snap.EditNode(3, func(n *cluster.Node) { n.Memory = cluster.Got(cluster.Capacity{Total: 4 << 30, Available: 150 << 20}) })
	oomKill := snap.AddLogGroups(3, cluster.KernelLog, snap.NewLogGroup(cluster.LogError, "Out of memory: Killed process 7 (kubelet)", 1, time.Minute))
	inCloud := snap.EditNode(1, func(n *cluster.Node) { n.Version.Value.Platform = "hcloud" })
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
			want:     `etcd backup.*reset`,
			reject:   "all nodes from one",
		},
		{
			name: "the corrupt member is unknown", snapshot: snap.Healthy(3, snap.RaiseAlarm("", "CORRUPT")),
			want: `Do not wipe.*etcd backup.*Restore all nodes.*alarm disarm`, reject: "Replace the corrupt data",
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
			want:     `Keep the old disk.*etcd backup`,
			reject:   "then rejoins etcd",
		},
		{
			name:     "a disk fails without quorum",
			snapshot: snap.Healthy(3, etcdExits(2), etcdExits(3), storageError(3)),
			want:     `Keep the old disk`,
			reject:   "then rejoins etcd",
		},
		{
			name:     "reboot cp-2, whose disk is intact",
			snapshot: snapshot(t, "../causes/var-is-not-mounted"),
			want:     `mkdir /var: file exists.*10.5.0.3 reboot`,
			reject:   "disk",
		},
		{
			name:     "undo a downgrade, also while the nodes are booting",
			snapshot: snapshot(t, "../causes/downgrade-takes-etcd-back"),
			want:     `older than the cluster's version.*10.5.0.3 rollback`,
			reject:   "starts automatically|Do not start an upgrade",
		},
		{
			name:     "open the firewall instead of waiting for a boot",
			snapshot: snapshot(t, "firewall-keeps-a-member-out"),
			want:     `the Talos firewall on cp-1, cp-2 and cp-3.*NetworkRuleConfig`,
			reject:   "starts automatically|MTU",
		},
		{
			name:     "add the VIP that the endpoint uses",
			snapshot: snapshot(t, "../causes/generator-drops-the-vip"),
			want:     `no node has a VIP configured.*vipctl roll .*10.5.0.50`,
			reject:   "DNS",
		},
		{
			name:     "check the disk, not the kube-apiserver",
			snapshot: snapshot(t, "../causes/slow-disk-removes-the-kube-apiserver"),
			want:     `^  fail [^:]*: the disk on cp-1 is slow.*kube-apiserver on cp-1`,
			reject:   "in 30s",
		},
		{
			name:     "check the disk instead of rebooting",
			snapshot: snapshot(t, "../causes/slow-disk-stalls-etcd"),
			want:     `^  fail [^:]*: the disk on cp-1 is slow.*not responding`,
			reject:   "10.5.0.2 reboot",
		},
		{
			name:     "repair the VPN extension",
			snapshot: snapshot(t, "../causes/vpn-exits-on-two-nodes"),
			want:     `^  fail [^:]*: ext-nebula.*valid PEM.*no quorum`,
			reject:   "advertisedSubnets",
		},
		{
			name:     "move etcd from the VPN to the LAN",
			snapshot: snapshot(t, "../causes/etcd-moves-into-the-vpn"),
			want:     `^  warn etcd-one-leader.*tailscale0.*advertisedSubnets`,
			reject:   "note etcd-one-leader",
		},
		{
			name:     "remove both retired nodes from the talosconfig",
			snapshot: snapshot(t, "../causes/from-three-nodes-to-one"),
			want:     `not etcd members.*remove 10.5.0.3 and 10.5.0.4`,
			reject:   "cp-2 is not",
		},
		{
			name:     "low memory explains a failed service",
			snapshot: snap.Healthy(3, lowMemory, etcdExits(3)),
			want:     `^  fail memory-available.*etcd is not running`,
			reject:   "logs etcd",
		},
		{
			name:     "an OOM kill explains a failed service",
			snapshot: snap.Healthy(3, oomKill, etcdExits(3)),
			want:     `^  fail [^:]*: cp-3 ran out of memory.*Add memory`,
			reject:   "logs etcd",
		},
		{
			name:     "low memory does not explain another node",
			snapshot: snap.Healthy(3, lowMemory, etcdExits(2)),
			want:     `logs etcd.*warn memory-available`,
			reject:   "same time",
		},
		{
			name:     "low memory does not explain a rejected flag",
			snapshot: snap.Healthy(3, lowMemory, withService(3, cluster.Service{ID: "kubelet", State: "Failed", Why: "unknown flag: --x"})),
			want:     `rejected setting.*warn memory-available`,
			reject:   "same time",
		},
		{
			name:     "an error names no setting",
			snapshot: snap.Healthy(3, withService(3, cluster.Service{ID: "kubelet", State: "Failed", Why: "open x: read-only file system"})),
			want:     `file system error.*dmesg`,
			reject:   "replace",
		},
		{
			name:     "a cloud has no switch port",
			snapshot: edited(snapshot(t, "../causes/one-node-cut-off-from-both-peers"), inCloud),
			want:     `cloud network`,
			reject:   "switch",
		},
	} {
		output, _ := doctorOutput(tt.snapshot)
		if !regexp.MustCompile("(?s)"+tt.want).MatchString(output) || strings.Contains(output, tt.reject) {
			t.Errorf("%s: want %q and no %q:\n%s", tt.name, tt.want, tt.reject, output)
		}
	}
}
