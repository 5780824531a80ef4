//go:build linux && (integration || slow)

package main

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
)

// TestFailover moves one of two VIPs manually.
func TestFailover(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--vip", "10.5.0.50", "--vip", "10.5.0.51")
	lab.waitForExitCode(0, "owner")
	assertCommand := func(code int, want, line string) {
		t.Helper()
		if r := lab.sh(line); r.code != code || !strings.Contains(r.stdout+r.stderr, want) {
			t.Errorf("want exit code %d, and %q\n%s", code, want, r)
		}
	}
	failOver := func(flags string) (from, to string) {
		t.Helper()
		var doc report.FailoverReport
		before := lab.electionQueue("10.5.0.50")
		r := lab.sh("vipctl failover --yes -o json --vip 10.5.0.50 " + flags)
		r.assertSchema(t, "failoverreport")
		r.decode(t, &doc)
		reportsMove := len(doc.Moves) == 1 && doc.Moves[0].From == before[0] && doc.Moves[0].To == before[1]
		if r.code != 0 || !reportsMove || lab.electionQueue("10.5.0.50")[0] != before[1] {
			t.Fatalf("the election was %v; want one move to the next\n%s", before, r)
		}
		return before[0], before[1]
	}

	assertCommand(2, "add --yes", "vipctl failover </dev/null")
	assertCommand(4, "os:operator", "vipctl failover --yes --talosconfig $TALOSCONFIG-reader")
	for _, role := range []string{"reader", "operator"} {
		assertCommand(4, "os:admin", "vipctl monitor --fast-failover --talosconfig $TALOSCONFIG-"+role)
	}

	for isFirst := true; isFirst || lab.electionQueue("10.5.0.50")[0] == lab.electionQueue("10.5.0.51")[0]; isFirst = false {
		failOver("")
	}
	assertCommand(2, "--vip 10.5.0.5", "vipctl failover --yes")
	failOver("--talosconfig $TALOSCONFIG-operator")

	const inTerminal = `mkfifo ~/typed; script -qefc 'vipctl failover --vip 10.5.0.50' /dev/null <~/typed & exec 3>~/typed; echo %s >&3; wait $!`
	assertCommand(4, "not confirmed", fmt.Sprintf(inTerminal, "no"))
	assertCommand(0, "10.5.0.50 moved from", fmt.Sprintf(inTerminal, "yes"))

	next := lab.electionQueue("10.5.0.50")[1]
	lab.fault("inject", "port-security", next) // makes the VIP unreachable on that node
	began := truth.Now()
	failover := lab.start("", "failover", "--yes", "--vip", "10.5.0.50")
	lab.waitForAcquisitions(began, 1)
	failover.signal(syscall.SIGINT)
	if r := failover.wait(); r.code != 130 || !strings.HasSuffix(r.stderr, "error: interrupted\n") {
		t.Errorf("want it interrupted\n%s", r)
	}
	lab.fault("undo", "port-security", next)

	queue := lab.electionQueue("10.5.0.50")
	lab.fault("inject", "apiserver-kill", queue[1])
	assertCommand(4, "may move to "+queue[1], "vipctl failover --yes --vip 10.5.0.50")
	restarted := truth.Now()
	lab.fault("undo", "apiserver-kill", queue[1])
	eventually(t, "the kube-apiserver to be ready", func() (string, bool) {
		return queue[1], slices.ContainsFunc(lab.events(), func(e truth.Event) bool {
			return e.Kind == truth.APIServerReady && e.Node == queue[1] && e.At > restarted
		})
	})
	lab.waitForExitCode(0, "owner")

	lab.fault("inject", "power-off", queue[2])
	owner, _ := failOver("")
	lab.fault("inject", "power-off", owner)
	eventually(t, "etcd to lose quorum", func() (result, bool) { // quorum is unknown until etcd detects the failure
		r := lab.runVipctl("failover", "--yes", "--vip", "10.5.0.50")
		if r.code != 4 || !strings.Contains(r.stderr, "quorum (not overridable)") {
			t.Errorf("want the blocker quorum\n%s", r)
		}
		return r, strings.Contains(r.stderr, "etcd has no quorum")
	})
}

// electionQueue returns the nodes in the election for a VIP, starting with the owner. It waits for at least two,
// because the election cannot be read while etcd elects a leader.
func (l *testLab) electionQueue(vip string) (nodes []string) {
	l.t.Helper()
	eventually(l.t, "an election of at least two nodes", func() (result, bool) {
		r := l.waitForExitCode(0, "owner", "--election", "-o", "json", "--vip", vip)
		var doc ownership
		r.decode(l.t, &doc)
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
