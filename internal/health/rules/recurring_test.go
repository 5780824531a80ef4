package rules_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// loggedEvery adds a message that node i has logged count times at an interval, most recently at the given age.
func loggedEvery(i int, log, line string, count int, interval, age time.Duration) snap.Change {
	g := snap.NewLogGroup(cluster.LogError, line, count, age)
	g.First = g.Last.Add(-time.Duration(count-1) * interval)
	for at := g.First; !at.After(g.Last); at = at.Add(interval) {
		g.Bursts = append(g.Bursts, cluster.LogBurst{From: at, To: at, Count: 1})
	}
	return snap.AddLogGroups(i, log, g)
}

func kubeletExits(i int, ages ...time.Duration) snap.Change {
	return editKubelet(i, func(s *cluster.Service) {
		for _, age := range ages {
			s.EndedAt += cluster.TimesOf(snap.TestTime.Add(-age))
		}
	})
}

func recurringCases(t *testing.T) []doctorCase {
	t.Helper()
	const m, h = time.Minute, time.Hour
	const linkDown, slowSync = "e1000e 0000:00:1f.6 eth0: NIC Link is Down", "slow fdatasync (took=2.1s)"
	running := func(changes ...snap.Change) *cluster.Snapshot {
		return snap.Healthy(3, append([]snap.Change{snap.SetUptimeOnAll(100 * h)}, changes...)...)
	}
	onAll := func(log, line string) snap.Change {
		return snap.ForEachNode(func(i int) snap.Change { return loggedEvery(i, log, line, 4, 10*m, 5*m) })
	}
	diskFull := func(age time.Duration) snap.Change {
		g := snap.NewLogGroup(cluster.LogFatal, "failed to save Raft hard state: no space left on device", 1, age)
		g.First = g.Last
		return snap.AddLogGroups(2, "etcd", g)
	}
	return []doctorCase{
		{name: "a NIC keeps disconnecting", snapshot: snapshot(t, "../causes/usb-adapter-keeps-disconnecting"), problems: "warn etcd-one-leader [cp-2]"},
		{
			name:     "the only kube-apiserver is starved of CPU",
			snapshot: snapshot(t, "../causes/kube-apiserver-starved-of-cpu"),
			problems: "warn apiserver-ready [cp-1]; note etcd-quorum []; note vip-configured-alike []",
		},
		{
			name:     "ready kube-apiservers reject every token",
			snapshot: snapshot(t, "../causes/new-vip-invalidates-tokens"),
			problems: "warn apiserver-ready [cp-1 cp-2 cp-3]",
		},
		{name: "one link flaps", snapshot: running(loggedEvery(2, cluster.KernelLog, linkDown, 5, 8*m, 6*m)), problems: "warn nodes-up [cp-2]"},
		{name: "one link flapped this morning", snapshot: running(loggedEvery(2, cluster.KernelLog, linkDown, 5, 8*m, 5*h)), problems: "note nodes-up [cp-2]"},
		{
			name: "one link flapped in one incident", problems: "note nodes-up [cp-2]",
			snapshot: running(loggedEvery(2, cluster.KernelLog, linkDown, 5, time.Second, m)),
		},
		{name: "all links flap together", snapshot: running(onAll(cluster.KernelLog, linkDown)), problems: "warn nodes-up [cp-1 cp-2 cp-3]"},
		{name: "all disks stall together", snapshot: running(onAll("etcd", slowSync)), problems: "warn etcd-one-leader [cp-1 cp-2 cp-3]"},
		{name: "a disk stalls every hour", snapshot: running(loggedEvery(3, "etcd", slowSync, 12, h, 40*m)), problems: "warn etcd-one-leader [cp-3]"},
		{name: "a kube-apiserver was killed once", snapshot: snapshot(t, "../causes/apiserver-killed-once"), problems: "note apiserver-ready [cp-2]"},
		{
			name: "a disk keeps failing", problems: "warn nodes-up [cp-1]",
			snapshot: running(loggedEvery(1, cluster.KernelLog, "I/O error, dev sda, sector 8", 4, 9*m, 9*m)),
		},
		{name: "etcd exited with a fatal error", snapshot: running(snap.EtcdExits(2, 5*m), diskFull(5*m)), problems: "note etcd-voters-healthy [cp-2]"},
		{
			name: "etcd was killed long after a fatal error", snapshot: running(snap.EtcdExits(2, 5*m), diskFull(3*h)),
			problems: "note etcd-voters-healthy [cp-2]; note etcd-one-leader [cp-2]",
		},
		{name: "a kubelet keeps exiting", snapshot: running(kubeletExits(3, 35*m, 25*m, 15*m)), problems: "warn kubelet-runs [cp-3]"},
		{name: "a kubelet exited once", snapshot: running(kubeletExits(3, 15*m)), problems: "note kubelet-runs [cp-3]"},
	}
}

// The doctor's output is in testdata/doctor-recurring.txt.
func TestRecurringFaults(t *testing.T) { expectProblems(t, "doctor-recurring.txt", recurringCases(t)) }

func TestRecurringFaultsBlockNoReboot(t *testing.T) {
	for _, tt := range recurringCases(t) {
		if len(tt.snapshot.Nodes) == 1 {
			continue
		}
		for _, n := range tt.snapshot.Nodes {
			if permission, err := checks.Assess(tt.snapshot).CanI(checks.Reboot, n.Name); err != nil || permission.Answer != checks.Yes {
				t.Errorf("%s: can-i reboot %s = %+v, %v; want yes", tt.name, n.Name, permission, err)
			}
		}
	}
}

func TestCanINamesTheUnreliableNodeThatQuorumWouldNeed(t *testing.T) {
	a := checks.Assess(snapshot(t, "../causes/usb-adapter-keeps-disconnecting"))
	for node, want := range map[string]bool{"cp-1": true, "cp-2": false, "cp-3": true} {
		permission, err := a.CanI(checks.Reboot, node)
		namesNode := func(warning string) bool { return strings.HasPrefix(warning, "quorum would depend on cp-2") }
		if got := slices.ContainsFunc(permission.Warnings, namesNode); err != nil || got != want {
			t.Errorf("can-i reboot %s warns %q, %v; want a warning about cp-2: %t", node, permission.Warnings, err, want)
		}
	}
}
