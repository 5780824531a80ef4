package rules_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func isCordoned(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Cordoned = cluster.Got(true) })
}

// doctor's output is in testdata/doctor-drains.txt.
func TestUnfinishedDrainIsOneProblem(t *testing.T) {
	onCurrentRelease := snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.14.5") })
	onOldRelease := snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.12.11") })
	isUpgraded := snap.SetTalosRelease(2, "v1.14.6")
	expectProblems(t, "doctor-drains.txt", []doctorCase{
		{name: "the second node", snapshot: snap.Healthy(3, onCurrentRelease, isUpgraded, isCordoned(3)), problems: "warn versions-alike []"},
		{
			name: "the drain may still be running", snapshot: snap.Healthy(3, onCurrentRelease, isUpgraded, isCordoned(3), snap.BootedAfterShutdown(2)),
			problems: "warn versions-alike []; note nodes-ready [cp-3]",
		},
		{name: "the first node", snapshot: snap.Healthy(3, onCurrentRelease, isCordoned(3)), problems: "note nodes-ready [cp-3]"},
		{
			name: "the upgraded node was not uncordoned", snapshot: snap.Healthy(3, onCurrentRelease, isUpgraded, isCordoned(2)),
			problems: "warn versions-alike []; note nodes-ready [cp-2]",
		},
		{
			name:     "Talos 1.12 proceeds after a failed drain",
			snapshot: snap.Healthy(3, onOldRelease, snap.SetTalosRelease(2, "v1.13.11"), isCordoned(3)),
			problems: "warn versions-alike []; note nodes-ready [cp-3]",
		},
	})

	a := checks.Assess(snap.Healthy(3, onCurrentRelease, isUpgraded, isCordoned(3)))
	withoutVersions := slices.DeleteFunc(checks.All(), func(c checks.Check) bool { return c.ID == nodes.VersionsID })
	if got := formatProblems(a.Problems(a.Run(withoutVersions))); got != "note nodes-ready [cp-3]" {
		t.Errorf("without %s, the problems are %q; want the note on the cordon", nodes.VersionsID, got)
	}
}

func TestConsecutiveRebootsAreOneNote(t *testing.T) {
	shutDownAt := func(seconds ...int) *cluster.Snapshot {
		s := snap.Healthy(len(seconds), snap.ForEachNode(snap.BootedAfterShutdown))
		for i, n := range s.Each() {
			n.StaticPod.Value.Ended.At = n.StaticPod.Value.Ended.At.Add(time.Duration(seconds[i]-120) * time.Second)
		}
		return s
	}
	expectProblems(t, "doctor-reboots.txt", []doctorCase{
		{name: "one after another", snapshot: shutDownAt(0, 20, 40, 60, 80), problems: "note nodes-up [cp-1 cp-2 cp-3 cp-4 cp-5]"},
		{name: "two together, and then another", snapshot: shutDownAt(0, 5, 35), problems: "note nodes-up [cp-1 cp-2 cp-3]"},
		{name: "two groups", snapshot: shutDownAt(0, 2, 40, 42, 44), problems: "note nodes-up [cp-1 cp-2 cp-3 cp-4 cp-5]"},
	})
}

func TestCommandsThatNeedADecisionAreAlternatives(t *testing.T) {
	kubeletFails := withService(3, cluster.Service{ID: "kubelet", State: cluster.ServiceFailed})
	etcdFailed := withService(3, cluster.Service{ID: "etcd", State: cluster.ServiceFailed, Why: "exit status 1"})
	typeIsUnknown := snap.EditNode(3, func(n *cluster.Node) { n.Type = snap.Missing[string](cluster.Silent) })
	configChangedAgo := func(i int, age time.Duration) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.ConfigChangedAt = cluster.Got(snap.TestTime.Add(-age))
			n.Services.Value = append(n.Services.Value, cluster.Service{ID: "trustd", State: cluster.ServiceRunning, Since: snap.TestTime.Add(-time.Hour)})
		})
	}
	configChanged := func(i int) snap.Change { return configChangedAgo(i, 2*time.Hour) }
	failedAfterEdit := snap.Healthy(3, snap.EtcdStopped(3), etcdFailed, snap.ForEachNode(configChanged), configChangedAgo(3, 2*time.Minute))
	for command, s := range map[string]*cluster.Snapshot{
		"bootstrap":        snapshot(t, "../causes/bootstrap-forgotten"),
		"vipctl roll":      snapshot(t, "../causes/generator-drops-the-vip"),
		"rollback":         snap.Healthy(3, snap.SetTalosRelease(3, "v1.14.1"), kubeletFails),
		"uncordon":         snap.Healthy(3, isCordoned(3)),
		"remove-member a4": snap.Healthy(5, snap.PoweredOff(4), snap.PoweredOff(5)),
		"remove-member a3": learnerFor(time.Hour, typeIsUnknown), // precedes a conditional wipe
		"reset":            learnerFor(time.Hour, typeIsUnknown),
		"disarm":           snap.Healthy(3, snap.RaiseAlarm(snap.MemberID(3), "CORRUPT"), typeIsUnknown),
		"reboot":           failedAfterEdit, // follows a conditional edit
	} {
		p := problemsOf(s)[0]
		if strings.Contains(fmt.Sprint(p.Commands), command) || !strings.Contains(fmt.Sprint(p.Alternatives), command) {
			t.Errorf("commands = %q, alternatives = %q; want %s only as an alternative", p.Commands, p.Alternatives, command)
		}
	}
}
