//go:build linux && (integration || slow)

package drill

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// assertUndisrupted fails the test if a lab node is taken down or a process is killed while f runs.
func assertUndisrupted(l *e2etest.Lab, f func()) {
	l.T.Helper()
	assertNodeUndisrupted(l, "", f)
}

// assertNodeUndisrupted is like assertUndisrupted for one node.
func assertNodeUndisrupted(l *e2etest.Lab, node string, f func()) {
	l.T.Helper()
	from := truth.Now()
	f()
	for _, e := range l.EventLog() {
		disruptions := []truth.Kind{truth.SequenceStart, truth.LinkCut, truth.PowerOff, truth.ProcessKilled}
		if e.At > from && (node == "" || e.Node == node) && slices.Contains(disruptions, e.Kind) {
			l.T.Errorf("%s of %s (%s); want nothing touched", e.Kind, e.Node, e.Detail)
		}
	}
}

func TestDrillIsRefused(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name string
		test func(*testing.T, *e2etest.Lab)
	}{
		{"dry run changes nothing", testDryRun},
		{"--nodes excludes the owner", testOtherNodes},
		{"BMC rejects the password", testWrongPassword},
		{"concurrent drill", testSecondDrill},
		{"split brain", testDrillOnSplitBrain},
		{"another node is powered off", testDrillWithoutQuorum}, // must be last, because it starts an election
	} {
		t.Run(tt.name, func(t *testing.T) { tt.test(t, lab.ForSubtest(t)) })
	}
}

func TestAcceptedAlarmDoesNotHideMissingSuccessor(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s", "--vip-nodes", "cp-1")
	lab.Fault("inject", "etcd-nospace", "cp-1")
	assertUndisrupted(lab, func() {
		doc := lab.RunWithoutFault(4, "--mode", "graceful", "--dry-run")
		if strings.Count(doc.Error, "etcd-alarms (overridable)") != 1 || !strings.Contains(doc.Error, "successor (overridable)") {
			t.Errorf("error = %q; want the blockers etcd-alarms, once, and successor", doc.Error)
		}
		doc = lab.RunWithoutFault(4, "--mode", "graceful", "--dry-run", "--accept", "etcd-alarms")
		if strings.Contains(doc.Error, "etcd-alarms") || !strings.Contains(doc.Error, "successor (overridable)") {
			t.Errorf("error = %q; want only the blocker successor", doc.Error)
		}
		if r := lab.RunVipctl("failover-test", "--mode", "graceful", "--dry-run"); !strings.Contains(r.Stderr, "\n  successor (overridable): ") {
			t.Errorf("want each blocker on its own line\n%s", r)
		}
	})
}

func testDryRun(t *testing.T, lab *e2etest.Lab) {
	assertUndisrupted(lab, func() {
		doc := lab.RunWithoutFault(0, "--mode", "hard", "--dry-run")
		if doc.Result != "pass" || len(doc.Drills) != 1 || doc.Drills[0].FaultAt != nil {
			t.Errorf("%+v; want one drill without a fault", doc)
		}
	})
}

func testOtherNodes(t *testing.T, lab *e2etest.Lab) {
	owner, _, other := lab.Roles()
	assertUndisrupted(lab, func() {
		doc := lab.RunWithoutFault(4, "--mode", "graceful", "--nodes", other)
		if !strings.Contains(doc.Error, owner) || !strings.Contains(doc.Error, "--nodes") {
			t.Errorf("%+v; want it refused for its target", doc)
		}
		lab.RunWithoutFault(0, "--mode", "graceful", "--dry-run", "--nodes", other+","+owner)
	})
}

func testWrongPassword(t *testing.T, lab *e2etest.Lab) {
	password := e2etest.WriteTempFile(t, "password", "wrong")
	edited := lab.Shell(`sed 's|passwordFile: .*|passwordFile: ` + password + `|' "$VIPCTL_CONFIG"`)
	config := e2etest.WriteTempFile(t, "config.yaml", edited.Stdout)
	assertUndisrupted(lab, func() {
		r := lab.RunVipctl(append(e2etest.TolerantFlags, "--mode", "hard", "--config", config)...)
		doc := lab.CheckReport(4, r)
		if doc.Result != "refused" || len(doc.Drills) != 0 || !strings.Contains(doc.Hint, "password") || !strings.Contains(r.Stderr, "username and password") {
			t.Errorf("want it refused for its password\n%s", r)
		}
	})
}

func testSecondDrill(t *testing.T, lab *e2etest.Lab) {
	state := t.TempDir()
	assertUndisrupted(lab, func() {
		first := lab.Start(state, append(e2etest.TolerantFlags, "--mode", "graceful", "--baseline", "10m")...)
		first.WaitForStderr("Probing ")
		second := lab.Start("", append(e2etest.TolerantFlags, "--mode", "graceful")...).Wait() // from another state directory
		if second.Code != 4 || !strings.Contains(second.Stderr, "is running on this cluster") {
			t.Errorf("a second drill at the same time; want exit code 4\n%s", second)
		}
		if canI := lab.RunVipctl("can-i", "reboot", "-o", "json"); canI.Code != 3 || strings.Count(canI.Stdout, `"id": "drill"`) != 3 {
			t.Errorf("can-i during a drill; want no for each node\n%s", canI)
		}
		first.Signal(syscall.SIGINT)
		lab.CheckReport(130, first.Wait())
		if third := lab.Start(state, append(e2etest.TolerantFlags, "--mode", "graceful", "--dry-run")...).Wait(); third.Code != 0 {
			t.Errorf("a drill after it; want exit code 0\n%s", third)
		}
	})
}

func testDrillOnSplitBrain(t *testing.T, lab *e2etest.Lab) {
	owner, _, other := lab.Roles()
	lab.Fault("inject", "leftover-vip", other)
	defer func() { lab.Fault("undo", "leftover-vip"); lab.WaitForRecovery(owner) }()
	assertUndisrupted(lab, func() {
		if doc := lab.RunWithoutFault(6, "--mode", "graceful"); doc.Result != "splitBrain" || len(doc.Drills) != 0 {
			t.Errorf("%+v; want no drill", doc)
		}
	})
}

func testDrillWithoutQuorum(t *testing.T, lab *e2etest.Lab) {
	_, _, other := lab.Roles()
	lab.Fault("inject", "power-off", other)
	assertUndisrupted(lab, func() {
		if doc := lab.RunWithoutFault(4, "--mode", "graceful", "--timeout", "2s"); doc.Result != "refused" || len(doc.Drills) != 0 {
			t.Errorf("%+v; want no drill", doc)
		}
	})
}
