package restore_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// These states need facts that the random worlds do not have.
func TestPlanForOneSurvivor(t *testing.T) {
	const wipe = "labels-to-wipe"
	survivor := func(change func(*cluster.Node)) snap.Change { return snap.EditNode(1, change) }
	for name, tt := range map[string]struct {
		change    snap.Change
		want      string
		wantsWipe bool
	}{
		"the condition comes first":  {func(*cluster.Snapshot) {}, `^Continue only if .* cp-2 and cp-3 .*wipe.*recover-from=/backups/`, true},
		"other backups are compared": {func(*cluster.Snapshot) {}, `revision above 3.*\nvipctl etcd verify .*` + wipe, true},
		"the steps cover secrets, clients and lost nodes": {
			func(*cluster.Snapshot) {}, `original secrets.*` + wipe + `.*recover-from.*restart the clients.*Reinstall or replace cp-2 and cp-3`, true,
		},
		"a node refuses connections":    {snap.Down(2, cluster.Refused), `cp-2 may still be running`, false},
		"a node is in maintenance mode": {snap.Down(2, cluster.Maintenance), `recover-from`, true},
		"the other members were not queried": {
			func(s *cluster.Snapshot) { s.Nodes, s.Endpoints = s.Nodes[:1], s.Endpoints[:1] }, `--endpoints 192.0.2.1,192.0.2.2,192.0.2.3`, false,
		},
		"a node has returned since the copies": {snap.EditNode(2, func(n *cluster.Node) { *n = snap.HealthyNode(2, nil) }), `changed`, false},
		"the services are unknown":             {survivor(func(n *cluster.Node) { n.Services.Reason = cluster.Silent }), `services on cp-1`, false},
		"the machine type is unknown":          {survivor(func(n *cluster.Node) { n.Type.Reason = cluster.Silent }), `get machinetype.*` + wipe, true},
		"the partitions are unknown": {
			survivor(func(n *cluster.Node) {
				n.Version.Value.Tag, n.Volumes.Reason, n.DiskUsage.Reason = "v1.14.5", cluster.Silent, cluster.Silent
			}),
			`wipe ETCD instead.*` + wipe, true,
		},
	} {
		w := newWorld(3)
		w.nodes[1].state, w.nodes[2].state = off, off
		s := w.snapshot()
		tt.change(s)
		if got := plan(w, s); !regexp.MustCompile("(?s)"+tt.want).MatchString(got) || strings.Contains(got, wipe) != tt.wantsWipe {
			t.Errorf("%s: want %q, and a wipe: %t\n%s", name, tt.want, tt.wantsWipe, got)
		}
	}
}

func TestIntactMembersAreRestoredOnlyUnderACondition(t *testing.T) {
	for condition, s := range map[string]*cluster.Snapshot{
		"cannot return":   snap.Load(t, "../../../pkg/checks/testdata/causes/cni-addresses-do-not-return.json"),
		"chosen the copy": snap.Healthy(3, snap.RaiseAlarm("", cluster.AlarmCorrupt)),
	} {
		first, rest, _ := strings.Cut(plan(newWorld(3), s), "\n")
		if !strings.Contains(first, condition) || strings.Count(rest, "labels-to-wipe") != 3 {
			t.Errorf("want the condition %q, and then three wipes:\n%s\n%s", condition, first, rest)
		}
	}
}

func plan(w *world, s *cluster.Snapshot) string {
	return strings.Join(w.backUp(rules.Diagnose(s), ""), "\n")
}

func TestOneCommonMemberIDDoesNotMergeClusters(t *testing.T) {
	w := newWorld(3)
	w.nodes[1].data = nil
	w.bootstrap(w.nodes[0], []string{"v", "w", "x", "y"})
	w.settle()
	if got := plan(w, w.snapshot()); strings.Count(got, "--keep") != 2 {
		t.Errorf("want a choice between two clusters:\n%s", got)
	}
}

func TestRestoreWarnsBeforeItWipesALiveCluster(t *testing.T) {
	w := newWorld(3)
	w.nodes[1].data = nil
	w.bootstrap(w.nodes[0], []string{"x"})
	w.settle()
	got := strings.Join(w.backUp(rules.Diagnose(w.snapshot()), "cp-3"), "\n")
	assertMatches(t, got, `cp-1 and cp-2 still accepts writes.*only if cp-1 and cp-2 should join.*192.0.2.1 reset.*recover-from`)
}

func assertMatches(t *testing.T, steps, pattern string) {
	t.Helper()
	if !regexp.MustCompile("(?s)" + pattern).MatchString(steps) {
		t.Errorf("want %q in the steps:\n%s", pattern, steps)
	}
}

func TestGuardOnWindowsNeedsNoPOSIXShell(t *testing.T) {
	w := newWorld(3)
	w.isWindows, w.nodes[1].state, w.nodes[2].state = true, off, off
	assertMatches(t, plan(w, w.snapshot()), `\nvipctl etcd verify /backups/\w+ && talosctl [^\n]* reset`)
}

func TestUnattributedCorruptionRestoresTheChosenCopy(t *testing.T) {
	w := newWorld(3)
	w.nodes[2].data.writes = []string{"chosen"}
	d := rules.Diagnose(snap.Healthy(3, snap.RaiseAlarm("", cluster.AlarmCorrupt)))
	got := strings.Join(w.backUp(d, "cp-3"), "\n")
	for file, db := range w.files {
		if strings.Contains(got, "--recover-from="+file) != (db.writes[0] == "chosen") {
			t.Errorf("want only the restore of the chosen copy. %s has %q:\n%s", file, db.writes, got)
		}
	}
	assertMatches(t, got, `data of cp-3 at revision 1.*recover-from.*etcd alarm disarm`)
}

func TestMembersWithoutAStoredNameAreQueriedAndNamed(t *testing.T) {
	w := newWorld(3)
	w.hasOldEtcd, w.nodes[1].state, w.nodes[2].state = true, off, off
	s := w.snapshot()
	s.Nodes = s.Nodes[:1]
	assertMatches(t, plan(w, s), `^Continue only if the etcd data of 192.0.2.2 and 192.0.2.3 `)
	s.Endpoints = s.Endpoints[:1]
	assertMatches(t, plan(w, s), `^Do not wipe.*--endpoints 192.0.2.1,192.0.2.2,192.0.2.3`)
}

func TestIntactMembersOfOldEtcdAreNotWipedAfterAnAddressChange(t *testing.T) {
	w := newWorld(3)
	w.hasOldEtcd, w.nodes[0].state, w.nodes[1].state = true, off, diskFull
	s := w.snapshot()
	s.Nodes[1].Addr, s.Nodes[1].Addresses.Value = snap.NodeAddr(9), nil
	assertMatches(t, plan(w, s), `^Do not wipe.*cp-2 and cp-3 is intact`)
}
