//go:build linux && (integration || slow)

package failover

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestFailover moves one of two VIPs manually.
func TestFailover(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--vip", "10.5.0.50", "--vip", "10.5.0.51")
	lab.WaitForExitCode(0, "owner")
	assertCommand := func(code int, want, line string) {
		t.Helper()
		if r := lab.Shell(line); r.Code != code || !strings.Contains(r.Stdout+r.Stderr, want) {
			t.Errorf("want exit code %d, and %q\n%s", code, want, r)
		}
	}
	failOver := func(flags string) (from, to string) {
		t.Helper()
		var doc report.FailoverReport
		before := electionQueue(lab, "10.5.0.50")
		r := lab.Shell("vipctl failover --yes -o json --vip 10.5.0.50 " + flags)
		r.AssertSchema(t, "failoverreport")
		r.Decode(t, &doc)
		reportsMove := len(doc.Moves) == 1 && doc.Moves[0].From == before[0] && doc.Moves[0].To == before[1]
		if r.Code != 0 || !reportsMove || electionQueue(lab, "10.5.0.50")[0] != before[1] {
			t.Fatalf("the election was %v; want one move to the next\n%s", before, r)
		}
		return before[0], before[1]
	}

	assertCommand(2, "add --yes", "vipctl failover </dev/null")
	assertCommand(0, "would move", "vipctl failover --dry-run --vip 10.5.0.50 </dev/null")
	assertCommand(4, "os:operator", "vipctl failover --yes --talosconfig $TALOSCONFIG-reader")
	for _, role := range []string{"reader", "operator"} {
		assertCommand(4, "os:admin", "vipctl monitor --fast-failover --talosconfig $TALOSCONFIG-"+role)
	}

	for isFirst := true; isFirst || electionQueue(lab, "10.5.0.50")[0] == electionQueue(lab, "10.5.0.51")[0]; isFirst = false {
		failOver("")
	}
	assertCommand(2, "--vip 10.5.0.5", "vipctl failover --yes")
	failOver("--talosconfig $TALOSCONFIG-operator")

	const inTerminal = `mkfifo ~/typed; script -qefc 'vipctl failover --vip 10.5.0.50' /dev/null <~/typed & exec 3>~/typed; echo %s >&3; wait $!`
	assertCommand(4, "not confirmed", fmt.Sprintf(inTerminal, "no"))
	assertCommand(0, "10.5.0.50 moved from", fmt.Sprintf(inTerminal, "yes"))

	next := electionQueue(lab, "10.5.0.50")[1]
	lab.Fault("inject", "port-security", next) // makes the VIP unreachable on that node
	began := truth.Now()
	failover := lab.Start("", "failover", "--yes", "--vip", "10.5.0.50")
	waitForAcquisitions(lab, began, 1)
	failover.Signal(syscall.SIGINT)
	if r := failover.Wait(); r.Code != 130 || !strings.HasSuffix(r.Stderr, "error: interrupted\n") {
		t.Errorf("want it interrupted\n%s", r)
	}
	lab.Fault("undo", "port-security", next)

	queue := electionQueue(lab, "10.5.0.50")
	lab.Fault("inject", "apiserver-kill", queue[1])
	assertCommand(4, "may move to "+queue[1], "vipctl failover --yes --vip 10.5.0.50")
	restarted := truth.Now()
	lab.Fault("undo", "apiserver-kill", queue[1])
	e2etest.Eventually(t, "the kube-apiserver to be ready", func() (string, bool) {
		return queue[1], slices.ContainsFunc(lab.EventLog(), func(e truth.Event) bool {
			return e.Kind == truth.APIServerReady && e.Node == queue[1] && e.At > restarted
		})
	})
	lab.WaitForExitCode(0, "owner")

	lab.Fault("inject", "power-off", queue[2])
	owner, _ := failOver("")
	lab.Fault("inject", "power-off", owner)
	e2etest.Eventually(t, "etcd to lose quorum", func() (e2etest.Result, bool) { // quorum is unknown until etcd detects the failure
		r := lab.RunVipctl("failover", "--yes", "--vip", "10.5.0.50")
		if r.Code != 4 || !strings.Contains(r.Stderr, "quorum (not overridable)") {
			t.Errorf("want the blocker quorum\n%s", r)
		}
		return r, strings.Contains(r.Stderr, "etcd has no quorum")
	})
}

// electionQueue returns the nodes in the election for a VIP, starting with the owner. It waits for at least two,
// because the election cannot be read while etcd elects a leader.
func electionQueue(l *e2etest.Lab, vip string) (nodes []string) {
	l.T.Helper()
	e2etest.Eventually(l.T, "an election of at least two nodes", func() (e2etest.Result, bool) {
		r := l.WaitForExitCode(0, "owner", "--election", "-o", "json", "--vip", vip)
		var doc e2etest.Ownership
		r.Decode(l.T, &doc)
		nodes = nil
		for _, v := range doc.VIPs {
			if v.VIP != vip || v.Election == nil {
				continue
			}
			for _, c := range v.Election.Candidates {
				nodes = append(nodes, c.Node)
			}
		}
		return r, len(nodes) >= 2
	})
	return nodes
}
