//go:build linux && (integration || slow)

package main

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// assertUndisrupted fails the test if a lab node is taken down or a process is killed while f runs.
func (l *testLab) assertUndisrupted(f func()) {
	l.t.Helper()
	l.assertNodeUndisrupted("", f)
}

// assertNodeUndisrupted is like assertUndisrupted for one node.
func (l *testLab) assertNodeUndisrupted(node string, f func()) {
	l.t.Helper()
	from := truth.Now()
	f()
	for _, e := range l.events() {
		disruptions := []truth.Kind{truth.SequenceStart, truth.LinkCut, truth.PowerOff, truth.ProcessKilled}
		if e.At > from && (node == "" || e.Node == node) && slices.Contains(disruptions, e.Kind) {
			l.t.Errorf("%s of %s (%s); want nothing touched", e.Kind, e.Node, e.Detail)
		}
	}
}

func TestDrillIsRefused(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name string
		test func(*testing.T, *testLab)
	}{
		{"dry run changes nothing", testDryRun},
		{"--nodes excludes the owner", testOtherNodes},
		{"BMC rejects the password", testWrongPassword},
		{"concurrent drill", testSecondDrill},
		{"split brain", testDrillOnSplitBrain},
		{"another node is powered off", testDrillWithoutQuorum}, // must be last, because it starts an election
	} {
		t.Run(tt.name, func(t *testing.T) { tt.test(t, lab.forSubtest(t)) })
	}
}

func TestAcceptedAlarmDoesNotHideMissingSuccessor(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s", "--vip-nodes", "cp-1")
	lab.fault("inject", "etcd-nospace", "cp-1")
	lab.assertUndisrupted(func() {
		doc := lab.runWithoutFault(4, "--mode", "graceful", "--dry-run")
		if strings.Count(doc.Error, "etcd-alarms (overridable)") != 1 || !strings.Contains(doc.Error, "successor (overridable)") {
			t.Errorf("error = %q; want the blockers etcd-alarms, once, and successor", doc.Error)
		}
		doc = lab.runWithoutFault(4, "--mode", "graceful", "--dry-run", "--accept", "etcd-alarms")
		if strings.Contains(doc.Error, "etcd-alarms") || !strings.Contains(doc.Error, "successor (overridable)") {
			t.Errorf("error = %q; want only the blocker successor", doc.Error)
		}
		if r := lab.runVipctl("failover-test", "--mode", "graceful", "--dry-run"); !strings.Contains(r.stderr, "\n  successor (overridable): ") {
			t.Errorf("want each blocker on its own line\n%s", r)
		}
	})
}

func testDryRun(t *testing.T, lab *testLab) {
	lab.assertUndisrupted(func() {
		doc := lab.runWithoutFault(0, "--mode", "hard", "--dry-run")
		if doc.Result != "pass" || len(doc.Drills) != 1 || doc.Drills[0].FaultAt != nil {
			t.Errorf("%+v; want one drill without a fault", doc)
		}
	})
}

func testOtherNodes(t *testing.T, lab *testLab) {
	owner, _, other := lab.roles()
	lab.assertUndisrupted(func() {
		doc := lab.runWithoutFault(4, "--mode", "graceful", "--nodes", other)
		if !strings.Contains(doc.Error, owner) || !strings.Contains(doc.Error, "--nodes") {
			t.Errorf("%+v; want it refused for its target", doc)
		}
		lab.runWithoutFault(0, "--mode", "graceful", "--dry-run", "--nodes", other+","+owner)
	})
}

func testWrongPassword(t *testing.T, lab *testLab) {
	password := writeTempFile(t, "password", "wrong")
	edited := lab.sh(`sed 's|passwordFile: .*|passwordFile: ` + password + `|' "$VIPCTL_CONFIG"`)
	config := writeTempFile(t, "config.yaml", edited.stdout)
	lab.assertUndisrupted(func() {
		r := lab.runVipctl(append(tolerantFlags, "--mode", "hard", "--config", config)...)
		doc := lab.checkReport(4, r)
		if doc.Result != "refused" || len(doc.Drills) != 0 || !strings.Contains(doc.Hint, "password") || !strings.Contains(r.stderr, "username and password") {
			t.Errorf("want it refused for its password\n%s", r)
		}
	})
}

func testSecondDrill(t *testing.T, lab *testLab) {
	state := t.TempDir()
	lab.assertUndisrupted(func() {
		first := lab.start(state, append(tolerantFlags, "--mode", "graceful", "--baseline", "10m")...)
		first.waitForStderr("Probing ")
		second := lab.start("", append(tolerantFlags, "--mode", "graceful")...).wait() // from another state directory
		if second.code != 4 || !strings.Contains(second.stderr, "is running on this cluster") {
			t.Errorf("a second drill at the same time; want exit code 4\n%s", second)
		}
		if canI := lab.runVipctl("can-i", "reboot", "-o", "json"); canI.code != 3 || strings.Count(canI.stdout, `"id": "drill"`) != 3 {
			t.Errorf("can-i during a drill; want no for each node\n%s", canI)
		}
		first.signal(syscall.SIGINT)
		lab.checkReport(130, first.wait())
		if third := lab.start(state, append(tolerantFlags, "--mode", "graceful", "--dry-run")...).wait(); third.code != 0 {
			t.Errorf("a drill after it; want exit code 0\n%s", third)
		}
	})
}

func testDrillOnSplitBrain(t *testing.T, lab *testLab) {
	owner, _, other := lab.roles()
	lab.fault("inject", "leftover-vip", other)
	defer func() { lab.fault("undo", "leftover-vip"); lab.waitForRecovery(owner) }()
	lab.assertUndisrupted(func() {
		if doc := lab.runWithoutFault(6, "--mode", "graceful"); doc.Result != "splitBrain" || len(doc.Drills) != 0 {
			t.Errorf("%+v; want no drill", doc)
		}
	})
}

func testDrillWithoutQuorum(t *testing.T, lab *testLab) {
	_, _, other := lab.roles()
	lab.fault("inject", "power-off", other)
	lab.assertUndisrupted(func() {
		if doc := lab.runWithoutFault(4, "--mode", "graceful", "--timeout", "2s"); doc.Result != "refused" || len(doc.Drills) != 0 {
			t.Errorf("%+v; want no drill", doc)
		}
	})
}
