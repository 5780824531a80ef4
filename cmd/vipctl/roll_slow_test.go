//go:build linux && slow

package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// rebootOrder returns the nodes that rebooted after the event at index since, in order. No node may reboot
// while etcd is down on another node.
func (l *testLab) rebootOrder(since int) (order []string, until int) {
	l.t.Helper()
	events, down := l.events(), map[string]bool{}
	for i, e := range events {
		switch {
		case e.Kind == truth.SequenceStart && e.Detail == "reboot":
			if delete(down, e.Node); len(down) > 0 {
				l.t.Errorf("%s reboots while the etcd of %v is down", e.Node, down)
			}
			if down[e.Node] = true; i >= since {
				order = append(order, e.Node)
			}
		case e.Kind == truth.PowerOff, e.Kind == truth.ProcessKilled && e.Detail == "etcd":
			down[e.Node] = true
		case e.Kind == "etcd-ready":
			delete(down, e.Node)
		}
	}
	return order, len(events)
}

// waitForReboot waits for a reboot request after the event at index since, and returns the name of the node.
func (l *testLab) waitForReboot(since int) string {
	l.t.Helper()
	return eventually(l.t, "a node to reboot", func() (string, bool) {
		order, _ := l.rebootOrder(since)
		return strings.Join(order, " "), len(order) > 0
	})
}

// runRoll runs vipctl roll with talosctl in PATH, and continues the roll if it stops. Each node must reboot
// exactly once, with the VIP owner last.
func (l *testLab) runRoll(shell string, nodes int, code int, want string, disruption func(*run)) {
	l.t.Helper()
	l.fault("undo", "--all")
	l.waitForNoProblems()
	owner, _, _ := l.roles()
	_, since := l.rebootOrder(0)
	state, setPath := l.t.TempDir(), "PATH="+withTalosctl(l.t)+":$PATH; "
	startShell := func(script string) *run {
		// The lab has rebooted and crashed in earlier subtests, of which the state directory has no record.
		script = strings.ReplaceAll(script, "vipctl roll ", "vipctl roll --accept stability ")
		return start(l.t, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", setPath+script)
	}
	r := startShell(shell)
	if disruption != nil {
		disruption(r)
	}
	if got := r.wait(); got.code != code || !strings.Contains(got.stdout+got.stderr, want) {
		l.t.Fatalf("want exit code %d and %q\n%s", code, want, got)
	}
	if code != 0 {
		l.fault("undo", "--all")
		l.waitForNoProblems()
		if got := startShell("vipctl roll --continue --yes").wait(); got.code != 0 {
			l.t.Fatalf("want roll --continue to finish\n%s", got)
		}
	}
	order, _ := l.rebootOrder(since)
	if each := slices.Compact(slices.Sorted(slices.Values(order))); len(order) != nodes || len(each) != nodes {
		l.t.Errorf("rebooted nodes = %v; want each of %d nodes once", order, nodes)
	}
	moves := 0
	for _, e := range l.events()[since:] {
		if e.Kind == truth.AddressAdded {
			moves++
		}
	}
	if code == 0 && (len(order) == 0 || order[len(order)-1] != owner || moves != 1) {
		l.t.Errorf("rebooted nodes = %v, and the VIP moved %d times; want %s last, which has the VIP, and one move", order, moves, owner)
	}
}

// killableRoll runs a roll until killRoll is called, and then exits with code 9.
const killableRoll = "vipctl roll --all --yes & until test -e $XDG_STATE_HOME/x; do sleep 0.1; done; kill -9 $!; exit 9"

// killRoll makes killableRoll send SIGKILL to its roll.
func killRoll(r *run) {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.state, "x"), nil, 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func TestRoll(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name, shell string
		code        int
		want        string
		disruption  func(*testLab, *run)
	}{
		{"a command that returns early", "vipctl roll --all --yes -- talosctl -n {} reboot", 0, "", nil},
		{"a later node becomes unsafe to reboot", "vipctl roll --all --yes --node-timeout 1m", 3, "STOPPED", func(lab *testLab, r *run) {
			owner, _, _ := lab.roles()
			r.waitForStderr("Rebooting ")
			lab.fault("inject", "no-time-server", owner)
		}},
		{"a node does not recover", "vipctl roll --all --yes --node-timeout 10s", 5, "vipctl roll --continue", func(lab *testLab, r *run) {
			_, since := lab.rebootOrder(0)
			r.waitForStderr("Rebooting ")
			lab.fault("inject", "power-off", lab.waitForReboot(since))
		}},
		{"roll is killed and its node rejoins etcd", killableRoll,
			9, "", func(lab *testLab, r *run) {
				_, since := lab.rebootOrder(0)
				r.waitForStderr("Rebooting ")
				node := lab.waitForReboot(since)
				killRoll(r)
				lab.waitForNoProblems()
				lab.fault("inject", "member-removed", node)
			}},
		{"roll is killed at a random time", killableRoll,
			9, "", func(_ *testLab, r *run) {
				r.waitForStderr("Rebooting ")
				delay := rand.N(15 * time.Second) // covers every phase of one node, and ends before the roll does
				r.t.Logf("killing the roll %v after the first reboot request", delay)
				time.Sleep(delay)
				killRoll(r)
			}},
		{"a command fails", `vipctl roll --all --yes -- sh -c 'echo no room
			test -e $XDG_STATE_HOME/x && exec talosctl -n {} reboot; touch $XDG_STATE_HOME/x; exit 9'`,
			3, "exit status 9: no room", nil},
		{"Ctrl-C stops after the current node", "exec vipctl roll --all --yes -o json", 130, "error: interrupted after cp-", func(lab *testLab, r *run) {
			_, since := lab.rebootOrder(0)
			lab.waitForReboot(since)
			r.signal(syscall.SIGINT)
		}},
		{"the change window is too short", `vipctl roll --all --yes --until "$(date -u -d '1 minute' +%FT%TZ)"`, 3, "vipctl roll --continue", nil},
		{"a second Ctrl-C", `exec vipctl roll --all --yes -- sh -c '
			test -e $XDG_STATE_HOME/x && exec talosctl -n {} reboot; touch $XDG_STATE_HOME/x; exec sleep 600'`,
			5, "vipctl roll --continue", func(lab *testLab, r *run) {
				r.waitForStderr("Running the command")
				r.signal(syscall.SIGINT)
				r.waitForStderr("Ctrl-C again")
				time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
				r.signal(syscall.SIGINT)
				r.wait()
				_, node, _ := strings.Cut(r.stderrText(), "Running the command for ")
				if cycled := lab.runVipctl("power", "cycle", strings.Fields(node)[0], "--yes"); cycled.code != 0 { // the roll command does not boot the node
					r.t.Fatal(cycled)
				}
			}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lab := lab.forSubtest(t)
			lab.runRoll(tt.shell, 3, tt.code, tt.want, func(r *run) {
				if tt.disruption != nil {
					tt.disruption(lab, r)
				}
			})
		})
	}
}

func TestRollOfFiveNodes(t *testing.T) {
	t.Parallel()
	newLab(t, "--lease-ttl", "5s", "--control-planes", "5").runRoll("vipctl roll --all --yes", 5, 0, "5 of 5 nodes done", nil)
}
