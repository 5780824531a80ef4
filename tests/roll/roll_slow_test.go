//go:build linux && slow

package roll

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
	"github.com/vipctl/vipctl/tests/e2etest"
)

// rebootOrder returns the nodes that rebooted after the event at index since, in order. No node may reboot
// while etcd is down on another node.
func rebootOrder(l *e2etest.Lab, since int) (order []string, until int) {
	l.T.Helper()
	events, down := l.EventLog(), map[string]bool{}
	for i, e := range events {
		switch {
		case e.Kind == truth.SequenceStart && e.Detail == "reboot":
			if delete(down, e.Node); len(down) > 0 {
				l.T.Errorf("%s reboots while the etcd of %v is down", e.Node, down)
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
func waitForReboot(l *e2etest.Lab, since int) string {
	l.T.Helper()
	return e2etest.Eventually(l.T, "a node to reboot", func() (string, bool) {
		order, _ := rebootOrder(l, since)
		return strings.Join(order, " "), len(order) > 0
	})
}

// waitForStoppedPods waits until a rebooting node has stopped its pods after the event at index since, and returns the name of the
// node. A power loss before that point counts as a crash, which blocks later rolls.
func waitForStoppedPods(l *e2etest.Lab, since int) string {
	l.T.Helper()
	return e2etest.Eventually(l.T, "a node to stop its pods", func() (string, bool) {
		for _, e := range l.EventLog()[since:] {
			if e.Kind == truth.PhaseEnd && e.Detail == "cleanup" {
				return e.Node, true
			}
		}
		return "", false
	})
}

// runRoll runs vipctl roll with talosctl in PATH, and continues the roll if it stops. Each node must reboot
// exactly once, with the VIP owner last.
func runRoll(l *e2etest.Lab, shell string, nodes int, code int, want string, disruption func(*e2etest.Process)) {
	l.T.Helper()
	l.Fault("undo", "--all")
	l.WaitForNoProblems()
	owner, _, _ := l.Roles()
	_, since := rebootOrder(l, 0)
	state, setPath := l.T.TempDir(), "PATH="+e2etest.TalosctlDir(l.T)+":$PATH; "
	startShell := func(script string) *e2etest.Process {
		return e2etest.Start(l.T, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", setPath+script)
	}
	r := startShell(shell)
	if disruption != nil {
		disruption(r)
	}
	if got := r.Wait(); got.Code != code || !strings.Contains(got.Stdout+got.Stderr, want) {
		l.T.Fatalf("want exit code %d and %q\n%s", code, want, got)
	}
	if code != 0 {
		l.Fault("undo", "--all")
		l.WaitForNoProblems()
		// doctor does not read the election, in which a member that was removed leaves a key until its lease expires.
		e2etest.Eventually(l.T, "no stale election key", func() (e2etest.Result, bool) {
			election := l.RunVipctl("owner", "--election")
			return election, election.Code == 0 && !strings.Contains(election.Stdout, "stale")
		})
		if got := startShell("vipctl roll --continue --yes").Wait(); got.Code != 0 {
			l.T.Fatalf("want roll --continue to finish\n%s", got)
		}
	}
	order, _ := rebootOrder(l, since)
	if each := slices.Compact(slices.Sorted(slices.Values(order))); len(order) != nodes || len(each) != nodes {
		l.T.Errorf("rebooted nodes = %v; want each of %d nodes once", order, nodes)
	}
	moves := 0
	for _, e := range l.EventLog()[since:] {
		if e.Kind == truth.AddressAdded {
			moves++
		}
	}
	if code == 0 && (len(order) == 0 || order[len(order)-1] != owner || moves != 1) {
		l.T.Errorf("rebooted nodes = %v, and the VIP moved %d times; want %s last, which has the VIP, and one move", order, moves, owner)
	}
}

// killableRoll runs a roll until killRoll is called, and then exits with code 9.
const killableRoll = "vipctl roll --all --yes & until test -e $XDG_STATE_HOME/x; do sleep 0.1; done; kill -9 $!; exit 9"

// killRoll makes killableRoll send SIGKILL to its roll.
func killRoll(r *e2etest.Process) {
	r.T.Helper()
	if err := os.WriteFile(filepath.Join(r.StateDir, "x"), nil, 0o600); err != nil {
		r.T.Fatal(err)
	}
}

func TestRoll(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	for _, tt := range []struct {
		name, shell string
		code        int
		want        string
		disruption  func(*e2etest.Lab, *e2etest.Process)
	}{
		{"a command that returns early", "vipctl roll --all --yes -- talosctl -n {} reboot", 0, "", nil},
		{"a later node becomes unsafe to reboot", "vipctl roll --all --yes --node-timeout 1m", 3, "STOPPED", func(lab *e2etest.Lab, r *e2etest.Process) {
			owner, _, _ := lab.Roles()
			r.WaitForStderr("Rebooting ")
			lab.Fault("inject", "no-time-server", owner)
		}},
		{"a node does not recover", "vipctl roll --all --yes --node-timeout 10s", 5, "vipctl roll --continue", func(lab *e2etest.Lab, r *e2etest.Process) {
			_, since := rebootOrder(lab, 0)
			r.WaitForStderr("Rebooting ")
			lab.Fault("inject", "power-off", waitForStoppedPods(lab, since))
		}},
		{"roll is killed and its node rejoins etcd", killableRoll,
			9, "", func(lab *e2etest.Lab, r *e2etest.Process) {
				_, since := rebootOrder(lab, 0)
				r.WaitForStderr("Rebooting ")
				node := waitForReboot(lab, since)
				killRoll(r)
				lab.WaitForNoProblems()
				lab.Fault("inject", "member-removed", node)
			}},
		{"roll is killed at a random time", killableRoll,
			9, "", func(_ *e2etest.Lab, r *e2etest.Process) {
				r.WaitForStderr("Rebooting ")
				delay := rand.N(15 * time.Second) // covers every phase of one node, and ends before the roll does
				r.T.Logf("killing the roll %v after the first reboot request", delay)
				time.Sleep(delay)
				killRoll(r)
			}},
		{"a command fails", `vipctl roll --all --yes -- sh -c 'echo no room
			test -e $XDG_STATE_HOME/x && exec talosctl -n {} reboot; touch $XDG_STATE_HOME/x; exit 9'`,
			3, "exit status 9: no room", nil},
		{"Ctrl-C stops after the current node", "exec vipctl roll --all --yes -o json", 130, "error: interrupted after cp-",
			func(lab *e2etest.Lab, r *e2etest.Process) {
				_, since := rebootOrder(lab, 0)
				waitForReboot(lab, since)
				r.Signal(syscall.SIGINT)
			}},
		{"the change window is too short", `vipctl roll --all --yes --until "$(date -u -d '1 minute' +%FT%TZ)"`, 3, "vipctl roll --continue", nil},
		// The command connects directly, because another node's connection to the target is stale after the power cycle.
		{"a second Ctrl-C", `exec vipctl roll --all --yes -- sh -c '
			test -e $XDG_STATE_HOME/x && exec talosctl -e {} -n {} reboot; touch $XDG_STATE_HOME/x; exec sleep 600'`,
			5, "vipctl roll --continue", func(lab *e2etest.Lab, r *e2etest.Process) {
				e2etest.Eventually(r.T, "the marker of the first attempt", func() (os.FileInfo, bool) {
					info, err := os.Stat(filepath.Join(r.StateDir, "x"))
					return info, err == nil
				})
				r.Signal(syscall.SIGINT)
				r.WaitForStderr("Ctrl-C again")
				time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
				r.Signal(syscall.SIGINT)
				r.Wait()
				_, node, _ := strings.Cut(r.StderrText(), "Running the command for ")
				if cycled := lab.RunVipctl("power", "cycle", strings.Fields(node)[0], "--yes"); cycled.Code != 0 { // the roll command does not boot the node
					r.T.Fatal(cycled)
				}
			}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lab := lab.ForSubtest(t)
			runRoll(lab, tt.shell, 3, tt.code, tt.want, func(r *e2etest.Process) {
				if tt.disruption != nil {
					tt.disruption(lab, r)
				}
			})
		})
	}
}

func TestRollOfFiveNodes(t *testing.T) {
	t.Parallel()
	runRoll(e2etest.NewLab(t, "--lease-ttl", "5s", "--control-planes", "5"), "vipctl roll --all --yes", 5, 0, "5 of 5 nodes done", nil)
}

func TestRollWithoutVIP(t *testing.T) {
	t.Parallel()
	l := e2etest.NewLab(t, "--workers", "1", "--vip-nodes", "worker-1", "--endpoint", "10.5.0.2")
	l.Shell("VIPCTL_CONFIG= vipctl roll --all --yes").AssertOutput(t, 0, "not measured")
	if order, _ := rebootOrder(l, 0); len(order) != 3 {
		t.Errorf("rebooted nodes = %v; want three", order)
	}
}
