//go:build linux && slow

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// rebooted reads from the lab's log which nodes were rebooted since, in their order. None may go while the etcd of
// another is down.
func (l *testLab) rebooted(since int) (order []string, until int) {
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

// untilReboots waits until a node has been asked to reboot since, and returns its name.
func (l *testLab) untilReboots(since int) string {
	l.t.Helper()
	return eventually(l.t, "a node to reboot", func() (string, bool) {
		order, _ := l.rebooted(since)
		return strings.Join(order, " "), len(order) > 0
	})
}

// rolls runs vipctl roll, and continues it if it stopped. Each node must reboot once, and the VIP's owner last.
func (l *testLab) rolls(shell string, nodes int, code int, says string, mishap func(*run)) {
	l.t.Helper()
	l.fault("undo", "--all")
	l.untilSound()
	owner, _, _ := l.parts()
	_, since := l.rebooted(0)
	state := l.t.TempDir()
	r := start(l.t, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", shell)
	if mishap != nil {
		mishap(r)
	}
	if got := r.end(); got.code != code || !strings.Contains(got.stdout+got.stderr, says) {
		l.t.Fatalf("want exit code %d and %q\n%s", code, says, got)
	}
	if code != 0 {
		l.fault("undo", "--all")
		l.untilSound()
		environment, _, _ := strings.Cut(shell, "vipctl")
		if got := start(l.t, state, "lab", "exec", "--name", l.Name, "--", "sh", "-c", environment+"vipctl roll --continue --yes").end(); got.code != 0 {
			l.t.Fatalf("want the rest done\n%s", got)
		}
	}
	order, _ := l.rebooted(since)
	if each := slices.Compact(slices.Sorted(slices.Values(order))); len(order) != nodes || len(each) != nodes {
		l.t.Errorf("rebooted were %v; want each of %d nodes once", order, nodes)
	}
	moves := 0
	for _, e := range l.events()[since:] {
		if e.Kind == truth.AddressAdded {
			moves++
		}
	}
	if code == 0 && (len(order) == 0 || order[len(order)-1] != owner || moves != 1) {
		l.t.Errorf("rebooted were %v, and the VIP moved %d times; want %s last, which has the VIP, and one move", order, moves, owner)
	}
}

func TestRoll(t *testing.T) {
	t.Parallel()
	lab, path := newLab(t, "--lease-ttl", "5s"), "PATH="+withTalosctl(t)+":$PATH "
	for _, tt := range []struct {
		name, shell string
		code        int
		says        string
		mishap      func(*testLab, *run)
	}{
		{"a command that returns early", path + "vipctl roll --all --yes -- talosctl -n {} reboot", 0, "", nil},
		{"another node fails after the first one", "vipctl roll --all --yes --node-timeout 1m", 3, "STOPPED", func(lab *testLab, r *run) {
			owner, _, _ := lab.parts()
			r.until("is back after") // the next node goes 5 s later at the earliest
			lab.fault("inject", "power-off", owner)
		}},
		{"a node does not come back", "vipctl roll --all --yes --node-timeout 10s", 5, "vipctl roll --continue", func(lab *testLab, r *run) {
			_, since := lab.rebooted(0)
			r.until("Rebooting ")
			lab.fault("inject", "power-off", lab.untilReboots(since))
		}},
		{"it is killed, and its node joins etcd again", "vipctl roll --all --yes & until test -e $XDG_STATE_HOME/x; do sleep 0.1; done; kill -9 $!; exit 9", 9, "", func(lab *testLab, r *run) {
			_, since := lab.rebooted(0)
			r.until("Rebooting ")
			node := lab.untilReboots(since)
			if err := os.WriteFile(filepath.Join(r.state, "x"), nil, 0o600); err != nil {
				r.t.Fatal(err)
			}
			lab.untilSound()
			lab.fault("inject", "member-removed", node)
		}},
		{"a command fails", path + `vipctl roll --all --yes -- sh -c 'echo no room; test -e $XDG_STATE_HOME/x && exec talosctl -n {} reboot; touch $XDG_STATE_HOME/x; exit 9'`, 3, "exit status 9: no room", nil},
		{"Ctrl-C between two nodes", "exec vipctl roll --all --yes -o json", 130, "error: interrupted after cp-", func(_ *testLab, r *run) {
			r.until("is back after") // the next node goes 5 s later at the earliest
			r.signal(syscall.SIGINT)
		}},
		{"the change window is too short", `vipctl roll --all --yes --until "$(date -u -d '1 minute' +%FT%TZ)"`, 3, "vipctl roll --continue", nil},
		{"a second Ctrl-C", path + `exec vipctl roll --all --yes -- sh -c 'test -e $XDG_STATE_HOME/x && exec talosctl -n {} reboot; touch $XDG_STATE_HOME/x; exec sleep 600'`, 5, "vipctl roll --continue", func(lab *testLab, r *run) {
			r.until("Running the command")
			r.signal(syscall.SIGINT)
			r.until("Ctrl-C again")
			time.Sleep(1100 * time.Millisecond) // two signals within a second count as one
			r.signal(syscall.SIGINT)
			r.end()
			_, node, _ := strings.Cut(r.said(), "Running the command for ")
			if cycled := lab.on("power", "cycle", strings.Fields(node)[0], "--yes"); cycled.code != 0 { // a boot is not what the command does
				r.t.Fatal(cycled)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lab := lab.in(t)
			lab.rolls(tt.shell, 3, tt.code, tt.says, func(r *run) {
				if tt.mishap != nil {
					tt.mishap(lab, r)
				}
			})
		})
	}
}

func TestRollOfFive(t *testing.T) {
	t.Parallel()
	newLab(t, "--lease-ttl", "5s", "--control-planes", "5").rolls("vipctl roll --all --yes", 5, 0, "5 of 5 nodes done", nil)
}
